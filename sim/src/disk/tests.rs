use std::path::Path;

use quorate_server::storage::volume::{
    Batch, Database, DatabaseOptions, Durability, Mode, Purpose, Volume,
};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::SimDisk;

const SETTINGS: DatabaseOptions = DatabaseOptions { purpose: Purpose::Log, write_buffer: 1 };

fn folder() -> &'static Path {
    Path::new("/data")
}

fn put(database: &dyn Database, key: u64, durability: Durability) -> bool {
    let mut batch = Batch::default();
    batch.put(key.to_be_bytes(), [1]);
    database.write(batch, durability).is_ok()
}

fn keys(disk: &SimDisk) -> Vec<u64> {
    let database = disk.database(folder(), Mode::Existing, SETTINGS).unwrap();
    let keys = database.scan(&[]).map(|pair| pair.unwrap().0);
    keys.map(|key| u64::from_be_bytes(key[..].try_into().unwrap())).collect()
}

#[test]
fn a_power_cut_keeps_the_synced_batches_and_some_that_follow() {
    let mut lengths = std::collections::BTreeSet::new();
    for seed in 0..200 {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let disk = SimDisk::new("d", seed);
        let database = disk.database(folder(), Mode::Create, SETTINGS).unwrap();
        let mut synced = 0;
        let count = rng.random_range(1..12);
        for key in 0..count {
            let is_synced = rng.random_bool(0.3);
            let durability = if is_synced { Durability::Synced } else { Durability::Buffered };
            assert!(put(&*database, key, durability));
            synced = if is_synced { key + 1 } else { synced };
        }
        disk.power_cut();
        let left = keys(&disk);
        assert!(left.len() as u64 >= synced, "{left:?} of {count}, {synced} synced");
        assert_eq!(left, (0..left.len() as u64).collect::<Vec<u64>>());
        lengths.insert(count - left.len() as u64);
    }
    assert!(lengths.len() > 3, "{lengths:?}");
}

#[test]
fn a_restored_snapshot_is_durable() {
    let disk = SimDisk::new("d", 1);
    let database = disk.database(folder(), Mode::Create, SETTINGS).unwrap();
    assert!(put(&*database, 1, Durability::Buffered));
    let snapshot = disk.snapshot();
    assert!(put(&*database, 2, Durability::Synced));
    drop(database);
    disk.restore(snapshot);
    disk.power_cut();
    assert_eq!(keys(&disk), [1]);
}

#[test]
fn a_database_that_replaces_a_removed_one_survives_a_power_cut() {
    for is_synced in [false, true] {
        let disk = SimDisk::new("d", 1);
        assert!(disk.database(folder(), Mode::Create, SETTINGS).is_ok());
        disk.remove(folder()).unwrap();
        let database = disk.database(folder(), Mode::Create, SETTINGS).unwrap();
        assert!(put(&*database, 1, Durability::Synced));
        if is_synced {
            disk.sync_folder(Path::new("/")).unwrap();
        }
        disk.power_cut();
        assert_eq!(keys(&disk), [1]);
    }
}

#[test]
fn a_process_that_has_ended_cannot_remove_anything() {
    let disk = SimDisk::new("d", 1);
    let ended = disk.of_process();
    disk.release_lock();
    let next = disk.of_process();
    next.make(folder()).unwrap();
    ended.remove(folder()).unwrap();
    assert!(disk.exists(folder()));
    next.remove(folder()).unwrap();
    assert!(!disk.exists(folder()));
}

#[test]
fn unsynced_writes_survive_the_end_of_their_process() {
    let disk = SimDisk::new("d", 1);
    let database = disk.database(folder(), Mode::Create, SETTINGS).unwrap();
    for key in 0..5 {
        assert!(put(&*database, key, Durability::Buffered));
    }
    drop(database);
    assert_eq!(keys(&disk).len(), 5);
    // Opening the database again made everything durable.
    disk.power_cut();
    assert_eq!(keys(&disk).len(), 5);
}

#[test]
fn nothing_becomes_durable_after_a_failed_sync() {
    let disk = SimDisk::new("d", 1);
    let database = disk.database(folder(), Mode::Create, SETTINGS).unwrap();
    assert!(put(&*database, 0, Durability::Synced));
    disk.fail_syncs(true);
    assert!(!put(&*database, 1, Durability::Synced));
    disk.fail_syncs(false);
    assert!(put(&*database, 2, Durability::Synced));
    disk.power_cut();
    assert_eq!(keys(&disk), [0]);
    assert_eq!(disk.counters().failed_syncs, 1);
}

/// Replaces a file while the power fails after some operations. Returns whether that succeeded, and the file's
/// content.
fn replaced(seed: u64, operations: u64) -> (bool, Vec<u8>) {
    let disk = SimDisk::new("d", seed);
    let (path, new) = (Path::new("/data/file"), Path::new("/data/file.new"));
    let replace = |content: &[u8]| {
        let file = disk.create(new)?;
        file.write_at(content, 0)?;
        file.sync()?;
        disk.rename(new, path)?;
        disk.sync_folder(folder())
    };
    disk.make(folder()).unwrap();
    replace(b"old").unwrap();
    disk.freeze_after(operations);
    let done = replace(b"and new").is_ok();
    disk.power_cut();
    let file = disk.open(path).unwrap().unwrap();
    let mut bytes = vec![0; 20];
    let length = file.read_at(&mut bytes, 0).unwrap();
    bytes.truncate(length);
    (done, bytes)
}

#[test]
fn a_power_cut_leaves_the_old_or_the_new_file() {
    let mut both = std::collections::BTreeSet::new();
    for seed in 0..50 {
        for operations in 1..=6 {
            let (done, content) = replaced(seed, operations);
            assert!(content == b"old" || content == b"and new", "{content:?}");
            assert!(!done || content == b"and new");
            assert_eq!(done, operations == 6);
            both.insert(content);
        }
    }
    assert_eq!(both.len(), 2);
}

#[test]
fn a_full_disk_refuses_writes_and_keeps_its_content() {
    let disk = SimDisk::new("d", 1);
    let database = disk.database(folder(), Mode::Create, SETTINGS).unwrap();
    assert!(put(&*database, 0, Durability::Synced));
    disk.fill(true);
    assert_eq!(disk.free(folder()).unwrap(), 0);
    assert!(!put(&*database, 1, Durability::Synced));
    disk.fill(false);
    assert!(put(&*database, 2, Durability::Synced));
    assert_eq!(keys(&disk), [0, 2]);
    assert_eq!(disk.counters().refused, 1);
}

#[test]
fn a_copied_checkpoint_opens_on_another_disk_unless_it_is_damaged() {
    let disk = SimDisk::new("a", 1);
    let database = disk.database(folder(), Mode::Create, SETTINGS).unwrap();
    for key in 0..50 {
        assert!(put(&*database, key, Durability::Synced));
    }
    let from = Path::new("/data/snapshots/1");
    database.checkpoint(from).unwrap();
    let other = SimDisk::new("b", 2);
    other.make(folder()).unwrap();
    for (name, length) in disk.files(from).unwrap() {
        let mut bytes = vec![0; usize::try_from(length).unwrap()];
        disk.open(&from.join(&name)).unwrap().unwrap().read_at(&mut bytes, 0).unwrap();
        let copy = other.create(&folder().join(&name)).unwrap();
        copy.write_at(&bytes, 0).unwrap();
        copy.sync().unwrap();
    }
    other.sync_folder(folder()).unwrap();
    let table = other.open(&folder().join("000002.sst")).unwrap().unwrap();
    let (mut was, mut is) = ([0], [0]);
    table.read_at(&mut was, 30).unwrap();
    is[0] = was[0] ^ 4;
    table.write_at(&is, 30).unwrap();
    assert!(other.database(folder(), Mode::Existing, SETTINGS).is_err());
    table.write_at(&was, 30).unwrap();
    assert_eq!(keys(&other).len(), 50);
}
