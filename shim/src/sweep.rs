//! Removes half-written files that killed plugins and power cuts left in folders of [`crate::durable`]'s files.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde::de::IgnoredAny;

use crate::durable::{Damage, Kind, ReadError, TEMPORARY_PREFIX, remove_if};

/// After this time the plugin that was writing a file has certainly ended.
const STALE_TEMPORARY: Duration = Duration::from_secs(600);

/// Removes temporary files that killed plugins left in a folder.
pub(crate) fn temporary(folder: &Path) {
    for path in stale(folder) {
        let name = path.file_name().and_then(OsStr::to_str);
        if name.is_some_and(|name| name.starts_with(TEMPORARY_PREFIX)) {
            log_failure(&path, fs::remove_file(&path));
        }
    }
}

/// Removes files that were begun and never finished ([`crate::durable::Begun`]).
///
/// A killed plugin leaves such a file empty. A power cut may leave a part of its content; such a file is older than
/// this boot, so no container that lives can need it. A damaged file of this boot stays.
pub(crate) fn begun(folder: &Path, kind: Kind, booted: SystemTime) {
    for path in stale(folder) {
        let Ok(found) = fs::symlink_metadata(&path) else { continue };
        let is_older = found.modified().is_ok_and(|at| at < booted);
        if !found.is_file() || (found.len() > 0 && !is_older) {
            continue;
        }
        // The file is locked while it is read: after the clock was changed, a file in use may look old.
        let is_unfinished = |read: Result<Option<IgnoredAny>, ReadError>| match read {
            Ok(content) => content.is_none(),
            Err(ReadError::Damage(damage)) => is_older && is_corrupt(&damage),
            Err(ReadError::Io(_) | ReadError::Newer(_)) => false,
        };
        log_failure(&path, remove_if(&path, kind, is_unfinished).map(drop));
    }
}

/// Files that were not written to for a long time.
fn stale(folder: &Path) -> impl Iterator<Item = PathBuf> {
    let listing = fs::read_dir(folder).into_iter().flatten().flatten();
    listing.filter_map(|entry| {
        let age = entry.metadata().ok()?.modified().ok()?.elapsed().ok()?;
        (age > STALE_TEMPORARY).then(|| entry.path())
    })
}

fn log_failure(path: &Path, removed: io::Result<()>) {
    if let Err(error) = removed {
        tracing::debug!(path = %path.display(), %error, "cannot remove a stale file");
    }
}

/// Whether the bytes themselves are damaged, rather than written by a newer plugin.
fn is_corrupt(damage: &Damage) -> bool {
    match damage {
        Damage::Header(_) | Damage::Length { .. } | Damage::Checksum => true,
        Damage::Body(_) | Damage::NotAFile | Damage::TooLong => false,
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write as _;
    use std::time::{Duration, SystemTime};

    use crate::durable::{Kind, encode};

    #[test]
    fn only_old_temporary_files_are_swept() {
        let folder = tempfile::tempdir().unwrap();
        for name in [".tmp-1-old", ".tmp-1-new", "old", "begun-old", "begun-new"] {
            let mut file = fs::File::create(folder.path().join(name)).unwrap();
            if !name.starts_with("begun") {
                file.write_all(b"something").unwrap();
            }
            if name.ends_with("old") {
                let hour_ago = SystemTime::now() - Duration::from_secs(3600);
                file.set_modified(hour_ago).unwrap();
            }
        }
        super::temporary(folder.path());
        let names = || {
            let all = fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().file_name());
            let mut names: Vec<_> = all.collect();
            names.sort();
            names
        };
        assert_eq!(names(), [".tmp-1-new", "begun-new", "begun-old", "old"]);
        let (now, hour) = (SystemTime::now(), Duration::from_secs(3600));
        let sweep = |booted| super::begun(folder.path(), Kind::Ledger, booted);
        sweep(now - 2 * hour);
        assert_eq!(names(), [".tmp-1-new", "begun-new", "old"]);
        let whole = fs::File::create(folder.path().join("whole-old")).unwrap();
        (&whole).write_all(&encode(Kind::Ledger, &"value").unwrap()).unwrap();
        whole.set_modified(now - hour).unwrap();
        sweep(now - hour / 2);
        assert_eq!(names(), [".tmp-1-new", "begun-new", "whole-old"], "cut off by a power cut");
    }
}
