//! The addresses that limited pools close to all other pools.

use std::collections::BTreeMap;

use crate::model::number::Span;

/// The parts of the limited pools of one family in a space, without subnets: those lie inside
/// their parents. By last number and name, with the first number. Between two commands they do not
/// overlap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Closed(BTreeMap<(u128, String), u128>);

impl Closed {
    pub(crate) fn add(&mut self, pool: &str, parts: &[Span]) {
        self.0.extend(parts.iter().map(|part| ((part.last, pool.to_owned()), part.first)));
    }

    pub(crate) fn remove(&mut self, pool: &str, parts: &[Span]) {
        for part in parts {
            self.0.remove(&(part.last, pool.to_owned()));
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The parts that overlap a range, in order: first number, last number, and the name of the pool.
    pub(crate) fn within(
        &self,
        first: u128,
        last: u128,
    ) -> impl Iterator<Item = (u128, u128, &str)> {
        let from = self.0.range((first, String::new())..);
        let parts = from.map(|((last, pool), first)| (*first, *last, pool.as_str()));
        parts.take_while(move |(first, ..)| *first <= last)
    }
}
