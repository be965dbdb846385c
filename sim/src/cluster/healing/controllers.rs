//! Two controllers with the real [`Healer`], and a person who interferes. A variable stands for the Secrets.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use futures::future::join3;
use quorate_ctl_recovery::{Awaited, Backup as _, Healer, Patience, Step};
use quorate_proto::v1;
use quorate_proto::v1::admin_client::AdminClient;
use tonic::Status;

use super::machines::{Machines, WEST};
use crate::cluster::operator::{PATIENCE, timed};
use crate::cluster::procedure::{BackupFile, Caller};
use crate::cluster::{Cluster, Crash};
use crate::runtime::world::{self, chance};
use crate::wire::CLUSTER;

const WAITS_FOR: Patience = Patience {
    for_disks: Duration::from_millis(800),
    for_replicas: Duration::from_millis(1_600),
    for_agents: Duration::from_millis(500),
    for_unknown: Some(Duration::from_secs(5)),
};

pub(super) const SKIPPED: &str = "healing: the addresses of a node that is down are kept back";
pub(super) const WAITS: &str = "healing: the controller waits for a ready node";
pub(super) const FINISHED: &str = "healing: the controller finishes the recovery";

pub(super) struct Controllers<'a> {
    cluster: &'a Cluster,
    machines: &'a Machines,
    kept: RefCell<Option<BackupFile>>,
    /// The other Kubernetes cluster has a controller too.
    west_has_list: bool,
    /// How many steps they have begun.
    pub(super) steps: Cell<u32>,
}

impl<'a> Controllers<'a> {
    pub(super) fn new(cluster: &'a Cluster, machines: &'a Machines) -> Self {
        let (kept, steps) = Default::default();
        Controllers { cluster, machines, kept, west_has_list: chance(50), steps }
    }

    pub(super) fn kept(&self) -> Option<BackupFile> {
        self.kept.borrow().clone()
    }

    /// The three tasks of one controller, for ever.
    pub(super) async fn run(&self, name: &'static str) {
        let caller = &Caller { cluster: self.cluster, name };
        let keep = repeat(async || self.keep_settings(caller).await);
        let publish = repeat(async || drop(self.publish_lists(caller).await));
        join3(keep, publish, self.heal(caller)).await;
    }

    /// Takes the steps of a person, who leaves silent replicas out, or asks for any step at random. For ever.
    pub(super) async fn interfere(&self) {
        let (person, is_reckless, crashes) =
            (Caller { cluster: self.cluster, name: "person" }, chance(50), Cell::new(1));
        world::pause(0, 2_000).await;
        loop {
            world::pause(0, 300).await;
            let kept = self.kept();
            if is_reckless {
                person.ask_for_anything(kept.as_slice()).await;
            } else {
                let look = person.look().await;
                let step =
                    look.next_step(kept.as_ref().map(BackupFile::head).as_slice(), &look.silent());
                person.take(step, kept.as_slice(), &crashes).await;
            }
        }
    }

    async fn keep_settings(&self, caller: &Caller<'_>) {
        let head = || self.kept().map(|it| it.head().clone());
        let read = head();
        if let Some(backup) = caller.keep_settings(read.as_ref()).await
            && head() == read
        {
            self.kept.replace(Some(backup));
        }
    }

    async fn publish_lists(&self, caller: &Caller<'_>) -> Result<(), Status> {
        let standing = caller.list_nodes().await?;
        let incarnation = standing.header.unwrap_or_default().incarnation;
        for cluster in [CLUSTER, WEST] {
            if standing.recovering && (cluster == CLUSTER || self.west_has_list) {
                let list = Some(v1::NodeList {
                    cluster: cluster.into(),
                    incarnation: incarnation.clone(),
                    nodes: self.machines.listed(cluster),
                });
                let request = timed(v1::PublishNodeListRequest { list }, PATIENCE);
                caller.client(self.cluster.any_seat()).publish_node_list(request).await?;
            }
        }
        Ok(())
    }

    async fn heal(&self, caller: &Caller<'_>) {
        let (mut healer, crashes) = (Healer::new(CLUSTER, WAITS_FOR), Cell::new(3));
        loop {
            world::pause(100, 400).await;
            let (look, kept, crashes_before) = (caller.look().await, self.kept(), crashes.get());
            let step = healer.next_step(&look, kept.as_ref().map(BackupFile::head), now());
            self.steps.update(|it| it + u32::from(!matches!(step, Step::Nothing | Step::Wait(_))));
            match step {
                Step::AwaitReports => drop(
                    world::timeout(PATIENCE, self.end_recovery(caller, &healer, &crashes)).await,
                ),
                step => drop(caller.take(step, kept.as_slice(), &crashes).await),
            }
            if crashes.get() < crashes_before {
                healer = Healer::new(CLUSTER, WAITS_FOR);
            }
        }
    }

    async fn end_recovery(
        &self,
        caller: &Caller<'_>,
        healer: &Healer,
        crashes: &Cell<u32>,
    ) -> Result<(), Status> {
        let (known, mut client) =
            (caller.list_nodes().await?.nodes, caller.client(self.cluster.any_seat()));
        let mut lists = Vec::<v1::NodeList>::new();
        loop {
            let after = lists.last().map(|it| it.cluster.clone()).unwrap_or_default();
            let next =
                client.next_node_list(timed(v1::NextNodeListRequest { after }, PATIENCE)).await?;
            let Some(list) = next.into_inner().list else { break };
            lists.push(list);
        }
        let ending = healer.ending(&known, &lists, now());
        if let Err(Awaited::ReadyNodes(_)) = ending {
            self.cluster.record_step(WAITS);
        }
        let Ok(ending) = ending else { return Ok(()) };
        for skip in ending.skips {
            client.skip_silent_node(timed(skip, PATIENCE)).await?;
            self.cluster.record_step(SKIPPED);
        }
        if crashes.get() > 0 && chance(20) {
            crashes.set(crashes.get() - 1);
            self.cluster.end(self.cluster.leader().as_slice(), Crash::Power, PATIENCE);
            return Ok(());
        }
        client.finish_healing(timed(ending.finish, PATIENCE)).await?;
        self.cluster.record_step(FINISHED);
        Ok(())
    }
}

impl Caller<'_> {
    async fn list_nodes(&self) -> Result<v1::ListNodesResponse, Status> {
        let wire = self.cluster.net().channel(
            0,
            self.name,
            &self.cluster.address(self.cluster.any_seat()),
        );
        Ok(AdminClient::new(wire)
            .list_nodes(timed(v1::ListNodesRequest::default(), PATIENCE))
            .await?
            .into_inner())
    }
}

async fn repeat(round: impl AsyncFn()) {
    loop {
        world::pause(100, 400).await;
        world::timeout(PATIENCE, round()).await.unwrap_or_default();
    }
}

fn now() -> Duration {
    Duration::from_nanos(world::now())
}
