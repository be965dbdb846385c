//! The log of changes (docs/develop/storage.md#the-log-of-changes).
//!
//! Events are stored in chunks. Memory has a summary of every chunk, which is the index, and the events that no
//! checkpoint has written yet.
//!
//! - `chunk`: summaries; `filter`: what a search asks for.
//! - `log`: appends and drops events; `unsaved`: writes that to the database.
//! - `calls`: a second log with the calls of operators, which allocations do not push out.
//! - `lines`: converts the history of the first release.
//! - `search`: reads events; `gaps`: times whose events were lost.
//! - `rewind`: the map of a past time, from the `moves` in the summaries.
//! - `hours`: hourly counts of each pool.

use prost::Message;

use super::LoadError;
use crate::storage::volume::{Database, Pairs};

mod calls;
mod chunk;
mod filter;
mod gaps;
mod hours;
pub(super) mod lines;
mod log;
mod moves;
mod rewind;
mod search;
mod unsaved;

pub(super) use calls::CallLog;
pub use filter::Filter;
pub(super) use hours::Hours;
pub(super) use log::ChangeLog;
pub use rewind::BlockOwners;
pub use search::{Page, Search, Start};
pub(super) use unsaved::Unsaved;

fn damaged() -> LoadError {
    LoadError::Meta { what: "the log of changes" }
}

fn decode<M: Message + Default>(bytes: &[u8]) -> Result<M, LoadError> {
    M::decode(bytes).map_err(|_undecodable| damaged())
}

/// The pairs whose keys begin with `prefix`.
fn with_prefix<'a>(db: &'a dyn Database, prefix: &'a [u8]) -> Pairs<'a> {
    let pairs = db.scan(prefix);
    Box::new(
        pairs
            .take_while(move |pair| pair.as_ref().map_or(true, |(key, _)| key.starts_with(prefix))),
    )
}
