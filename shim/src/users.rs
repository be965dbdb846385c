//! The folder `users`: for each address in the ledger, a link to its newest record. So an ADD can see whether another pod of this
//! node has an address, without reading all records.
//!
//! They are hard links, because a symbolic one needs an inode, which can cost an ADD 5 % of its time. A link therefore outlives
//! its record, and only says where to look. The links are not synced: no pod survives a power cut.

use std::fs;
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

/// The file of the ledger that a link was made for. It may be gone, or have a newer record.
fn target(dir: &StateDir, link: &Path) -> Option<PathBuf> {
    Some(file_of(dir, &ledger::read(link).ok()??))
}

fn file_of(dir: &StateDir, record: &Record) -> PathBuf {
    dir.ledger().join(record.attachment.file_name())
}

/// Links the addresses of a record to it. It must have been written.
pub(crate) fn add(dir: &StateDir, record: &Record) {
    let file = file_of(dir, record);
    for link in record.addresses.iter().map(|held| path(dir, held)) {
        let linked = fs::hard_link(&file, &link).or_else(|_exists_or_has_no_folder| {
            durable::remove(&link)?;
            fs::create_dir_all(dir.path().join(FOLDER))?;
            fs::hard_link(&file, &link)
        });
        if let Err(error) = linked {
            tracing::debug!(%error, link = %link.display(), "cannot link an address to its ledger record");
        }
    }
}

/// Removes the links to a record that is gone. [`sweep`] removes what this leaves.
pub(crate) fn remove(dir: &StateDir, record: &Record) {
    let file = file_of(dir, record);
    for link in record.addresses.iter().map(|held| path(dir, held)) {
        if target(dir, &link).is_some_and(|target| target == file) {
            drop(fs::remove_file(link));
        }
    }
}

/// Removes the links whose records are gone, as after a DEL that was killed.
pub(crate) fn sweep(dir: &StateDir) {
    for link in fs::read_dir(dir.path().join(FOLDER)).into_iter().flatten().flatten() {
        if target(dir, &link.path()).is_none_or(|target| !target.exists()) {
            drop(fs::remove_file(link.path()));
        }
    }
}

/// The record of an unrelated pod whose network namespace exists, and the address that it has in common with `new`.
pub(crate) fn other_than(dir: &StateDir, new: &Record) -> Option<(Record, String)> {
    find(dir, new, |other| !is_related(other, new))
}

/// The record of another sandbox of the same pod that has one of its addresses, in a network namespace that exists.
pub(crate) fn of_same_pod(dir: &StateDir, new: &Record) -> Option<Record> {
    // The agent may have written the record of `new` itself, while its ADD runs in a sandbox that is ready.
    let is_other_sandbox = |other: &Record| {
        !new.pod_uid.is_empty()
            && other.pod_uid == new.pod_uid
            && other.attachment != new.attachment
    };
    find(dir, new, is_other_sandbox).map(|(other, _address)| other)
}

fn find(
    dir: &StateDir,
    new: &Record,
    counts: impl Fn(&Record) -> bool,
) -> Option<(Record, String)> {
    new.addresses.iter().find_map(|held| {
        let other = ledger::read(&target(dir, &path(dir, held))?).ok()??;
        let is_it = |it: &Held| it.space == held.space && it.address() == held.address();
        let uses_it = other.addresses.iter().any(is_it)
            && counts(&other)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::attachment::Stamp;

    fn record(container: &str, cidr: &str) -> Record {
        let mut record =
            Record::of(Default::default(), Stamp { epoch: 1, boot_ns: 1 }, String::new());
        let own = kernel::netns("/proc/self/ns/net");
        (record.netns, record.netns_device, record.netns_inode) = (own.path, own.device, own.inode);
        record.attachment.container_id = container.into();
        let (space, pool, gateway) = Default::default();
        record.addresses = vec![Held { cidr: cidr.into(), space, pool, gateway }];
        record
    }

    #[test]
    fn the_record_of_an_attachment_is_no_older_sandbox_of_its_pod() {
        let folder = tempfile::tempdir().unwrap();
        let dir = StateDir::new(folder.path());
        let [own, next] = ["own", "next"]
            .map(|container| Record { pod_uid: "web".into(), ..record(container, "10.0.0.1/24") });
        ledger::write(&dir, &own).unwrap();
        assert_eq!(of_same_pod(&dir, &own), None);
        assert_eq!(of_same_pod(&dir, &next), Some(own));
    }

    #[test]
    fn a_link_counts_only_while_the_ledger_has_its_address() {
        let folder = tempfile::tempdir().unwrap();
        let dir = StateDir::new(folder.path());
        let is_used = |cidr| other_than(&dir, &record("new", cidr)).is_some();
        let links = || fs::read_dir(dir.path().join(FOLDER)).unwrap().count();
        let (first, second) = (record("old", "10.0.0.1/24"), record("old", "10.0.0.2/24"));
        ledger::write(&dir, &first).unwrap();
        sweep(&dir);
        assert!(is_used("10.0.0.1/24"));

        ledger::write(&dir, &second).unwrap();
        assert!(!is_used("10.0.0.1/24"), "the record was replaced");
        assert!(is_used("10.0.0.2/24"));

        // A DEL that is killed leaves the links.
        fs::remove_file(file_of(&dir, &second)).unwrap();
        assert!(!is_used("10.0.0.2/24"));
        remove(&dir, &second);
        assert_eq!(links(), 1);
        sweep(&dir);
        assert_eq!(links(), 0);
    }
}
