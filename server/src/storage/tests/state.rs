//! The state machine: checkpoints, restarts, and snapshots between disks.

use std::sync::Arc;

use openraft::storage::RaftStateMachine;
use quorate_proto::raft::v1 as pb;

use super::super::{Options, ReceiveError, Snapshot, StopReason};
use super::kit::{Store, blank, folder, id, options, replayed, send, too_new, work};
use crate::types::TypeConfig;

/// Applies the rest of the log, as openraft does after a start.
pub(super) async fn replay(store: &mut Store) {
    let from = store.state.applied().map_or(0, |id| id.index + 1);
    let entries = store.entries(from..).await;
    store.apply(entries).await.unwrap();
}

#[tokio::test]
async fn a_restart_restores_the_same_state() {
    let (_folder, mut store) = Store::temporary();
    store.vote(1).await;
    for round in 0..4 {
        store.commit((round * 50..(round + 1) * 50).map(|i| work(1, i)).collect()).await;
        assert_eq!(store.digest(), replayed(round * 50 + 49));
        if round != 3 {
            store.state.checkpoint().await.unwrap();
            assert_eq!(store.state.checkpoint_index(), round * 50 + 49);
        }
        store = store.restart();
        replay(&mut store).await;
        assert_eq!(store.digest(), replayed(round * 50 + 49), "after restart {round}");
    }
    assert_eq!(store.state.checkpoint_index(), 149);
}

#[tokio::test]
async fn blank_and_membership_entries_move_the_checkpoint_too() {
    use openraft::{EntryPayload, Membership};

    let (_folder, mut store) = Store::temporary();
    let members = Membership::new_with_defaults(vec![[1, 2, 3].into()], []);
    let mut entry = blank(1, 0);
    entry.payload = EntryPayload::Membership(members.clone());
    store.commit(vec![entry, blank(2, 1)]).await;
    store.state.checkpoint().await.unwrap();
    let store = store.restart();
    assert_eq!(store.state.applied(), Some(id(2, 1)));
    assert_eq!(store.state.membership().log_id(), &Some(id(1, 0)));
    assert_eq!(store.state.membership().membership(), &members);
}

#[tokio::test]
async fn a_checkpoint_never_goes_beyond_the_synced_log() {
    use futures::FutureExt;

    let (_folder, mut store) = Store::temporary();
    store.commit(vec![work(1, 0)]).await;
    // A majority has this entry, so it is applied, but it is not in the log of this replica yet.
    store.apply(vec![work(1, 1), work(1, 2)]).await.unwrap();
    let state = store.state.clone();
    let mut checkpoint = Box::pin(async move { state.checkpoint().await });
    for _ in 0..50 {
        assert!((&mut checkpoint).now_or_never().is_none(), "it did not wait");
        tokio::time::sleep(std::time::Duration::from_millis(2)).await;
    }
    assert_eq!(store.state.checkpoint_index(), 0);
    store.append(vec![work(1, 1)]).await.unwrap();
    assert!((&mut checkpoint).now_or_never().is_none());
    store.append(vec![work(1, 2)]).await.unwrap();
    checkpoint.await.unwrap();
    assert_eq!(store.state.checkpoint_index(), 2);
}

#[tokio::test]
async fn checkpoints_are_written_automatically() {
    let folder = folder();
    let often = std::time::Duration::from_millis(5);
    let mut store =
        Store::open(folder.path(), Options { checkpoint_interval: often, ..options() }).unwrap();
    store.commit((0..100).map(|index| work(1, index)).collect()).await;
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(20);
    while store.state.checkpoint_index() < 99 {
        assert!(std::time::Instant::now() < deadline, "no checkpoint came");
        tokio::time::sleep(often).await;
    }
}

#[tokio::test]
async fn a_snapshot_carries_the_state_to_another_disk() {
    let (_from, mut leader) = Store::temporary();
    leader.commit((0..100).map(|index| work(1, index)).collect()).await;
    let snapshot = leader.snapshot().await;
    assert_eq!(snapshot.meta().last_log_id, Some(id(1, 99)));
    assert_eq!(leader.state.checkpoint_index(), 99, "it forces a checkpoint");
    // Later entries are not in the snapshot.
    leader.commit((100..150).map(|index| work(1, index)).collect()).await;
    leader.state.checkpoint().await.unwrap();

    let (to, mut follower) = Store::temporary();
    follower.vote(1).await;
    follower.commit((0..7).map(|index| work(1, index)).collect()).await;
    for chunk in [100, 1 << 20] {
        follower.install(&snapshot, chunk).await;
        assert_eq!(follower.digest(), replayed(99));
    }
    assert_eq!(follower.state.checkpoint_index(), 99);
    let current = RaftStateMachine::<TypeConfig>::get_current_snapshot(&mut follower.state)
        .await
        .unwrap()
        .unwrap();
    assert_eq!(&current.meta, snapshot.meta());
    follower.purge(id(1, 99)).await.unwrap();
    follower.commit((100..150).map(|index| work(1, index)).collect()).await;
    assert_eq!(follower.digest(), leader.digest());
    assert_eq!(follower.events(&Default::default()), leader.events(&Default::default()));
    follower.state.checkpoint().await.unwrap();
    drop((current, follower));

    let mut follower = Store::fresh(to.path());
    replay(&mut follower).await;
    assert_eq!(follower.digest(), replayed(149));
    // Send it on to a third, empty replica.
    let (_folder, mut third) = Store::temporary();
    third.install(&follower.snapshot().await, 4096).await;
    assert_eq!(third.digest(), replayed(149));
}

#[tokio::test]
async fn folders_are_deleted_with_their_last_user() {
    let (folder, mut store) = Store::temporary();
    store.commit((0..9).map(|index| work(1, index)).collect()).await;
    let first = store.snapshot().await;
    let path = first.path().to_owned();
    store.commit(vec![work(1, 9)]).await;
    store.snapshot().await;
    assert!(path.exists(), "a user was left");
    drop(first);
    assert!(!path.exists());

    let state = folder.path().join("state");
    for leftover in ["db-77", "incoming/5", "snapshots/6"] {
        std::fs::create_dir_all(state.join(leftover)).unwrap();
        std::fs::write(state.join(leftover).join("000001.sst"), b"x").unwrap();
    }
    let store = store.restart();
    let left: Vec<_> = std::fs::read_dir(&state).unwrap().map(|e| e.unwrap().file_name()).collect();
    assert_eq!(left.len(), 2, "{left:?}");
    assert_eq!(store.state.applied(), Some(id(1, 9)));
}

async fn snapshot_of(entries: u64) -> (tempfile::TempDir, Store, Snapshot) {
    let (folder, mut store) = Store::temporary();
    store.commit((0..entries).map(|index| work(1, index)).collect()).await;
    let snapshot = store.snapshot().await;
    (folder, store, snapshot)
}

#[tokio::test]
async fn a_damaged_snapshot_is_refused_and_deleted() {
    let (_from, _leader, snapshot) = snapshot_of(30).await;
    let (to, follower) = Store::temporary();
    let length = snapshot.length();
    for (number, at) in (0..length).step_by(usize::try_from(length / 40).unwrap()).enumerate() {
        let mut incoming = follower.state.receive_snapshot(snapshot.manifest().clone()).unwrap();
        let mut reader = snapshot.reader();
        let mut passed = 0;
        let mut refused = false;
        while let Some(bytes) = reader.next_chunk(512).unwrap() {
            let mut bytes = bytes.to_vec();
            let end = passed + bytes.len() as u64;
            if (passed..end).contains(&at) {
                bytes[usize::try_from(at - passed).unwrap()] ^= 1;
            }
            passed = end;
            match incoming.write(&bytes) {
                Ok(()) => {}
                Err(ReceiveError::Checksum { .. }) => refused = true,
                Err(error) => panic!("{error}"),
            }
            if refused {
                break;
            }
        }
        assert!(refused, "flip {number} at byte {at} passed");
    }
    // Too few and too many bytes.
    let mut incoming = follower.state.receive_snapshot(snapshot.manifest().clone()).unwrap();
    incoming.write(&snapshot.reader().next_chunk(5).unwrap().unwrap()).unwrap();
    assert!(matches!(incoming.finish(), Err(ReceiveError::Length)));
    let mut incoming = follower.state.receive_snapshot(snapshot.manifest().clone()).unwrap();
    send(&snapshot, &mut incoming, 1 << 20);
    assert!(matches!(incoming.write(b"x"), Err(ReceiveError::Length)));
    drop(incoming);
    let left = std::fs::read_dir(to.path().join("state/incoming")).unwrap().count();
    assert_eq!(left, 0);
    assert!(follower.log.failed().borrow().is_none(), "the replica goes on");
}

#[tokio::test]
async fn a_snapshot_with_a_wrong_manifest_is_refused() {
    let (_from, _leader, snapshot) = snapshot_of(30).await;
    let (_to, follower) = Store::temporary();
    let with = |change: &dyn Fn(&mut pb::SnapshotManifest)| {
        let mut manifest = snapshot.manifest().clone();
        change(&mut manifest);
        manifest
    };
    for name in ["../x.sst", "/etc/000001.sst", "x.sst", "LOCK", "", "MANIFEST-1/2", "1.sst\0"] {
        let manifest = with(&|m| m.files[0].name = name.into());
        let error = follower.state.receive_snapshot(manifest).unwrap_err();
        assert!(matches!(error, ReceiveError::Manifest(_)), "{name:?}: {error}");
    }
    let twice = with(&|m| m.files.push(m.files[0].clone()));
    assert!(matches!(follower.state.receive_snapshot(twice), Err(ReceiveError::Manifest(_))));
    let large = with(&|m| m.files[0].length = u64::MAX);
    assert!(matches!(follower.state.receive_snapshot(large), Err(ReceiveError::TooLarge { .. })));
    let many = with(&|m| {
        let file = |n| pb::SnapshotFile { name: format!("{n}.sst"), ..pb::SnapshotFile::default() };
        m.files = (0..20_000).map(file).collect();
    });
    assert!(matches!(follower.state.receive_snapshot(many), Err(ReceiveError::Manifest(_))));

    let other = with(&|m| {
        let meta = m.meta.as_mut().unwrap();
        meta.last_log_id.as_mut().unwrap().index += 1;
    });
    let mut incoming = follower.state.receive_snapshot(other).unwrap();
    send(&snapshot, &mut incoming, 1 << 20);
    assert!(matches!(incoming.finish(), Err(ReceiveError::Meta)));

    let without_table = with(&|m| m.files.retain(|file| !file.name.ends_with(".sst")));
    let mut incoming = follower.state.receive_snapshot(without_table.clone()).unwrap();
    for file in &without_table.files {
        incoming.write(&std::fs::read(snapshot.path().join(&file.name)).unwrap()).unwrap();
    }
    assert!(matches!(incoming.finish(), Err(ReceiveError::Load(_))));
}

#[tokio::test]
async fn the_number_of_incoming_snapshots_is_limited() {
    let (_from, _leader, snapshot) = snapshot_of(5).await;
    let (_to, follower) = Store::temporary();
    let begin = || follower.state.receive_snapshot(snapshot.manifest().clone());
    let (first, _second) = (begin().unwrap(), begin().unwrap());
    assert!(matches!(begin(), Err(ReceiveError::Busy)));
    drop(first);
    begin().unwrap();
}

#[tokio::test]
async fn an_entry_that_cannot_be_decoded_stops_the_replica() {
    let (_folder, mut store) = Store::temporary();
    store.commit(vec![work(1, 0), work(1, 1)]).await;
    let bad = too_new(1, 2);
    store.append(vec![bad.clone()]).await.unwrap();
    let error = store.apply(vec![bad, work(1, 3)]).await.unwrap_err();
    assert!(error.to_string().contains("log entry 2"), "{error}");
    assert_eq!(store.state.applied(), Some(id(1, 1)), "it was not skipped");
    let failure: Arc<StopReason> = store.state.failed().borrow().clone().unwrap();
    assert!(matches!(*failure, StopReason::Apply { index: 2, .. }), "{failure}");
}

#[tokio::test]
async fn an_entry_that_does_not_follow_the_last_one_stops_the_replica() {
    // A gap at the start, a gap later, the same entry again, and an older one.
    for (expected, index) in [(0, 1), (3, 4), (3, 2), (3, 0)] {
        let (_folder, mut store) = Store::temporary();
        store.apply((0..expected).map(|index| work(1, index)).collect()).await.unwrap();
        let before = (store.state.applied(), store.digest());
        store.apply(vec![work(1, index)]).await.unwrap_err();
        assert_eq!((store.state.applied(), store.digest()), before);
        let failure = store.state.failed().borrow().clone().unwrap();
        let StopReason::OutOfOrder { index: found, expected: next } = *failure else {
            panic!("{failure}");
        };
        assert_eq!((found, next), (index, expected));
    }
}
