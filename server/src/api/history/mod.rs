//! The `Admin` calls that read the log of changes.
//!
//! - `events`: pages of events, and the hourly counts of a pool; `watch`: a stream of events.
//! - `past`: who had an address; `map`: how full the blocks of a pool are or were.
//! - `log`: what all of them need.

mod events;
mod log;
mod map;
mod past;
mod watch;

pub(super) use log::refuse_lost_time;
pub(super) use past::add_past;
