//! The control groups of containers. They remain when the namespaces of a machine end, so they have to be removed.

use std::path::{Path, PathBuf};

const PREFIX: &str = "quorate-e2e-";
const ROOT: &str = "/sys/fs/cgroup";

/// The parent of all containers that this process starts, in each hierarchy.
pub(crate) fn parent() -> String {
    format!("/{PREFIX}{}", std::process::id())
}

/// Removes [`parent`] and everything in it. Its processes must have exited.
pub(crate) fn remove() {
    let name = format!("{PREFIX}{}", std::process::id());
    for hierarchy in hierarchies() {
        remove_folder(&hierarchy.join(&name));
    }
}

/// Removes the control groups of earlier runs that were killed.
pub(crate) fn remove_stale() {
    for folder in hierarchies().iter().flat_map(|hierarchy| folders(hierarchy)) {
        let name = folder.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let Some(pid) = name.strip_prefix(PREFIX) else { continue };
        if !Path::new("/proc").join(pid).exists() {
            remove_folder(&folder);
        }
    }
}

/// The folders of all hierarchies: one with cgroup v2, several with v1.
fn hierarchies() -> Vec<PathBuf> {
    let mut all = vec![PathBuf::from(ROOT)];
    all.extend(folders(Path::new(ROOT)));
    all
}

fn remove_folder(folder: &Path) {
    for inner in folders(folder) {
        remove_folder(&inner);
    }
    // It does not exist in hierarchies that no container used.
    drop(std::fs::remove_dir(folder));
}

fn folders(of: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(of) else { return Vec::new() };
    let folders = entries.flatten().filter(|entry| entry.file_type().is_ok_and(|t| t.is_dir()));
    folders.map(|entry| entry.path()).collect()
}
