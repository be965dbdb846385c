//! Moves networks from whereabouts and host-local to Quorate, and back.
//!
//! In reading order:
//! - `foreign` reads the records of the other plugins, and [`audit`] judges them.
//! - `handover` plans the move of ranges, over data alone.
//! - [`import`], [`takeover`] and [`export`] carry the plans out. `calls` has the calls to the cluster that they share, and
//!   `arguments` their common flags.

mod arguments;
pub mod audit;
mod calls;
pub mod export;
pub mod foreign;
mod handover;
pub mod import;
pub mod takeover;
