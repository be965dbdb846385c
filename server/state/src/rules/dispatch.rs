//! The way in: gives each command to the rules of its subject.

use std::sync::Arc;

use crate::index::state::State;
use crate::index::stored::{Changes, Record, Write};
use crate::model::command::{At, Command};
use crate::model::outcome::{Done, Outcome, Refusal};
use crate::model::record::Key;
use crate::model::replay::Old;
use crate::model::types::{ClusterTime, Revision};
use crate::rules::apply::Apply;

impl Apply<'_> {
    pub(crate) fn run(
        state: &mut State,
        command: &Command,
        at: At,
        actor: &str,
    ) -> (Outcome, Changes) {
        let previous = (state.cluster.revision, state.cluster.clock);
        state.cluster.clock = state.cluster.clock.max(at.clock);
        state.cluster.revision = at.revision;
        let mut apply = Apply::new(state, at, actor);
        apply.fold_due_fences();
        apply.end_due_cool_downs();
        quorate_bugs::planted!(FreesBySilence => apply.free_the_silent());
        let has_avoided = apply.state.avoids_unreported();
        let outcome = apply.command(command, previous);
        if has_avoided && !apply.state.avoids_unreported() {
            apply.update_all_cool_downs();
            apply.end_waits_of_gone_cut_names();
        }
        apply.remove_unassigned_subnets();
        (outcome, apply.finish())
    }

    /// `previous` are the revision and the time of the command before this one.
    fn command(&mut self, command: &Command, previous: (Revision, ClusterTime)) -> Outcome {
        match command {
            Command::Note => Ok(Done::Noted),
            Command::CloseRecovery(incarnation) => self.close_recovery(incarnation),
            _ if self.state.cluster.is_closed => Err(Refusal::Closed),
            Command::Allocate(request) => self.allocate(request),
            Command::Release(release) => self.release(release),
            Command::Abort(abort) => self.abort(abort),
            Command::Collect(collect) => self.collect(collect),
            Command::RetireNode { node, machine_id, silent_at } => {
                self.retire_node(node, machine_id.as_deref(), *silent_at)
            }
            Command::ReleaseNode { node, silent_at } => self.release_node(node, *silent_at),
            Command::ReleaseSubnets(node) => self.release_subnets(node),
            Command::AcceptNode { node, machine_id } => self.accept_node(node, machine_id),
            Command::CreatePool(spec) => self.create_pool(spec),
            Command::UpdatePool { pool, if_revision } => self.update_pool(pool, *if_revision),
            Command::LabelNode { node, change } => self.label_node(node, change.as_ref()),
            Command::Declare(declared) => self.declare(declared),
            Command::ReleaseAddress { place, attachment, if_revision } => {
                self.release_address(place, attachment, *if_revision)
            }
            Command::EndWait { place, identity } => self.end_wait_of(place, identity),
            Command::SetWorkloads { existing, deleted, deleted_at } => {
                Ok(self.set_workloads(existing, deleted, *deleted_at))
            }
            Command::SetNamespaces(all) => Ok(self.set_namespaces(all)),
            Command::SetHandover { spec, if_revision, end, checked_by } => {
                self.set_handover(spec, *if_revision, *end, checked_by.as_ref())
            }
            Command::AgentChecked { node, revision } => Ok(self.agent_checked(node, *revision)),
            Command::PoolsChecked(revision) => Ok(self.pools_checked(*revision)),
            Command::SettingsKept => Ok(self.settings_kept()),
            Command::Import(all) => self.import(all),
            Command::ConfirmImports(confirm) => self.confirm_imports(confirm),
            Command::Access(command) => self.access(command),
            Command::DeletePool(key) => self.delete_pool(key),
            Command::CreateReservation(spec) => self.create_reservation(spec),
            Command::DeleteReservation { space, first, last } => {
                self.delete_reservation(space, *first, *last)
            }
            Command::Report(report) if self.state.replays(Old::ReportsOnlyInRecovery) => {
                self.old_report(report)
            }
            Command::Report(report) => Ok(self.report(report)),
            Command::BeginRecovery { of, incarnation } => {
                Ok(self.begin_recovery(of, incarnation, previous))
            }
            Command::SkipNode(node) => self.skip_node(node),
            Command::SkipNodeByForce(node) => self.skip_node_by_force(node),
            Command::SkipSilentNode { incarnation, node, addresses, owners } => {
                self.skip_silent_node(incarnation, node, addresses, owners)
            }
            Command::FinishRecovery { nodes } => self.finish_recovery(nodes),
            Command::RaiseVersion(version) => Ok(self.raise_version(*version)),
            Command::Initialize { cluster_id, incarnation, version, recovering } => {
                self.initialize(cluster_id, incarnation, *version, *recovering)
            }
        }
    }

    fn raise_version(&mut self, version: u32) -> Done {
        let before = self.state.cluster.version;
        self.state.cluster.version = before.max(version);
        self.convert_old_records(before);
        Done::Version(self.state.cluster.version)
    }

    fn initialize(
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
        cluster.basis = (recovering && version >= Old::NoBasis.ended_in()).then(Arc::default);
        Ok(Done::Initialized)
    }

    fn finish(self) -> Changes {
        let cluster = (Key::Cluster, Some(Record::Cluster(self.state.cluster.clone())));
        let mut records: Vec<_> = self.writes.into_iter().map(Write::into_record).collect();
        records.push(cluster);
        Changes { records, events: self.events }
    }
}

impl State {
    /// Applies one command.
    pub fn apply(&mut self, command: &Command, at: At) -> (Outcome, Changes) {
        self.apply_as(command, at, "")
    }

    /// Applies the command of an operator. Pools keep the name of the last one who changed them.
    pub fn apply_as(&mut self, command: &Command, at: At, actor: &str) -> (Outcome, Changes) {
        Apply::run(self, command, at, actor)
    }
}
