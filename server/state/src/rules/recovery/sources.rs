//! Makes the first state of a new cluster from several sources (docs/develop/semantics.md#sources).
//!
//! One replica does this, and the others get the result as a snapshot. So a later release may do it differently.

use std::net::IpAddr;
use std::sync::Arc;

use crate::index::hold::Hold;
use crate::index::packed::Packed;
use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::access::AccessCommand;
use crate::model::command::{At, Command, Declaration, ReportedAddress};
use crate::model::outcome::MAX_OWNERS;
use crate::model::record::{Allocation, Assigned, Basis, Node};
use crate::model::types::{NodeKey, Revision};
use crate::model::version::LOWEST_VERSION;
use crate::rules::apply::Apply;
use crate::rules::recovery::certainty::Certainty;

/// What the other sources add to the one with the newest settings.
#[derive(Debug, Default)]
pub struct OtherSources<'a> {
    /// The state with the newest allocations.
    pub addresses: Option<&'a State>,
    /// States of recoveries that were not finished.
    pub unfinished: Vec<&'a State>,
}

impl State {
    /// Starts the recovery of a new cluster with these settings and the other sources. `basis` says how old they are together.
    /// Settings of an earlier version are raised first.
    pub fn restore(
        &mut self,
        cluster_id: &str,
        incarnation: &str,
        basis: Basis,
        others: &OtherSources<'_>,
    ) {
        let all = || others.addresses.iter().chain(&others.unfinished).map(|it| &it.cluster);
        let newest = all().map(|it| it.revision).fold(self.cluster.revision, Revision::max);
        let version = all().map(|it| it.version).fold(LOWEST_VERSION, u32::max);
        let at = At { revision: newest, clock: self.cluster.clock, wall_ms: 0 };
        self.cluster.is_closed = false;
        if version > self.cluster.version {
            drop(self.apply(&Command::RaiseVersion(version), at));
        }
        self.cluster.revision = newest;
        self.start_recovery(cluster_id, incarnation);
        self.cluster.basis = Some(Arc::new(basis));
        // What follows counts as done in this recovery.
        let at = At { revision: Revision { index: newest.index + 1, position: 0 }, ..at };
        if all().next().is_some() {
            self.cluster.revision = at.revision;
        }
        for unfinished in &others.unfinished {
            self.repeat_changes_of(unfinished, at);
        }
        let Some(source) = others.addresses else { return };
        for older in source.allocations.iter().map(Packed::unpack) {
            if !self.has_seen_end_of(&older, source) {
                Apply::new(self, at, "").add_older(Arc::unwrap_or_clone(older));
            }
        }
    }

    /// Does again what operators have added in another recovery, and waits for the nodes that it knew.
    fn repeat_changes_of(&mut self, other: &State, at: At) {
        for command in other.added_in_recovery() {
            // What contradicts the newer settings is refused, as it would be in this recovery.
            drop(self.apply(&command, at));
        }
        let nodes =
            std::iter::successors(other.next_node(None), |last| other.next_node(Some(last)));
        for key in nodes.filter(|key| other.has_reported_addresses(key)) {
            let node = Node { had_addresses: true, ..self.node(&key).cloned().unwrap_or_default() };
            self.write(Write::Node(key, Some(node)));
        }
        for (key, labels) in &other.labels {
            if !self.labels.contains_key(key) {
                self.write(Write::Labels(key.clone(), Some(Arc::clone(labels))));
                if let Some(copied) = other.copied_labels.get(key) {
                    self.write(Write::CopiedLabels(key.clone(), Some(Arc::clone(copied))));
                }
            }
        }
        for (name, registration) in other.registrations() {
            if !self.registrations().contains_key(name) {
                self.write(Write::Registration(name.clone(), Some(Arc::clone(registration))));
            }
        }
    }

    fn has_reported_addresses(&self, node: &NodeKey) -> bool {
        self.allocations_of_node(node, None).any(|it| self.certainty(&it) > Certainty::InBackup)
    }

    /// The commands for the pools, reservations and revocations that are newer than the beginning of the recovery.
    fn added_in_recovery(&self) -> Vec<Command> {
        let is_new = |revision| self.cluster.recovering.is_some_and(|since| revision > since);
        let mut pools =
            Vec::from_iter(self.pools(None, None).filter(|it| is_new(it.updated) && !it.inline));
        pools.sort_by_key(|it| it.spec.placement.per_node.is_none());
        let declare =
            |spec| Command::Declare(Declaration { pools: vec![spec], ..Declaration::default() });
        let mut commands =
            Vec::from_iter(pools.into_iter().map(|it| declare(it.spec.clone().into())));
        let reservations =
            self.family_indexes().flat_map(|(.., index)| index.reservations.values());
        let reservations = reservations.filter(|it| is_new(it.revision) && it.kept_for.is_none());
        commands.extend(reservations.map(|it| Command::CreateReservation(it.spec.clone())));
        for (subject, revocation) in self.revocations().iter().filter(|(_, it)| is_new(it.revision))
        {
            let node = subject.strip_prefix("node/").and_then(|node| node.split_once('/'));
            let node =
                node.map(|(cluster, name)| NodeKey { cluster: cluster.into(), name: name.into() });
            let serial = node.and_then(|node| self.enrolment(&node)).map_or(0, |it| it.serial);
            let (subject, note) = (subject.clone(), revocation.note.clone());
            commands.push(Command::Access(Box::new(AccessCommand::Revoke {
                subject,
                note,
                serial,
            })));
        }
        commands
    }

    fn is_cooling(&self, space: &str, address: IpAddr) -> bool {
        matches!(self.hold(space, address), Some(Hold::Cooling(_) | Hold::Waiting { .. }))
    }

    /// Whether these settings show that an allocation of the older state `source` has ended.
    fn has_seen_end_of(&self, older: &Allocation, source: &State) -> bool {
        let node = &older.attachment.node;
        let was_released = |held: &Assigned| {
            let (space, address) = (&held.pool.space, held.address.addr());
            // A pod can run in the subnet of another node, so only a change of the owner counts.
            let owns_subnet = |state: &State| {
                let subnet =
                    state.subnet_over(space, address).filter(|it| it.spec.key == held.pool);
                subnet.map(|it| it.spec.placement.nodes.contains(node))
            };
            self.is_cooling(space, address)
                || self.pools_of_address(space, address).is_empty()
                || (owns_subnet(source), owns_subnet(self)) == (Some(true), Some(false))
        };
        !self.may_hold_any(node)
            || self.check_machine(node, &older.machine_id).is_err()
            || older.own().any(was_released)
    }
}

impl Apply<'_> {
    /// Adds an allocation from before the recovery, beside any other owner of its addresses.
    fn add_older(&mut self, mut older: Allocation) {
        if self.state.allocations.get(&older.attachment).is_some() {
            return;
        }
        if self.state.allocations.of_pod(&older.attachment, &older.pod.uid).is_some() {
            older.pod.uid.clear();
        }
        older.addresses.retain_mut(|held| {
            let (space, address) = (held.pool.space.clone(), held.address.addr());
            if self.state.is_cooling(&space, address)
                || self.state.owners_of(&space, address).nth(MAX_OWNERS - 1).is_some()
            {
                return false;
            }
            let choice = self.pool_of_reported(
                &ReportedAddress { space, address: held.address },
                &held.pool.name,
            );
            choice.map(|choice| held.pool.clone_from(&self.pool_of(&choice).spec.key)).is_some()
        });
        if !older.addresses.is_empty() {
            self.store(&older);
        }
    }
}
