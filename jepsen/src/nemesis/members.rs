//! Lost disks, and members that are removed and added again.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_proto::v1::{AddMemberRequest, Member, RemoveMemberRequest};
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::wait::until;
use rand::rngs::StdRng;

use super::fault::{Evidence, Fault, Kind};
use super::network::leave_behind;
use super::replicas::{Victims, names, none_free, restore};
use crate::lab::rules::Rules;
use crate::lab::world::World;

const CALL: Duration = Duration::from_secs(5);
/// How long to wait for a replica that lost its disk to become a voter. During other faults it may take longer, and the
/// run continues meanwhile.
const REJOINS: Duration = Duration::from_secs(10);

/// The kinds of faults in this file.
pub fn kinds() -> Vec<Kind> {
    vec![
        Kind {
            name: "wipe-one",
            groups: &["wipe"],
            about: "A replica loses its disk, and is restarted with an empty one.",
            lasts_ms: (100, 3_000),
            new: || Box::new(Wipe::of("wipe-one", Victims::One)),
        },
        Kind {
            name: "wipe-leader",
            groups: &["wipe"],
            about: "The leader loses its disk, and is restarted with an empty one.",
            lasts_ms: (100, 3_000),
            new: || Box::new(Wipe::of("wipe-leader", Victims::Leader)),
        },
        Kind {
            name: "wipe-while-another-is-down",
            groups: &["wipe"],
            about: "Of the replicas with the newest entries, one loses its disk and one is down. The first must not form a majority with a replica that lags behind.",
            // Long enough for the two that are left to elect a leader, if they wrongly can.
            lasts_ms: (2_000, 3_000),
            new: || Box::new(WipeAlone::default()),
        },
        Kind {
            name: "remove-and-add",
            groups: &["membership"],
            about: "A replica is removed from the cluster, sets its data aside, and is added again.",
            // The fault lasts as long as the changes take.
            lasts_ms: (0, 0),
            new: || Box::new(Change::default()),
        },
    ]
}

/// The members, if they are exactly the replicas, each a voter with its current id. Only then may a disk be lost,
/// since a majority must keep everything that was acknowledged.
pub(super) async fn complete_members(world: &World) -> Option<Vec<Member>> {
    let listed = world.cluster.members().await.ok()?;
    let names: BTreeSet<&str> = listed.members.iter().map(|m| m.name.as_str()).collect();
    let size = world.cluster.size();
    let complete = !listed.changing
        && listed.members.len() == size
        && names.len() == size
        && listed.members.iter().all(|member| member.voter);
    // A replica that lost its disk is still listed with its old id.
    for i in 0..size {
        let own = world.cluster.status(i).await.ok()?;
        if !listed.members.iter().any(|member| member.id == own.id) {
            return None;
        }
    }
    complete.then_some(listed.members)
}

/// Adds a replica to the cluster as a voter, and retries until the cluster accepts that.
pub(super) async fn add_member(world: &World, replica: usize) -> Result<()> {
    let name = &world.cluster.endpoint(replica).name;
    until(&format!("{name} to be added"), PATIENCE, async || {
        let request = AddMemberRequest { name: name.clone(), learner: false };
        world.cluster.client().add_member(request, CALL).await.map(drop)
    })
    .await
}

fn id_of(members: &[Member], name: &str) -> Result<u64> {
    let member = members.iter().find(|member| member.name == name);
    Ok(member.with_context(|| format!("{name} is not a member"))?.id)
}

/// Whether no disk is lost, damaged or outdated now, so that one may be lost.
pub(super) fn disks_are_sound(world: &World) -> bool {
    let lossy = ["wipe", "bitrot", "old-disk"];
    !world.reserved.values().any(|fault| lossy.iter().any(|name| fault.starts_with(name)))
}

/// A replica that lost its disk, and its old id.
struct Lost {
    replica: usize,
    old: u64,
}

fn lose(world: &mut World, replica: usize, members: &[Member]) -> Result<Lost> {
    let old = id_of(members, &world.cluster.endpoint(replica).name)?;
    world.cluster.wipe(replica)?;
    Ok(Lost { replica, old })
}

impl Lost {
    /// The evidence, once the replica is a voter again or [`REJOINS`] has passed.
    async fn evidence(&self, world: &World) -> Result<Evidence> {
        let name = &world.cluster.endpoint(self.replica).name;
        let own = world.cluster.status(self.replica).await?;
        ensure!(own.id != self.old, "{name} has the id of its lost disk");
        let back = until("the replica to become a voter", REJOINS, async || {
            let members =
                complete_members(world).await.context("not all replicas are voters yet")?;
            let id = id_of(&members, name)?;
            ensure!(id == own.id, "{name} is a member with id {id}");
            anyhow::Ok(())
        })
        .await;
        let text = match back {
            Ok(()) => format!("{name} lost id {}, and is a voter with id {}", self.old, own.id),
            Err(_) => format!("{name} lost id {}, and waits with id {}", self.old, own.id),
        };
        Ok(Evidence { in_force: true, text })
    }
}

struct Wipe {
    name: &'static str,
    victims: Victims,
    lost: Option<Lost>,
}

impl Wipe {
    fn of(name: &'static str, victims: Victims) -> Wipe {
        Wipe { name, victims, lost: None }
    }
}

#[tonic::async_trait(?Send)]
impl Fault for Wipe {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        let sound = disks_are_sound(world);
        let Some(members) = complete_members(world).await.filter(|_| sound) else {
            return Ok(Vec::new());
        };
        let taken = self.victims.reserve(world, self.name, rng).await;
        let [replica] = taken[..] else { return Ok(Vec::new()) };
        self.lost = Some(lose(world, replica, &members)?);
        Ok(names(world, &taken))
    }

    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        let Some(lost) = self.lost.take() else { return Ok(none_free()) };
        restore(world, &[lost.replica]).await?;
        lost.evidence(world).await
    }
}

#[derive(Default)]
struct WipeAlone {
    lost: Option<Lost>,
    taken: Vec<usize>,
    cut: Option<Rules>,
}

#[tonic::async_trait(?Send)]
impl Fault for WipeAlone {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        let fault = "wipe-while-another-is-down";
        let sound = disks_are_sound(world);
        let Some(members) = complete_members(world).await.filter(|_| sound) else {
            return Ok(Vec::new());
        };
        let mut taken = Victims::Leader.reserve(world, fault, rng).await;
        taken.extend(world.reserve(fault, 2, rng));
        let [down, behind, lost] = taken[..] else {
            world.free(&taken);
            return Ok(Vec::new());
        };
        self.cut = Some(leave_behind(world, down, &[behind]).await?);
        world.cluster.kill(down)?;
        self.lost = Some(lose(world, lost, &members)?);
        world.cluster.restart(lost)?;
        self.taken = taken;
        Ok(names(world, &[lost, down]))
    }

    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        if let Some(cut) = self.cut.take() {
            cut.end().await?;
        }
        let Some(lost) = self.lost.take() else { return Ok(none_free()) };
        // A cluster of three has no majority, so that the replica has to wait. In one of five it may have joined.
        let waits = world.cluster.status(lost.replica).await.is_ok_and(|own| own.role == "joining");
        restore(world, &self.taken).await?;
        let mut evidence = lost.evidence(world).await?;
        evidence.in_force &= waits || world.cluster.size() > 3;
        evidence.text =
            format!("{}; it waited for the replica that was down: {waits}", evidence.text);
        Ok(evidence)
    }
}

#[derive(Default)]
struct Change {
    taken: Vec<usize>,
    replica: usize,
}

#[tonic::async_trait(?Send)]
impl Fault for Change {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        if complete_members(world).await.is_none() || !world.reserved.is_empty() {
            return Ok(Vec::new());
        }
        let [replica] = world.reserve("remove-and-add", 1, rng)[..] else {
            return Ok(Vec::new());
        };
        self.replica = replica;
        self.taken = Victims::All.reserve(world, "remove-and-add", rng).await;
        self.taken.push(replica);
        Ok(names(world, &[replica]))
    }

    /// The changes happen here, between the two events of the history.
    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        if self.taken.is_empty() {
            return Ok(none_free());
        }
        let name = world.cluster.endpoint(self.replica).name.clone();
        let old = world.cluster.status(self.replica).await?.id;
        let request = RemoveMemberRequest { name: name.clone(), id: 0 };
        if let Err(error) = world.cluster.client().remove_member(request, CALL).await {
            world.free(&self.taken);
            return Ok(Evidence { in_force: false, text: format!("not removed: {error}") });
        }
        // The removed replica notices it and exits.
        let ended = world.cluster.wait_for_exit(self.replica).await?;
        world.cluster.restart(self.replica)?;
        add_member(world, self.replica).await?;
        let new = world.cluster.voter_id(self.replica).await?;
        world.free(&self.taken);
        ensure!(new != old, "{name} is a voter with the removed id");
        let aside = world.cluster.data(self.replica).join("aside-log");
        ensure!(fs::exists(&aside)?, "{} does not exist", aside.display());
        let text = format!(
            "{name} was removed with id {old}, exited ({ended}), and was added with id {new}"
        );
        Ok(Evidence { in_force: true, text })
    }
}
