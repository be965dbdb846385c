//! Random sequences of commands with so few names and addresses that they collide often.
//!
//! proptest draws and shrinks a [`Step`]. A [`World`] turns steps into commands, since stamps,
//! retries and victims depend on earlier ones.
//!
//! Reading order: here, [`steps`], [`names`], [`crowded`], [`placed`], [`world`], [`judged`].

mod crowded;
mod judged;
pub(crate) mod names;
mod placed;
mod steps;
pub(crate) mod world;

pub(crate) use crowded::crowded;
pub(crate) use judged::judged;
pub(crate) use placed::placed;
pub(crate) use steps::{Step, probed, sequences};
pub(crate) use world::World;
pub(crate) use world::in_order;
