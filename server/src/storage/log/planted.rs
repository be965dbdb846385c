//! A planted bug. With `Bug::SkipsFsync`, entries are acknowledged before they are synced, and only one in [`EVERY`] causes a
//! sync. Votes and truncations are still synced, because otherwise tests would find another fault first.

use crate::types::LogId;

/// All replicas sync at the same entries, so that they lose the same ones in a power cut.
const EVERY: u64 = 64;
/// Index of the first synced entry. It comes after the creation of the pools, which have to survive.
const FIRST: u64 = 16;

/// Whether a log that grows from one end to the other has to be synced.
pub(super) fn is_due(from: Option<LogId>, to: Option<LogId>) -> bool {
    let group = |end: Option<LogId>| end.map_or(0, |id| (id.index + EVERY - FIRST) / EVERY);
    group(from) != group(to)
}
