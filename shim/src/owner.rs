//! The node name that owns an attachment. A node can be renamed, and the cluster knows each attachment by the name
//! that the node had at its ADD. The ledger record has that name.

use std::fs;

use quorate_proto::v1;

use crate::attachment::Attachment;
use crate::kernel::{self, NetnsState};
use crate::ledger::{self, Record};
use crate::machine_id;
use crate::statedir::StateDir;

/// The attachment with the node name of its ledger record, or with `node` if there is none.
///
/// A name is not taken from a record of an earlier boot or another machine. A copy of a machine has the records of
/// the original, and the original may still run under that name, with those containers. A machine that was copied
/// with its memory even has the original's boot id, so the machine id is compared too. `machine_id` is that of the
/// node file; an empty one proves nothing.
pub fn of(dir: &StateDir, attachment: Attachment, node: v1::Node, machine_id: &str) -> Attachment {
    let own = attachment.on(node);
    let Some(record) = record_of(dir, &own) else { return own };
    let Attachment { cluster, node: name, .. } = &record.attachment;
    let node = v1::Node { cluster: cluster.clone(), name: name.clone() };
    if node.name.is_empty() || own.is_of(&node) {
        return own;
    }
    if !kernel::boot_id().is_ok_and(|boot| boot == record.boot_id) {
        tracing::warn!(
            made_as = format!("{}/{}", node.cluster, node.name),
            "this attachment was created before the last reboot, when the node had another name. Its addresses stay \
             assigned to that name until an operator runs `quoratectl node retire` on it"
        );
        return own;
    }
    if is_of_another_machine(&record, machine_id) {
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
    record_by_name(dir, attachment).is_some_and(|it| it.is_renamed && it.boot_id == boot_id)
}

fn is_of_another_machine(record: &Record, machine_id: &str) -> bool {
    let ids = machine_id::known(&record.machine_id).zip(machine_id::known(machine_id));
    ids.is_some_and(|(then, now)| then != now)
}

/// The network namespace that has this attachment's addresses, if it exists and is not the given one. That happens if
/// a runtime uses one container id for two sandboxes. A namespace that cannot be examined from here counts as the
/// same.
pub fn other_netns(
    dir: &StateDir,
    attachment: &Attachment,
    given: &v1::Netns,
) -> Option<v1::Netns> {
    let record = record_by_name(dir, attachment)?;
    let recorded = record.network_namespace();
    // No namespace outlives a boot, but another one may have its number now.
    let is_of_this_boot = kernel::boot_id().is_ok_and(|boot| boot == record.boot_id);
    if !is_of_this_boot || kernel::netns_state(&recorded) != NetnsState::Alive {
        return None;
    }
    let is_other = if kernel::netns_state(given) == NetnsState::Alive {
        (given.device, given.inode) != (recorded.device, recorded.inode)
    } else {
        // The inode does not matter here: the question is whether the path itself is gone.
        let absent = v1::Netns { inode: 1, ..given.clone() };
        given.path != recorded.path && kernel::netns_state(&absent) == NetnsState::Gone
    };
    is_other.then_some(recorded)
}

fn record_by_name(dir: &StateDir, attachment: &Attachment) -> Option<Record> {
    let read = |dir: &StateDir| ledger::read(&dir.ledger().join(attachment.file_name())).ok()?;
    read(dir).or_else(|| read(&dir.of_node()))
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
