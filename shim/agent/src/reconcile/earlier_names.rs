//! Node names that this machine had before, and what the cluster still holds under them.
//!
//! If a node is renamed while containers run, their attachments keep the old name. This node still
//! has to release them.

use std::collections::BTreeMap;

use quorate_client::CallError;
use quorate_proto::reason::Reason;
use quorate_proto::v1;
use quorate_shim::attachment::Attachment;
use quorate_shim::ledger::Record;
use quorate_shim::node::NodeFile;

use super::cluster;
use super::rules::ThisNode;
use quorate_shim::session::Session;

/// Most earlier names that are considered. A real node has only a few.
const MAX_NAMES: usize = 16;

/// Earlier names from the node file and the ledger. Empty if this machine has no id: then its
/// attachments cannot be distinguished from those of another machine that has the name now.
pub fn before(node: &NodeFile, records: &[Record]) -> Vec<v1::Node> {
    if node.machine_id.is_empty() {
        return Vec::new();
    }
    let own = node.identity();
    let kept = node.earlier_names.iter().map(quorate_shim::node::Name::to_wire);
    let recorded = records.iter().map(|record| of(&record.attachment));
    let mut names: Vec<v1::Node> = Vec::new();
    for name in kept.chain(recorded) {
        if name != own && !name.name.is_empty() && !names.contains(&name) && names.len() < MAX_NAMES
        {
            names.push(name);
        }
    }
    names
}

/// The node that an attachment belongs to.
pub fn of(attachment: &Attachment) -> v1::Node {
    v1::Node { cluster: attachment.cluster.clone(), name: attachment.node.clone() }
}

/// `CLUSTER/NODE`, as `quoratectl` takes it.
pub fn text(node: &v1::Node) -> String {
    format!("{}/{}", node.cluster, node.name)
}

/// Allocations under earlier names of this node.
#[derive(Debug, Default)]
pub struct EarlierAllocations {
    /// Those of this machine. If another machine has the name now, it takes care of its own.
    pub allocations: Vec<v1::Allocation>,
    /// Names that the cluster does not let this node act for, and why.
    pub refused: BTreeMap<String, String>,
}

/// Lists the allocations. A refusal is noted and does not stop the pass for the node's current
/// name.
pub async fn list(session: &mut Session, here: &ThisNode) -> EarlierAllocations {
    let mut held = EarlierAllocations::default();
    for name in &here.earlier {
        match cluster::list(session, name).await {
            Ok(listed) => held.allocations.extend(
                listed.allocations.into_iter().filter(|one| one.machine_id == here.machine_id),
            ),
            Err(error) => held.refuse(name, &error),
        }
    }
    held
}

impl EarlierAllocations {
    /// Notes that the cluster refused a call for this name.
    pub fn refuse(&mut self, name: &v1::Node, error: &CallError) {
        // The servers' advice, to use another certificate, is not meant for an agent.
        let why = match error.reason {
            Some(Reason::PermissionDenied) => "its certificate is for the new name".to_owned(),
            _ => error.to_string(),
        };
        self.refused.insert(text(name), why);
    }

    /// True if the cluster refused to list the attachment's node name.
    pub fn is_unlisted(&self, attachment: &Attachment) -> bool {
        self.refused.contains_key(&text(&of(attachment)))
    }

    /// What to do about the first refused name. `None` if no call was refused.
    pub fn problem(&self) -> Option<String> {
        let (name, why) = self.refused.first_key_value()?;
        Some(format!(
            "this node was called {name} before, and the cluster does not let it release the addresses it holds under \
             that name: {why}. Run `quoratectl node retire {name}` once the pods from that time have ended, or \
             `quoratectl node show` lists them under the new name"
        ))
    }
}
