//! A cluster on the disks of an early release raises itself, whenever its replicas are killed, and also without one of them.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use openraft::{EntryPayload, Instant as _, RaftLogReader};
use quorate_proto::storage::v1::{self as storage, command::Command};
use quorate_proto::v1;
use quorate_server::codec::batch;
use quorate_server::types::{Moment, TypeConfig};
use quorate_sim::cluster::{Cluster, Crash};
use quorate_sim::plan::Plan;
use quorate_sim::runtime::{SimRuntime, world};
use quorate_state::{Done, LOWEST_VERSION, VERSION};

use super::{SOON, play_on_empty_disks, until};

/// The next hop of the pool's route. Version 1 gives it to the first pod, and later versions to none.
const NEXT_HOP: &str = "10.82.0.1";

fn pool() -> Command {
    let routes =
        vec![v1::Route { dst: "0.0.0.0/0".into(), gw: NEXT_HOP.into(), ..Default::default() }];
    let (name, cidr) = ("hop".into(), "10.82.0.0/24".into());
    Command::CreatePool(v1::PoolSpec { name, cidr, routes, ..Default::default() })
}

fn add(container: &str) -> Command {
    let choice = Some(v1::pool_choice::Choice::Pool("hop".into()));
    Command::Allocate(v1::AllocateRequest {
        attachment: Some(v1::Attachment {
            node: Some(v1::Node { cluster: "c".into(), name: "n".into() }),
            network: "net".into(),
            container_id: container.into(),
            ifname: "net1".into(),
        }),
        stamp: Some(v1::Stamp { epoch: 1, boot_ns: 1 }),
        slots: vec![v1::Slot { choices: vec![v1::PoolChoice { choice }], ..Default::default() }],
        ..Default::default()
    })
}

/// Asks all replicas all the time, so that the ADD arrives as early as it can. Returns its address.
async fn address_of(cluster: &Cluster, container: &str) -> Result<String> {
    let command = storage::Command { command: Some(add(container)), ..Default::default() };
    let asking = async {
        loop {
            for replica in (0..3).filter_map(|seat| cluster.replica(seat)) {
                let deadline = Moment::<SimRuntime>::now() + Duration::from_millis(50);
                if replica.is_initialized()
                    && let Ok(committed) = replica.propose(command.clone(), deadline).await
                    && let Ok(Done::Allocated { allocation, .. }) = committed.outcome
                {
                    return allocation.addresses[0].address.addr().to_string();
                }
            }
            world::sleep(Duration::from_millis(1)).await;
        }
    };
    world::timeout(SOON, asking).await.context("no ADD was answered")
}

/// The commands in a replica's log.
async fn log_of(cluster: &Cluster, seat: usize) -> Result<Vec<Command>> {
    let mut log = cluster.replica(seat).context("the replica has ended")?.log;
    let mut commands = Vec::new();
    for entry in RaftLogReader::<TypeConfig<SimRuntime>>::try_get_log_entries(&mut log, ..).await? {
        if let EntryPayload::Normal(bytes) = entry.payload {
            commands.extend(
                batch::decode(&bytes.0, VERSION)?.messages.into_iter().filter_map(|it| it.command),
            );
        }
    }
    Ok(commands)
}

/// When a replica is killed.
#[derive(Clone, Copy, Debug)]
enum Step {
    Started,
    Elected,
    RaiseLogged,
    RaiseApplied,
}

async fn has_reached(cluster: &Cluster, step: Step) -> Result<bool> {
    let Some(seat) = cluster.leader() else { return Ok(matches!(step, Step::Started)) };
    let leader = cluster.replica(seat).context("the leader has ended")?;
    Ok(match step {
        Step::Started | Step::Elected => true,
        Step::RaiseLogged => {
            log_of(cluster, seat).await?.contains(&Command::RaiseVersion(LOWEST_VERSION))
        }
        Step::RaiseApplied => {
            leader.machine.read(|state| state.cluster().version) == LOWEST_VERSION
        }
    })
}

async fn kill_at(cluster: &Cluster, step: Step, how: Crash, seats: &[usize]) -> Result<()> {
    while !has_reached(cluster, step).await? {
        world::sleep(Duration::from_micros(250)).await;
    }
    let victims = if how == Crash::Power {
        seats.to_vec()
    } else {
        vec![cluster.leader().unwrap_or(seats[0])]
    };
    ensure!(cluster.end(&victims, how, Duration::from_millis(300)) > 0, "no replica was killed");
    Ok(())
}

async fn raises_itself(
    cluster: Cluster,
    version: u32,
    missing: Option<usize>,
    kill: (Step, Crash),
) -> Result<()> {
    let old = vec![pool(), add("first"), add("last")];
    cluster.leave_old_data(version, old.clone()).await?;
    let present = Vec::from_iter((0..3).filter(|seat| Some(*seat) != missing));
    present.iter().for_each(|seat| cluster.start(*seat));
    let killing = world::timeout(SOON, kill_at(&cluster, kill.0, kill.1, &present));
    let (killed, new) = futures::join!(killing, address_of(&cluster, "new"));
    killed.context("the step was not reached")??;

    let expected =
        if version == 1 { [1, 2, 3] } else { [2, 3, 4] }.map(|last| format!("10.82.0.{last}"));
    ensure!(
        [address_of(&cluster, "first").await?, address_of(&cluster, "last").await?, new?]
            == expected
    );
    cluster.start_all();
    let digest =
        |seat| Some(cluster.replica(seat)?.machine.read(|it| (it.cluster().version, it.digest())));
    until("one state", || (0..3).all(|seat| digest(seat).is_some() && digest(seat) == digest(0)))
        .await?;
    ensure!(
        digest(0).map(|(version, _)| version) == Some(LOWEST_VERSION),
        "only an operator raises it further"
    );
    let mut log = log_of(&cluster, 0).await?;
    // A leader that has not yet applied the birth proposes it again.
    log.retain(|command| !matches!(command, Command::Birth(_)));
    ensure!(
        log.starts_with(&old) && log[old.len()] == Command::RaiseVersion(LOWEST_VERSION),
        "{log:?}"
    );
    Ok(())
}

#[test]
fn old_data_is_replayed_and_raised_before_any_new_command() {
    let mut seed = 0;
    for missing in [None, Some(0), Some(2)] {
        for step in [Step::Started, Step::Elected, Step::RaiseLogged, Step::RaiseApplied] {
            for how in [Crash::Process, Crash::Power] {
                seed += 1;
                let version = 1 + seed % (LOWEST_VERSION - 1);
                let plan = Plan { seed: seed.into(), snapshot_after: 1_000, ..Plan::draw(1) };
                play_on_empty_disks(plan, async move |cluster| {
                    let played = raises_itself(cluster, version, missing, (step, how)).await;
                    played.with_context(|| {
                        format!("version {version}, without {missing:?}, {how:?} at {step:?}")
                    })
                });
            }
        }
    }
}
