//! Whether the pod of an allocation runs, as far as the cluster knows.

use crate::index::state::State;
use crate::model::record::Allocation;

/// The evidence that a pod runs, from the weakest to the strongest. Rules compare it with the least that they accept.
///
/// The first three have only data from before a loss, so their pods may have ended, and other pods may have their addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Certainty {
    /// A recovery still waits for its node's report. Until then, subnets, gateways and guests ignore it.
    Awaited,
    /// The running recovery goes on without its node. A report can still come, so no ADD gets its addresses.
    Skipped,
    /// It is from before a finished recovery, and no report or ADD has named it since.
    InBackup,
    /// A ledger has it, but no container runtime has listed its sandbox. Its DEL may have come long ago.
    InLedger,
    /// An ADD or a container runtime has shown it since the last loss. Without a loss, every ADD's allocation is like this.
    Running,
}

impl State {
    /// How sure the cluster is that the pod of an allocation runs.
    pub fn certainty(&self, allocation: &Allocation) -> Certainty {
        // These are revisions. `None` stands for "never", and is lower than every revision.
        let changed = Some(allocation.revision);
        let skipped = self.nodes.get(&allocation.attachment.node).and_then(|node| node.skipped);
        match self.cluster.recovering {
            since @ Some(_) if changed <= since && skipped <= since => Certainty::Awaited,
            Some(_) if changed < skipped => Certainty::Skipped,
            None if changed < skipped || changed <= self.cluster.last_loss => Certainty::InBackup,
            _ if allocation.is_only_in_ledger => Certainty::InLedger,
            _ => Certainty::Running,
        }
    }
}
