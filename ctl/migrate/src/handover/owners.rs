//! Compares the owners of addresses: those that Kubernetes shows, and those that Quorate has.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use quorate_proto::identity::{Identity, Origin};
use quorate_proto::v1;

use super::imports::PodAddress;
use super::scope::{Scope, SharedRange};
use crate::foreign::{Phase, Pod, Workload};

/// An address that is in use according to Quorate.
pub(crate) struct Holding {
    pub(crate) address: IpAddr,
    pub(crate) attachment: v1::Attachment,
    /// `NAMESPACE/NAME`. Empty unless it is a pod of this cluster: the reconciler keeps entries without a pod.
    pub(crate) pod: String,
    pub(crate) imported: bool,
    pub(super) made_wall_ms: u64,
    /// The pod as Quorate has it, also one of another cluster.
    owner: v1::Pod,
    /// Its node has seen the container.
    is_confirmed: bool,
    revision: (u64, u32),
}

impl Holding {
    pub(crate) fn new(line: v1::AddressInfo, cluster: &str) -> Option<Holding> {
        let allocation = line.allocation?;
        let origin = allocation.origin();
        let (attachment, owner) = (allocation.attachment?, allocation.pod.unwrap_or_default());
        let is_here = attachment.node.as_ref()?.cluster == cluster && !owner.name.is_empty();
        Some(Holding {
            address: line.address.split('/').next()?.parse().ok()?,
            attachment,
            pod: if is_here {
                format!("{}/{}", owner.namespace, owner.name)
            } else {
                String::new()
            },
            imported: origin != v1::Origin::Unspecified,
            made_wall_ms: allocation.made_wall_ms,
            owner,
            is_confirmed: origin != v1::Origin::Imported,
            revision: order(allocation.revision),
        })
    }

    /// Whether its pod shows the address, and is not about to end.
    pub(crate) fn stays(&self, scope: &Scope<'_>) -> bool {
        let pod = scope.inventory.pods.get(&self.pod);
        pod.is_some_and(|pod| pod.may_run() && !pod.terminating && pod.has(self.address))
    }

    /// Its pod, unless Kubernetes has none or a successor of that name.
    fn listed<'a>(&self, scope: &Scope<'a>) -> Option<&'a Pod> {
        let uid = &self.owner.uid;
        let pod = scope.inventory.pods.get(&self.pod);
        pod.filter(|pod| uid.is_empty() || pod.uid.is_empty() || pod.uid == *uid)
    }

    /// Whether the pod of this name is its pod, or a launcher pod of the same virtual machine.
    pub(crate) fn is_of(&self, scope: &Scope<'_>, name: &str) -> bool {
        let pod = scope.inventory.pods.get(name);
        name == self.pod || pod.is_some_and(|pod| pod.workload() == self.workload(scope))
    }

    fn workload<'a>(&'a self, scope: &Scope<'a>) -> Workload<'a> {
        let v1::Pod { namespace, name, uid, .. } = &self.owner;
        match (self.listed(scope), Identity::of(name, None)) {
            (Some(pod), _) => pod.workload(),
            (None, Identity { name, origin: Origin::VirtualMachine }) => {
                Workload::Machine(namespace, name)
            }
            // A successor has the name of its pod, but neither its container nor its uid.
            (None, _) if uid.is_empty() => Workload::Pod("", &self.attachment.container_id),
            (None, _) => Workload::Pod("", uid),
        }
    }

    /// Its pod, if the status of that can be believed.
    fn started<'a>(&self, scope: &Scope<'a>) -> Option<&'a Pod> {
        self.listed(scope).filter(|pod| has_started(pod))
    }

    /// Whether it is known to use the address. Of a pod that is starting or that Kubernetes does not list, only its
    /// agent knows that: it must have seen the sandbox after `since`, or during the wait.
    fn runs(&self, scope: &Scope<'_>, seen: &Sightings, since: (u64, u32)) -> bool {
        if let Some(pod) = self.started(scope) {
            let is_silent = pod.interfaces.is_empty() && self.is_confirmed;
            return pod.may_run() && !pod.terminating && (pod.has(self.address) || is_silent);
        }
        self.findings(seen).is_some_and(|(found, age_ms)| {
            let is_doubted = |one: &v1::Finding| one.attachment.as_ref() == Some(&self.attachment);
            self.is_confirmed
                && (order(found.revision) >= since || age_ms < seen.waited_ms)
                && found.omitted == 0
                && !found.runtime_missing
                && !found.attachments.iter().any(is_doubted)
        })
    }

    /// Whether the next check of its agent will tell if it shares the address.
    fn is_awaited(&self, scope: &Scope<'_>, seen: &Sightings) -> bool {
        self.is_confirmed
            && self.started(scope).is_none()
            && self.findings(seen).is_some_and(|(_, age_ms)| age_ms >= seen.waited_ms)
    }

    /// If the cluster counts it as one of several users: the last check of its agent, and the most that its age can be.
    fn findings<'a>(&self, seen: &'a Sightings) -> Option<(&'a v1::Findings, u64)> {
        let mut sharing = seen.duplicates.iter().flat_map(|duplicate| &duplicate.users);
        sharing.find(|user| user.attachment.as_ref() == Some(&self.attachment))?;
        let agent = seen.agents.iter().find(|agent| agent.node == self.attachment.node)?;
        let found = agent.status.as_ref()?.findings.as_ref()?;
        let age_ms = found.age_s.saturating_add(1).saturating_mul(1_000);
        Some((found, age_ms.saturating_add(agent.age_ms)))
    }

    fn describe(&self) -> String {
        let node = self.attachment.node.as_ref().map_or("", |node| &node.name);
        match self.owner.name.as_str() {
            "" => format!("container {} on {node}", self.attachment.container_id),
            name => format!("{}/{name} on {node}", self.owner.namespace),
        }
    }
}

/// A pod that is starting may have lost its sandbox, and shows the addresses of that until it has the next.
fn has_started(pod: &Pod) -> bool {
    pod.phase != Phase::Starting
}

/// What the agents have seen of their containers.
pub(crate) struct Sightings {
    /// With their findings.
    pub(crate) agents: Vec<v1::AgentInfo>,
    /// Owners that share an address, without those whose sandboxes have stopped.
    pub(crate) duplicates: Vec<v1::Duplicate>,
    /// The time since the first reading.
    pub(crate) waited_ms: u64,
}

/// Makes revisions comparable. A missing one comes first.
pub(crate) fn order(revision: Option<v1::Revision>) -> (u64, u32) {
    revision.map_or((0, 0), |revision| (revision.index, revision.position))
}

/// Both views of the addresses of one range.
pub(crate) struct Owners<'a> {
    scope: &'a Scope<'a>,
    by_address: BTreeMap<IpAddr, (Vec<&'a Pod>, Vec<&'a Holding>)>,
}

impl<'a> Owners<'a> {
    pub(crate) fn new(
        scope: &'a Scope<'a>,
        range: &SharedRange,
        imports: &[PodAddress<'a>],
        holdings: &'a [Holding],
    ) -> Owners<'a> {
        let mut by_address = BTreeMap::<_, (Vec<_>, Vec<_>)>::new();
        for import in imports.iter().filter(|one| range.has(one.space, one.address)) {
            // The entry of a starting pod may be that of an earlier pod of its name.
            if import.pod.has(import.address) || import.pod.phase == Phase::Running {
                by_address.entry(import.address).or_default().0.push(import.pod);
            }
        }
        for holding in holdings {
            by_address.entry(holding.address).or_default().1.push(holding);
        }
        Owners { scope, by_address }
    }

    /// Each address that several running pods have, with those pods.
    pub(crate) fn duplicates(&self, seen: &Sightings) -> BTreeMap<IpAddr, String> {
        let mut duplicates = BTreeMap::new();
        for (address, (pods, holdings)) in &self.by_address {
            let since = holdings.iter().map(|one| one.revision).max().unwrap_or_default();
            let shown = pods.iter().filter(|pod| has_started(pod) && !pod.terminating);
            let shown = shown.map(|pod| (pod.workload(), format!("{} on {}", pod.meta, pod.node)));
            let mut held: Vec<_> =
                holdings.iter().filter(|one| one.runs(self.scope, seen, since)).collect();
            // `since` says nothing of a pod that Quorate does not have: it may have started after the agent's check.
            if held.iter().map(|one| one.workload(self.scope)).collect::<BTreeSet<_>>().len() < 2 {
                held.retain(|one| one.started(self.scope).is_some());
            }
            let held = held.into_iter().map(|one| (one.workload(self.scope), one.describe()));
            let running: BTreeMap<_, _> = held.chain(shown).collect();
            if running.len() > 1 {
                let names = Vec::from_iter(running.into_values().collect::<BTreeSet<_>>());
                duplicates.insert(*address, format!("{address} ({})", names.join(" and ")));
            }
        }
        duplicates
    }

    /// The addresses about which an agent has to check again.
    pub(crate) fn awaited(&self, seen: &Sightings) -> impl Iterator<Item = IpAddr> {
        let all = self.by_address.iter();
        let awaited =
            all.filter(|(_, (_, held))| held.iter().any(|one| one.is_awaited(self.scope, seen)));
        awaited.map(|(address, _)| *address)
    }

    /// The addresses that Quorate does not have for the pod that uses them. Another owner does not help: the address is
    /// free when that one ends.
    pub(crate) fn unknown(&self) -> impl Iterator<Item = (IpAddr, &'a Pod)> {
        self.by_address.iter().flat_map(move |(&address, (pods, holdings))| {
            let is_known = move |pod: &Pod| {
                holdings.iter().any(|one| one.workload(self.scope) == pod.workload())
            };
            pods.iter().filter(move |pod| !is_known(pod)).map(move |&pod| (address, pod))
        })
    }
}
