//! The disk of a node: a real folder, in memory if the system has `/dev/shm`. A power cut loses nothing of it.

use std::path::{Path, PathBuf};
use std::{fs, io};

use quorate_shim::ledger::{self, Record};
use quorate_shim::reclaim::records;
use quorate_shim::statedir::StateDir;
use quorate_shim::{attachment, durable, spool};
use tempfile::TempDir;

use crate::event::Attachment;
use crate::wire::to_wire;

/// See the module. Dropping it removes the folder.
pub(crate) struct Files(TempDir);

/// The simulation cannot go on without its folders.
fn must<T>(done: io::Result<T>) -> T {
    done.unwrap_or_else(|error| panic!("cannot use the folder of a simulated node: {error}"))
}

impl Files {
    pub(super) fn new() -> Files {
        let in_memory = TempDir::with_prefix_in("quorate-sim-", "/dev/shm");
        Files(must(in_memory.or_else(|_missing| TempDir::with_prefix("quorate-sim-"))))
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn node_file(&self) -> PathBuf {
        self.path("node.json")
    }

    pub(super) fn state(&self) -> StateDir {
        StateDir::new(self.path("state"))
    }

    /// The folder in which libcni caches the results of ADDs.
    pub(super) fn cache(&self) -> PathBuf {
        let folder = self.path("results");
        must(fs::create_dir_all(&folder));
        folder
    }

    /// The name of an interface's file in that folder.
    pub(crate) fn cached_result(
        &self,
        Attachment { network, container, ifname, .. }: &Attachment,
    ) -> String {
        format!("results/{network}-{container}-{ifname}")
    }

    /// Writes a file, and returns its path.
    pub(crate) fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        must(fs::write(&path, text));
        path
    }

    /// Removes a file, or a folder with its content. False if there was nothing to lose.
    pub(crate) fn remove(&self, name: &str) -> bool {
        let path = self.path(name);
        if !path.is_dir() {
            return must(durable::remove(&path));
        }
        let has_content = must(fs::read_dir(&path)).next().is_some();
        must(fs::remove_dir_all(path));
        has_content
    }

    /// Replaces everything by the content of another disk.
    pub(super) fn copy_from(&self, other: &Files) {
        self.remove("");
        must(copy_folder(other.0.path(), self.0.path()));
        // On a real copy, the same path leads to its own state folder.
        if let Ok(text) = fs::read_to_string(self.node_file()) {
            let [from, to] = [other, self].map(|files| files.0.path().to_string_lossy());
            must(fs::write(self.node_file(), text.replace(&*from, &to)));
        }
    }

    pub(super) fn ledger(&self) -> Vec<Record> {
        must(records::read(&self.state())).records
    }

    pub(crate) fn record(&self, of: &Attachment) -> Option<Record> {
        ledger::read(&self.record_file(of)).ok()?
    }

    /// Whether the agent takes this machine for retired or replaced.
    pub(crate) fn is_marked_retired(&self) -> bool {
        self.path("state/retired").exists()
    }

    pub(super) fn has_empty_record(&self, of: &Attachment) -> bool {
        fs::metadata(self.record_file(of)).is_ok_and(|file| file.len() == 0)
    }

    pub(crate) fn lose_record(&self, of: &Attachment) {
        must(durable::remove(&self.record_file(of)));
    }

    fn record_file(&self, of: &Attachment) -> PathBuf {
        self.state().ledger().join(attachment::Attachment::from(to_wire(of)).file_name())
    }

    /// Drops a run of the plugin as a kill would end it. A destructor removes the empty record of an ADD, but a kill leaves it.
    pub(super) fn kill<T>(&self, run: T, of: &Attachment) {
        let file = self.record_file(of);
        let was_begun = file.exists();
        drop(run);
        if was_begun && !file.exists() {
            must(fs::write(file, ""));
        }
    }

    /// The names of the calls that wait for delivery.
    pub(crate) fn spool(&self) -> Vec<String> {
        must(spool::pending(&self.state()))
    }

    pub(crate) fn has_spooled(&self, of: &Attachment) -> bool {
        !spool::first(self.spool(), &to_wire(of).into()).0.is_empty()
    }
}

fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (kind, copy) = (entry.file_type()?, to.join(entry.file_name()));
        if kind.is_dir() {
            copy_folder(&entry.path(), &copy)?;
        } else if kind.is_symlink() {
            std::os::unix::fs::symlink(fs::read_link(entry.path())?, copy)?;
        } else {
            fs::copy(entry.path(), copy)?;
        }
    }
    Ok(())
}
