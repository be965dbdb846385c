//! Finds the record that has the name of an attachment, which may be that of another sandbox.

use quorate_proto::v1;

use super::{Record, read};
use crate::attachment::Attachment;
use crate::kernel::{self, NetnsState};
use crate::statedir::StateDir;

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

/// The record in this state folder or in the node's, whichever node name it has.
pub(crate) fn record_by_name(dir: &StateDir, attachment: &Attachment) -> Option<Record> {
    let of = |dir: &StateDir| read(&dir.ledger().join(attachment.file_name())).ok()?;
    of(dir).or_else(|| of(&dir.of_node()))
}
