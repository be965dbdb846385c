//! Losses in which the first look misleads: outdated peers, the backup of another cluster, and a survivor that restarts slowly.
//! They end a run of [losses](super::losses).

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join;
use quorate_ctl_recovery::{Backup as _, Healer, Look, Patience, Restarting, Step, take};
use quorate_proto::v1::DiskContent;

use super::losses::{AWAY, retry};
use super::operator::GaveUp;
use super::procedure::{BackupFile, Caller};
use super::{Cluster, Crash};
use crate::event::{AfterLoss, RunEvent};
use crate::runtime::world::{self, chance};
use crate::wire::CLUSTER;

/// How long a slow replica takes to start.
const SLOW_START: Duration = Duration::from_secs(3);
/// The controller waits longer than that.
const WAITS_FOR: Patience = Patience {
    for_disks: Duration::from_secs(2),
    for_replicas: Duration::from_secs(6),
    for_agents: Duration::ZERO,
    for_unknown: None,
};
/// The number of a pool that no round has made.
const NEWEST_POOL: u32 = 200;

const OUTDATED: &str = "misleading: an empty replica knows no peers";
const FOREIGN: &str = "misleading: a backup is of another cluster";
const SLOW: &str = "misleading: a survivor restarts slowly";
/// What happens here. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 3] = [OUTDATED, FOREIGN, SLOW];

impl Cluster {
    /// One such loss after the other.
    pub(super) async fn mislead(&self) -> Result<(), GaveUp> {
        Box::pin(self.start_with_outdated_peers()).await?;
        Box::pin(self.offer_foreign_backup()).await?;
        Box::pin(self.restart_survivor_slowly()).await
    }

    /// A replica loses its disk, and starts with the flags from before the cluster grew. The others live on behind a partition.
    async fn start_with_outdated_peers(&self) -> Result<(), GaveUp> {
        self.until_whole().await?;
        let backup = retry("make a backup", async || self.take_backup().await).await?;
        let (seat, person) = (self.any_seat(), self.person());
        self.0.seats[seat].state.lock().knows_no_peers = true;
        self.wipe(seat, AWAY);
        self.cut_off(|name| **name == self.address(seat) || *name == person.name);
        let look = person.until_it_sees(|look| look.has_answer_of(&self.name(seat))).await?;
        self.record_step(OUTDATED);
        if look.doubts(&[backup.head()]).is_empty() {
            let step = look.next_step(&[backup.head()], &[]);
            if take(step, &person, &[backup]).await.is_ok() {
                self.record(RunEvent::AfterLoss(AfterLoss::TwoClusters));
            }
        }
        self.0.seats[seat].state.lock().knows_no_peers = false;
        self.wipe(seat, AWAY);
        self.cut_off(|_| false);
        Ok(())
    }

    /// One disk survives. The person has a later backup of an unrelated cluster, and leaves it out if there is a doubt.
    async fn offer_foreign_backup(&self) -> Result<(), GaveUp> {
        let (_, expected) = self.until_whole().await?;
        let survivor = self.any_seat();
        let copy = self.disk(survivor).snapshot();
        self.wipe_all_but(None).await;
        self.start_all();
        self.initialize(true).await?;
        let mut backups = vec![retry("make a backup", async || self.take_backup().await).await?];
        self.wipe_all_but(None).await;
        self.disk(survivor).restore(copy);
        self.start_all();
        let look = self.person().until_it_sees(has_lost_data).await?;
        self.record_step(FOREIGN);
        if !look.doubts(&[backups[0].head()]).is_empty() {
            backups.clear();
        }
        self.run_procedure(&backups, 0).await?;
        self.finish_and_compare(&backups, &expected).await
    }

    /// A backup is restored, and then the only disk with newer data returns.
    async fn restart_survivor_slowly(&self) -> Result<(), GaveUp> {
        self.until_whole().await?;
        let backups = [retry("make a backup", async || self.take_backup().await).await?];
        self.add_pool(NEWEST_POOL).await?;
        let (_, expected) = self.until_whole().await?;
        let (survivor, person) = (self.size() - 1, self.person());
        self.wipe_all_but(Some(survivor)).await;
        self.restore(backups[0].bytes.clone()).await?;
        (0..survivor).for_each(|seat| self.start(seat));
        person.until_it_sees(|look| look.leader().is_some()).await?;
        self.start(survivor);
        let first = person.until_it_sees(has_lost_data).await?;
        let (next_step, crashes) = (RefCell::new(chooser(&backups[0])), Cell::new(0));
        // The caller has seen the survivor, whoever makes it restart.
        next_step.borrow_mut()(&first);
        let go_on = async {
            let step = async || {
                let look = person.look().await;
                let step = next_step.borrow_mut()(&look);
                person.take(step, &backups, &crashes).await.then_some(())
            };
            retry("run the procedure of a recovery", step).await?;
            self.finish_and_compare(&backups, &expected).await
        };
        let (slowed, recovered) = join(self.slow_down_next_start(survivor), go_on).await;
        slowed.and(recovered)
    }

    async fn slow_down_next_start(&self, seat: usize) -> Result<(), GaveUp> {
        let has_ended = async || self.process(seat).is_none().then_some(());
        retry("wait until the survivor restarts", has_ended).await?;
        self.start(seat);
        self.end(&[seat], Crash::Process, SLOW_START);
        self.record_step(SLOW);
        Ok(())
    }

    /// Ends all replicas, and waits until their messages are gone.
    async fn wipe_all_but(&self, survivor: Option<usize>) {
        let kept = survivor.map(|seat| (seat, self.disk(seat).snapshot()));
        self.wipe_all();
        if let Some((seat, copy)) = kept {
            self.disk(seat).restore(copy);
        }
        self.net().drain().await;
    }

    async fn finish_and_compare(
        &self,
        backups: &[BackupFile],
        expected: &BTreeSet<String>,
    ) -> Result<(), GaveUp> {
        retry("finish the recovery", async || self.finish_without_nodes(backups).await).await?;
        let (_, pools) = retry("read the pools", async || self.id_and_pools()).await?;
        let lost_pools = expected.difference(&pools).cloned().collect();
        let whole = AfterLoss::Whole { had_majority: false, is_replaced: true, lost_pools };
        self.record(RunEvent::AfterLoss(whole));
        Ok(())
    }

    fn person(&self) -> Caller<'_> {
        Caller { cluster: self, name: "person" }
    }
}

impl Caller<'_> {
    async fn until_it_sees(&self, wanted: impl Fn(&Look) -> bool) -> Result<Look, GaveUp> {
        retry("look at the replicas", async || Some(self.look().await).filter(&wanted)).await
    }
}

fn has_lost_data(look: &Look) -> bool {
    !look.with(DiskContent::Lost).is_empty()
}

/// Chooses the steps as the controller does, or as `quoratectl recover` does.
fn chooser(backup: &BackupFile) -> impl FnMut(&Look) -> Step {
    let mut healer = chance(50).then(|| Healer::new(CLUSTER, WAITS_FOR));
    let mut restarting = Restarting::default();
    move |look| match &mut healer {
        Some(it) => it.next_step(look, Some(backup.head()), Duration::from_nanos(world::now())),
        None => restarting.check(look, look.next_step(&[backup.head()], &[])),
    }
}
