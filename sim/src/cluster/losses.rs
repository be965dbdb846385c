//! A run without pods in which the cluster loses disks again and again. The [procedure](super::procedure) runs all the time, under
//! partitions and crashes, and a reckless caller asks for every step at random. The pools stand for all settings.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::{join, join_all};
use quorate_ctl_recovery::{Backup as _, Step, take};
use quorate_proto::sources::serial;
use quorate_proto::v1;
use quorate_proto::v1::ipam_client::IpamClient;
use quorate_server::codec::{parse, view};
use rand::RngExt as _;
use rand::seq::SliceRandom as _;

use super::operator::{GaveUp, PAUSE, timed};
use super::procedure::{BackupFile, CALLERS, Caller};
use super::{Cluster, Crash};
use crate::event::{AfterLoss, RunEvent};
use crate::runtime::world;
use crate::wire::node_to_wire;

/// Deadline of a call.
const PATIENCE: Duration = Duration::from_secs(2);
/// Number of attempts.
const TRIES: usize = 400;
/// How long the partitions and crashes of a round last.
const TROUBLE: Duration = Duration::from_secs(4);
/// How long a replica is down when its disk is changed.
pub(super) const AWAY: Duration = Duration::from_millis(100);
/// The number of the pool that is created on old disks. No round has it.
const LATE_POOL: u32 = 250;

const FEW: &str = "losses: a minority of the disks";
const MOST: &str = "losses: a majority of the disks";
const ALL: &str = "losses: all disks";
const OLD: &str = "losses: all disks go back in time";
const RAN_ON: &str = "losses: old disks pass the kept settings";
const INITIALIZED: &str = "losses: a cluster is initialized first";
const RETURNED: &str = "losses: a disk of the replaced cluster returns";
/// What happens here. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 7] = [FEW, MOST, ALL, OLD, RAN_ON, INITIALIZED, RETURNED];

impl Cluster {
    /// All rounds of such a run.
    ///
    /// # Errors
    /// The cluster does not become whole again.
    pub async fn lose_disks_repeatedly(&self) -> Result<(), GaveUp> {
        for round in 0..self.plan().losses {
            self.lose_disks(round).await?;
        }
        self.mislead().await
    }

    async fn lose_disks(&self, round: u32) -> Result<(), GaveUp> {
        self.until_whole().await?;
        let copies = Vec::from_iter((0..self.size()).map(|seat| self.disk(seat).snapshot()));
        let whole = retry("make a backup", async || self.take_backup().await).await?;
        self.add_pool(2 * round).await?;
        let controller = Caller { cluster: self, name: CALLERS[0] };
        let backups = [
            retry("back up the settings", async || controller.keep_settings(None).await).await?,
            whole,
        ];
        let (_, backed_up) = self.until_whole().await?;
        self.add_pool(2 * round + 1).await?;
        let (before, newest) = self.until_whole().await?;
        let seen = self
            .leader()
            .and_then(|seat| self.replica(seat))
            .map(|it| it.machine.read(|state| state.cluster().clone()));

        let (kind, count) = world::rng(|rng| match rng.random_range(0..4) {
            0 => (FEW, rng.random_range(0..=self.size() / 2)),
            1 => (MOST, rng.random_range(self.size() / 2 + 1..self.size())),
            2 => (ALL, self.size()),
            _ => (OLD, self.size()),
        });
        let mut seats = Vec::from_iter(0..self.size());
        world::rng(|rng| seats.shuffle(rng));
        self.end(&seats[..count], Crash::Process, AWAY);
        for seat in &seats[..count] {
            if kind == OLD {
                self.disk(*seat).restore(copies[*seat].clone())
            } else {
                self.disk(*seat).wipe()
            }
        }
        self.record_step(kind);
        if let Some(seen) = seen.filter(|_| kind == OLD) {
            let kept = backups[0].head();
            if kept.settings_kept.is_some() && world::chance(50) {
                self.let_controller_call_late(&controller, kept).await?;
            } else {
                retry("show the cluster a later time", async || self.show_later_time(&seen).await)
                    .await?;
            }
        }
        if kind == ALL && world::chance(50) {
            self.initialize(false).await?;
            self.record_step(INITIALIZED);
        }
        self.make_trouble(&backups[..1]).await;
        self.run_procedure(&backups, 1).await?;
        retry("finish the recovery", async || self.finish_without_nodes(&backups).await).await?;
        let (after, pools) = self.until_whole().await?;
        let expected = if [ALL, OLD].contains(&kind) { backed_up } else { newest };
        let lost_pools = expected.difference(&pools).cloned().collect();
        self.record(RunEvent::AfterLoss(AfterLoss::Whole {
            had_majority: kind == FEW,
            is_replaced: after != before,
            lost_pools,
        }));
        if after != before && world::chance(50) {
            self.end(&seats[..1], Crash::Process, AWAY);
            self.disk(seats[0]).restore(copies[seats[0]].clone());
            self.until_whole().await?;
            self.record_step(RETURNED);
        }
        Ok(())
    }

    /// Waits until all replicas are voters and have the same state, also on disk. Returns its cluster id and the names of its pools.
    pub(super) async fn until_whole(&self) -> Result<(String, BTreeSet<String>), GaveUp> {
        let read = async || {
            self.lock_membership()?;
            let all = BTreeSet::from_iter((0..self.size()).map(|seat| self.applied(seat)));
            let is_done = |seat| {
                self.replica(seat)
                    .is_some_and(|it| it.trust.is_full() && it.sources.kept().is_none())
            };
            let whole = (all.len() == 1 && (0..self.size()).all(is_done))
                .then(|| self.id_and_pools())??;
            // A follower can apply an entry before it has written it, and its disk may be the only one to survive.
            for seat in 0..self.size() {
                let log = self.replica(seat)?.log.clone();
                world::timeout(PATIENCE, log.barrier()).await.ok()?.ok()?;
            }
            Some(whole)
        };
        retry("wait until all replicas are voters", read).await
    }

    /// The leader's cluster id, and the names of its pools.
    pub(super) fn id_and_pools(&self) -> Option<(String, BTreeSet<String>)> {
        Some(self.replica(self.leader()?)?.machine.read(|state| {
            let pools = state.pools(None, None).map(|pool| pool.spec.key.name.clone());
            (state.cluster().cluster_id.clone(), pools.collect())
        }))
    }

    pub(super) async fn add_pool(&self, number: u32) -> Result<(), GaveUp> {
        let spec = v1::PoolSpec {
            name: format!("pool-{number}"),
            cidr: format!("10.{number}.0.0/24"),
            ..Default::default()
        };
        let request = || timed(v1::CreatePoolRequest { spec: Some(spec.clone()) }, PATIENCE);
        retry("create a pool", async || {
            self.admin(self.any_seat()).create_pool(request()).await.ok().map(drop)
        })
        .await
    }

    /// Calls as a node that has seen this cluster. `Some` once a recovery has begun.
    async fn show_later_time(&self, seen: &quorate_state::record::Cluster) -> Option<()> {
        let revision = Some(view::revision(seen.revision));
        let caller = v1::Caller {
            seen: Some(v1::Seen { incarnation: seen.incarnation.clone(), revision }),
            ..Default::default()
        };
        let request = v1::PingRequest { caller: Some(caller), ..Default::default() };
        let mut client =
            IpamClient::new(self.net().channel(0, "node", &self.address(self.any_seat())));
        drop(client.ping(timed(request, PATIENCE)).await);
        self.has_recovery_after(&seen.incarnation)
    }

    /// Lets old disks pass the revision and the time of the `kept` settings. Then only the controller calls, until a recovery begins.
    async fn let_controller_call_late(
        &self,
        controller: &Caller<'_>,
        kept: &v1::BackupHead,
    ) -> Result<(), GaveUp> {
        retry("pass the kept settings", async || {
            self.add_pool(LATE_POOL).await.ok()?;
            let now = self.replica(self.leader()?)?.machine.read(|state| state.cluster().clone());
            (Some(now.revision) > parse::revision(&kept.revision) && now.clock.0 > kept.clock_ns)
                .then_some(())
        })
        .await?;
        self.record_step(RAN_ON);
        retry("show the cluster the kept settings", async || {
            if controller.keep_settings(Some(kept)).await.is_some() {
                self.record(RunEvent::AfterLoss(AfterLoss::OldSettingsKept));
                return Some(());
            }
            self.has_recovery_after(&kept.incarnation)
        })
        .await
    }

    /// `Some` once the leader has a later incarnation.
    fn has_recovery_after(&self, incarnation: &str) -> Option<()> {
        // A leader that still replays its log can show an earlier recovery.
        let own =
            self.replica(self.leader()?)?.machine.read(|state| state.cluster().incarnation.clone());
        (serial(&own) > serial(incarnation)).then_some(())
    }

    /// The person's last step. `Some` once the cluster assigns addresses.
    pub(super) async fn finish_without_nodes(&self, backups: &[BackupFile]) -> Option<()> {
        Caller { cluster: self, name: "person" }.step(backups, &Cell::new(0)).await.then_some(())?;
        let (node, mut admin) = (node_to_wire("none"), self.admin(self.any_seat()));
        admin
            .excuse_node(timed(
                v1::ExcuseNodeRequest { node: Some(node.clone()), force: false },
                PATIENCE,
            ))
            .await
            .ok()?;
        admin
            .finish_recovery(timed(
                v1::FinishRecoveryRequest { nodes: vec![node], ..Default::default() },
                PATIENCE,
            ))
            .await
            .ok()
            .map(drop)
    }

    /// Cuts the links between these replicas and callers and all others, and restores the rest.
    pub(super) fn cut_off(&self, is_cut_off: impl FnMut(&&String) -> bool) {
        let names = Vec::from_iter(
            (0..self.size()).map(|seat| self.address(seat)).chain(CALLERS.map(str::to_owned)),
        );
        let side = BTreeSet::from_iter(names.iter().filter(is_cut_off));
        for from in &names {
            names
                .iter()
                .for_each(|to| self.net().cut(from, to, side.contains(from) != side.contains(to)));
        }
    }

    /// Cuts links and crashes replicas for ever.
    pub(super) async fn cause_faults(&self) {
        loop {
            self.cut_off(|_| world::chance(25));
            if world::chance(30) {
                self.end(&[self.any_seat()], Crash::Power, Duration::from_millis(300));
            }
            world::pause(100, 1_500).await;
        }
    }

    /// For a while, links are cut and replicas crash, while the controllers and the reckless caller go on.
    async fn make_trouble(&self, backups: &[BackupFile]) {
        let call = async |name| {
            let (caller, crashes) = (Caller { cluster: self, name }, Cell::new(2));
            loop {
                world::pause(0, 300).await;
                if name == "person" {
                    caller.ask_for_anything(backups).await;
                } else {
                    caller.step(backups, &crashes).await;
                }
            }
        };
        drop(world::timeout(TROUBLE, join(self.cause_faults(), join_all(CALLERS.map(call)))).await);
        self.cut_off(|_| false);
    }
}

impl Caller<'_> {
    /// Asks for a step with the right ids, whether it is needed or not.
    pub(super) async fn ask_for_anything(&self, backups: &[BackupFile]) {
        let look = self.look().await;
        let replicas = Vec::from_iter(look.answers().iter().filter_map(|it| it.replica.clone()));
        let step = match world::rng(|rng| rng.random_range(0..3)) {
            0 => look.survivors().next().map(|(_, head)| Step::Close(head.incarnation.clone())),
            1 => Some(Step::SetAside(replicas.into_iter().filter(|_| world::chance(50)).collect())),
            _ => replicas.last().cloned().map(|last| Step::Form {
                founder: last.name,
                replicas,
                backups: vec![0],
            }),
        };
        drop(take(step.unwrap_or(Step::Nothing), self, backups).await);
    }
}

pub(super) async fn retry<T>(
    doing: &'static str,
    attempt: impl AsyncFn() -> Option<T>,
) -> Result<T, GaveUp> {
    for _ in 0..TRIES {
        if let Some(done) = attempt().await {
            return Ok(done);
        }
        world::sleep(PAUSE).await;
    }
    Err(GaveUp { doing, tries: TRIES, last: "it did not happen".to_owned() })
}
