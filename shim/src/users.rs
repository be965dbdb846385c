//! The folder `users`: for each address in the ledger, a symbolic link with the name of its newest record. So an ADD can see
//! whether another pod of this node has an address, without reading all records.
//!
//! The links are not synced: no pod survives a power cut.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use quorate_proto::identity::Identity;
use xxhash_rust::xxh3::xxh3_128;

use crate::durable;
use crate::kernel::{self, NetnsState};
use crate::ledger::{self, Held, Record};
use crate::statedir::StateDir;

const FOLDER: &str = "users";

fn path(dir: &StateDir, held: &Held) -> PathBuf {
    let name = xxh3_128(format!("{} {}", held.space, held.address()).as_bytes());
    dir.path().join(FOLDER).join(format!("{name:032x}"))
}

/// Links the addresses of a record to it.
pub(crate) fn add(dir: &StateDir, record: &Record) {
    let name = record.attachment.file_name();
    for link in record.addresses.iter().map(|held| path(dir, held)) {
        let linked = symlink(&name, &link).or_else(|_exists_or_has_no_folder| {
            durable::remove(&link)?;
            fs::create_dir_all(dir.path().join(FOLDER))?;
            symlink(&name, &link)
        });
        if let Err(error) = linked {
            tracing::debug!(%error, link = %link.display(), "cannot link an address to its ledger record");
        }
    }
}

/// Removes the links to a record that is gone. [`sweep`] removes what this leaves.
pub(crate) fn remove(dir: &StateDir, record: &Record) {
    let name = record.attachment.file_name();
    for link in record.addresses.iter().map(|held| path(dir, held)) {
        if fs::read_link(&link).is_ok_and(|target| target == Path::new(&name)) {
            drop(fs::remove_file(link));
        }
    }
}

/// Removes the links whose records are gone, as after the DEL of an older plugin.
pub(crate) fn sweep(dir: &StateDir) {
    for link in fs::read_dir(dir.path().join(FOLDER)).into_iter().flatten().flatten() {
        if fs::read_link(link.path()).is_ok_and(|target| !dir.ledger().join(target).exists()) {
            drop(fs::remove_file(link.path()));
        }
    }
}

/// The record of an unrelated pod whose network namespace exists, and the address that it has in common with `new`.
pub(crate) fn other_than(dir: &StateDir, new: &Record) -> Option<(Record, String)> {
    new.addresses.iter().find_map(|held| {
        let name = fs::read_link(path(dir, held)).ok()?;
        let other = ledger::read(&dir.ledger().join(name)).ok()??;
        let is_it = |it: &Held| it.space == held.space && it.address() == held.address();
        let uses_it = other.addresses.iter().any(is_it)
            && !is_related(&other, new)
            && other.boot_id == new.boot_id
            && kernel::netns_state(&other.network_namespace()) == NetnsState::Alive;
        uses_it.then(|| (other, held.address().to_owned()))
    })
}

/// Whether the cluster may pass an address from one to the other while both exist: sandboxes of one pod, or launcher pods of
/// one virtual machine.
fn is_related(one: &Record, other: &Record) -> bool {
    let [first, second] = [one, other].map(|it| Identity::of(&it.pod_name, it.identity.as_deref()));
    one.attachment.container_id == other.attachment.container_id
        || !one.pod_uid.is_empty() && one.pod_uid == other.pod_uid
        || first.returns() && (&one.pod_namespace, first) == (&other.pod_namespace, second)
}
