//! The history across the loss of all disks: the outage, the next cluster, and its recovery.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::RunHistory;
use crate::event::{Attachment, CallId, Moment, Revision};
use crate::judge::outage::Outage;

impl RunHistory {
    pub(super) fn outage_begins(&mut self, of_others: &BTreeSet<IpAddr>) {
        let others = self.running().filter(|(pod, _)| self.vm_of(pod).is_none());
        let all = others.map(|(_, address)| address).chain(of_others.iter().copied());
        self.outage = Some(Outage::new(all.collect()));
    }

    /// The pod still counts as running.
    pub(super) fn pod_ends_in_outage(&mut self, pod: &Attachment) {
        let Some(vm) = self.vm_of(pod) else { return };
        let goes_on = self.running().any(|(other, _)| self.may_share(pod, other));
        let Some(outage) = &mut self.outage else { return };
        if !goes_on {
            outage.vm_stops(&vm);
        } else if self.range.running.contains_key(pod) {
            outage.launcher_ends(&vm, self.guests.ledger_of(&vm, pod));
        }
    }

    /// Before the first listing after a recovery is judged: the launcher pods that the recovery had to know own what the
    /// ended ones have left.
    pub(in crate::judge) fn end_outage(&mut self, listed: Moment) {
        let is_over = self.recovered.is_some_and(|(_, at)| at <= listed);
        let Some(outage) = self.outage.take_if(|_| is_over && self.last_recovering > 0) else {
            return;
        };
        for (pod, sandbox) in &self.range.running {
            if let Some(vm) = self.vm_of(pod)
                && sandbox.known.is_some_and(|at| at <= self.last_recovering)
            {
                outage.passed_to(&vm).for_each(|it| self.guests.launcher_inherits((&vm, pod), it));
            }
        }
    }

    /// Has the cluster lost no data, or had it recovered before that time?
    pub(in crate::judge) fn is_whole_since(&self, time: Moment) -> bool {
        self.cluster_began == 0 || self.recovered.is_some_and(|(_, at)| at <= time)
    }

    /// Was a recovery seen that had not ended before that time? Old disks can be noticed long after their start.
    pub(in crate::judge) fn was_recovering_since(&self, time: Moment) -> bool {
        self.is_recovering || self.recovered.is_some_and(|(_, at)| at > time)
    }

    /// Splits the history when a cluster loses all disks. Returns the part of the lost cluster. Nodes, containers and
    /// calls go on under the next cluster, whose revisions start again at 0.
    pub(in crate::judge) fn end_of_cluster(&mut self) -> RunHistory {
        let mut calls = self.calls.clone();
        for call in calls.values_mut() {
            call.known_before = Revision::default();
        }
        let open = |ids: &Vec<CallId>| -> Vec<CallId> {
            ids.iter().copied().filter(|id| calls[id].ended.is_none()).collect()
        };
        self.range.cluster_is_lost();
        self.guests.cluster_is_lost();
        let replugged = self.replugged.iter().filter(|pod| self.up.contains_key(pod));
        for vm in replugged.filter_map(|pod| self.vm_of(pod)).collect::<Vec<_>>() {
            self.guests.backup_may_keep(&vm);
        }
        self.guests.others_may_keep(&self.addresses_that_return());
        let next = RunHistory {
            range: self.range.clone(),
            guests: self.guests.clone(),
            outage: self.outage.take(),
            kept: self.kept.clone(),
            replugged: self.replugged.clone(),
            nameless: self.nameless.clone(),
            adds: self.adds.clone(),
            releases: self.releases.iter().map(|(of, ids)| (of.clone(), open(ids))).collect(),
            retirements: self.retirements.iter().map(|(of, ids)| (of.clone(), open(ids))).collect(),
            sandboxes: self.sandboxes.clone(),
            pods: self.pods.clone(),
            identities: self.identities.clone(),
            up: self.up.clone(),
            survivors: self.up.iter().map(|(who, (_, has))| (who.clone(), has.clone())).collect(),
            of_claims: self.addresses_of_all(Attachment::is_claim),
            users: self.users.clone(),
            were_up: self.were_up.clone(),
            pools: self.pools.clone(),
            replicas: self.replicas.clone(),
            dead: self.dead.clone(),
            duplicated: self.duplicated,
            cluster_began: self.now,
            now: self.now,
            calls,
            ..RunHistory::default()
        };
        std::mem::replace(self, next)
    }

    fn addresses_of_all(
        &self,
        counts: impl Fn(&Attachment) -> bool,
    ) -> BTreeMap<Attachment, BTreeSet<IpAddr>> {
        let owners = self.adds.keys().filter(|owner| counts(owner));
        owners.map(|owner| (owner.clone(), self.addresses_given_to(owner))).collect()
    }
}
