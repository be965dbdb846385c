//! A run in which controllers heal one loss after the other, while pods come and go. No operator finishes a recovery.
//!
//! - This file: the losses, and what is observed; `controllers`: those who heal; `machines`: nodes and pods.

mod controllers;
mod machines;

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use futures::future::{Either, join, join4, select};
use quorate_ctl_recovery::Backup as _;
use quorate_proto::v1::DiskContent;
use rand::RngExt as _;
use rand::seq::SliceRandom as _;

use super::losses::{AWAY, retry};
use super::operator::GaveUp;
use super::procedure::{CALLERS, Caller};
use super::{Cluster, Crash};
use crate::disk::DiskSnapshot;
use crate::event::{AfterLoss, RunEvent};
use crate::runtime::world::{self, chance};
use controllers::Controllers;
use machines::{Condition, Machines};

/// How long the partitions and crashes of a round last.
const TROUBLE: Duration = Duration::from_secs(3);
/// How long a broken agent stays so after that: longer than a controller waits for any other node.
const BROKEN: Duration = Duration::from_secs(8);

const CUT_OFF: &str = "healing: the controllers reach only an empty minority";
const MOST: &str = "healing: a majority of the disks is lost";
const LIVES_ON: &str = "healing: a replica with its disk lives on behind a partition";
const ALL: &str = "healing: all disks are lost";
const SILENT: &str = "healing: a replica with its disk returns during a step";
const WITHOUT: &str = "healing: it ends while a replica is silent";
const OLD: &str = "healing: all disks go back in time";
const REPLACED: &str = "healing: the replaced cluster runs again";
/// What happens here. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 11] = [
    SILENT,
    WITHOUT,
    CUT_OFF,
    MOST,
    LIVES_ON,
    ALL,
    OLD,
    REPLACED,
    controllers::SKIPPED,
    controllers::WAITS,
    controllers::FINISHED,
];

struct Healing<'a> {
    cluster: &'a Cluster,
    machines: &'a Machines,
    controllers: Controllers<'a>,
}

impl Cluster {
    /// All rounds of such a run.
    ///
    /// # Errors
    /// The cluster does not become whole again.
    pub async fn heal_repeatedly(&self) -> Result<(), GaveUp> {
        let machines = &Machines::start(self).await?;
        let run =
            Healing { cluster: self, machines, controllers: Controllers::new(self, machines) };
        let [one, two, _person] = CALLERS.map(|name| run.controllers.run(name));
        let others = Box::pin(join4(one, two, machines.churn(), run.observe()));
        match select(pin!(run.rounds()), others).await {
            Either::Left((result, _)) => result,
            Either::Right((_, rounds)) => rounds.await,
        }
    }
}

impl Healing<'_> {
    async fn rounds(&self) -> Result<(), GaveUp> {
        // The disks of the cluster that the last round has replaced.
        let mut replaced = None;
        for round in 0..self.cluster.plan().healings {
            let (cluster, (before, _)) = (self.cluster, self.cluster.until_whole().await?);
            let copies =
                Vec::from_iter((0..cluster.size()).map(|seat| cluster.disk(seat).snapshot()));
            let pools = self.change_settings(round).await?;
            let condition = any_of(&[Condition::Well, Condition::Down, Condition::Broken]);
            self.machines.set_last(condition).await;
            let (kind, old_disks) = match replaced.take().filter(|_| chance(40)) {
                Some(disks) => (REPLACED, disks),
                None => {
                    (any_of(&[CUT_OFF, MOST, LIVES_ON, SILENT, SILENT, ALL, OLD]), copies.clone())
                }
            };
            Box::pin(self.lose(kind, &old_disks)).await?;
            if condition == Condition::Broken {
                world::sleep(BROKEN).await;
                self.machines.set_last(Condition::Well).await;
            }
            let (after, now) = self.until_healed().await?;
            let lost_pools = pools.difference(&now).cloned().collect();
            let is_replaced = after != before;
            cluster.record(RunEvent::AfterLoss(AfterLoss::Whole {
                had_majority: kind == CUT_OFF,
                is_replaced,
                lost_pools,
            }));
            self.machines.set_last(Condition::Well).await;
            retry("wait until no address is kept back", async || self.has_no_reservations())
                .await?;
            replaced = is_replaced.then_some(copies);
        }
        Ok(())
    }

    /// Adds a pool, and waits until the controllers have kept it and all nodes have called since. Returns the names of all pools.
    async fn change_settings(&self, round: u32) -> Result<BTreeSet<String>, GaveUp> {
        self.cluster.add_pool(round).await?;
        let (_, pools) = self.cluster.until_whole().await?;
        let is_kept = async || {
            let leader = self.cluster.replica(self.cluster.leader()?)?;
            let newest =
                leader.machine.read(|state| format!("{:032x}", state.settings().fingerprint()));
            (self.controllers.kept()?.head().settings.as_ref()?.fingerprint == newest).then_some(())
        };
        retry("wait until the settings are kept", is_kept).await?;
        self.machines.until_all_have_reported().await?;
        Ok(pools)
    }

    /// Changes the disks, and makes trouble for a while.
    async fn lose(&self, kind: &'static str, old_disks: &[DiskSnapshot]) -> Result<(), GaveUp> {
        let (cluster, size) = (self.cluster, self.cluster.size());
        let mut seats = Vec::from_iter(0..size);
        world::rng(|rng| seats.shuffle(rng));
        seats.truncate(match kind {
            CUT_OFF => size / 2,
            MOST | LIVES_ON | SILENT => world::rng(|rng| rng.random_range(size / 2 + 1..size)),
            _ => size,
        });
        cluster.end(&seats, Crash::Process, AWAY);
        for seat in &seats {
            match kind {
                OLD | REPLACED => cluster.disk(*seat).restore(old_disks[*seat].clone()),
                _ => cluster.disk(*seat).wipe(),
            }
        }
        cluster.record_step(kind);
        // As a sync of Argo CD does with an earlier chart.
        if kind == ALL && chance(30) {
            cluster.initialize(false).await?;
        }
        let faults = async {
            if ![CUT_OFF, LIVES_ON, SILENT].contains(&kind) {
                return cluster.cause_faults().await;
            }
            cluster.cut_off(|name| {
                (0..size).any(|seat| !seats.contains(&seat) && cluster.address(seat) == **name)
            });
        };
        if kind == SILENT {
            faults.await;
            self.until_any_step().await;
        } else {
            let trouble = join(faults, self.controllers.interfere());
            world::timeout(TROUBLE, trouble).await.unwrap_or_default();
        }
        cluster.cut_off(|_| false);
        Ok(())
    }

    /// Returns during a random step of the controllers, or after the last one.
    async fn until_any_step(&self) {
        let steps = &self.controllers.steps;
        let wanted = steps.get() + any_of(&[1, 2, 3, 4, 5, 6, 8, 100]);
        let reached = async {
            while steps.get() < wanted {
                world::pause(1, 20).await;
            }
        };
        if world::timeout(BROKEN, reached).await.is_err()
            && self.cluster.leader_knows(|state| !state.is_recovering())
        {
            self.cluster.record_step(WITHOUT);
        }
    }

    async fn until_healed(&self) -> Result<(String, BTreeSet<String>), GaveUp> {
        self.machines.until_pool_is_full().await?;
        self.cluster.until_whole().await
    }

    fn has_no_reservations(&self) -> Option<()> {
        let leader = self.cluster.replica(self.cluster.leader()?)?;
        leader.machine.read(|state| state.reservations(None).next().is_none()).then_some(())
    }

    /// Looks at all replicas from outside every partition, for ever.
    async fn observe(&self) {
        let (observer, mut before) =
            (Caller { cluster: self.cluster, name: "observer" }, BTreeSet::new());
        loop {
            world::pause(200, 400).await;
            let look = observer.look().await;
            let leaders =
                look.answers().iter().filter(|it| it.leads && it.disk() == DiskContent::InUse);
            let now =
                BTreeSet::from_iter(leaders.filter_map(|it| Some(it.replica.clone()?.cluster_id)));
            // One look takes time, and can see a cluster and its successor.
            if now.intersection(&before).count() > 1 {
                self.cluster.record(RunEvent::AfterLoss(AfterLoss::TwoClusters));
            }
            before = now;
        }
    }
}

fn any_of<T: Copy>(choices: &[T]) -> T {
    choices[world::rng(|rng| rng.random_range(0..choices.len()))]
}
