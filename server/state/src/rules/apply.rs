//! Applies one command to the state.
//!
//! [`Apply`] changes the state record by record and keeps the writes that would undo each change. A
//! command that fails half-way is rolled back; most commands check first and change nothing if they
//! fail.

use std::net::IpAddr;

use crate::index::packed::Packed;
use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::command::At;
use crate::model::outcome::{Event, EventKind};
use crate::model::record::Allocation;
use crate::model::types::{ClusterTime, PoolKey};

/// A command that is being applied.
pub(crate) struct Apply<'a> {
    pub(super) state: &'a mut State,
    pub(super) at: At,
    /// The operator; empty if unknown.
    pub(super) actor: &'a str,
    pub(super) writes: Vec<Write>,
    /// The write that undoes the one at the same position in `writes`.
    pub(super) undo: Vec<Write>,
    pub(super) events: Vec<Event>,
}

/// A point to which a command can be rolled back.
pub(crate) struct Savepoint {
    writes: usize,
    events: usize,
}

impl<'a> Apply<'a> {
    pub(crate) fn new(state: &'a mut State, at: At, actor: &'a str) -> Apply<'a> {
        Apply { state, at, actor, writes: Vec::new(), undo: Vec::new(), events: Vec::new() }
    }

    pub(crate) fn now(&self) -> ClusterTime {
        self.state.cluster.clock
    }

    pub(crate) fn write(&mut self, write: Write) {
        self.undo.push(self.state.write(write.clone()));
        self.writes.push(write);
    }

    /// Stores a new or changed allocation.
    pub(crate) fn store(&mut self, allocation: &Allocation) {
        let key = allocation.attachment.clone();
        self.write(Write::Allocation(key, Some(Packed::new(allocation))));
    }

    pub(crate) fn event(
        &mut self,
        kind: EventKind,
        pool: &PoolKey,
        address: IpAddr,
        owner: &Allocation,
    ) {
        self.events.push(Event {
            revision: self.at.revision,
            kind,
            space: pool.space.clone(),
            pool: pool.name.clone(),
            address,
            attachment: owner.attachment.clone(),
            pod: owner.pod.clone(),
            wall_ms: self.at.wall_ms,
        });
    }

    pub(crate) fn savepoint(&self) -> Savepoint {
        Savepoint { writes: self.writes.len(), events: self.events.len() }
    }

    pub(crate) fn roll_back(&mut self, mark: &Savepoint) {
        self.writes.truncate(mark.writes);
        self.events.truncate(mark.events);
        for undo in self.undo.split_off(mark.writes).into_iter().rev() {
            self.state.write(undo);
        }
    }
}
