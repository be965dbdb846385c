//! A copy of the node file in the state folder, for a plugin that runs in a container without the node's `/etc`. The DRA driver for
//! SR-IOV runs it so.
//!
//! There the plugin cannot read the machine id, by which it would notice [a cloned disk](crate::machine). So the copy is named after
//! the boot in which the agent has written it, and a clone does not find it.

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::kernel;
use crate::node::NodeFile;
use crate::statedir::StateDir;

const FOLDER: &str = "node-file";

fn path(dir: &StateDir) -> io::Result<PathBuf> {
    Ok(dir.path().join(FOLDER).join(kernel::boot_id()?))
}

/// The copy of this boot, if there is one.
pub(crate) fn find(dir: &StateDir) -> Option<PathBuf> {
    path(dir).ok().filter(|path| path.exists())
}

/// Whether a node file was read from its copy.
pub(crate) fn is_copy(node: &NodeFile, path: &Path) -> bool {
    path.parent() == Some(&node.state().of_node().path().join(FOLDER))
}

/// Makes the copy equal to this node file. If that fails there is none, since an outdated one could have another name.
pub fn keep(node: &NodeFile) {
    let dir = node.state();
    if let Err(error) = write(node, &dir) {
        tracing::warn!(%error, "cannot copy the node file into the state folder");
        drop(remove(&dir));
    }
}

fn write(node: &NodeFile, dir: &StateDir) -> io::Result<()> {
    let path = path(dir)?;
    if NodeFile::read(&path).is_ok_and(|copy| copy == *node) {
        return Ok(());
    }
    // Those of earlier boots.
    if !path.exists() {
        remove(dir)?;
    }
    node.write(&path).map_err(io::Error::other)
}

/// Removes the copies of all boots.
///
/// # Errors
/// If one stays.
pub fn remove(dir: &StateDir) -> io::Result<()> {
    match fs::remove_dir_all(dir.path().join(FOLDER)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
