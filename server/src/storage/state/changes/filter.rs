//! Which events a search asks for.

use quorate_proto::v1;

use super::chunk::{Chunk, Term, node_of};

/// Selects events. All fields that are set must match.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    /// Address space.
    pub space: Option<String>,
    /// An address in its canonical form.
    pub address: Option<String>,
    /// Namespace and name.
    pub pod: Option<(String, String)>,
    /// An empty cluster matches every cluster.
    pub node: Option<v1::Node>,
    /// Name of a pool.
    pub pool: Option<String>,
    /// Empty for all kinds.
    pub kinds: Vec<v1::EventKind>,
    /// Earliest time, in milliseconds since 1970.
    pub since_ms: u64,
    /// Latest time.
    pub until_ms: Option<u64>,
}

impl Filter {
    /// False if no event of the chunk matches.
    pub(super) fn may_match(&self, chunk: &Chunk) -> bool {
        self.overlaps(chunk.summary.earliest_wall_ms, chunk.summary.latest_wall_ms)
            && self.address.iter().all(|address| chunk.may_have(Term::Address(address)))
            && self.pod.iter().all(|(namespace, name)| chunk.may_have(Term::Pod(namespace, name)))
            && self
                .node
                .iter()
                .all(|node| node.name.is_empty() || chunk.may_have(Term::Node(&node.name)))
            && self.pool.iter().all(|pool| chunk.may_have(Term::Pool(pool)))
            && self.wants_kind(|kind| chunk.may_have(Term::Kind(kind)))
    }

    pub(super) fn matches(&self, event: &v1::Event) -> bool {
        let is_pod = |(namespace, name): &(String, String)| {
            event.pod.iter().any(|pod| pod.namespace == *namespace && pod.name == *name)
        };
        let is_node = |wanted: &v1::Node| {
            node_of(event).is_some_and(|node| {
                (wanted.name.is_empty() || node.name == wanted.name)
                    && (wanted.cluster.is_empty() || node.cluster == wanted.cluster)
            })
        };
        self.overlaps(event.wall_ms, event.wall_ms)
            && self.address.iter().all(|address| event.address == *address)
            && self.pod.iter().all(is_pod)
            && self.node.iter().all(is_node)
            && self.pool.iter().all(|pool| event.pools.contains(pool))
            && self.space.iter().all(|space| is_in_space(event, space))
            && self.wants_kind(|kind| event.kind == kind)
    }

    fn overlaps(&self, earliest_ms: u64, latest_ms: u64) -> bool {
        latest_ms >= self.since_ms && self.until_ms.is_none_or(|until| earliest_ms <= until)
    }

    fn wants_kind(&self, has: impl Fn(i32) -> bool) -> bool {
        self.kinds.is_empty() || self.kinds.iter().any(|kind| has((*kind).into()))
    }
}

fn is_in_space(event: &v1::Event, space: &str) -> bool {
    let has_several_spaces = event.space.is_empty() && !event.pools.is_empty();
    let mut slots = event.refused.iter().flat_map(|refused| &refused.slots);
    event.space == space || has_several_spaces || slots.any(|slot| slot.space == space)
}
