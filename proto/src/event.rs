//! Groups of the kinds of events in the log of changes.

use crate::v1::EventKind;

impl EventKind {
    /// The kinds with which an attachment gets an address, or gives one up.
    pub const OF_OWNERS: [EventKind; 6] = [
        EventKind::Allocated,
        EventKind::Released,
        EventKind::Aborted,
        EventKind::TakenOver,
        EventKind::Collected,
        EventKind::Retired,
    ];
}
