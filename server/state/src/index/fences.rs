//! Indexes of the fences, by attachment and by expiry.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::index::hashed::Hashed;
use crate::model::record::Fence;
use crate::model::types::{AttachmentKey, ClusterTime, NodeKey};

/// When a fence expires, and its attachment. Ordered by time, then attachment.
type Folding = (ClusterTime, Arc<AttachmentKey>);

/// All fences. The maps share their keys, since a busy cluster has many fences.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Fences {
    stamps: Hashed<Arc<AttachmentKey>, Fence>,
    folding: BTreeSet<Folding>,
    of_node: Hashed<NodeKey, BTreeSet<Folding>>,
}

impl Fences {
    pub(crate) fn get(&self, attachment: &AttachmentKey) -> Option<&Fence> {
        self.stamps.get(attachment)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&AttachmentKey, &Fence)> {
        self.stamps.sorted().into_iter().map(|(attachment, fence)| (&**attachment, fence))
    }

    /// The next fence that has expired.
    pub(crate) fn due(&self, now: ClusterTime) -> Option<&AttachmentKey> {
        self.folding.first().filter(|(until, _)| *until <= now).map(|(_, attachment)| &**attachment)
    }

    /// Number of fences of a node.
    pub(crate) fn count(&self, node: &NodeKey) -> usize {
        self.of_node.get(node).map_or(0, BTreeSet::len)
    }

    /// The fence of a node that expires first.
    pub(crate) fn oldest(&self, node: &NodeKey) -> Option<&AttachmentKey> {
        self.of_node.get(node)?.first().map(|(_, attachment)| &**attachment)
    }

    /// Sets or removes a fence, and returns the old one.
    pub(crate) fn set(&mut self, attachment: &AttachmentKey, new: Option<Fence>) -> Option<Fence> {
        let old = self.stamps.remove(attachment).map(|(shared, fence)| {
            self.folding.remove(&(fence.until, Arc::clone(&shared)));
            let of_node = self.of_node.get_or_insert(&shared.node, BTreeSet::new());
            of_node.remove(&(fence.until, shared));
            if of_node.is_empty() {
                self.of_node.remove(&attachment.node);
            }
            fence
        });
        if let Some(fence) = new {
            let shared = Arc::new(attachment.clone());
            self.folding.insert((fence.until, Arc::clone(&shared)));
            let of_node = self.of_node.get_or_insert(&shared.node, BTreeSet::new());
            of_node.insert((fence.until, Arc::clone(&shared)));
            self.stamps.get_or_insert(&shared, fence);
        }
        old
    }
}
