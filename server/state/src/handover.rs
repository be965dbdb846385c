//! Ranges from which another plugin may still give addresses (docs/develop/semantics.md#handovers).

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use crate::command::Claimed;
use crate::intervals::Intervals;
use crate::number::{Family, Span, number};
use crate::record::Handover;
use crate::state::State;
use crate::types::{NodeKey, Revision};
use crate::usage::without;
use crate::version::Rule;
use crate::write::exclusions;
use quorate_bugs::planted;

/// The handovers of one family in a space, by their first numbers. They do not overlap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Handovers(BTreeMap<u128, Entry>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    handover: Arc<Handover>,
    /// The addresses that no ADD gets.
    closed: Intervals,
}

impl Entry {
    fn new(handover: Arc<Handover>) -> Entry {
        let (spec, mut closed) = (&handover.spec, Intervals::default());
        let net = Span::of_net(spec.cidr);
        let part = if spec.importing || spec.returned { &[] } else { &spec.part[..] };
        let open = exclusions(net.family, part);
        for span in without(net, open.iter()) {
            closed.insert(span.first, span.last);
        }
        Entry { handover, closed }
    }
}

impl Handovers {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Sets or removes a handover, and returns the old one.
    pub(crate) fn set(&mut self, first: u128, new: Option<Arc<Handover>>) -> Option<Arc<Handover>> {
        let old = match new {
            Some(new) => self.0.insert(first, Entry::new(new)),
            None => self.0.remove(&first),
        };
        old.map(|entry| entry.handover)
    }

    /// If no ADD may get a number: the last one of its closed interval.
    pub(crate) fn closed_up_to(&self, number: u128) -> Option<u128> {
        self.0.range(..=number).next_back()?.1.closed.last_of(number)
    }

    /// A handover that closes some of these numbers.
    pub(crate) fn closing(&self, first: u128, last: u128) -> Option<&Arc<Handover>> {
        let mut entries = self.overlapping(first, last);
        entries.find(|entry| entry.closed.covered(first, last) > 0).map(|entry| &entry.handover)
    }

    fn overlapping(&self, first: u128, last: u128) -> impl Iterator<Item = &Entry> {
        let before = self.0.range(..=last).rev().map(|(_, entry)| entry);
        before.take_while(move |entry| number(entry.handover.spec.cidr.broadcast()) >= first)
    }
}

/// Whether the cluster wants to know who has an address from another plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// No: it could not give the address.
    Unserved,
    /// Yes.
    Served,
    /// No longer: the range was given back.
    Returned,
}

impl State {
    /// All handovers, by space and address.
    pub fn handovers(&self) -> impl Iterator<Item = &Arc<Handover>> {
        self.sides().flat_map(|(.., side)| side.handovers.0.values().map(|entry| &entry.handover))
    }

    /// A handover that overlaps a network or address.
    pub(crate) fn handover_in(&self, space: &str, net: ipnet::IpNet) -> Option<&Arc<Handover>> {
        let Span { family, first, last } = Span::of_net(net);
        Some(&self.side(space, family)?.handovers.overlapping(first, last).next()?.handover)
    }

    /// The handovers whose ranges were not returned to the other plugin.
    pub fn open_handovers(&self) -> impl Iterator<Item = &Arc<Handover>> {
        self.handovers().filter(|one| !one.spec.returned)
    }

    /// Whether the range of an address was given back to another plugin.
    pub(crate) fn is_returned(&self, space: &str, address: IpAddr) -> bool {
        self.handover_in(space, address.into()).is_some_and(|handover| handover.spec.returned)
    }

    /// Whether the cluster wants to know who has an address from another plugin.
    pub fn service(&self, claimed: &Claimed) -> Service {
        let (space, address) = (&claimed.space, claimed.address.addr());
        let is_watching = self.follows(Rule::WatchesForeign);
        planted!(WatchesHandoversOnly => let is_watching = false);
        let is_served = match self.handover_in(space, address.into()) {
            Some(handover) if handover.spec.returned => return Service::Returned,
            Some(_) => true,
            None => is_watching && !self.pools_of_address(space, address).is_empty(),
        };
        if is_served && self.can_be_owned(claimed) { Service::Served } else { Service::Unserved }
    }

    /// Set if a node has an agent: the revision up to which that has checked the handovers.
    pub fn checked(&self, node: &NodeKey) -> Option<Revision> {
        self.nodes.get(node)?.checked
    }

    /// Whether [`Command::AgentChecked`](crate::Command::AgentChecked) would tell the state anything
    /// that a handover can wait for. Most statuses of agents do not.
    pub fn lacks_check(&self, node: &NodeKey, revision: Revision) -> bool {
        if !self.follows(Rule::WatchesForeign) {
            return false;
        }
        let Some(known) = self.checked(node) else {
            planted!(ForgetsSilentNodes => return revision != Revision::default());
            return true;
        };
        self.handovers().any(|one| known < one.revision && one.revision <= revision)
    }

    /// Whether a handover keeps an address from every ADD.
    pub(crate) fn is_closed(&self, space: &str, address: IpAddr) -> bool {
        let side = self.side(space, Family::of(address));
        side.is_some_and(|side| side.handovers.closed_up_to(number(address)).is_some())
    }
}
