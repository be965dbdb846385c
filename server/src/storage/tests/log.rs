//! The log: shared syncs, entries in memory, truncation, purge and restart.

use openraft::storage::{RaftLogReader, RaftLogStorage};

use super::super::{Options, StopReason};
use super::kit::{Store, blank, folder, id, options, work};
use crate::types::{Entry, TypeConfig};

fn indexes(entries: &[Entry]) -> Vec<u64> {
    entries.iter().map(|entry| entry.log_id.index).collect()
}

#[tokio::test]
async fn acknowledged_entries_survive_a_restart() {
    let (_folder, mut store) = Store::temporary();
    assert!(store.log.is_empty());
    store.vote(3).await;
    store.append((0..10).map(|index| work(1, index)).collect()).await.unwrap();
    RaftLogStorage::<TypeConfig>::save_committed(&mut store.log, Some(id(1, 6))).await.unwrap();

    let mut store = store.restart();
    assert!(!store.log.is_empty());
    let (vote, last) = store.log.position();
    assert_eq!((vote.unwrap().leader_id.term, last), (3, Some(id(1, 9))));
    assert_eq!(
        RaftLogStorage::<TypeConfig>::read_committed(&mut store.log).await.unwrap(),
        Some(id(1, 6))
    );
    let entries = store.entries(..).await;
    assert_eq!(entries, (0..10).map(|index| work(1, index)).collect::<Vec<_>>());
    assert_eq!(*store.log.synced().borrow(), Some(id(1, 9)));
}

#[tokio::test]
async fn waiting_appends_share_a_sync_and_are_readable_at_once() {
    let (_folder, mut store) = Store::temporary();
    let mut flushed = Vec::new();
    for index in 0..500 {
        let wait = store.queue(vec![work(1, index)]).await;
        flushed.push(wait);
    }
    assert_eq!(store.entries(..).await.len(), 500);
    for wait in flushed {
        wait.await.unwrap();
    }
    let counters = store.log.counters();
    assert_eq!((counters.appends, counters.entries), (500, 500));
    assert!(counters.syncs < 400, "{} syncs for 500 appends", counters.syncs);
    assert_eq!(counters.sync_buckets.iter().sum::<u64>(), counters.syncs);
    assert_eq!(*store.log.synced().borrow(), Some(id(1, 499)));
}

#[tokio::test]
async fn evicted_entries_are_read_from_the_disk() {
    let folder = folder();
    let small = Options { log_tail_bytes: 2_000, log_read_bytes: 1_000, ..options() };
    let mut store = Store::open(folder.path(), small).unwrap();
    for index in 0..200 {
        store.append(vec![work(1, index)]).await.unwrap();
    }
    let all: Vec<Entry> = (0..200).map(|index| work(1, index)).collect();
    assert_eq!(store.entries(..).await, all);
    assert!(store.log.counters().disk_reads > 0, "everything was in memory");
    assert_eq!(indexes(&store.entries(..=2).await), [0, 1, 2]);

    // Replication to a slow follower reads in parts, first from the disk and then from memory.
    let mut next = 0;
    let mut parts = 0;
    while next < 200 {
        let part = store.part(next, 200).await;
        assert!(!part.is_empty() && part.len() < 50, "{} entries in a part", part.len());
        assert_eq!(part[..], all[usize::try_from(next).unwrap()..][..part.len()]);
        next += part.len() as u64;
        parts += 1;
    }
    assert!(parts > 4);
}

#[tokio::test]
async fn apply_reads_a_long_range_in_parts() {
    use futures::TryStreamExt;

    let (_folder, mut store) = Store::temporary();
    let large = |index| {
        let mut entry = work(1, index);
        let payload = crate::types::Batch(vec![7; 1 << 20].into());
        entry.payload = openraft::EntryPayload::Normal(payload);
        entry
    };
    store.append((0..20).map(large).collect()).await.unwrap();
    let stream = RaftLogReader::<TypeConfig>::entries_stream(&mut store.log, 3..18).await;
    let entries: Vec<Entry> = stream.try_collect().await.unwrap();
    assert_eq!(indexes(&entries), (3..18).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_truncation_takes_effect_at_once_and_stays() {
    let folder = folder();
    let small = Options { log_tail_bytes: 0, ..options() };
    let mut store = Store::open(folder.path(), small).unwrap();
    store.append((0..10).map(|index| blank(1, index)).collect()).await.unwrap();
    // The truncation is only queued, but readers and later appends see it at once.
    store.truncate_after(Some(id(1, 4))).await.unwrap();
    assert_eq!(store.log.synced().borrow().unwrap().index, 4);
    assert_eq!(indexes(&store.entries(..).await), [0, 1, 2, 3, 4]);
    store.append((5..8).map(|index| blank(2, index)).collect()).await.unwrap();
    let after = store.entries(..).await;
    assert_eq!(indexes(&after), (0..8).collect::<Vec<_>>());
    assert_eq!(after[5].log_id, id(2, 5));

    let mut store = store.restart();
    assert_eq!(store.entries(..).await, after);
    store.truncate_after(Some(id(1, 2))).await.unwrap();
    store.log.barrier().await.unwrap();
    let store = store.restart();
    assert_eq!(store.log.position().1, Some(id(1, 2)));
}

#[tokio::test]
async fn nothing_above_the_checkpoint_is_purged() {
    let (_folder, mut store) = Store::temporary();
    store.commit((0..10).map(|index| work(1, index)).collect()).await;
    store.state.checkpoint().await.unwrap();
    store.commit((10..20).map(|index| work(1, index)).collect()).await;
    store.purge(id(1, 7)).await.unwrap();
    assert_eq!(store.log.first_index(), 8);
    let error = store.purge(id(1, 12)).await.unwrap_err();
    assert!(error.to_string().contains("up to"), "{error}");
    let failure = store.log.failed().borrow().clone().unwrap();
    assert!(matches!(*failure, StopReason::PurgeAboveCheckpoint { .. }), "{failure}");
    let left = store.entries(..).await;
    assert_eq!(indexes(&left), (8..20).collect::<Vec<_>>());
}

/// A leader that runs on an old copy of its disk asks its followers for this.
#[tokio::test]
async fn truncating_committed_entries_stops_the_replica() {
    let (_folder, mut store) = Store::temporary();
    store.append((0..10).map(|index| work(1, index)).collect()).await.unwrap();
    RaftLogStorage::<TypeConfig>::save_committed(&mut store.log, Some(id(1, 5))).await.unwrap();
    store.truncate_after(Some(id(1, 7))).await.unwrap();
    let error = store.truncate_after(Some(id(1, 4))).await.unwrap_err();
    assert!(error.to_string().contains("old copy of its disk"), "{error}");
    let failure = store.log.failed().borrow().clone().unwrap();
    assert!(matches!(*failure, StopReason::TruncateBelowCommitted { .. }), "{failure}");
    let left = store.entries(..).await;
    assert_eq!(indexes(&left), (0..8).collect::<Vec<_>>());
}

/// openraft expects that the result begins with the first requested entry.
#[tokio::test]
async fn a_replication_read_of_purged_entries_returns_nothing() {
    let (_folder, mut store) = Store::temporary();
    store.commit((0..10).map(|index| work(1, index)).collect()).await;
    store.state.checkpoint().await.unwrap();
    store.purge(id(1, 5)).await.unwrap();
    assert!(store.part(4, 9).await.is_empty());
    let entries = store.part(6, 9).await;
    assert_eq!(indexes(&entries), [6, 7, 8]);
}

#[tokio::test]
async fn a_purge_survives_a_restart() {
    let (_folder, mut store) = Store::temporary();
    store.commit((0..10).map(|index| work(1, index)).collect()).await;
    store.state.checkpoint().await.unwrap();
    store.purge(id(1, 9)).await.unwrap();
    store.commit((10..12).map(|index| work(1, index)).collect()).await;
    let mut store = store.restart();
    let state = RaftLogStorage::<TypeConfig>::get_log_state(&mut store.log).await.unwrap();
    assert_eq!(state.last_purged_log_id, Some(id(1, 9)));
    assert_eq!(state.last_log_id, Some(id(1, 11)));
    assert_eq!(indexes(&store.entries(..).await), [10, 11]);
}

#[tokio::test]
async fn a_gap_in_the_log_is_refused() {
    let (_folder, mut store) = Store::temporary();
    store.append(vec![blank(1, 0)]).await.unwrap();
    let error = store.append(vec![blank(1, 2)]).await.unwrap_err();
    assert!(error.to_string().contains("leaves a gap"), "{error}");
    assert!(store.log.failed().borrow().is_some());
}

#[tokio::test]
async fn a_full_queue_makes_appends_wait_and_loses_none() {
    let folder = folder();
    let narrow = Options { log_queue_bytes: 300, ..options() };
    let mut store = Store::open(folder.path(), narrow).unwrap();
    for index in 0..50 {
        // The first is half as large as the queue, and the second is larger than the queue.
        let entries = if index == 1 { (1..20).collect() } else { vec![index + 18] };
        let entries = if index == 0 { vec![0] } else { entries };
        let entries = entries.into_iter().map(|index| blank(1, index)).collect::<Vec<_>>();
        let wait = store.queue(entries).await;
        if index == 49 {
            wait.await.unwrap();
        }
    }
    assert_eq!(store.entries(..).await.len(), 68);
}
