//! Applies one command to the state.
//!
//! [`Apply`] changes the state record by record and keeps the writes that would undo each change. A
//! command that fails half-way is rolled back; most commands check first and change nothing if they
//! fail.

mod access;
mod allocate;
mod availability;
mod choice;
mod confirm;
mod conflict;
mod cooling;
mod declare;
pub mod explain;
mod fences;
mod fit;
mod guest;
mod handover;
mod import;
mod labels;
mod node;
mod overlap_mode;
mod pick;
#[cfg(feature = "planted-bugs")]
mod planted;
mod pool;
mod ranges;
mod recover;
mod release;
mod reservation;
mod shortage;
mod subnets;
#[cfg(test)]
mod tests;

use std::net::IpAddr;

use crate::command::Command;
use crate::outcome::{Changes, Done, Event, EventKind, Outcome, Refusal};
use crate::packed::Packed;
use crate::record::{Allocation, Key, Record};
use crate::state::{At, State};
use crate::types::{ClusterTime, PoolKey};
use crate::version::Rule;
use crate::write::Write;

pub use availability::Full;
pub(crate) use conflict::blocks_conflict;
pub use cooling::{FORCED_REUSE_AFTER_MS, MAX_RESTING, WAIT_MS};
pub use fences::{FENCE_LIFE_MS, MAX_FENCES_OF_NODE};
pub use import::{ImportConflict, ImportResult};
pub(crate) use reservation::check_reserved_range;
pub use shortage::Shortage;

/// A command that is being applied.
pub(crate) struct Apply<'a> {
    state: &'a mut State,
    at: At,
    /// The operator; empty if unknown.
    actor: &'a str,
    writes: Vec<Write>,
    /// The write that undoes the one at the same position in `writes`.
    undo: Vec<Write>,
    events: Vec<Event>,
}

/// A point to which a command can be rolled back.
struct Savepoint {
    writes: usize,
    events: usize,
}

impl Apply<'_> {
    pub(crate) fn run(
        state: &mut State,
        command: &Command,
        at: At,
        actor: &str,
    ) -> (Outcome, Changes) {
        state.cluster.clock = state.cluster.clock.max(at.clock);
        state.cluster.revision = at.revision;
        let mut apply =
            Apply { state, at, actor, writes: Vec::new(), undo: Vec::new(), events: Vec::new() };
        apply.fold_due_fences();
        apply.end_due_cool_downs();
        quorate_bugs::planted!(FreesBySilence => apply.free_the_silent());
        let outcome = apply.command(command);
        apply.remove_unclaimed_subnets();
        (outcome, apply.finish())
    }

    fn command(&mut self, command: &Command) -> Outcome {
        match command {
            Command::Allocate(request) => self.allocate(request),
            Command::Release(release) => self.release(release),
            Command::Abort(abort) => self.abort(abort),
            Command::Collect(collect) => self.collect(collect),
            Command::RetireNode { node, machine_id, silent_at } => {
                self.retire_node(node, machine_id.as_deref(), *silent_at)
            }
            Command::AcceptNode { node, machine_id } => self.accept_node(node, machine_id),
            Command::CreatePool(spec) => self.create_pool(spec),
            Command::UpdatePool { pool, if_revision } => self.update_pool(pool, *if_revision),
            Command::LabelNode { node, change } => self.label_node(node, change.as_ref()),
            Command::Declare(declared) => self.declare(declared),
            Command::ReleaseAddress { place, attachment, if_revision } => {
                self.release_address(place, attachment, *if_revision)
            }
            Command::SetHandover { spec, if_revision, end, checked_by } => {
                self.set_handover(spec, *if_revision, *end, checked_by.as_ref())
            }
            Command::AgentChecked { node, revision } => Ok(self.agent_checked(node, *revision)),
            Command::Import(all) => self.import(all),
            Command::ConfirmImports(confirm) => self.confirm_imports(confirm),
            Command::Access(command) => self.access(command),
            Command::Note => Ok(Done::Noted),
            Command::DeletePool(key) => self.delete_pool(key),
            Command::CreateReservation(spec) => self.create_reservation(spec),
            Command::DeleteReservation { space, first, last } => {
                self.delete_reservation(space, *first, *last)
            }
            Command::Report(report) => self.report(report),
            Command::BeginRecovery { of, incarnation } => {
                if self.state.cluster.incarnation == *of {
                    let cluster_id = self.state.cluster.cluster_id.clone();
                    self.state.start_recovery(&cluster_id, incarnation);
                }
                Ok(Done::Recovering)
            }
            Command::ExcuseNode(node) => self.excuse_node(node),
            Command::FinishRecovery { nodes } => self.finish_recovery(nodes),
            Command::RaiseVersion(version) => Ok(self.raise_version(*version)),
            Command::Initialize { cluster_id, incarnation, version, recovering } => {
                self.birth(cluster_id, incarnation, *version, *recovering)
            }
        }
    }

    /// Also brings the records up to the rules that begin with the new version.
    fn raise_version(&mut self, version: u32) -> Done {
        let before = self.state.cluster.version;
        self.state.cluster.version = before.max(version);
        let begins = |rule: Rule| before < rule.since() && rule.since() <= version;
        if begins(Rule::WatchesForeign) {
            // Earlier reports lack the foreign and the kept addresses.
            self.ask_all_again();
        }
        if begins(Rule::DoubtsSkippedNodes) {
            self.mark_skipped_nodes();
        }
        if begins(Rule::KeepsGuestAddresses) {
            self.keep_resting_addresses();
        }
        if begins(Rule::RanksResting) {
            self.rank_resting_addresses();
        }
        Done::Version(self.state.cluster.version)
    }

    fn birth(
        &mut self,
        cluster_id: &str,
        incarnation: &str,
        version: u32,
        recovering: bool,
    ) -> Outcome {
        let cluster = &mut self.state.cluster;
        if !cluster.cluster_id.is_empty() {
            return Err(Refusal::AlreadyInitialized);
        }
        cluster.cluster_id = cluster_id.to_owned();
        cluster.incarnation = incarnation.to_owned();
        cluster.version = version;
        cluster.recovering = recovering.then_some(self.at.revision);
        Ok(Done::Initialized)
    }

    fn finish(self) -> Changes {
        let cluster = (Key::Cluster, Some(Record::Cluster(self.state.cluster.clone())));
        let mut records: Vec<_> = self.writes.into_iter().map(Write::into_record).collect();
        records.push(cluster);
        Changes { records, events: self.events }
    }

    fn now(&self) -> ClusterTime {
        self.state.cluster.clock
    }

    fn write(&mut self, write: Write) {
        self.undo.push(self.state.write(write.clone()));
        self.writes.push(write);
    }

    /// Stores a new or changed allocation.
    fn store(&mut self, allocation: &Allocation) {
        let key = allocation.attachment.clone();
        self.write(Write::Allocation(key, Some(Packed::new(allocation))));
    }

    fn event(&mut self, kind: EventKind, pool: &PoolKey, address: IpAddr, owner: &Allocation) {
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

    fn savepoint(&self) -> Savepoint {
        Savepoint { writes: self.writes.len(), events: self.events.len() }
    }

    fn roll_back(&mut self, mark: &Savepoint) {
        self.writes.truncate(mark.writes);
        self.events.truncate(mark.events);
        for undo in self.undo.split_off(mark.writes).into_iter().rev() {
            self.state.write(undo);
        }
    }
}
