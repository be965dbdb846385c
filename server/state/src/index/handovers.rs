//! Ranges from which another plugin may still give addresses (docs/develop/semantics.md#handovers).

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::index::intervals::{Intervals, exclusions, without};
use crate::model::number::{Span, number};
use crate::model::record::Handover;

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
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Handover>> {
        self.0.values().map(|entry| &entry.handover)
    }

    /// A handover that has some of these numbers.
    pub(crate) fn first_in(&self, first: u128, last: u128) -> Option<&Arc<Handover>> {
        Some(&self.overlapping(first, last).next()?.handover)
    }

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
