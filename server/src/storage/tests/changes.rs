//! The log of changes and the hourly counts, in memory and on the disk.

use openraft::EntryPayload;
use quorate_proto::storage::v1::{self as storage, command::Command};
use quorate_proto::v1::{self, EventKind, backup_part::Part};
use quorate_state::VERSION;
use quorate_state::types::{ClusterTime, PoolKey};

use super::kit::{Store, allocate, attachment, commands, folder, id, options, stamp, work};
use super::state::replay;
use crate::codec::batch;
use crate::storage::state::changes::Filter;
use crate::storage::{Line, Options};
use crate::types::{Batch, Entry};

const HOUR_MS: u64 = 3_600_000;

/// Entries of [`work`], each with one event from index 2 on, but for one that sets the version.
fn entries(indexes: std::ops::Range<u64>, upgrade: u64) -> Vec<Entry> {
    let raise = || commands(1, upgrade, vec![Command::RaiseVersion(VERSION)]);
    indexes.map(|index| if index == upgrade { raise() } else { work(1, index) }).collect()
}

/// Commits a command on a day of cluster time, in an hour of the wall clock.
async fn at(store: &mut Store, day: u64, hour: u64, command: Command) {
    let command = storage::Command { command: Some(command), ..Default::default() };
    let bytes =
        batch::encode(ClusterTime(0).plus_ms(day * 24 * HOUR_MS), hour * HOUR_MS, vec![command]);
    let log_id = id(1, store.state.applied().unwrap().index + 1);
    store.commit(vec![Entry { log_id, payload: EntryPayload::Normal(Batch(bytes)) }]).await;
}

fn indexes(store: &Store, filter: Filter) -> Vec<u64> {
    store.events(&filter).iter().map(|event| Line::of(event).revision.index).collect()
}

/// Numbers of keys on the disk: lines, their ages, summaries, chunks, hours.
async fn stored(store: &Store) -> [usize; 5] {
    let (mut export, mut counts) = (store.state.export(0).await.unwrap(), [0; 9]);
    while let Some(part) = export.next_part().unwrap() {
        if let Some(Part::Records(part)) = part.part {
            part.records.iter().for_each(|record| counts[usize::from(record.key[0])] += 1);
        }
    }
    counts[2..7].try_into().unwrap()
}

fn check_filters(store: &Store, end: u64) {
    let all: Vec<u64> = (2..end).filter(|index| *index != 400).collect();
    let only = |keep: fn(&u64) -> bool| all.iter().copied().filter(keep).collect::<Vec<_>>();
    let found = |set: &dyn Fn(&mut Filter)| {
        let mut filter = Filter::default();
        set(&mut filter);
        indexes(store, filter)
    };
    let node = |cluster: &str| Some(v1::Node { cluster: cluster.into(), name: "node-3".into() });
    assert_eq!(found(&|_| ()), all);
    assert_eq!(found(&|f| f.pool = Some("pool".into())), all);
    assert_eq!(found(&|f| f.pod = Some(("ns".into(), "pod-140".into()))), [140, 141]);
    assert_eq!(found(&|f| f.address = Some("10.0.0.2".into())), [4]);
    assert_eq!(found(&|f| f.kinds = vec![EventKind::Released]), only(|i| i % 3 == 0));
    assert_eq!(found(&|f| f.node = node("")), only(|i| (i - u64::from(i % 3 == 0)) % 7 == 3));
    assert_eq!(found(&|f| f.since_ms = 1_700_000_000_129), only(|i| *i >= 129));
    assert_eq!(found(&|f| f.until_ms = Some(1_700_000_000_130)), only(|i| *i <= 130));
    assert!(found(&|f| f.node = node("other")).is_empty());
    assert!(found(&|f| f.space = Some("other".into())).is_empty());
    assert_eq!(store.state.changes_start().dropped, None);
}

#[tokio::test]
#[ignore = "takes long"]
async fn events_are_found_across_checkpoints_and_crashes() {
    let (_folder, mut store) = Store::temporary();
    for from in (0..900).step_by(300) {
        for (begin, end) in [(0, 150), (150, 160), (160, 290), (290, 300)] {
            store.state.checkpoint().await.unwrap();
            store.commit(entries(from + begin..from + end, 400)).await;
            check_filters(&store, from + end);
        }
        store = store.restart();
        check_filters(&store, from + 290);
        replay(&mut store).await;
        check_filters(&store, from + 300);
    }
}

#[tokio::test]
async fn the_oldest_events_leave_the_disk() {
    let folder = folder();
    let open = || Store::open(folder.path(), Options { history_limit: 10, ..options() }).unwrap();
    let mut store = open();
    for (new, oldest) in [(0..30, 20), (30..37, 27), (37..45, 34), (45..90, 80)] {
        store.commit(entries(new, 40)).await;
        assert_eq!(stored(&store).await[..4], [0, 0, 10, 10]);
        drop(store);
        store = open();
        let (kept, start) = (indexes(&store, Filter::default()), store.state.changes_start());
        assert_eq!((kept[0], kept.len(), start.oldest.unwrap().index), (oldest, 10, oldest));
        assert!(start.dropped.unwrap().index >= oldest - 1);
    }
    // A search that is overtaken says where the log begins now.
    let machine = store.state.clone();
    let search = machine.changes();
    store.commit(entries(90..95, 40)).await;
    machine.checkpoint().await.unwrap();
    let page = search.before(&Filter::default(), None, 100).unwrap();
    assert_eq!((page.events.len(), page.start.dropped.unwrap().index), (5, 84));
}

#[tokio::test]
async fn a_search_that_finds_nothing_ends_its_page_and_goes_on() {
    let (_folder, mut store) = Store::temporary();
    // More chunks than a page reads.
    store.commit(entries(0..66_000, 0)).await;
    let filter = Filter { space: Some("other".into()), ..Filter::default() };
    assert!(store.state.changes().before(&filter, None, 10).unwrap().next.is_some());
    assert_eq!(store.events(&filter), []);
}

#[tokio::test]
async fn events_age_by_cluster_time_and_not_by_the_wall_clock() {
    let (_folder, mut store) = Store::temporary();
    store.commit(entries(0..2, 0)).await;
    for (day, hour) in [(1, 500), (2, 9_000_000), (90, 400)] {
        at(&mut store, day, hour, Command::Allocate(allocate(day))).await;
    }
    assert_eq!(indexes(&store, Filter::default()), [2, 3, 4]);
    assert_eq!(indexes(&store, Filter { since_ms: 450 * HOUR_MS, ..Filter::default() }), [2, 3]);
    at(&mut store, 92, 401, Command::Allocate(allocate(92))).await;
    assert_eq!(indexes(&store, Filter::default()), [3, 4, 5]);
}

#[tokio::test]
async fn hours_are_counted_across_restarts_and_end_with_their_pool() {
    let (_folder, mut store) = Store::temporary();
    store.commit(entries(0..1, 0)).await;
    let spec =
        v1::PoolSpec { name: "pool".into(), cidr: "10.0.0.0/30".into(), ..Default::default() };
    let add = |number| Command::Allocate(allocate(number));
    let del = |number| {
        let (attachment, stamp) = (Some(attachment(number)), Some(stamp(99)));
        Command::Release(v1::ReleaseRequest { attachment, stamp, ..Default::default() })
    };
    let hours = |store: &Store, now: u64| -> Vec<[u64; 6]> {
        let pool = PoolKey { space: "default".into(), name: "pool".into() };
        let hours = store.state.pool_hours(&pool, 0, now * HOUR_MS).unwrap().0.into_iter();
        hours
            .map(|h| {
                [
                    h.wall_ms / HOUR_MS,
                    h.allocated,
                    h.capacity,
                    h.allocations,
                    h.releases,
                    h.refusals,
                ]
            })
            .collect()
    };
    // The last command comes from a leader whose clock is behind.
    for (hour, command) in
        [(5, Command::CreatePool(spec)), (5, add(1)), (5, add(2)), (6, add(3)), (5, del(1))]
    {
        store.state.checkpoint().await.unwrap();
        store = store.restart();
        at(&mut store, 0, hour, command).await;
    }
    assert_eq!(hours(&store, 6), [[5, 2, 2, 2, 0, 0], [6, 1, 2, 0, 1, 1]]);
    at(&mut store, 0, 2165, del(2)).await;
    assert_eq!(hours(&store, 2165), [[6, 1, 2, 0, 1, 1], [2165, 0, 2, 0, 1, 0]]);
    assert_eq!(stored(&store).await[4], 2);
    let key = storage::PoolKey { space: String::new(), name: "pool".into() };
    at(&mut store, 0, 2165, Command::DeletePool(key)).await;
    at(&mut store, 0, 2165, add(4)).await;
    assert!(hours(&store, 2165).is_empty());
    assert_eq!(stored(&store).await[4], 0);
}

#[tokio::test]
async fn hours_have_the_ranges_that_pods_ask_for() {
    let (_folder, mut store) = Store::temporary();
    store.commit(vec![commands(1, 0, vec![Command::RaiseVersion(VERSION)])]).await;
    for (number, hour) in [(1, 5), (2, 5), (3, 6), (4, 7)] {
        let range = v1::InlineRange {
            cidr: "10.0.0.0/24".into(),
            last: "10.0.0.8".into(),
            ..Default::default()
        };
        let mut request = allocate(number);
        request.slots[0].choices[0].choice = Some(v1::pool_choice::Choice::Range(range));
        at(&mut store, 0, hour, Command::Allocate(request)).await;
        store.state.checkpoint().await.unwrap();
        store = store.restart();
    }
    let pool = PoolKey { space: "default".into(), name: "10.0.0.0/24".into() };
    let (_, ranges) = store.state.pool_hours(&pool, 0, 7 * HOUR_MS).unwrap();
    let hours = ranges[0].hours.iter().map(|it| [it.wall_ms / HOUR_MS, it.allocated, it.capacity]);
    assert_eq!(hours.collect::<Vec<_>>(), [[5, 2, 8], [6, 3, 8], [7, 4, 8]]);
}
