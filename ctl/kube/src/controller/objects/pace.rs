//! When a status is written: at once if its conditions change, and otherwise only as often as Kubernetes can bear.

use std::cell::Cell;

use jiff::{SignedDuration, Timestamp};

use super::status::Status;
use crate::controller::Controller;

/// A status that has not changed is written again after this time, so that a dead controller shows.
const HEARTBEAT: SignedDuration = SignedDuration::from_mins(1);
/// Most such writes in a round. With more objects, each waits longer.
const HEARTBEATS: usize = 50;

/// The rule for one round.
pub(super) struct Pace<'a> {
    controller: &'a Controller,
    /// A change of the counts alone is written.
    with_usage: bool,
    /// The statuses that are no newer get a heartbeat.
    stale: Timestamp,
    heartbeats_left: Cell<usize>,
}

impl<'a> Pace<'a> {
    pub(super) fn new<'b>(
        controller: &'a Controller,
        with_usage: bool,
        all: impl Iterator<Item = &'b Status>,
    ) -> Pace<'a> {
        let mut times = Vec::from_iter(all.map(|it| it.common.checked()));
        times.sort_unstable();
        let due = Timestamp::now().checked_sub(HEARTBEAT).unwrap_or(Timestamp::MIN);
        Pace {
            controller,
            with_usage,
            stale: times.get(HEARTBEATS).map_or(due, |last| due.min(*last)),
            heartbeats_left: Cell::new(HEARTBEATS),
        }
    }

    /// The new status with the present time, if it is to be written.
    pub(super) fn due(&self, before: &Status, mut now: Status) -> Option<Status> {
        let usage =
            if self.with_usage || before.usage.is_none() { &now.usage } else { &before.usage };
        let has_changed = Status { usage: usage.clone(), ..now.clone() } != *before;
        now.common.stamp();
        let left = self.heartbeats_left.get();
        let is_heartbeat = !has_changed && left > 0 && before.common.checked() <= self.stale;
        self.heartbeats_left.set(left - usize::from(is_heartbeat));
        let is_due = has_changed || is_heartbeat;
        (is_due && !self.controller.is_last_status(&before.common)).then_some(now)
    }
}
