//! The summary of a chunk of consecutive events.

use quorate_proto::storage::v1::ChunkSummary;
use quorate_proto::v1;
use quorate_state::types::{ClusterTime, Revision};

use super::moves::Move;
use crate::codec::{parse, view};
use crate::storage::{Line, Options};

/// Most events of a chunk. A search decodes them all to find one, and each checkpoint writes the last chunk again.
const MAX_EVENTS: u64 = 128;
/// An event counts towards the limit of the log once for this many bytes, and at least once.
const EVENT_BYTES: u64 = 1024;

/// The weight at which a chunk is full. Chunks are dropped as a whole, so a short log needs small ones.
pub(super) fn full_weight(options: &Options) -> u64 {
    (options.history_limit / 16).clamp(1, MAX_EVENTS)
}

impl Line {
    /// The position of an event.
    pub fn of(event: &v1::Event) -> Line {
        Line {
            revision: parse::revision(&event.revision).unwrap_or_default(),
            ordinal: event.ordinal,
        }
    }

    /// The position after all events of a revision.
    pub fn end_of(revision: Revision) -> Line {
        Line { revision, ordinal: u32::MAX }
    }
}

/// Something by which events are found.
#[derive(Clone, Copy, Debug)]
pub(super) enum Term<'a> {
    Kind(i32),
    Address(&'a str),
    /// Namespace and name.
    Pod(&'a str, &'a str),
    Node(&'a str),
    Pool(&'a str),
}

impl Term<'_> {
    /// It is stored, so it can never change. A collision only makes a search read one more chunk.
    fn hash(self) -> u32 {
        let (seed, parts) = match self {
            Term::Kind(kind) => return kind.unsigned_abs(),
            Term::Address(address) => (1, [address, ""]),
            Term::Pod(namespace, name) => (2, [namespace, name]),
            Term::Node(name) => (3, [name, ""]),
            Term::Pool(name) => (4, [name, ""]),
        };
        let mut hasher = crc32fast::Hasher::new_with_initial(seed);
        parts.iter().for_each(|part| hasher.update(part.as_bytes()));
        hasher.finalize()
    }
}

/// A chunk without its events.
#[derive(Clone, Debug)]
pub(super) struct Chunk {
    pub first: Line,
    pub summary: ChunkSummary,
}

impl Chunk {
    pub(super) fn new(first: Line) -> Chunk {
        let summary = ChunkSummary { earliest_wall_ms: u64::MAX, ..ChunkSummary::default() };
        Chunk { first, summary }
    }

    pub(super) fn last(&self) -> Line {
        let revision = parse::revision(&self.summary.last_revision).unwrap_or_default();
        Line { revision, ordinal: self.summary.last_ordinal }
    }

    /// What it counts towards `--history-limit`.
    pub(super) fn weight(&self) -> u64 {
        self.summary.events.max(self.summary.bytes / EVENT_BYTES)
    }

    /// Adds an event of that many bytes, in any order.
    pub(super) fn add(&mut self, event: &v1::Event, bytes: usize, now: ClusterTime) {
        let last = self.last().max(Line::of(event));
        let summary = &mut self.summary;
        summary.last_revision = Some(view::revision(last.revision));
        summary.last_ordinal = last.ordinal;
        summary.clock_ns = now.0;
        summary.earliest_wall_ms = summary.earliest_wall_ms.min(event.wall_ms);
        summary.latest_wall_ms = summary.latest_wall_ms.max(event.wall_ms);
        summary.events += 1;
        summary.bytes += bytes as u64;
        let terms = [Term::Kind(event.kind), Term::Address(&event.address)]
            .into_iter()
            .chain(event.pod.iter().map(|pod| Term::Pod(&pod.namespace, &pod.name)))
            .chain(node_of(event).map(|node| Term::Node(&node.name)))
            .chain(event.pools.iter().map(|pool| Term::Pool(pool)));
        summary.terms.extend(terms.map(Term::hash));
        if let Some(one) = Move::of(event) {
            one.append_to(&mut summary.moves);
        }
    }

    /// Prepares it for [`Chunk::may_have`].
    pub(super) fn sorted(mut self) -> Chunk {
        let terms = &mut self.summary.terms;
        terms.sort_unstable();
        terms.dedup();
        // A copy, because an allocator need not give back the rest of a block.
        *terms = terms.to_vec();
        self.summary.moves = self.summary.moves.to_vec();
        self
    }

    pub(super) fn may_have(&self, term: Term<'_>) -> bool {
        self.summary.terms.binary_search(&term.hash()).is_ok()
    }
}

pub(super) fn node_of(event: &v1::Event) -> Option<&v1::Node> {
    event.attachment.as_ref()?.node.as_ref()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_hashes_never_change() {
        let terms = [
            Term::Kind(9),
            Term::Address("::1"),
            Term::Pod("a", "b"),
            Term::Node("n"),
            Term::Pool("p"),
        ];
        assert_eq!(terms.map(Term::hash), [9, 2735213856, 2897554159, 3775001192, 2238339752]);
    }
}
