use std::fs;
use std::sync::Arc;

use openraft_rt_tokio::TokioRuntime;

use super::super::volume::real::LocalDisk;
use super::super::{Options, open};
use super::*;
use crate::types::{TypeConfig, Vote};

#[test]
fn an_identity_is_kept() {
    let folder = tempfile::tempdir().unwrap();
    let disk = Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", 77).unwrap();
    assert_eq!(disk.identity().id, 77);
    drop(disk);
    let disk = Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", 88).unwrap();
    assert_eq!((disk.identity().id, disk.identity().name.as_str()), (77, "quorate-1"));
}

#[test]
fn the_error_for_a_foreign_disk_has_both_names() {
    let folder = tempfile::tempdir().unwrap();
    drop(Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", 1).unwrap());
    let error = Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-2", 2).unwrap_err();
    assert!(matches!(error, DiskError::OtherReplica { .. }));
    let text = error.to_string();
    assert!(text.contains("quorate-1") && text.contains("quorate-2"), "{text}");
    drop(Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", 3).unwrap());
}

#[tokio::test]
async fn data_of_a_removed_replica_is_set_aside_even_after_a_crash() {
    let folder = tempfile::tempdir().unwrap();
    let opened = |id| Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", id).unwrap();
    let there = |name: &str| folder.path().join(name).exists();
    // Number of moved folders before the crash.
    for moved in 0..=DATA.len() {
        let disk = opened(1);
        let old = disk.identity().id;
        drop(open::<TokioRuntime>(&disk, Options::default()).unwrap());
        disk.adopt("c", InitOptions::default()).unwrap();
        let marked = Identity { set_aside: true, ..disk.identity() };
        write(&LocalDisk, &folder.path().join("identity"), &marked).unwrap();
        drop(disk);
        for part in &DATA[..moved] {
            let aside = folder.path().join(format!("aside-{part}"));
            if aside.is_dir() {
                fs::remove_dir_all(&aside).unwrap();
            }
            fs::rename(folder.path().join(part), aside).unwrap();
        }
        let fresh = old + 1;
        let disk = opened(fresh);
        assert_eq!((disk.identity().id, disk.identity().cluster_id.as_str()), (fresh, ""));
        assert!(!disk.identity().set_aside && !there("log") && !there("state"));
        assert!(there("aside-log") && there("aside-state") && there("aside-acknowledged"));
    }
    // Without a crash.
    let mut disk = opened(50);
    let old = disk.identity().id;
    disk.set_aside(51).unwrap();
    assert!(old != 51 && disk.identity().id == 51);
    drop(disk);
    assert_eq!(opened(52).identity().id, 51);
}

#[tokio::test]
async fn an_interrupted_restore_leaves_an_empty_disk() {
    let folder = tempfile::tempdir().unwrap();
    let opened = |id| Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", id).unwrap();
    let disk = opened(1);
    disk.begin_founding().unwrap();
    drop(open::<TokioRuntime>(&disk, Options::default()).unwrap());
    drop(disk);
    let disk = opened(2);
    assert!(DATA.iter().all(|part| !folder.path().join(part).exists()));
    assert!(disk.identity().id == 1 && !disk.identity().founding);
    // A finished restore is kept.
    disk.begin_founding().unwrap();
    drop(open::<TokioRuntime>(&disk, Options::default()).unwrap());
    disk.adopt("c", InitOptions::default()).unwrap();
    drop(disk);
    assert_eq!(opened(3).identity().cluster_id, "c");
    assert!(DATA.iter().all(|part| folder.path().join(part).exists()));
}

#[tokio::test]
async fn a_repeated_initialization_is_fresh_only_if_every_attempt_was() {
    let folder = tempfile::tempdir().unwrap();
    let disk = Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", 1).unwrap();
    drop(open::<TokioRuntime>(&disk, Options::default()).unwrap());
    for (fresh, is) in [(true, true), (true, true), (false, false), (true, false)] {
        disk.adopt("c", InitOptions { fresh, version: 1, ..InitOptions::default() }).unwrap();
        assert_eq!(disk.identity().fresh, is);
    }
}

#[test]
fn a_second_process_cannot_open_the_folder() {
    let folder = tempfile::tempdir().unwrap();
    let _first = Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", 1).unwrap();
    let error = Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", 1).unwrap_err();
    assert!(matches!(error, DiskError::InUse { .. }), "{error}");
}

#[test]
fn a_damaged_identity_file_is_reported_with_its_folder() {
    let folder = tempfile::tempdir().unwrap();
    drop(Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", 1).unwrap());
    let path = folder.path().join("identity");
    let good = fs::read(&path).unwrap();
    for length in 0..good.len() {
        fs::write(&path, &good[..length]).unwrap();
        let error = Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", 1).unwrap_err();
        assert!(matches!(error, DiskError::Damaged { .. }), "{length}: {error}");
        assert!(error.to_string().contains(&folder.path().display().to_string()));
    }
    for at in 0..good.len() {
        let mut bad = good.clone();
        bad[at] ^= 0x40;
        fs::write(&path, &bad).unwrap();
        assert!(
            Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", 1).is_err(),
            "byte {at}"
        );
    }
}

#[test]
fn a_crash_while_the_identity_is_written_leaves_a_fresh_disk() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("identity.new"), b"half").unwrap();
    let disk = Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", 5).unwrap();
    assert_eq!(disk.identity().id, 5);
}

#[tokio::test]
async fn a_log_without_an_identity_file_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let disk = Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", 1).unwrap();
    drop(open::<TokioRuntime>(&disk, Options::default()).unwrap());
    drop(disk);
    fs::remove_file(folder.path().join("identity")).unwrap();
    let error = Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", 2).unwrap_err();
    assert!(matches!(error, DiskError::Nameless { .. }), "{error}");
}

#[tokio::test]
async fn the_cluster_cannot_change_once_there_is_data() {
    use openraft::storage::RaftLogStorage;

    let folder = tempfile::tempdir().unwrap();
    let disk = Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", 1).unwrap();
    assert!(matches!(disk.adopt("first", InitOptions::default()), Err(DiskError::NotOpen { .. })));
    let (mut log, state) = open::<TokioRuntime>(&disk, Options::default()).unwrap();
    disk.adopt("first", InitOptions::default()).unwrap();
    disk.adopt("second", InitOptions::default()).unwrap();
    RaftLogStorage::<TypeConfig>::save_vote(&mut log, &Vote::new(1, 1)).await.unwrap();
    disk.adopt("second", InitOptions::default()).unwrap();
    let error = disk.adopt("third", InitOptions::default()).unwrap_err();
    assert!(matches!(error, DiskError::OtherCluster { .. }), "{error}");
    drop((log, state, disk));
    let disk = Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", 1).unwrap();
    assert_eq!(disk.identity().cluster_id, "second");
}
