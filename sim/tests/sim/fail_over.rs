//! Followers stand for election one after the other, so that a fail-over takes one term even if they are slow.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_sim::cluster::{Cluster, Crash};
use quorate_sim::network::Quality;
use quorate_sim::plan::Plan;
use quorate_sim::runtime::world;

use crate::{play_with_three, until};

const DELAY: Duration = Duration::from_millis(12);

#[test]
fn slow_followers_do_not_split_their_votes() {
    play_with_three(Plan { sync_us: (8_000, 8_000), ..Plan::draw(1) }, async |cluster| {
        cluster.net().set_usual(Quality::usual(DELAY..=DELAY));
        for _ in 0..25 {
            world::sleep(Duration::from_secs(3)).await;
            let (leader, before) = leader_and_term(&cluster)?;
            cluster.end(&[leader], Crash::Process, Duration::from_secs(1));
            let elected = until("a leader", || cluster.leader().is_some());
            world::timeout(Duration::from_millis(750), elected)
                .await
                .context("the fail-over is slow")??;
            let (_, after) = leader_and_term(&cluster)?;
            ensure!(after == before + 1, "term {after} follows {before}");
        }
        Ok(())
    });
}

#[test]
fn an_idle_leader_stays_with_half_of_the_heartbeats() {
    play_with_three(Plan::draw(1), async |cluster| {
        cluster.net().set_usual(Quality::usual(DELAY..=DELAY));
        world::sleep(Duration::from_secs(3)).await;
        let (leader, term) = leader_and_term(&cluster)?;
        let follower = cluster.replica((leader + 1) % 3).context("it has ended")?;
        let before = follower.peer_progress.appends();
        world::sleep(Duration::from_secs(10)).await;
        let heartbeats = follower.peer_progress.appends() - before;
        ensure!((99..=120).contains(&heartbeats), "{heartbeats} heartbeats in 10 s");
        ensure!(leader_and_term(&cluster)? == (leader, term), "there was an election");
        Ok(())
    });
}

/// As on busy replicas, where every message waits behind other work.
#[test]
fn a_leader_stays_if_each_answer_comes_after_the_next_heartbeat_is_due() {
    for one_way in [30, 50].map(Duration::from_millis) {
        play_with_three(Plan::draw(1), async move |cluster| {
            let before = leader_and_term(&cluster)?;
            cluster.net().set_usual(Quality::usual(one_way..=one_way));
            for _ in 0..100 {
                world::sleep(Duration::from_millis(100)).await;
                let now = leader_and_term(&cluster).ok();
                ensure!(now == Some(before), "{now:?} follows {before:?} with {one_way:?}");
            }
            let leader = cluster.replica(before.0).context("it has ended")?;
            ensure!(leader.has_majority(), "no majority with {one_way:?}");
            Ok(())
        });
    }
}

fn leader_and_term(cluster: &Cluster) -> Result<(usize, u64)> {
    let leader = cluster.leader().context("there is no leader")?;
    Ok((leader, cluster.replica(leader).context("it has ended")?.term()))
}
