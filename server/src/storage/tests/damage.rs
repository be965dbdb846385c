//! Damaged disks: no silent loss, no panic, and every error says what to do.

use std::sync::Arc;

use std::fs;
use std::path::{Path, PathBuf};

use openraft::storage::{RaftLogReader, RaftLogStorage};
use openraft_rt_tokio::TokioRuntime;
use tempfile::TempDir;

use super::super::ack_file::AckFile;
use super::super::{Disk, LogDamage, OpenError, Options};
use super::kit::{Store, blank, folder, id, options, work};
use crate::storage::volume::real::LocalDisk;
use crate::types::TypeConfig;
use crate::types::{Entry, LogId, Vote};

/// Everything that can be read from a store.
#[derive(PartialEq)]
struct Content {
    vote: Option<Vote>,
    purged: Option<LogId>,
    entries: Vec<Entry>,
    digest: u128,
    applied: Option<LogId>,
    history: usize,
}

/// Small buffers, so that the log also has tables.
fn small() -> Options {
    Options { log_write_buffer: 64 << 10, ..options() }
}

/// Reads everything from a store, or returns the error.
async fn content(folder: &Path) -> Result<Content, String> {
    let disk =
        Disk::open(Arc::new(LocalDisk), folder, "quorate-1", 1).map_err(|e| e.to_string())?;
    let (mut log, state) =
        super::super::open::<TokioRuntime>(&disk, small()).map_err(|e| full(&e))?;
    let bounds =
        RaftLogStorage::<TypeConfig>::get_log_state(&mut log).await.map_err(|e| e.to_string())?;
    let page = state.changes().before(&Default::default(), None, usize::MAX);
    let history = page.map_err(|e| full(&e))?.events.len();
    Ok(Content {
        vote: RaftLogReader::<TypeConfig>::read_vote(&mut log).await.map_err(|e| e.to_string())?,
        purged: bounds.last_purged_log_id,
        entries: RaftLogReader::<TypeConfig>::try_get_log_entries(&mut log, ..)
            .await
            .map_err(|e| e.to_string())?,
        digest: state.read(quorate_state::State::digest),
        applied: state.applied(),
        history,
    })
}

fn full(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        text = format!("{text}: {error}");
        source = error.source();
    }
    text
}

/// A closed store with a purged prefix, tables, a WAL, a checkpoint and entries after it.
async fn closed() -> TempDir {
    let folder = folder();
    let mut store = Store::open(folder.path(), small()).unwrap();
    store.vote(1).await;
    for round in 0..30 {
        store.commit((round * 20..round * 20 + 20).map(|index| work(1, index)).collect()).await;
        if round == 24 {
            store.state.checkpoint().await.unwrap();
            store.purge(id(1, 100)).await.unwrap();
        }
    }
    store.vote(5).await;
    drop(store);
    folder
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &to);
        } else {
            fs::copy(entry.path(), to).unwrap();
        }
    }
}

fn copied(from: &TempDir) -> TempDir {
    let to = folder();
    copy(from.path(), to.path());
    to
}

/// Files with data, relative to the folder.
fn files(root: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_str().unwrap().to_owned();
            if path.is_dir() {
                folders.push(path);
            } else if !name.starts_with("LO") && !name.starts_with("OPTIONS") && name != "IDENTITY"
            {
                found.push(path.strip_prefix(root).unwrap().to_owned());
            }
        }
    }
    found.sort();
    found
}

fn is_wal(file: &Path) -> bool {
    file.starts_with("log") && file.extension().is_some_and(|extension| extension == "log")
}

#[tokio::test]
async fn a_flipped_byte_anywhere_is_refused_or_harmless() {
    let original = closed().await;
    let good = content(copied(&original).path()).await.unwrap();
    assert!(good.entries.len() == 499 && good.history > 0);
    let (mut refused, mut harmless) = (0, 0);
    let kinds = files(original.path());
    let has = |part: &str| kinds.iter().any(|file| file.to_str().unwrap().contains(part));
    for part in ["identity", "acknowledged", "state/CURRENT", "db-1/MANIFEST-", "log/MANIFEST-"] {
        assert!(has(part), "no {part} among {kinds:?}");
    }
    let tables = kinds.iter().filter(|file| file.extension().is_some_and(|e| e == "sst"));
    assert!(
        tables.clone().any(|f| f.starts_with("log"))
            && tables.clone().any(|f| f.starts_with("state"))
    );
    assert!(kinds.iter().any(|f| is_wal(f)));
    for file in &kinds {
        let bytes = fs::read(original.path().join(file)).unwrap();
        let step = (bytes.len() / 24).max(1);
        for at in (0..bytes.len()).step_by(step) {
            let damaged = copied(&original);
            let mut bytes = bytes.clone();
            bytes[at] ^= 0x20;
            fs::write(damaged.path().join(file), bytes).unwrap();
            match content(damaged.path()).await {
                Err(text) => {
                    assert!(
                        text.contains(&damaged.path().display().to_string())
                            || text.contains("log entry"),
                        "{text}"
                    );
                    refused += 1;
                }
                Ok(found) => {
                    assert!(found == good, "byte {at} of {} is not detected", file.display());
                    harmless += 1;
                }
            }
        }
    }
    assert!(refused > harmless, "{refused} refused, {harmless} harmless");
}

#[tokio::test]
async fn a_log_that_lost_its_end_is_refused() {
    let original = closed().await;
    let wal = files(original.path()).into_iter().rfind(|f| is_wal(f)).unwrap();
    let length = fs::metadata(original.path().join(&wal)).unwrap().len();
    assert!(length > 200);
    for cut in [0, 1, 7, length / 2, length - 100, length - 1] {
        let damaged = copied(&original);
        let file = fs::OpenOptions::new().write(true).open(damaged.path().join(&wal)).unwrap();
        file.set_len(cut).unwrap();
        drop(file);
        let error = Store::open(damaged.path(), small()).map(|_| ()).unwrap_err();
        let OpenError::Log { source, .. } = &error else { panic!("{error}") };
        // The vote was written last.
        assert!(matches!(**source, LogDamage::LowerVote { .. }), "{}", full(&error));
        assert!(error.to_string().contains("wipe the data folder"), "{error}");
    }
}

#[tokio::test]
async fn an_incomplete_last_write_is_dropped() {
    let original = closed().await;
    let good = content(copied(&original).path()).await.unwrap();
    let files = files(original.path());
    let wal = files.iter().rfind(|f| is_wal(f)).unwrap();
    // An unsynced record after a power cut: too short, or of full length with zeros in it. Its parts are checksum, length,
    // type and content.
    let head = [1, 2, 3, 4, 100, 0, 1];
    for tail in
        [&head[..3], &head, &[&head[..], &[7; 30]].concat(), &[&head[..], &[0; 100]].concat()]
    {
        let torn = copied(&original);
        let path = torn.path().join(wal);
        fs::write(&path, [&fs::read(&path).unwrap(), tail].concat()).unwrap();
        let found = content(torn.path()).await;
        assert!(found.unwrap_or_else(|e| panic!("{} bytes: {e}", tail.len())) == good);
    }
}

#[tokio::test]
async fn a_log_from_a_restored_volume_is_refused() {
    let (original, mut store) = Store::temporary();
    store.vote(1).await;
    store.append((0..10).map(|index| blank(1, index)).collect()).await.unwrap();
    drop(store);
    let old = copied(&original);
    let mut store = Store::fresh(original.path());
    store.append(vec![blank(1, 10)]).await.unwrap();
    drop(store);
    fs::remove_dir_all(original.path().join("log")).unwrap();
    copy(&old.path().join("log"), &original.path().join("log"));
    let error = Store::open(original.path(), options()).map(|_| ()).unwrap_err();
    let short = LogDamage::Short { acknowledged: id(1, 10), found: Some(id(1, 9)) };
    assert!(full(&error).contains(&short.to_string()), "{}", full(&error));
}

#[tokio::test]
async fn a_missing_part_is_refused() {
    let original = closed().await;
    for part in ["acknowledged", "log", "state", "state/CURRENT", "state/db-1", "identity"] {
        let damaged = copied(&original);
        let path = damaged.path().join(part);
        if path.is_dir() {
            fs::remove_dir_all(path).unwrap();
        } else {
            fs::remove_file(path).unwrap();
        }
        let error = content(damaged.path()).await.map(|_| ()).unwrap_err();
        assert!(error.to_lowercase().contains("wipe the data folder"), "without {part}: {error}");
        // The first attempt must not have repaired anything.
        content(damaged.path()).await.map(|_| ()).unwrap_err();
    }
}

/// Otherwise an operator would wipe a folder that is not damaged.
#[tokio::test]
async fn an_unusable_file_is_not_reported_as_damage() {
    let original = closed().await;
    for part in ["log/LOCK", "state/db-1/LOCK"] {
        let refusing = copied(&original);
        let lock = refusing.path().join(part);
        fs::remove_file(&lock).unwrap();
        fs::create_dir(&lock).unwrap();
        let error = Store::open(refusing.path(), small()).map(|_| ()).unwrap_err();
        assert!(matches!(error, OpenError::Io { .. }), "{part}: {}", full(&error));
        fs::remove_dir(&lock).unwrap();
        content(refusing.path()).await.unwrap();
    }
}

#[tokio::test]
async fn a_member_with_emptied_folders_does_not_start() {
    let (folder, store) = Store::temporary();
    store.disk.adopt("cluster", crate::storage::disk::InitOptions::default()).unwrap();
    drop(store);
    drop(Store::fresh(folder.path()));
    for part in ["log", "state"] {
        fs::remove_dir_all(folder.path().join(part)).unwrap();
    }
    fs::remove_file(folder.path().join("acknowledged")).unwrap();
    let error = Store::open(folder.path(), options()).map(|_| ()).unwrap_err();
    assert!(full(&error).contains("missing"), "{}", full(&error));
}

#[tokio::test]
async fn another_replicas_log_or_state_is_refused() {
    let (a, b) = (closed().await, folder());
    let disk = Disk::open(Arc::new(LocalDisk), b.path(), "quorate-1", 2).unwrap();
    drop(super::super::open::<TokioRuntime>(&disk, small()).unwrap());
    drop(disk);
    fs::remove_dir_all(b.path().join("log")).unwrap();
    copy(&a.path().join("log"), &b.path().join("log"));
    fs::copy(a.path().join("acknowledged"), b.path().join("acknowledged")).unwrap();
    let error = content(b.path()).await.map(|_| ()).unwrap_err();
    assert!(error.contains("belongs to the replica with id 1"), "{error}");

    // An older state with a log that is already purged beyond it.
    let (old, mut store) = Store::temporary();
    store.vote(1).await;
    store.commit((0..10).map(|index| work(1, index)).collect()).await;
    store.state.checkpoint().await.unwrap();
    drop(store);
    let state = copied(&old);
    let mut store = Store::fresh(old.path());
    store.commit((10..20).map(|index| work(1, index)).collect()).await;
    store.state.checkpoint().await.unwrap();
    store.purge(id(1, 15)).await.unwrap();
    store.log.barrier().await.unwrap();
    drop(store);
    fs::remove_dir_all(old.path().join("state")).unwrap();
    copy(&state.path().join("state"), &old.path().join("state"));
    let error = Store::open(old.path(), options()).map(|_| ()).unwrap_err();
    assert!(matches!(error, OpenError::Mismatch { .. }), "{}", full(&error));
}

#[tokio::test]
async fn a_crash_between_lowering_and_truncating_is_not_damage() {
    let (folder, mut store) = Store::temporary();
    store.vote(1).await;
    store.append((0..10).map(|index| blank(1, index)).collect()).await.unwrap();
    drop(store);
    let path = folder.path().join("acknowledged");
    let mut acks = AckFile::open(&LocalDisk, &path).unwrap().unwrap();
    let promised = acks.promised();
    acks.lower(super::super::ack_file::Promised { synced: Some(id(1, 4)), ..promised }).unwrap();
    drop(acks);
    let store = Store::fresh(folder.path());
    assert_eq!(store.log.position().1, Some(id(1, 9)));
}

#[tokio::test]
async fn a_truncation_lowers_what_was_acknowledged() {
    let (folder, mut store) = Store::temporary();
    store.vote(1).await;
    store.append((0..10).map(|index| blank(1, index)).collect()).await.unwrap();
    store.truncate_after(Some(id(1, 4))).await.unwrap();
    store.log.barrier().await.unwrap();
    drop(store);
    let acks = AckFile::open(&LocalDisk, &folder.path().join("acknowledged")).unwrap().unwrap();
    assert_eq!(acks.promised().synced, Some(id(1, 4)));
    let mut store = Store::fresh(folder.path());
    store.truncate_after(None).await.unwrap();
    store.log.barrier().await.unwrap();
    let store = store.restart();
    assert_eq!(store.log.position().1, None);
}
