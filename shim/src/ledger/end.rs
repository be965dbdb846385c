//! Removing the records of an attachment that has ended, but never that of a later ADD.

use std::path::Path;
use std::{fs, io};

use super::{Held, Record, read};
use crate::attachment::{Attachment, Stamp};
use crate::durable::{self, Kind, ReadError};
use crate::statedir::StateDir;
use crate::users;

/// The end of an attachment, by a DEL or an abort.
#[derive(Clone, Copy, Debug)]
pub struct End<'a> {
    /// The attachment that ended.
    pub attachment: &'a Attachment,
    /// Stamp of the DEL or the abort.
    pub stamp: Stamp,
    /// Kernel boot id at the time of the stamp; empty if unknown.
    pub boot_id: &'a str,
    /// The addresses that were released. If the network was renamed since the ADD, they identify the record of the
    /// same interface under the earlier name.
    pub released: &'a [String],
}

impl End<'_> {
    /// Whether the record is newer than this end. A spooled call that is delivered late must not remove the record of
    /// a newer ADD.
    fn is_before(&self, record: &Record, boot_id: &str) -> bool {
        let (ours, theirs) = (self.boot_id, record.boot_id.as_str());
        if ours == theirs {
            return record.stamp.boot_ns > self.stamp.boot_ns;
        }
        if theirs == boot_id || ours == boot_id {
            return theirs == boot_id;
        }
        record.stamp.epoch > self.stamp.epoch
    }
}

/// Removes the ledger records of an attachment that ended. `boot_id` is that of the running kernel. Not synced: a
/// record that reappears after a power cut is of an earlier boot, and the agent removes it.
///
/// # Errors
/// If a record cannot be removed, or another run locks it for too long. It stays, and the agent removes it later.
pub fn forget(dir: &StateDir, end: &End<'_>, boot_id: &str) -> io::Result<()> {
    if dir.is_of_another_cluster() {
        // Plugins of 0.1.0 kept the records of all clusters in the main ledger.
        forget_in(&dir.of_node(), end, boot_id)?;
    }
    forget_in(dir, end, boot_id)
}

/// Removes the record of a claim's ADD whose answer is lost, if that was [its first](Record::is_first). Returns whether no
/// record is left. Only then may the ADD be aborted: a recovery takes the stamp of a record for that of the first ADD.
///
/// # Errors
/// If the record cannot be removed, or another run locks it for too long.
pub fn forget_unanswered(dir: &StateDir, end: &End<'_>) -> io::Result<bool> {
    let is_own = |record: Record| {
        record.is_first
            && record.boot_id == end.boot_id
            && record.stamp.boot_ns == end.stamp.boot_ns
    };
    let mut is_unused = false;
    durable::remove_if(&dir.ledger().join(end.attachment.file_name()), Kind::Ledger, |found| {
        is_unused = found.is_ok_and(|record| record.is_none_or(is_own));
        is_unused
    })?;
    Ok(is_unused)
}

fn forget_in(dir: &StateDir, end: &End<'_>, boot_id: &str) -> io::Result<()> {
    let folder = dir.ledger();
    let mut was_there = false;
    durable::remove_if(
        &folder.join(end.attachment.file_name()),
        Kind::Ledger,
        |found| match found {
            Ok(None) => true,
            Ok(Some(record)) => {
                was_there = true;
                let has_ended = !end.is_before(&record, boot_id);
                if has_ended {
                    users::remove(dir, &record);
                }
                has_ended
            }
            // It may be of a later ADD or another node name, unless the cluster has ended this attachment.
            Err(ReadError::Newer(_)) => {
                was_there = true;
                !end.released.is_empty()
            }
            // An unreadable record is of no use any more.
            Err(ReadError::Damage(_) | ReadError::Io(_)) => {
                was_there = true;
                true
            }
        },
    )?;
    if was_there { Ok(()) } else { forget_renamed(&folder, end, boot_id) }
}

fn forget_renamed(folder: &Path, end: &End<'_>, boot_id: &str) -> io::Result<()> {
    if end.released.is_empty() {
        return Ok(());
    }
    let listing = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        other => other?,
    };
    for entry in listing {
        let entry = entry?;
        let name = entry.file_name();
        let Some(name) = name.to_str() else { continue };
        if !end.attachment.may_be_named_with(name) {
            continue;
        }
        let freed = |held: &Held| end.released.iter().any(|address| address == held.address());
        let is_of_end = |record: &Record| {
            record.attachment.same_interface(end.attachment)
                && record.addresses.iter().all(freed)
                && !end.is_before(record, boot_id)
        };
        // Read without a lock first, because most records belong to other attachments.
        let Ok(Some(record)) = read(&entry.path()) else { continue };
        if is_of_end(&record) {
            durable::remove_if(
                &entry.path(),
                Kind::Ledger,
                |found| matches!(found, Ok(Some(record)) if is_of_end(&record)),
            )?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Attachment, End, Held, Record, Stamp, StateDir, forget};
    use crate::durable::Begun;
    use crate::ledger::{begin, finish, read, write};
    use crate::lock;
    use std::fs::OpenOptions;
    use std::io;
    use std::path::PathBuf;
    use std::time::Duration;

    fn attachment(network: &str) -> Attachment {
        let (cluster, node) = ("c".to_owned(), "n".to_owned());
        let (container_id, ifname) = ("c1".to_owned(), "eth0".to_owned());
        Attachment { cluster, node, network: network.to_owned(), container_id, ifname }
    }

    fn record(network: &str, epoch: u64, boot_ns: u64, boot_id: &str) -> Record {
        let held = |cidr: &str| Held {
            cidr: cidr.into(),
            space: "s".into(),
            pool: "p".into(),
            gateway: String::new(),
        };
        Record {
            attachment: attachment(network),
            addresses: vec![held("10.0.0.5/24"), held("fd00::5/64")],
            boot_id: boot_id.into(),
            ..Record::of(Default::default(), Stamp { epoch, boot_ns }, "i".into())
        }
    }

    /// Whether the record of `kept` remains after this end of `network`, in the boot `now`.
    fn stays(kept: &Record, network: &str, stamp: (u64, u64, &str), released: &[&str]) -> bool {
        let folder = tempfile::tempdir().unwrap();
        let dir = StateDir::new(folder.path());
        write(&dir, kept).unwrap();
        let released: Vec<String> = released.iter().map(|&text| text.to_owned()).collect();
        let (epoch, boot_ns, boot_id) = stamp;
        let (attachment, stamp) = (&attachment(network), Stamp { epoch, boot_ns });
        let end = End { attachment, stamp, boot_id, released: &released };
        forget(&dir, &end, "now").unwrap();
        std::fs::read_dir(dir.ledger()).unwrap().count() == 1
    }

    #[test]
    fn an_end_removes_records_that_are_not_newer() {
        let of_now = record("net", 4, 50, "now");
        assert!(!stays(&of_now, "net", (4, 60, "now"), &[]), "its DEL");
        assert!(!stays(&of_now, "net", (4, 50, "now"), &[]), "its abort");
        assert!(stays(&of_now, "net", (4, 40, "now"), &["10.0.0.5", "fd00::5"]), "delivered late");
        assert!(!stays(&of_now, "net", (9, 60, "now"), &[]), "the epoch was raised meanwhile");
        assert!(stays(&of_now, "net", (3, 60, "before"), &[]), "of an earlier boot");
        assert!(stays(&of_now, "net", (9, 60, ""), &[]), "of an older plugin's spool");
        let before = record("net", 3, 50, "before");
        assert!(!stays(&before, "net", (1, 10, "now"), &[]), "in any epoch");
        assert!(stays(&before, "net", (2, 90, "long ago"), &[]));
        assert!(!stays(&before, "net", (4, 10, "between"), &[]));
    }

    #[test]
    fn a_renamed_network_is_recognized_by_its_addresses() {
        let both = &["10.0.0.5", "fd00::5", "10.0.0.6"];
        for network in ["old".to_owned(), "o".repeat(253)] {
            let kept = record(&network, 4, 50, "now");
            assert!(!stays(&kept, "new", (4, 60, "now"), both));
            assert!(stays(&kept, "new", (4, 40, "now"), both), "delivered late");
            assert!(stays(&kept, "new", (4, 60, "now"), &["10.0.0.5"]), "it holds another one");
            assert!(stays(&kept, "new", (4, 60, "now"), &[]));
            let mut other = kept;
            other.attachment.ifname = "eth1".into();
            assert!(stays(&other, "new", (4, 60, "now"), both));
        }
    }

    struct Folder {
        _folder: tempfile::TempDir,
        dir: StateDir,
        path: PathBuf,
    }

    impl Folder {
        fn new() -> Folder {
            let folder = tempfile::tempdir().unwrap();
            let dir = StateDir::new(folder.path());
            std::fs::create_dir_all(dir.ledger()).unwrap();
            let path = dir.ledger().join(attachment("net").file_name());
            Folder { _folder: folder, dir, path }
        }

        fn write(&self, boot_ns: u64) {
            write(&self.dir, &record("net", 1, boot_ns, "now")).unwrap();
        }

        fn begin(&self) -> Option<Begun> {
            begin(&self.dir, &attachment("net")).unwrap()
        }

        /// Removes the record by an end at this time.
        fn forget(&self, network: &str, boot_ns: u64) -> io::Result<()> {
            let (attachment, stamp) = (&attachment(network), Stamp { epoch: 1, boot_ns });
            let released = ["10.0.0.5".to_owned(), "fd00::5".to_owned()];
            let end = End { attachment, stamp, boot_id: "now", released: &released };
            forget(&self.dir, &end, "now")
        }

        /// The time of the existing record.
        fn found(&self) -> Option<u64> {
            Some(read(&self.path).unwrap()?.stamp.boot_ns)
        }
    }

    /// A run may be frozen while it writes.
    #[test]
    fn a_locked_record_is_not_removed_and_not_waited_for_long() {
        let folder = Folder::new();
        folder.write(50);
        let file = OpenOptions::new().write(true).open(&folder.path).unwrap();
        assert!(lock::hold(&file, Duration::ZERO).unwrap());
        assert!(folder.forget("net", 60).is_err());
        assert!(folder.forget("renamed", 60).is_err());
        assert!(write(&folder.dir, &record("net", 1, 70, "now")).is_err());
        assert_eq!(folder.found(), Some(50));
        drop(file);
        folder.forget("net", 60).unwrap();
        assert!(!folder.path.exists());
    }

    #[test]
    fn a_begun_record_can_be_finished_after_it_was_removed() {
        let folder = Folder::new();
        let of_add = record("net", 1, 70, "now");
        let begun = folder.begin();
        assert!(begun.is_some());
        folder.forget("net", 60).unwrap();
        assert!(!folder.path.exists(), "the record has no stamp yet that would be newer");
        finish(&folder.dir, begun, &of_add).unwrap();
        folder.forget("net", 60).unwrap();
        assert_eq!(folder.found(), Some(70));
        folder.forget("net", 80).unwrap();

        let begun = folder.begin();
        let held = OpenOptions::new().write(true).open(&folder.path).unwrap();
        assert!(lock::hold(&held, Duration::ZERO).unwrap());
        assert!(finish(&folder.dir, begun, &of_add).is_err(), "who forgets it has not ended");
        drop(held);
        assert_eq!(folder.found(), None);
    }

    /// Calls again, as the runtime would, while another run keeps the lock for too long. On a slow disk, a sync does.
    fn patiently<T>(mut call: impl FnMut() -> io::Result<T>) -> T {
        let is_locked = |error: &io::Error| error.kind() == io::ErrorKind::WouldBlock;
        let mut attempts = std::iter::repeat_with(&mut call).take(300);
        attempts.find(|result| !result.as_ref().is_err_and(is_locked)).unwrap().unwrap()
    }

    /// Every ADD races with the DEL of the previous one.
    #[test]
    fn an_end_never_removes_a_record_that_is_written_meanwhile() {
        let folder = Folder::new();
        let folder = &folder;
        for now in 1..400_u64 {
            let mut begun = if now % 3 == 0 { folder.begin() } else { None };
            std::thread::scope(|scope| {
                for network in ["net", "renamed"] {
                    scope.spawn(move || patiently(|| folder.forget(network, now * 10 - 5)));
                }
                patiently(|| finish(&folder.dir, begun.take(), &record("net", 1, now * 10, "now")));
            });
            assert_eq!(folder.found(), Some(now * 10));
            if now % 2 == 0 {
                folder.forget("net", now * 10).unwrap();
            }
        }
    }
}
