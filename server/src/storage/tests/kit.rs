//! Shared parts of the tests: a disk in a temporary folder, and entries for it.

use std::fmt::Debug;
use std::ops::RangeBounds;
use std::path::Path;
use std::sync::Arc;

use futures::stream;
use openraft::EntryPayload;
use openraft::storage::{
    IOFlushed, RaftLogReader, RaftLogStorage, RaftSnapshotBuilder, RaftStateMachine,
};
use openraft::type_config::TypeConfigExt;
use openraft_rt_tokio::TokioRuntime;
use prost::Message;
use quorate_proto::storage::v1::{Command, command};
use quorate_proto::v1;
use quorate_state::types::ClusterTime;
use tempfile::TempDir;

use super::super::{Disk, Incoming, LogStore, OpenError, Options, Snapshot, StateMachine, open};
use crate::codec::batch;
use crate::storage::state::changes::Filter;
use crate::storage::volume::real::LocalDisk;
use crate::types::{Batch, Entry, LogId, TypeConfig, Vote};

/// The storage of a replica in a temporary folder.
pub(super) struct Store {
    pub log: LogStore,
    pub state: StateMachine,
    pub disk: Disk,
}

/// No automatic checkpoints.
pub(super) fn options() -> Options {
    Options { checkpoint_interval: std::time::Duration::from_secs(3600), ..Options::default() }
}

pub(super) fn folder() -> TempDir {
    tempfile::tempdir().unwrap()
}

impl Store {
    pub(super) fn open(folder: &Path, options: Options) -> Result<Store, OpenError> {
        let disk = Disk::open(Arc::new(LocalDisk), folder, "quorate-1", 1).unwrap();
        let (log, state) = open::<TokioRuntime>(&disk, options)?;
        Ok(Store { log, state, disk })
    }

    pub(super) fn fresh(folder: &Path) -> Store {
        Store::open(folder, options()).unwrap()
    }

    /// An empty store, and the folder that must outlive it.
    pub(super) fn temporary() -> (TempDir, Store) {
        let folder = folder();
        let store = Store::fresh(folder.path());
        (folder, store)
    }

    /// Closes the store without a checkpoint, and opens it again with [`options`].
    pub(super) fn restart(self) -> Store {
        let folder = self.disk.folder().to_path_buf();
        drop(self);
        Store::fresh(&folder)
    }

    /// Appends entries and waits until they are acknowledged.
    pub(super) async fn append(&mut self, entries: Vec<Entry>) -> std::io::Result<()> {
        let (done, flushed) = <TypeConfig>::oneshot();
        self.log.append(entries, IOFlushed::<TypeConfig>::signal(done)).await?;
        flushed.await.map_err(std::io::Error::other)?
    }

    /// Appends entries without waiting. The returned future waits for their acknowledgement.
    pub(super) async fn queue(
        &mut self,
        entries: Vec<Entry>,
    ) -> impl Future<Output = std::io::Result<()>> + use<> {
        let (done, flushed) = <TypeConfig>::oneshot();
        self.log.append(entries, IOFlushed::<TypeConfig>::signal(done)).await.unwrap();
        async { flushed.await.unwrap() }
    }

    pub(super) async fn entries(
        &mut self,
        range: impl RangeBounds<u64> + Clone + Debug + Send,
    ) -> Vec<Entry> {
        RaftLogReader::<TypeConfig>::try_get_log_entries(&mut self.log, range).await.unwrap()
    }

    /// The first entries of a range, as replication reads them.
    pub(super) async fn part(&mut self, from: u64, end: u64) -> Vec<Entry> {
        let read = RaftLogReader::<TypeConfig>::limited_get_log_entries(&mut self.log, from, end);
        read.await.unwrap()
    }

    pub(super) async fn purge(&mut self, upto: LogId) -> std::io::Result<()> {
        RaftLogStorage::<TypeConfig>::purge(&mut self.log, upto).await
    }

    pub(super) async fn truncate_after(&mut self, last: Option<LogId>) -> std::io::Result<()> {
        RaftLogStorage::<TypeConfig>::truncate_after(&mut self.log, last).await
    }

    /// Applies entries.
    pub(super) async fn apply(&mut self, entries: Vec<Entry>) -> std::io::Result<()> {
        let entries = entries.into_iter().map(|entry| Ok((entry, None)));
        RaftStateMachine::<TypeConfig>::apply(&mut self.state, stream::iter(entries)).await
    }

    /// Appends, then applies.
    pub(super) async fn commit(&mut self, entries: Vec<Entry>) {
        self.append(entries.clone()).await.unwrap();
        self.apply(entries).await.unwrap();
    }

    pub(super) async fn vote(&mut self, term: u64) {
        RaftLogStorage::<TypeConfig>::save_vote(&mut self.log, &Vote::new(term, 1)).await.unwrap();
    }

    pub(super) async fn snapshot(&mut self) -> Snapshot {
        let built =
            RaftSnapshotBuilder::<TypeConfig>::build_snapshot(&mut self.state).await.unwrap();
        assert_eq!(&built.meta, built.snapshot.meta());
        built.snapshot
    }

    /// Receives a snapshot in chunks of that many bytes, and installs it.
    pub(super) async fn install(&mut self, snapshot: &Snapshot, chunk: usize) {
        let mut incoming = self.state.receive_snapshot(snapshot.manifest().clone()).unwrap();
        send(snapshot, &mut incoming, chunk);
        let (received, meta) = (incoming.finish().unwrap(), snapshot.meta());
        assert_eq!(received.meta(), meta);
        let installed =
            RaftStateMachine::<TypeConfig>::install_snapshot(&mut self.state, meta, received);
        installed.await.unwrap();
    }

    /// The events that match, oldest first. Checks that both directions find the same, in small pages.
    pub(super) fn events(&self, filter: &Filter) -> Vec<v1::Event> {
        let (search, mut forward, mut next) =
            (self.state.changes(), Vec::new(), Some(Default::default()));
        while let Some(begin) = next {
            let page = search.after(filter, begin, 37).unwrap();
            forward.extend(page.events);
            next = page.next;
        }
        let mut backward = Vec::new();
        loop {
            let page = search.before(filter, next, 41).unwrap();
            backward.extend(page.events);
            next = page.next;
            if next.is_none() {
                assert!(forward.iter().eq(backward.iter().rev()), "the directions differ");
                return forward;
            }
        }
    }

    pub(super) fn digest(&self) -> u128 {
        self.state.read(quorate_state::State::digest)
    }
}

/// Sends a snapshot in chunks of that many bytes, like the network.
pub(super) fn send(snapshot: &Snapshot, to: &mut Incoming, chunk: usize) {
    let mut reader = snapshot.reader();
    while let Some(bytes) = reader.next_chunk(chunk).unwrap() {
        to.write(&bytes).unwrap();
    }
}

pub(super) fn id(term: u64, index: u64) -> LogId {
    LogId::new_term_index(term, index)
}

pub(super) fn blank(term: u64, index: u64) -> Entry {
    Entry { log_id: id(term, index), payload: EntryPayload::Blank }
}

/// An entry with those commands. Its clock advances by a second per index.
pub(super) fn commands(term: u64, index: u64, commands: Vec<command::Command>) -> Entry {
    let commands =
        commands.into_iter().map(|c| Command { command: Some(c), ..Command::default() }).collect();
    let clock = ClusterTime(index * 1_000_000_000);
    let bytes = batch::encode(clock, 1_700_000_000_000 + index, commands);
    Entry { log_id: id(term, index), payload: EntryPayload::Normal(Batch(bytes)) }
}

/// An entry with one command, which depends only on the index. The first one creates a pool, and the others allocate. Every
/// third releases an earlier allocation.
pub(super) fn work(term: u64, index: u64) -> Entry {
    let command = match index {
        0 | 1 => command::Command::CreatePool(v1::PoolSpec {
            name: "pool".into(),
            cidr: "10.0.0.0/16".into(),
            ..v1::PoolSpec::default()
        }),
        _ if index.is_multiple_of(3) => command::Command::Release(v1::ReleaseRequest {
            attachment: Some(attachment(index - 1)),
            stamp: Some(stamp(index)),
            ..v1::ReleaseRequest::default()
        }),
        _ => command::Command::Allocate(allocate(index)),
    };
    commands(term, index, vec![command])
}

pub(super) fn allocate(number: u64) -> v1::AllocateRequest {
    let choice = v1::pool_choice::Choice::Pool("pool".into());
    let choices = vec![v1::PoolChoice { choice: Some(choice) }];
    let slot = v1::Slot { choices, ..v1::Slot::default() };
    v1::AllocateRequest {
        attachment: Some(attachment(number)),
        stamp: Some(stamp(number)),
        slots: vec![slot],
        pod: Some(v1::Pod {
            namespace: "ns".into(),
            name: format!("pod-{number}"),
            uid: format!("uid-{number}"),
            identity: None,
        }),
        ..v1::AllocateRequest::default()
    }
}

pub(super) fn attachment(number: u64) -> v1::Attachment {
    let node = format!("node-{}", number % 7);
    v1::Attachment {
        node: Some(v1::Node { cluster: "c".into(), name: node }),
        network: "net".into(),
        container_id: format!("container-{number}"),
        ifname: "net1".into(),
    }
}

pub(super) fn stamp(number: u64) -> v1::Stamp {
    v1::Stamp { epoch: 1, boot_ns: 1_000 + number }
}

/// The digest after applying `work` up to that index without a restart.
pub(super) fn replayed(upto: u64) -> u128 {
    let mut state = quorate_state::State::new();
    for index in 0..=upto {
        replay(&mut state, &work(1, index));
    }
    state.digest()
}

/// Applies an entry to a state without storage.
pub(super) fn replay(state: &mut quorate_state::State, entry: &Entry) {
    let EntryPayload::Normal(Batch(bytes)) = &entry.payload else { return };
    let decoded = batch::decode(bytes, quorate_state::VERSION).unwrap();
    for (position, command) in (0..).zip(&decoded.commands) {
        let revision = quorate_state::types::Revision { index: entry.log_id.index, position };
        let at = quorate_state::At { revision, clock: decoded.clock, wall_ms: decoded.wall_ms };
        // Some commands are refused, which is fine: only the digest is compared.
        drop(state.apply(command, at));
    }
}

/// A batch of a version that no build supports.
pub(super) fn too_new(term: u64, index: u64) -> Entry {
    let batch = quorate_proto::storage::v1::Batch {
        version: 99,
        ..quorate_proto::storage::v1::Batch::default()
    };
    let payload = EntryPayload::Normal(Batch(batch.encode_to_vec().into()));
    Entry { log_id: id(term, index), payload }
}
