//! What the checks know of a run: calls with their answers, interfaces, pools and replicas. It judges nothing.

mod launchers;
mod loss;
mod returns;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use quorate_state::LOWEST_VERSION;

use super::foreign::SharedRange;
use super::guests::Guests;
use super::outage::Outage;
use crate::event::{
    Action, Answer, Attachment, CallId, Event, FaultStage, HandoverStep, Identity, LeaderState,
    Moment, Pool, RangeService, ReplicaChange, ReplicaState, Revision, RunEvent, Stamp,
};

/// A call, with its answer if it has one.
#[derive(Clone, Debug)]
pub(super) struct Call {
    pub id: CallId,
    pub action: Action,
    pub began: Moment,
    /// Its deadline, counted from its beginning.
    pub within: Moment,
    /// The highest revision that any caller knew when it began.
    pub known_before: Revision,
    pub ended: Option<(Moment, Answer)>,
}

impl Call {
    pub(super) fn answer(&self) -> Option<&Answer> {
        self.ended.as_ref().map(|(_, answer)| answer)
    }
}

/// The interface of a pod. A pod that is restarted gets another sandbox for the same interface.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PodInterface {
    uid: String,
    node: String,
    network: String,
    ifname: String,
}

impl PodInterface {
    /// Whether both are one interface, also if its node was renamed in between.
    pub(super) fn is_same_pod(&self, other: &PodInterface) -> bool {
        (&self.uid, &self.network, &self.ifname) == (&other.uid, &other.network, &other.ifname)
    }
}

/// Part of the cluster's state at a revision, as an answer or a replica showed it.
#[derive(Clone, Debug)]
pub(super) struct Observation {
    pub revision: Revision,
    pub at: Moment,
    /// The call that was answered; none if a replica was read directly.
    pub call: Option<CallId>,
    pub shows: Shows,
}

/// What an observation shows.
#[derive(Clone, Debug)]
pub(super) enum Shows {
    /// An ADD got these addresses.
    Allocated { owner: Attachment, addresses: Vec<IpAddr>, stamp: Stamp, fresh: bool },
    /// A DEL or an abort released these addresses.
    Released { owner: Attachment, addresses: Vec<IpAddr> },
    /// All allocations, or those of one node.
    All { node: Option<String>, rows: Vec<(IpAddr, Attachment)> },
}

/// The events of a run so far, indexed for the checks.
#[derive(Debug, Default)]
pub(super) struct RunHistory {
    pub calls: BTreeMap<CallId, Call>,
    adds: BTreeMap<Attachment, Vec<CallId>>,
    releases: BTreeMap<Attachment, Vec<CallId>>,
    retirements: BTreeMap<String, Vec<CallId>>,
    sandboxes: BTreeMap<PodInterface, Vec<CallId>>,
    pods: BTreeMap<Attachment, BTreeSet<PodInterface>>,
    identities: BTreeMap<Attachment, Identity>,
    /// Interfaces that are up, since when, and their addresses.
    pub up: BTreeMap<Attachment, (Moment, BTreeSet<IpAddr>)>,
    /// Interfaces that use an address now.
    pub users: BTreeMap<IpAddr, BTreeSet<Attachment>>,
    /// Containers that were running when the previous cluster lost all disks, with their addresses. Their nodes
    /// report them to the new cluster.
    pub survivors: BTreeMap<Attachment, BTreeSet<IpAddr>>,
    /// The addresses that claims had got from the previous cluster. A node reports a claim until it has released it, also
    /// after its pod has ended.
    pub of_claims: BTreeMap<Attachment, BTreeSet<IpAddr>>,
    /// The addresses that launcher pods keep for their guests, as their ledgers have them.
    pub kept: BTreeMap<Attachment, BTreeSet<IpAddr>>,
    /// Launcher pods whose interface was added again after its DEL.
    pub replugged: BTreeSet<Attachment>,
    /// Launcher pods whose ADD was repeated without their identity.
    pub nameless: BTreeSet<Attachment>,
    /// Those whose address an operator has released by name.
    pub released_by_operator: BTreeSet<Attachment>,
    /// Those whose DEL still had their node's earlier name. A report that was under way can store them under the new one.
    pub ended_under_earlier_name: BTreeSet<Attachment>,
    /// Periods in which interfaces were up that are down now.
    were_up: BTreeMap<Attachment, Vec<(Moment, Moment)>>,
    pub pools: Vec<Pool>,
    pub observations: Vec<Observation>,
    /// The call whose change was acknowledged with a revision.
    pub changes: BTreeMap<Revision, CallId>,
    /// Digest of the state at a log index, and the first replica that had it.
    pub digests: BTreeMap<u64, (u128, String)>,
    /// The highest revision in any answer.
    pub newest: Revision,
    /// When faults ended.
    pub faults_over: Option<Moment>,
    /// When a node has last lost files of its state folder.
    pub node_files_lost: Option<Moment>,
    pub settled: Option<Moment>,
    /// The last state of each replica.
    pub holdings: BTreeMap<String, (Moment, ReplicaState)>,
    pub replicas: BTreeSet<String>,
    /// Nodes that never come back.
    pub dead: BTreeSet<String>,
    /// The network has duplicated requests: one copy may be refused and the other one carried out.
    pub duplicated: bool,
    /// When the backup or the copy of all volumes began, and when it ended.
    saved: Option<(Moment, Moment)>,
    /// When this cluster began: at 0, or when the previous one lost all disks.
    pub cluster_began: Moment,
    pub now: Moment,
    pub range: SharedRange,
    pub guests: Guests,
    outage: Option<Outage>,
    /// It was last seen in a recovery.
    is_recovering: bool,
    /// When it was last seen in one.
    last_recovering: Moment,
    /// The log index and the time at which it was first seen after that recovery.
    pub recovered: Option<(u64, Moment)>,
}

impl RunHistory {
    /// Adds an event.
    pub(super) fn add(&mut self, event: &Event) {
        self.now = event.at;
        match &event.kind {
            RunEvent::CallBegan { call, action, within, by } => {
                self.note_if_undoable(by, action);
                self.begin(*call, action, event.at, *within);
            }
            RunEvent::CallEnded { call, answer } => {
                self.end(*call, answer, event.at);
                self.note_owners_of_backup(answer);
                self.note_answer_to_launcher(*call);
            }
            RunEvent::InterfaceUp { attachment, addresses } => {
                self.pod_starts(attachment, addresses, event.at)
            }
            RunEvent::ForeignUp { attachment, address, identity } => {
                self.identities.extend(identity.clone().map(|name| (attachment.clone(), name)));
                self.pod_gets(attachment, *address, true);
                self.range.starts(attachment, *address, event.at)
            }
            RunEvent::LauncherKeeps { attachment, addresses } => {
                self.launcher_keeps(attachment, addresses, event.at);
            }
            RunEvent::AddressesListed { began, of_guests, of_others, .. } => {
                self.find_launchers(*began, &(of_guests - of_others));
            }
            RunEvent::StateSaved { began } => self.saved = Some((*began, event.at)),
            RunEvent::OutageBegan { of_others } => self.outage_begins(of_others),
            RunEvent::RangeDefined(pool) => self.pools.push(pool.clone()),
            RunEvent::DefinitionChanged => self.range.is_disturbed = true,
            RunEvent::RoundEnded { node, began } => self.range.round_ends(node, *began, event.at),
            RunEvent::LeaderHolds(state) => self.leader_holds(state, event.at),
            RunEvent::InterfaceDown { attachment } => self.pod_ends(attachment, event.at),
            RunEvent::NodeDied { node, for_good: true } => drop(self.dead.insert(node.clone())),
            RunEvent::Replica { name, change: ReplicaChange::Started } => {
                self.replicas.insert(name.clone());
            }
            RunEvent::Fault { kind, stage: FaultStage::Began, .. } => self.fault_begins(kind),
            // The judge calls `end_of_cluster` instead.
            RunEvent::AllDisksLost => {}
            RunEvent::FaultsOver => self.faults_over = Some(event.at),
            RunEvent::Settled => self.settled = Some(event.at),
            RunEvent::ReplicaHolds(holding) => self.holds(holding, event.at),
            RunEvent::NodeBooted { .. }
            | RunEvent::NodeDied { .. }
            | RunEvent::Replica { .. }
            | RunEvent::Fault { .. }
            | RunEvent::Step { .. }
            | RunEvent::ImportIgnored { .. }
            | RunEvent::RenewalAnswered { .. }
            | RunEvent::CertificateEnded { .. }
            | RunEvent::ClusterOmitted
            | RunEvent::AfterLoss(_)
            | RunEvent::LostAddress(_)
            | RunEvent::RecoveryFinished
            | RunEvent::RetirementHeard
            | RunEvent::SuccessorReports
            | RunEvent::DeletedNodeHeard { .. }
            | RunEvent::DeletedNodeRetired { .. }
            | RunEvent::RepeatedAfterRename { .. }
            | RunEvent::RefusedAfterReport { .. }
            | RunEvent::PodUses { .. }
            | RunEvent::AssignedInUse { .. }
            | RunEvent::Careless(_)
            | RunEvent::Probed(_)
            | RunEvent::AnsweredFromThePast { .. }
            | RunEvent::PodOnBridge { .. }
            | RunEvent::AssignedOnBridge(_)
            | RunEvent::Refilled { .. } => {}
        }
        // The range was given back.
        let running = &self.range.running;
        self.guests.forget(|pod| running.get(pod).is_some_and(|one| one.known.is_none()));
    }

    fn fault_begins(&mut self, kind: &str) {
        match kind {
            "link-duplicating" => self.duplicated = true,
            "node-state-lost" | "node-files" => self.node_files_lost = Some(self.now),
            _ => {}
        }
    }

    fn vm_of(&self, pod: &Attachment) -> Option<String> {
        match self.identities.get(pod)? {
            Identity::Vm(vm) => Some(vm.clone()),
            Identity::Service(_) => None,
        }
    }

    /// The running sandboxes of both plugins, with each of their addresses.
    fn running(&self) -> impl Iterator<Item = (&Attachment, IpAddr)> {
        let given = self.up.iter().flat_map(|(pod, (_, all))| all.iter().map(move |it| (pod, *it)));
        given.chain(self.range.running.iter().map(|(pod, sandbox)| (pod, sandbox.address)))
    }

    fn pod_gets(&mut self, pod: &Attachment, address: IpAddr, is_foreign: bool) {
        match (self.vm_of(pod), &mut self.outage) {
            (Some(vm), _) => self.guests.vm_gets(&vm, address, is_foreign),
            (None, Some(outage)) => outage.other_pod_has(address),
            (None, None) => {}
        }
    }

    fn pod_starts(&mut self, attachment: &Attachment, addresses: &BTreeSet<IpAddr>, at: Moment) {
        for address in addresses {
            self.users.entry(*address).or_default().insert(attachment.clone());
            self.pod_gets(attachment, *address, false);
        }
        self.up.insert(attachment.clone(), (at, addresses.clone()));
        self.launcher_starts(attachment, addresses, at);
    }

    fn pod_ends(&mut self, attachment: &Attachment, at: Moment) {
        self.pod_ends_in_outage(attachment);
        self.range.running.remove(attachment);
        self.guests.pod_ends(attachment);
        let Some((since, addresses)) = self.up.remove(attachment) else { return };
        for address in addresses {
            self.users.entry(address).or_default().remove(attachment);
        }
        self.were_up.entry(attachment.clone()).or_default().push((since, at));
    }

    pub(super) fn addresses_given_to(&self, attachment: &Attachment) -> BTreeSet<IpAddr> {
        let given = |call: &Call| match call.answer() {
            Some(Answer::Allocated { addresses, .. }) => addresses.clone(),
            _ => Vec::new(),
        };
        self.adds_of(attachment).flat_map(given).collect()
    }

    fn begin(&mut self, id: CallId, action: &Action, at: Moment, within: Moment) {
        match action {
            Action::Add { attachment, pod_uid, identity, .. } => {
                if self.were_up.contains_key(attachment) && !self.up.contains_key(attachment) {
                    self.replugged.insert(attachment.clone());
                }
                if identity.is_none() && self.vm_of(attachment).is_some() {
                    self.nameless.insert(attachment.clone());
                    self.guests.forget(|pod| pod == attachment);
                }
                self.identities.extend(identity.clone().map(|name| (attachment.clone(), name)));
                self.adds.entry(attachment.clone()).or_default().push(id);
                if let Some(pod) = pod_interface(attachment, pod_uid) {
                    self.sandboxes.entry(pod.clone()).or_default().push(id);
                    self.pods.entry(attachment.clone()).or_default().insert(pod);
                }
            }
            Action::Del { attachment, .. } | Action::Abort { attachment, .. } => {
                self.releases.entry(attachment.clone()).or_default().push(id);
            }
            Action::Collect { victims, .. } => {
                for (victim, _) in victims {
                    self.releases.entry(victim.clone()).or_default().push(id);
                }
            }
            Action::RetireNode { node } => {
                self.retirements.entry(node.clone()).or_default().push(id);
            }
            Action::CreatePool(pool) => self.pools.push(pool.clone()),
            Action::SetHandover(step) => {
                self.outage.take_if(|_| *step == HandoverStep::Return);
                self.range.handover_begins(*step);
            }
            Action::List { .. }
            | Action::SkipNode { .. }
            | Action::Declare(_)
            | Action::Label { .. }
            | Action::DeclareSubnet { .. }
            | Action::ReleaseSubnets { .. }
            | Action::DeleteSubnet(_) => {}
        }
        let (action, known_before) = (action.clone(), self.newest);
        self.calls.insert(id, Call { id, action, began: at, within, known_before, ended: None });
    }

    fn end(&mut self, id: CallId, answer: &Answer, at: Moment) {
        let Some(call) = self.calls.get_mut(&id) else { return };
        call.ended = Some((at, answer.clone()));
        let Some(revision) = revision(answer) else { return };
        self.newest = self.newest.max(revision);
        if let Action::SetHandover(step) = call.action {
            self.range.handover_is_done(step, at);
        }
        let shows = match (&call.action, answer) {
            (Action::Add { attachment, stamp, .. }, Answer::Allocated { addresses, fresh, .. }) => {
                let (owner, addresses) = (attachment.clone(), addresses.clone());
                Shows::Allocated { owner, addresses, stamp: *stamp, fresh: *fresh }
            }
            (
                Action::Del { attachment, .. } | Action::Abort { attachment, .. },
                Answer::Released { addresses, .. },
            ) => Shows::Released { owner: attachment.clone(), addresses: addresses.clone() },
            (Action::List { node }, Answer::Listed { rows, .. }) => {
                Shows::All { node: node.clone(), rows: rows.clone() }
            }
            _ => return,
        };
        if !matches!(shows, Shows::All { .. }) {
            self.changes.entry(revision).or_insert(id);
        }
        self.observations.push(Observation { revision, at, call: Some(id), shows });
    }

    fn leader_holds(&mut self, state: &LeaderState, at: Moment) {
        // It has been replaced, or has not applied the entries of earlier terms and their raise yet.
        if state.applied < self.newest.index || state.version < LOWEST_VERSION {
            return;
        }
        if std::mem::replace(&mut self.is_recovering, state.is_recovering) {
            self.recovered = (!state.is_recovering).then_some((state.applied, at));
        }
        if state.is_recovering {
            self.last_recovering = at;
        }
        self.outage.take_if(|_| state.range == RangeService::Returned);
        self.range.leader_holds(state, self.cluster_began, at);
    }

    fn holds(&mut self, holding: &ReplicaState, at: Moment) {
        let first = || (holding.digest, holding.replica.clone());
        self.digests.entry(holding.applied).or_insert_with(first);
        let revision = Revision { index: holding.applied, position: u32::MAX };
        let shows = Shows::All { node: None, rows: holding.rows.clone() };
        self.observations.push(Observation { revision, at, call: None, shows });
        self.holdings.insert(holding.replica.clone(), (at, holding.clone()));
    }

    /// ADDs of an attachment.
    pub(super) fn adds_of(&self, attachment: &Attachment) -> impl Iterator<Item = &Call> {
        self.with_ids(self.adds.get(attachment))
    }

    /// DELs, aborts and collections of an attachment.
    pub(super) fn releases_of(&self, attachment: &Attachment) -> impl Iterator<Item = &Call> {
        self.with_ids(self.releases.get(attachment))
    }

    /// Retirements of a node.
    pub(super) fn retirements_of(&self, node: &str) -> impl Iterator<Item = &Call> {
        self.with_ids(self.retirements.get(node))
    }

    /// ADDs of the other sandboxes of an attachment's pod interface.
    pub(super) fn rivals_of(&self, attachment: &Attachment) -> impl Iterator<Item = &Call> {
        let of_pod =
            self.pods_of(attachment).flat_map(|pod| self.with_ids(self.sandboxes.get(pod)));
        let own = attachment.clone();
        of_pod.filter(move |call| match &call.action {
            Action::Add { attachment, .. } => *attachment != own,
            _ => false,
        })
    }

    /// Pod interfaces that the ADDs of an attachment were for.
    pub(super) fn pods_of(&self, attachment: &Attachment) -> impl Iterator<Item = &PodInterface> {
        self.pods.get(attachment).into_iter().flatten()
    }

    /// The other attachments whose pods have the same lasting name.
    pub(super) fn namesakes_of(&self, attachment: &Attachment) -> Vec<&Attachment> {
        let Some(own) = self.identities.get(attachment) else { return Vec::new() };
        let same =
            self.identities.iter().filter(|(other, name)| *name == own && *other != attachment);
        same.map(|(other, _)| other).collect()
    }

    /// Are these two launcher pods of one virtual machine?
    pub(super) fn may_share(&self, one: &Attachment, other: &Attachment) -> bool {
        let [one, other] = [one, other].map(|it| self.under_earlier_name(it).unwrap_or(it));
        let vm = || self.identities.get(one).filter(|name| matches!(name, Identity::Vm(_)));
        one != other && vm().is_some_and(|vm| Some(vm) == self.identities.get(other))
    }

    /// Does its pod or VM have this address from Quorate in another container, or had it when the disks were lost?
    pub(super) fn has_already(&self, attachment: &Attachment, address: &IpAddr) -> bool {
        let survivors = self.survivors.iter().filter(|(_, has)| has.contains(address));
        let mut all =
            survivors.map(|(one, _)| one).chain(self.users.get(address).into_iter().flatten());
        all.any(|other| {
            self.may_share(other, attachment)
                || self.pods_of(other).any(|pod| self.pods_of(attachment).any(|own| own == pod))
        })
    }

    /// Is it a launcher pod in a network with `liveMigration`?
    pub(super) fn asks_to_share(&self, attachment: &Attachment) -> bool {
        self.adds_of(attachment).any(|call| {
            matches!(
                call.action,
                Action::Add { live_migration: true, identity: Some(Identity::Vm(_)), .. }
            )
        })
    }

    /// Was its interface up at that time?
    pub(super) fn was_up(&self, attachment: &Attachment, at: Moment) -> bool {
        let now = self.up.get(attachment).is_some_and(|(since, _)| *since <= at);
        let past = self.were_up.get(attachment).into_iter().flatten();
        now || past.into_iter().any(|(from, to)| (*from..*to).contains(&at))
    }

    fn with_ids<'a>(&'a self, calls: Option<&'a Vec<CallId>>) -> impl Iterator<Item = &'a Call> {
        calls.into_iter().flatten().filter_map(|call| self.calls.get(call))
    }
}

/// The revision of an answer that has one.
pub(super) fn revision(answer: &Answer) -> Option<Revision> {
    let revision = match answer {
        Answer::Allocated { revision, .. }
        | Answer::Released { revision, .. }
        | Answer::Listed { revision, .. }
        | Answer::Done { revision } => *revision,
        Answer::Refused { .. }
        | Answer::NotDone { .. }
        | Answer::Unknown { .. }
        | Answer::Spooled
        | Answer::CallerDied => return None,
    };
    (revision != Revision::default()).then_some(revision)
}

fn pod_interface(attachment: &Attachment, uid: &str) -> Option<PodInterface> {
    let Attachment { node, network, ifname, .. } = attachment.clone();
    (!uid.is_empty()).then(|| PodInterface { uid: uid.to_owned(), node, network, ifname })
}

/// An attachment in full, for people.
pub(super) fn name(attachment: &Attachment) -> String {
    let Attachment { node, network, container, ifname } = attachment;
    format!("{node}/{network}/{container}/{ifname}")
}
