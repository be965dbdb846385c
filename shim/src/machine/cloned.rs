//! Detects a machine that was cloned from a node's disk. The file `machine` in the state folder names the machine
//! that the folder belongs to.
//!
//! A clone starts with the original's files, and would release the addresses of pods that run there. It can be
//! recognized by its `/etc/machine-id`, which every guide to cloning says to change.
//!
//! **Invariant:** a clone allocates and releases nothing until a node file has been written for it.

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::durable::{self, Kind};
use crate::machine::id::{self, MACHINE_ID};
use crate::node::NodeFile;
use crate::node_copy;
use crate::statedir::StateDir;

const FILE: &str = "machine";

/// The content of the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Home {
    /// `/etc/machine-id` as the plugin saw it.
    machine_id: String,
    /// From the node file at that time. If it differs later, the node file was written again.
    cluster: String,
    node: String,
    node_machine_id: String,
}

/// State folder and node file were copied from another machine.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{MACHINE_ID} is {is}, but was {was} when {folder} was last used. This disk is probably a copy of another node's, \
     which still uses the addresses. If no agent runs here, set \"machineId\": \"{is}\" in the node file"
)]
pub struct Changed {
    was: String,
    is: String,
    folder: String,
}

impl Changed {
    /// Reason code.
    pub const REASON: &'static str = "MACHINE_CHANGED";
    /// What to do about it.
    pub const REMEDY: &'static str =
        "run the quorate agent, which writes a node file for this machine";
}

/// Checks that the state folder belongs to this machine; the first run records which one it is. If the machine
/// changed, the node file must have been written for it since: it names this machine, or another node or machine than
/// before.
///
/// # Errors
/// If the node file is still that of the other machine.
pub fn check(node: &NodeFile, node_file: &Path) -> Result<(), Changed> {
    let dir = node.state().of_node();
    let Some(machine_id) = id::read().filter(|_| !node_copy::is_copy(node, node_file)) else {
        return Ok(());
    };
    let now = Home {
        machine_id,
        cluster: node.cluster.clone(),
        node: node.node.clone(),
        node_machine_id: node.machine_id.clone(),
    };
    let before = read(&dir);
    if before.as_ref() == Some(&now) {
        return Ok(());
    }
    if let Some(before) = before
        && before.machine_id != now.machine_id
        && !is_written_again(&before, &now, NodeFile::written_machine_id(node_file).as_deref())
    {
        return Err(changed(&dir, before, now.machine_id));
    }
    if let Err(error) = durable::write_single(dir.path(), FILE, Kind::Machine, &now) {
        tracing::warn!(
            %error,
            folder = %dir.path().display(),
            "cannot record which machine this state folder belongs to"
        );
    }
    Ok(())
}

/// Like [`check`], if there is no node file.
///
/// # Errors
/// If the state folder belongs to another machine.
pub fn check_without_node_file(dir: &StateDir) -> Result<(), Changed> {
    match (read(dir), id::read()) {
        (Some(before), Some(now)) if before.machine_id != now => Err(changed(dir, before, now)),
        _ => Ok(()),
    }
}

/// `written` is the machine id in the node file itself.
fn is_written_again(before: &Home, now: &Home, written: Option<&str>) -> bool {
    let is_new = |id: &str| id != before.machine_id && id != before.node_machine_id;
    (&before.cluster, &before.node) != (&now.cluster, &now.node)
        || written.is_some_and(|id| id == now.machine_id || is_new(id))
}

fn changed(dir: &StateDir, before: Home, now: String) -> Changed {
    Changed { was: before.machine_id, is: now, folder: dir.path().display().to_string() }
}

/// An unreadable file is ignored, and written again.
fn read(dir: &StateDir) -> Option<Home> {
    durable::read_single(dir.path(), FILE, Kind::Machine).unwrap_or_else(|error| {
        tracing::warn!(
            %error,
            file = FILE,
            "cannot read which machine this state folder belongs to"
        );
        None
    })
}

#[cfg(test)]
mod tests {
    use super::{Home, is_written_again};

    #[test]
    fn a_node_file_counts_as_written_again_only_if_a_name_or_id_changed() {
        let home = |machine: &str, node: &str, of_file: &str| Home {
            machine_id: machine.into(),
            cluster: "c".into(),
            node: node.into(),
            node_machine_id: of_file.into(),
        };
        let rows = [
            // As the agent writes it; then the clone's own agent has.
            ("old", "w1", "old", Some("old"), false),
            ("old", "w1", "new", Some("new"), true),
            ("old", "w2", "old", Some("old"), true),
            // Without a machine id in the file, the one that was read is the clone's.
            ("old", "w1", "new", None, false),
            ("old", "w2", "new", None, true),
            // With an id of another kind, such as that of the mainboard.
            ("board-1", "w1", "board-1", Some("board-1"), false),
            ("board-1", "w1", "board-2", Some("board-2"), true),
        ];
        for (before, node, now, written, expected) in rows {
            let (before, now) = (home("old", "w1", before), home("new", node, now));
            assert_eq!(is_written_again(&before, &now, written), expected, "{now:?} {written:?}");
        }
    }
}
