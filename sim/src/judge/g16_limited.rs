//! G16: a limited pool gives its addresses only to its nodes and namespaces, and a subnet belongs to one node.
//!
//! A pod keeps its addresses in a new sandbox, whatever has changed. So an answer is right if it was right at any time
//! since the pod's first ADD.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;

use super::Finding;
use super::history::{Call, RunHistory, name};
use crate::event::{
    Action, Answer, Attachment, CallId, Event, Limit, LimitedPool, Moment, RunEvent,
};
use crate::node::RENAMED;

/// What the judge remembers for this check.
#[derive(Debug, Default)]
pub(super) struct Limits {
    /// The calls that declare pools, change labels or can take a subnet from its node.
    changes: Vec<CallId>,
    /// The last answer of this cluster with an address of each subnet.
    subnets: BTreeMap<IpNet, Given>,
}

/// An address that an ADD has got.
#[derive(Clone, Debug)]
struct Given {
    call: CallId,
    owner: Attachment,
    /// The beginning of the pod's first ADD, and the answer.
    during: (Moment, Moment),
}

impl Limits {
    /// Takes an event that `history` does not have yet.
    pub(super) fn observe(&mut self, history: &RunHistory, event: &Event) -> Vec<Finding> {
        match &event.kind {
            RunEvent::AllDisksLost => self.subnets.clear(),
            RunEvent::CallBegan {
                call,
                action:
                    Action::Declare(_)
                    | Action::Label { .. }
                    | Action::DeleteSubnet(_)
                    | Action::ReleaseSubnets { .. }
                    | Action::RetireNode { .. },
                ..
            } => self.changes.push(*call),
            RunEvent::CallEnded { call, answer: Answer::Allocated { addresses, .. } } => {
                let Some(add) = history.calls.get(call) else { return Vec::new() };
                let check = |one: &IpAddr| self.check(history, add, *one, event.at);
                return addresses.iter().filter_map(check).collect();
            }
            _ => {}
        }
        Vec::new()
    }

    fn check(
        &mut self,
        history: &RunHistory,
        add: &Call,
        address: IpAddr,
        at: Moment,
    ) -> Option<Finding> {
        let Action::Add { attachment, namespace, slots, .. } = &add.action else { return None };
        let of_pod = history.adds_of(attachment).chain(history.rivals_of(attachment));
        let during = (of_pod.map(|call| call.began).min()?, at);
        let given = Given { call: add.id, owner: attachment.clone(), during };
        let mut declared = self.calls(history).filter_map(|call| match &call.action {
            Action::Declare(pools) if is_done_before(history, call, during.0) => Some(pools),
            _ => None,
        });
        let pool = declared.next()?.iter().find(|pool| has(pool, address))?;
        drop(declared);
        let mut calls = vec![add.id];
        let is_named = slots.iter().flatten().any(|name| name == pool.name);
        let is_excluded = pool.exclude.is_some_and(|net| net.contains(&address));
        let has_prefix =
            |prefix: u8| slots.iter().flatten().any(|name| name.ends_with(&format!("/{prefix}")));
        let problem = match pool.limit {
            _ if is_excluded && is_named => Some("excludes it".to_owned()),
            Limit::Node(node) => (attachment.node != node).then(|| format!("is only for {node}")),
            Limit::Namespace(only) => {
                (namespace != only).then(|| format!("is only for the namespace {only}"))
            }
            Limit::Rack(rack) => (!self.may_be_in(history, &given, rack))
                .then(|| format!("is only for rack {rack}, and the node was not there")),
            // A range with the network of a subnet counts as that subnet.
            Limit::Subnets { prefix } if !is_named && !has_prefix(prefix) => {
                (!is_excluded).then(|| "gives its addresses only through subnets".to_owned())
            }
            Limit::Subnets { prefix } => {
                let subnet = IpNet::new(address, prefix).ok()?.trunc();
                let last = self.subnets.insert(subnet, given.clone());
                calls.extend(last.as_ref().map(|last| last.call));
                let moved = last.filter(|last| !self.may_have_moved(history, subnet, last, &given));
                let other = moved.map(|last| format!("has given {subnet} to {}", last.owner.node));
                other.or_else(|| in_use_otherwise(history, pool.cidr, subnet, &given))
            }
        }?;
        let message = format!("{} got {address}, but {} {problem}", name(attachment), pool.name);
        Some(Finding { guarantee: "G16", at, calls, message })
    }

    fn calls<'a>(&self, history: &'a RunHistory) -> impl Iterator<Item = &'a Call> {
        self.changes.iter().filter_map(|id| history.calls.get(id))
    }

    /// Can the node have had this label? A backup can bring back any earlier one.
    fn may_be_in(&self, history: &RunHistory, given: &Given, wanted: &str) -> bool {
        let labellings = || {
            self.calls(history).filter_map(|call| match &call.action {
                Action::Label { node, rack } if *node == given.owner.node => Some((call, *rack)),
                _ => None,
            })
        };
        let is_replaced = |end: Moment| {
            let mut later = labellings().filter(|(other, _)| other.began > end);
            later.any(|(other, _)| is_done_before(history, other, given.during.0))
        };
        let mut ends = labellings()
            .filter(|(_, rack)| *rack == Some(wanted))
            .filter_map(|(call, _)| last_effect(history, call));
        ends.any(|end| !is_replaced(end))
    }

    /// Is it the same node, or can something have taken the subnet from one of them in between?
    fn may_have_moved(
        &self,
        history: &RunHistory,
        subnet: IpNet,
        one: &Given,
        two: &Given,
    ) -> bool {
        let nodes = [&one.owner.node, &two.owner.node];
        let mut causes = self.calls(history).filter(|call| match &call.action {
            Action::DeleteSubnet(deleted) => *deleted == subnet,
            Action::RetireNode { node } | Action::ReleaseSubnets { node } => nodes.contains(&node),
            _ => false,
        });
        let since = one.during.0.min(two.during.0);
        nodes[0] == nodes[1] || causes.any(|call| last_effect(history, call) >= Some(since))
    }
}

/// The first and the last address of a network belong only to a parent.
fn has(LimitedPool { cidr, limit, .. }: &LimitedPool, address: IpAddr) -> bool {
    let is_end = [cidr.network(), cidr.broadcast()].contains(&address);
    cidr.contains(&address) && (!is_end || matches!(limit, Limit::Subnets { .. }))
}

/// Finds a pod that has run since before the first ADD: of another node in this subnet, or of this node in another one.
/// That also holds across the loss of all disks.
fn in_use_otherwise(
    history: &RunHistory,
    parent: IpNet,
    subnet: IpNet,
    given: &Given,
) -> Option<String> {
    let running = history.up.iter().filter(|(_, (since, _))| *since < given.during.0);
    let mut all = running.flat_map(|(pod, (_, all))| all.iter().map(move |one| (pod, one)));
    let asks_for_subnet = |pod: &Attachment| {
        history.adds_of(pod).any(|call| match &call.action {
            Action::Add { slots, .. } => slots.iter().flatten().all(|name| !name.contains('/')),
            _ => false,
        })
    };
    let (pod, address) = all.find(|(pod, address)| {
        // A renamed machine can have pods in the subnets of both its names, and a recovery leaves it either one.
        let is_wrong = match given.owner.node.strip_suffix(RENAMED) {
            Some(old) if pod.node == old || pod.node == given.owner.node => false,
            _ => (pod.node == given.owner.node) != subnet.contains(*address),
        };
        parent.contains(*address) && is_wrong && asks_for_subnet(pod)
    })?;
    Some(format!("has also given {address} to {}, which still runs", name(pod)))
}

/// Has this cluster acknowledged the change before that time?
fn is_done_before(history: &RunHistory, call: &Call, time: Moment) -> bool {
    call.began >= history.cluster_began
        && matches!(call.ended, Some((at, Answer::Done { .. })) if at < time)
}

/// The last time at which a change can have taken effect; `None` if it has not.
fn last_effect(history: &RunHistory, call: &Call) -> Option<Moment> {
    match &call.ended {
        Some((at, Answer::Done { .. })) if !history.duplicated => Some(*at),
        Some((_, Answer::NotDone { .. })) if !history.duplicated => None,
        _ => Some(Moment::MAX),
    }
}
