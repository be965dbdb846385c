//! Reports of nodes, and decisions of operators, while the cluster recovers
//! (docs/develop/semantics.md#recovery).
//!
//! A claim is an address that a node reports to be in use. No new addresses are assigned meanwhile,
//! so a claim can conflict only with a stored allocation or with another claim. A stored allocation
//! yields to a claim once its own node has finished reporting without it. If two nodes claim the
//! same address, the first keeps it, and the address is reserved so that nobody else gets it until
//! an operator deletes the reservation. Launcher pods of one virtual machine do not conflict.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_proto::limits::MAX_KEPT;

use crate::access::AccessRefusal;
use crate::apply::Apply;
use crate::apply::allocate::add_routers;
use crate::apply::guest::kept;
use crate::apply::pick::Pick;
use crate::command::{Claim, Claimed, NodeReport};
use crate::outcome::{Done, EventKind, Outcome, Refusal};
use crate::packed::Packed;
use crate::record::{Allocation, Assigned, Kept, Node, Origin};
use crate::recovery::{ReportStatus, is_same_address};
use crate::types::{NodeKey, Stamp};
use crate::version::Rule;
use crate::write::Write;

/// Most nodes that an error names.
const NAMED: usize = 5;

/// Result of a claim to an address.
enum ClaimResult {
    Granted(Box<Assigned>),
    /// The node of the stored owner has not reported yet.
    Waiting,
    /// Another node claims the address too, or no pool may hand it out. It is reserved for nobody.
    Conflict,
}

/// Names of the first nodes.
pub(super) fn names(nodes: &[&NodeKey]) -> String {
    let mut names: Vec<String> = nodes.iter().take(NAMED).map(ToString::to_string).collect();
    if nodes.len() > NAMED {
        names.push("...".to_owned());
    }
    names.join(", ")
}

impl Apply<'_> {
    /// Records the addresses that a node has. Without a recovery, the cluster's own state is more
    /// reliable than any ledger, and the report changes nothing.
    pub(super) fn report(&mut self, report: &NodeReport) -> Outcome {
        if self.state.cluster.recovering.is_none() {
            return Ok(Done::Reported { waits: false });
        }
        self.state.check_machine(&report.node, &report.machine_id)?;
        // If the first part went to another incarnation, this one has not seen it.
        let incarnation = &self.state.cluster.incarnation;
        let mut waits = !report.begun.is_empty() && report.begun != *incarnation;
        for claim in &report.claims {
            match claim.gone {
                true => self.rest_for_guest(claim),
                false => waits |= self.claim(report, claim),
            }
        }
        for found in &report.foreign {
            self.claim_found(found, &report.machine_id);
        }
        // The node repeats the results of its earlier parts here, so that a delayed duplicate of
        // one does no harm.
        if report.last {
            // If an operator has already settled this node's report, unclear claims need no second
            // look.
            let is_settled = self.state.report_status(&report.node) == Some(ReportStatus::Done);
            quorate_bugs::planted!(TrustsRetiredMachine => let is_settled = is_settled || report.claims.is_empty());
            let known = self.state.nodes.get(&report.node).cloned().unwrap_or_default();
            let waits = waits || report.waits || report.unclear && !is_settled;
            let (reported, opened) = (self.at.revision, report.opened);
            self.write(Write::Node(
                report.node.clone(),
                Some(Node { reported, waits, opened, ..known }),
            ));
        }
        Ok(Done::Reported { waits: waits || self.state.has_widened_since(report.opened) })
    }

    /// The node may still use its stored addresses, so another claim to one of them is a conflict from now on.
    pub(super) fn excuse_node(&mut self, node: &NodeKey) -> Outcome {
        if self.state.cluster.recovering.is_none() {
            return Ok(Done::Excused);
        }
        let revision = self.at.revision;
        let skipped = self.state.follows(Rule::DoubtsSkippedNodes).then_some(revision);
        quorate_bugs::planted!(TrustsSkippedNode => let skipped = None);
        let known = self.state.nodes.get(node).cloned().unwrap_or_default();
        let excused = Node { reported: revision, waits: false, opened: None, skipped, ..known };
        self.write(Write::Node(node.clone(), Some(excused)));
        if skipped.is_none() {
            // Earlier versions confirm the allocations as a report does.
            let stored: Vec<_> = self.state.allocations_of_node(node, None).collect();
            for allocation in stored {
                self.store(&Allocation { revision, ..Allocation::clone(&allocation) });
            }
        }
        Ok(Done::Excused)
    }

    /// Lets a recovery wait for another report of each node that has reported or was retired during
    /// it. The state cannot tell whether a retired one has come back since.
    pub(super) fn ask_all_again(&mut self) {
        let has_reported =
            |key: &NodeKey| self.state.report_status(key) == Some(ReportStatus::Done);
        let nodes = self.state.nodes.iter().filter(|(key, _)| has_reported(key));
        let waiting: Vec<_> = nodes
            .map(|(key, node)| Write::Node(key.clone(), Some(Node { waits: true, ..node.clone() })))
            .collect();
        waiting.into_iter().for_each(|write| self.write(write));
    }

    /// Earlier versions leave no mark on a skipped node, but confirm all its allocations. Each node that
    /// looks like that counts as skipped, which its next report undoes for the pods that run.
    pub(super) fn mark_skipped_nodes(&mut self) {
        quorate_bugs::planted!(ForgetsEarlySkip => return);
        let state = &*self.state;
        let Some(since) = state.cluster.recovering else { return };
        let looks_skipped = |(key, node): &(&NodeKey, &Node)| {
            node.reported > since
                && state.allocations_of_node(key, None).all(|it| state.is_confirmed(&it))
        };
        let skipped = Some(self.at.revision);
        let marked: Vec<_> = (state.nodes.iter().filter(looks_skipped))
            .map(|(key, node)| Write::Node(key.clone(), Some(Node { skipped, ..node.clone() })))
            .collect();
        marked.into_iter().for_each(|write| self.write(write));
    }

    /// Ends the recovery if every node has reported. `nodes` is the complete list of nodes.
    pub(super) fn finish_recovery(&mut self, nodes: &[NodeKey]) -> Outcome {
        if self.state.cluster.recovering.is_none() {
            return Ok(Done::Recovered);
        }
        let listed: BTreeSet<NodeKey> = nodes.iter().cloned().collect();
        let clusters: BTreeSet<&String> = nodes.iter().map(|node| &node.cluster).collect();
        let mut all = listed.clone();
        let mut next = self.state.next_node(None);
        while let Some(node) = next {
            next = self.state.next_node(Some(&node));
            all.insert(node);
        }
        // A list that names nodes of a Kubernetes cluster is complete for that cluster, and says
        // nothing about others.
        let is_listed = |node: &NodeKey| listed.contains(node) || !clusters.contains(&node.cluster);
        let silent = |node: &&NodeKey| match self.state.report_status(node) {
            Some(ReportStatus::Waiting) => true,
            // Only the list can tell whether a node without addresses still exists.
            Some(ReportStatus::Missing) => is_listed(node) || self.state.holds_any(node),
            Some(ReportStatus::NotNeeded) => is_listed(node),
            Some(ReportStatus::Done) | None => false,
        };
        let silent: Vec<&NodeKey> = all.iter().filter(silent).collect();
        if !silent.is_empty() {
            return Err(Refusal::NodesSilent { count: silent.len(), names: names(&silent) });
        }
        // A list without these nodes probably lacks others too, which the cluster does not know.
        let is_unlisted = |node: &&NodeKey| !listed.contains(node) && self.state.holds_any(node);
        let unlisted: Vec<&NodeKey> = all.iter().filter(is_unlisted).collect();
        if !unlisted.is_empty() {
            return Err(Refusal::NodesUnlisted { count: unlisted.len(), names: names(&unlisted) });
        }
        let omitted = self.state.registrations().keys().find(|name| !clusters.contains(name));
        quorate_bugs::planted!(OmitsCluster => let omitted = None);
        if let Some(cluster) = omitted {
            return Err(AccessRefusal::Unlisted(cluster.clone()).into());
        }
        self.free_reported_gateways();
        self.keep_after_recovery();
        self.settle_all_subnets();
        self.state.cluster.recovering = None;
        self.end_waits_of_recovery();
        Ok(Done::Recovered)
    }

    /// Assigns the claimed addresses to an attachment, except those that another one may be using.
    /// Returns whether another node has to report first.
    fn claim(&mut self, report: &NodeReport, claim: &Claim) -> bool {
        let attachment = &claim.attachment;
        let Ok(stamp) = self.place_stamp(&attachment.node, claim.stamp, &claim.boot_id, true)
        else {
            // No node can have such an epoch: an operator has to decide.
            return true;
        };
        // Only the attachment's own fence counts: the node's floor comes from other attachments,
        // which this one may have outlived. And only in the last seen boot, since times of
        // different boots cannot be compared.
        let seen = self.state.nodes.get(&attachment.node);
        let end = self.state.fences.get(attachment).filter(|fence| stamp <= fence.ended);
        if end.is_some() && seen.is_some_and(|node| node.boot_id == claim.boot_id) {
            return false;
        }
        if self.state.allocations.get(attachment).map_or(claim.imported, |own| own.is_foreign()) {
            self.claim_foreign(claim, stamp, &report.machine_id);
            return self.claim_kept(claim);
        }
        let sandbox = self.state.allocations.of_pod(attachment, &claim.pod.uid);
        if let Some(mut other) = sandbox.as_deref().filter(|other| other.is_foreign()).cloned() {
            // Its stamp is not that of an ADD, and cannot tell which sandbox is newer.
            other.pod.uid.clear();
            self.store(&other);
        } else if let Some(other) = sandbox.filter(|sandbox| sandbox.attachment != *attachment) {
            let is_silent =
                self.state.report_status(&attachment.node) == Some(ReportStatus::Missing);
            let is_confirmed = self.state.is_confirmed(&other);
            match (stamp <= other.latest, is_confirmed) {
                (true, true) => return false,
                // The newer sandbox may be in the same report, or may have ended since it was
                // stored.
                (true, false) if is_silent => return true,
                _ => {}
            }
            self.end(&other, EventKind::TakenOver);
            if is_confirmed {
                self.fence(&other.attachment, stamp);
            } else {
                // This container may belong to another pod by now, and then its own claim may still
                // come.
                self.fence_add(&other.attachment, stamp);
            }
        }
        self.grant(report, claim, stamp) | self.claim_kept(claim)
    }

    /// Adds the addresses that a launcher pod keeps for its guest. Returns whether another node has
    /// to report first.
    fn claim_kept(&mut self, claim: &Claim) -> bool {
        let mut waits = false;
        let lacks = |own: &Arc<Allocation>, claimed: &Claimed| {
            own.kept().count() < MAX_KEPT
                && !own.addresses.iter().any(|held| is_same_address(held, claimed))
        };
        for (claimed, why) in &claim.kept {
            if *why == Kept::Guest {
                self.mark_for_guest(&claim.attachment, claimed);
            }
            let own = self.state.allocations.get(&claim.attachment);
            // A repeated ADD can take the identity from a launcher pod, which then keeps what it has.
            let is_claimant = |own: &Allocation| {
                own.pod == claim.pod || self.state.is_same_vm(&claim.attachment, &claim.pod, own)
            };
            if !own.is_some_and(|own| lacks(&own, claimed) && is_claimant(&own)) {
                continue;
            }
            let result = match why {
                Kept::Guest => self.claim_used(claimed, claim),
                Kept::Spare if self.state.is_out_of_date(claimed, claim) => continue,
                Kept::Spare => self.claim_address(claimed, claim),
            };
            match result {
                ClaimResult::Granted(granted) => {
                    let Some(own) = self.state.allocations.get(&claim.attachment) else { continue };
                    let mut own = Arc::unwrap_or_clone(own);
                    self.event(EventKind::Allocated, &granted.pool, claimed.address.addr(), &own);
                    own.addresses.push(kept(granted.address, granted.pool, *why));
                    self.store(&own);
                }
                ClaimResult::Waiting => waits = true,
                ClaimResult::Conflict => {}
            }
        }
        waits
    }

    /// The second half of [`Apply::claim`], once no other sandbox has the pod interface.
    fn grant(&mut self, report: &NodeReport, claim: &Claim, stamp: Stamp) -> bool {
        let own = self.known_as_claimed(claim);
        let held = own.as_ref().map(|own| own.addresses.clone()).unwrap_or_default();
        let (mut addresses, mut waits) = (Vec::<Assigned>::new(), false);
        for (at, claimed) in claim.addresses.iter().enumerate() {
            let gateway = claim.gateways.get(at).copied().flatten();
            let gateway = gateway.filter(|it| it.is_ipv4() == claimed.address.addr().is_ipv4());
            if addresses.iter().any(|taken| is_same_address(taken, claimed)) {
                continue;
            }
            let there = held.iter().find(|held| is_same_address(held, claimed));
            match there.map_or_else(
                || self.claim_used(claimed, claim),
                |held| ClaimResult::Granted(Box::new(Assigned { kept: None, ..held.clone() })),
            ) {
                ClaimResult::Granted(assigned) => {
                    addresses.push(Assigned { gateway: gateway.or(assigned.gateway), ..*assigned });
                }
                ClaimResult::Waiting => waits = true,
                ClaimResult::Conflict => {}
            }
        }
        // A guest's address needs an owner, even if its launcher pod has none of its own.
        if !addresses.is_empty() || (!waits && !claim.kept.is_empty()) {
            add_routers(&mut addresses, &claim.routers);
            let is_new = |one: &Assigned| {
                !held.iter().any(|old| old.is(&one.pool.space, one.address.addr()))
            };
            let added: Vec<Assigned> =
                addresses.iter().filter(|one| is_new(one)).cloned().collect();
            addresses.extend(self.still_kept(claim, stamp));
            let allocation = Allocation {
                attachment: claim.attachment.clone(),
                pod: claim.pod.clone(),
                netns: claim.netns.clone(),
                boot_id: claim.boot_id.clone(),
                machine_id: report.machine_id.clone(),
                made: own.as_ref().map_or(stamp, |own| own.made),
                latest: own.as_ref().map_or(stamp, |own| own.latest.max(stamp)),
                revision: self.at.revision,
                made_wall_ms: own.as_ref().map_or(self.at.wall_ms, |own| own.made_wall_ms),
                addresses,
                origin: Origin::Given,
                has_returned: own.as_ref().is_some_and(|own| own.has_returned),
            };
            self.store(&allocation);
            for new in &added {
                let address = new.address.addr();
                self.event(EventKind::Allocated, &new.pool, address, &allocation);
                self.adopt_reported(new, &claim.attachment.node);
            }
        }
        waits
    }

    /// What the stored allocation keeps, since a ledger lacks what a launcher pod has come to keep
    /// after its ADD. If that ADD is newer than the allocation, a DEL before it may have freed these
    /// addresses. Then they are spare, unless the ledger has them too.
    fn still_kept(&self, claim: &Claim, stamp: Stamp) -> Vec<Assigned> {
        let Some(stored) = self.state.allocations.get(&claim.attachment) else { return Vec::new() };
        let is_unclaimed =
            |one: &&Assigned| !claim.addresses.iter().any(|it| is_same_address(one, it));
        let mut kept: Vec<Assigned> = stored.kept().filter(is_unclaimed).cloned().collect();
        if stamp > stored.latest {
            kept.iter_mut().for_each(|one| one.kept = Some(Kept::Spare));
        }
        kept
    }

    /// The stored allocation of the attachment, if all its addresses are claimed. Otherwise it is
    /// out of date and ends.
    fn known_as_claimed(&mut self, claim: &Claim) -> Option<Arc<Allocation>> {
        let own = self.state.allocations.get(&claim.attachment)?;
        let claimed =
            |held: &Assigned| claim.addresses.iter().any(|one| is_same_address(held, one));
        let may_keep = self.state.kept_by_vm(&own, &claim.attachment, &claim.pod).is_none();
        if may_keep && own.own().all(claimed) {
            return Some(own);
        }
        self.end(&own, EventKind::Collected);
        None
    }

    /// Claims an address that an interface or a guest uses. That counts for more than a spare one, and
    /// for more than the gateway of a stored subnet.
    fn claim_used(&mut self, claimed: &Claimed, claim: &Claim) -> ClaimResult {
        self.give_up_subnet_with_gateway(&claimed.space, claimed.address.addr());
        self.take_spare(&claimed.space, claimed.address.addr(), &claim.attachment, &claim.pod);
        self.claim_address(claimed, claim)
    }

    /// Assigns one claimed address, unless another attachment has it or may have it.
    fn claim_address(&mut self, claimed: &Claimed, claim: &Claim) -> ClaimResult {
        let Claim { attachment: claimant, pod, .. } = claim;
        let (space, address) = (&claimed.space, claimed.address.addr());
        // An imported owner may be alive without a ledger record, so it stays beside the claimant.
        let owners = self.state.owners_of(space, address).map(Packed::unpack);
        let owners = owners.filter(|owner| !owner.is_foreign() && owner.attachment != *claimant);
        // The others are of one virtual machine, so the first one decides for all.
        let rivals = owners.take_while(|owner| !self.state.is_same_vm(claimant, pod, owner));
        let (confirmed, unreported): (Vec<_>, Vec<_>) =
            rivals.partition(|rival| self.state.is_confirmed(rival));
        if !confirmed.is_empty() {
            self.block_address(space, address, claim);
            // The unreported launcher pods must still end, or they could pass the address on.
            if !self.state.follows(Rule::DoubtsSkippedNodes) {
                return ClaimResult::Conflict;
            }
        }
        let status = |rival: &Allocation| self.state.report_status(&rival.attachment.node);
        if unreported.iter().any(|rival| status(rival) == Some(ReportStatus::Missing)) {
            return ClaimResult::Waiting;
        }
        for rival in unreported {
            let rival = self.disown(&rival, EventKind::Collected);
            self.rest_unowned(&rival, Some(claimed));
        }
        if !confirmed.is_empty() {
            return ClaimResult::Conflict;
        }
        let Some(choice) = self.state.network_of(claimed) else {
            self.block_address(space, address, claim);
            return ClaimResult::Conflict;
        };
        self.end_rest(space, address, Some((claimant, pod)));
        ClaimResult::Granted(Box::new(self.assign(&Pick { choice: &choice, address })))
    }
}
