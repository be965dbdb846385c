//! The start of a run: on empty disks, or on those of an early release whose replicas were killed.
//!
//! Such a disk has all in its log and nothing in a checkpoint, and the last replica lacks the last entry.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::channel::oneshot;
use openraft::EntryPayload;
use openraft::storage::{IOFlushed, RaftLogStorage};
use quorate_proto::storage::v1::{self as storage, Birth, command::Command};
use quorate_server::codec::batch;
use quorate_server::codec::raft::Membership;
use quorate_server::storage::disk::InitOptions;
use quorate_server::storage::{Disk, Options, open};
use quorate_server::types::{Batch, Entry, LogId, Member, TypeConfig, Vote};
use quorate_state::types::ClusterTime;

use super::Cluster;
use super::disaster::Saved;
use super::operator::GaveUp;
use crate::event::RunEvent;
use crate::runtime::{SimRuntime, world};

const CLUSTER_ID: &str = "c1d00000000000000000000000000000";
/// Early releases made incarnations without a serial.
const INCARNATION: &str = "01d00000000000000000000000000000";

type Config = TypeConfig<SimRuntime>;

impl Cluster {
    /// Starts the replicas as an initialized cluster. If the plan has old data, returns copies of the disks with it.
    ///
    /// # Errors
    /// The cluster cannot be started.
    pub async fn start_cluster(&self) -> Result<Option<Saved>, GaveUp> {
        let Some(version) = self.plan().old_data else {
            self.start_all();
            return self.initialize(true).await.map(|()| None);
        };
        let pools = self.planned_pools().into_iter().map(|(spec, _)| Command::CreatePool(spec));
        // The entry that one replica lacks changes nothing, so the copies have all pools in any case.
        let last =
            Command::DeletePool(storage::PoolKey { space: "default".into(), name: "none".into() });
        self.leave_old_data(version, pools.chain([last]).collect()).await?;
        let copies = self.0.seats.iter().map(|seat| seat.disk.snapshot()).collect();
        self.record(RunEvent::StateSaved { began: world::now() });
        self.start_all();
        Ok(Some(Saved::Volumes(copies)))
    }

    /// Writes the disks of a cluster of that version whose log has these commands. No replica may run.
    ///
    /// # Errors
    /// A disk cannot be written.
    pub async fn leave_old_data(&self, version: u32, commands: Vec<Command>) -> Result<(), GaveUp> {
        let mut entries = self.old_log(version, commands).map_err(gave_up)?;
        for seat in 0..self.size() {
            if seat + 1 == self.size() {
                entries.pop();
            }
            let (cluster, entries, process) = (self.clone(), entries.clone(), self.new_process());
            let (done, written) = oneshot::channel();
            world::spawn(process, async move {
                done.send(cluster.write_disk(seat, version, entries).await).unwrap_or_default();
            });
            let written = written.await.unwrap_or_else(|ended| Err(ended.into()));
            world::kill(process);
            self.disk(seat).release_lock();
            written.map_err(gave_up)?;
        }
        Ok(())
    }

    fn old_log(&self, version: u32, commands: Vec<Command>) -> anyhow::Result<Vec<Entry>> {
        let member =
            |seat| (id_of(seat), Member { name: self.name(seat), address: self.address(seat) });
        let members = BTreeMap::from_iter((0..self.size()).map(member));
        let membership = Membership::new(vec![members.keys().copied().collect()], members)?;
        let (cluster_id, incarnation) = (CLUSTER_ID.to_owned(), INCARNATION.to_owned());
        let birth = Command::Birth(Birth { cluster_id, incarnation, version, recovering: false });
        let batches = [birth].into_iter().chain(commands).map(|command| {
            let command =
                storage::Command { command: Some(command), ..storage::Command::default() };
            EntryPayload::Normal(Batch(batch::encode(ClusterTime(0), 0, vec![command])))
        });
        let payloads = [EntryPayload::Membership(membership)].into_iter().chain(batches);
        let log_ids = (0_u64..).map(|index| LogId::new_term_index(index.min(1), index));
        Ok(log_ids.zip(payloads).map(|(log_id, payload)| Entry { log_id, payload }).collect())
    }

    async fn write_disk(
        &self,
        seat: usize,
        version: u32,
        entries: Vec<Entry>,
    ) -> anyhow::Result<()> {
        let settings = self.settings(seat);
        let disk =
            Disk::open(Arc::new(self.disk(seat)), &settings.data_dir, &settings.name, id_of(seat))?;
        let (mut log, _machine) = open::<SimRuntime>(&disk, Options::default())?;
        disk.adopt(CLUSTER_ID, InitOptions { fresh: true, version, ..InitOptions::default() })?;
        RaftLogStorage::<Config>::save_vote(&mut log, &Vote::new_committed(1, id_of(0))).await?;
        RaftLogStorage::<Config>::append(&mut log, entries, IOFlushed::noop()).await?;
        Ok(log.barrier().await?)
    }
}

fn id_of(seat: usize) -> u64 {
    seat as u64 + 1
}

fn gave_up(error: anyhow::Error) -> GaveUp {
    GaveUp { doing: "write the disks of an early release", tries: 1, last: error.to_string() }
}
