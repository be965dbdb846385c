//! The node name that owns an attachment. A node can be renamed, and the cluster knows each attachment by the name
//! that the node had at its ADD. The ledger record has that name.

use std::fs;

use quorate_proto::v1;

use crate::attachment::Attachment;
use crate::kernel;
use crate::ledger::{self, Record};
use crate::machine::{Machine, MadeIn, id};
use crate::statedir::StateDir;

/// The attachment with the node name of its ledger record, or with `node` if there is none.
///
/// A name is not taken from a record of an earlier boot or another machine. A copy of a machine has the records of
/// the original, and the original may still run under that name, with those containers. A machine that was copied
/// with its memory even has the original's boot id, so the machine id is compared too. `machine_id` is that of the
/// node file; an empty one proves nothing.
pub fn owner_of(
    dir: &StateDir,
    attachment: Attachment,
    node: v1::Node,
    machine_id: &str,
) -> Attachment {
    let own = attachment.on(node);
    let Some(record) = record_of(dir, &own) else { return own };
    let Attachment { cluster, node: name, .. } = &record.attachment;
    let node = v1::Node { cluster: cluster.clone(), name: name.clone() };
    if node.name.is_empty() || own.is_of(&node) {
        return own;
    }
    let boot_id = kernel::boot_id().unwrap_or_default();
    let here =
        Machine { id: id::known(machine_id).unwrap_or(&record.machine_id), boot_id: &boot_id };
    let origin = here.origin_of(record.maker());
    if !matches!(origin, MadeIn::ThisBoot | MadeIn::TwinMachine) {
        tracing::warn!(
            made_as = format!("{}/{}", node.cluster, node.name),
            "this attachment was created before the last reboot, when the node had another name. Its addresses stay \
             assigned to that name until an operator runs `quoratectl node retire` on it"
        );
        return own;
    }
    if origin == MadeIn::TwinMachine {
        tracing::warn!(
            made_as = format!("{}/{}", node.cluster, node.name),
            machine = record.machine_id,
            "this attachment was created on another machine, and this one is probably a copy of it. Its addresses stay \
             assigned to the original"
        );
        return own;
    }
    tracing::warn!(
        made_as = format!("{}/{}", node.cluster, node.name),
        now = format!("{}/{}", own.cluster, own.node),
        "the node was renamed after this attachment was created; using its earlier name for it"
    );
    own.on(node)
}

/// Whether the agent has moved the attachment's record to the node's new name in this boot.
pub fn is_renamed(dir: &StateDir, attachment: &Attachment, boot_id: &str) -> bool {
    ledger::record_by_name(dir, attachment).is_some_and(|it| it.is_renamed && it.boot_id == boot_id)
}

/// The record of this attachment, or of the same interface if the network was renamed as well. Unreadable records are
/// ignored.
fn record_of(dir: &StateDir, attachment: &Attachment) -> Option<Record> {
    let of_node = || dir.is_of_another_cluster().then(|| dir.of_node());
    record_in(dir, attachment).or_else(|| record_in(&of_node()?, attachment))
}

fn record_in(dir: &StateDir, attachment: &Attachment) -> Option<Record> {
    let folder = dir.ledger();
    if let Ok(Some(record)) = ledger::read(&folder.join(attachment.file_name())) {
        return Some(record);
    }
    let mut names: Vec<String> = fs::read_dir(&folder)
        .ok()?
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .filter(|name| attachment.may_be_named_with(name))
        .collect();
    names.sort_unstable();
    let of_interface = |record: &Record| record.attachment.same_interface(attachment);
    names.iter().find_map(|name| ledger::read(&folder.join(name)).ok()?.filter(of_interface))
}
