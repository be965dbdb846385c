//! The procedure that replaces a lost cluster (docs/develop/replication.md#the-procedure).
//!
//! It stores nothing: its caller looks at the replicas, takes the [next step](Look::next_step), and looks again. So it can be
//! stopped anywhere, and several can run at once. It has no clock and no connection of its own, so the simulation runs it too.
//!
//! - `look`: chooses the next step; `take`: carries it out.
//! - `doubts`: what a person has to settle first; `restarting`: which replicas are waited for.
//! - `nodes`: which reports a recovery still needs.
//! - `healer`: what the controller decides in place of a person.

mod doubts;
mod healer;
mod look;
mod nodes;
mod restarting;
mod take;

pub use doubts::Doubt;
pub use healer::{Awaited, Ending, Healer, Patience};
pub use look::{Look, Obstacle, Step};
pub use nodes::{Reports, expected_nodes};
pub use restarting::Restarting;
pub use take::{Backup, Replicas, take};
