//! Two controllers and a person run the real procedure of a recovery at once. Each can crash in any step, and so can the replicas.

use std::cell::Cell;
use std::io::{self, Read};
use std::time::Duration;

use futures::future::join_all;
use quorate_ctl_recovery::{Backup, Look, Replicas, Step, take};
use quorate_proto::backup::{self, Reader};
use quorate_proto::sources;
use quorate_proto::v1::recovery_client::RecoveryClient;
use quorate_proto::v1::{self, BackupHead};
use quorate_server::raft::transport::peers::Wire;
use rand::RngExt as _;
use tonic::{Status, Streaming};

use super::operator::{GaveUp, timed};
use super::{Cluster, Crash};
use crate::runtime::world;

/// Names of the callers in the network.
pub(super) const CALLERS: [&str; 3] = ["controller-1", "controller-2", "person"];
/// Deadline of a call.
const PATIENCE: Duration = Duration::from_secs(2);
/// The same for forming a cluster, which waits for an election.
const FORM_PATIENCE: Duration = Duration::from_secs(12);
/// Most looks of a caller.
const LOOKS: usize = 300;
/// Most crashes that one caller causes.
const CRASHES: u32 = 3;

const CLOSED: &str = "procedure: a recovering cluster is closed";
const SET_ASIDE: &str = "procedure: data is set aside";
const FORMED: &str = "procedure: a cluster is formed";
const CALLER_CRASHED: &str = "procedure: a caller crashes in a step";
const REPLICA_CRASHED: &str = "procedure: a replica crashes in a step";
/// What happens here. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 5] = [CLOSED, SET_ASIDE, FORMED, CALLER_CRASHED, REPLICA_CRASHED];

/// The file of a backup.
#[derive(Clone, Debug)]
pub struct BackupFile {
    head: BackupHead,
    pub(super) bytes: Vec<u8>,
}

impl BackupFile {
    /// `None` if the stream has ended early.
    pub(super) async fn receive(mut parts: Streaming<v1::BackupPart>) -> Option<BackupFile> {
        let mut bytes = backup::opening();
        while let Ok(Some(part)) = parts.message().await {
            bytes.extend(backup::frame(&part));
        }
        let mut reader = Reader::open(&bytes[..]).ok()?;
        while reader.next_records().ok()?.is_some() {}
        Some(BackupFile { head: reader.head().clone(), bytes })
    }
}

impl Backup for BackupFile {
    fn head(&self) -> &BackupHead {
        &self.head
    }

    fn open(&self) -> io::Result<Box<dyn Read + Send + '_>> {
        Ok(Box::new(&self.bytes[..]))
    }

    /// Small parts, so that a crash can come between two.
    fn part_bytes(&self) -> u64 {
        self.bytes.len().div_ceil(3) as u64
    }
}

/// One who calls the replicas.
pub(super) struct Caller<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) name: &'static str,
}

impl Caller<'_> {
    pub(super) fn client(&self, seat: usize) -> RecoveryClient<Wire> {
        RecoveryClient::new(self.cluster.net().channel(0, self.name, &self.cluster.address(seat)))
    }

    fn client_of(&self, name: &str) -> RecoveryClient<Wire> {
        self.client(
            (0..self.cluster.size()).find(|seat| self.cluster.name(*seat) == name).unwrap_or(0),
        )
    }

    pub(super) async fn look(&self) -> Look {
        let inspect = async |seat| {
            let answer = world::timeout(
                PATIENCE,
                self.client(seat).inspect(timed(v1::InspectRequest::default(), PATIENCE)),
            )
            .await;
            Some(answer.ok()?.ok()?.into_inner())
        };
        Look::new(join_all((0..self.cluster.size()).map(inspect)).await.into_iter().flatten())
    }

    /// The controller's next copy of the settings, if a replica can make one now, and they differ from those that it has `kept`.
    pub(super) async fn keep_settings(&self, kept: Option<&BackupHead>) -> Option<BackupFile> {
        self.back_up_settings(sources::request_of_controller(kept)).await
    }

    /// A backup of the settings, if a replica makes one now.
    pub(super) async fn back_up_settings(
        &self,
        request: v1::BackupSettingsRequest,
    ) -> Option<BackupFile> {
        let request = timed(request, PATIENCE);
        BackupFile::receive(
            self.client(self.cluster.any_seat()).backup_settings(request).await.ok()?.into_inner(),
        )
        .await
    }

    /// Looks once, and takes the next step. Returns whether none was needed.
    pub(super) async fn step(&self, backups: &[BackupFile], crashes: &Cell<u32>) -> bool {
        let heads = Vec::from_iter(backups.iter().map(BackupFile::head));
        self.take(self.look().await.next_step(&heads, &[]), backups, crashes).await
    }

    /// Takes a step, or crashes in it. Returns whether none was needed.
    pub(super) async fn take(
        &self,
        step: Step,
        backups: &[BackupFile],
        crashes: &Cell<u32>,
    ) -> bool {
        let name = match step {
            Step::Nothing | Step::AwaitReports => return true,
            Step::Wait(_) => return false,
            Step::Close(_) => CLOSED,
            Step::SetAside(_) => SET_ASIDE,
            Step::Form { .. } => FORMED,
        };
        let crashes_now = crashes.get() > 0 && world::chance(40);
        let time = if crashes_now { self.cluster.time_of_a_step() } else { FORM_PATIENCE };
        match world::timeout(time, take(step, self, backups)).await {
            Ok(Ok(())) => self.cluster.record_step(name),
            Err(_) if crashes_now => {
                crashes.set(crashes.get() - 1);
                self.cluster.record_step(CALLER_CRASHED);
                let how = if world::chance(50) { Crash::Power } else { Crash::Process };
                if world::chance(60)
                    && self.cluster.end(&[self.cluster.any_seat()], how, Duration::from_millis(300))
                        > 0
                {
                    self.cluster.record_step(REPLICA_CRASHED);
                }
            }
            Ok(Err(_)) | Err(_) => {}
        }
        false
    }

    async fn run(&self, backups: &[BackupFile]) -> Result<(), GaveUp> {
        let crashes = Cell::new(CRASHES);
        for _ in 0..LOOKS {
            world::pause(0, 300).await;
            if self.step(backups, &crashes).await {
                return Ok(());
            }
        }
        let last = format!("{:?}", self.look().await.next_step(&[], &[]));
        Err(GaveUp { doing: "run the procedure of a recovery", tries: LOOKS, last })
    }
}

impl Replicas for Caller<'_> {
    type Error = Status;

    fn unreadable(error: io::Error) -> Status {
        error.into()
    }

    async fn close_recovery(&self, request: v1::CloseRecoveryRequest) -> Result<(), Status> {
        self.client(self.cluster.any_seat())
            .close_recovery(timed(request, PATIENCE))
            .await
            .map(drop)
    }

    async fn set_data_aside(
        &self,
        name: &str,
        request: v1::SetDataAsideRequest,
    ) -> Result<(), Status> {
        self.client_of(name).set_data_aside(timed(request, PATIENCE)).await.map(drop)
    }

    async fn upload_backup(
        &self,
        name: &str,
        request: v1::UploadBackupRequest,
    ) -> Result<(), Status> {
        self.client_of(name).upload_backup(timed(request, PATIENCE)).await.map(drop)
    }

    async fn form_cluster(
        &self,
        name: &str,
        request: v1::FormClusterRequest,
    ) -> Result<(), Status> {
        self.client_of(name).form_cluster(timed(request, FORM_PATIENCE)).await.map(drop)
    }
}

impl Cluster {
    /// Runs the procedure until a cluster has the newest data. The person has all `backups`, the controllers the first `shared` ones.
    pub(super) async fn run_procedure(
        &self,
        backups: &[BackupFile],
        shared: usize,
    ) -> Result<(), GaveUp> {
        let run = async |name| {
            let own = if name == "person" { backups } else { &backups[..shared] };
            Caller { cluster: self, name }.run(own).await
        };
        join_all(CALLERS.map(run)).await.into_iter().collect()
    }

    pub(super) fn any_seat(&self) -> usize {
        world::rng(|rng| rng.random_range(0..self.size()))
    }

    /// A time that ends somewhere in the messages and syncs of a step, or in the restart after it.
    fn time_of_a_step(&self) -> Duration {
        let round_us = 2 * self.plan().delay_us.1 + self.plan().sync_us.1;
        Duration::from_micros(world::rng(|rng| rng.random_range(0..=8 * round_us)))
    }
}
