//! Addresses that stay with a name.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testbed::cluster::Cluster;
use serde_json::json;

use crate::runtime::forward::in_namespace;
use crate::runtime::interfaces::Real;
use crate::runtime::network::Network;
use crate::runtime::pod::Pod;
use crate::stage::Stage;

const RANGE: &str = "10.79.0.0/24";

/// A sandbox, with the address that the kernel shows on its interface.
struct Sandbox {
    node: usize,
    id: String,
    interface: Real,
}

impl Sandbox {
    /// Starts a pod with a new uid.
    async fn start(stage: &mut Stage, node: usize, name: &str) -> Result<Sandbox> {
        let pod = Pod { uid: format!("uid-{}", stage.tally().sandboxes), ..Pod::new(name) };
        let id = stage.try_run(node, &pod).await??;
        let netns = stage.at(node).cri()?.netns(&id).await?;
        let interface = stage.check().await?.into_iter().find(|real| netns.ends_with(&real.path));
        Ok(Sandbox {
            node,
            id,
            interface: interface.with_context(|| format!("{name} has no address"))?,
        })
    }

    async fn remove(self, stage: &Stage) -> Result<()> {
        stage.remove(self.node, &[self.id]).await
    }
}

/// Two nodes, and a pool in which the next pod gets any address that does not wait for a name.
async fn two_nodes(stage: &mut Stage, networks: [Network; 2], cool_down: &str) -> Result<()> {
    stage.cluster.ctl(&["pool", "create", "lan", "--cidr", RANGE, "--cool-down", cool_down])?;
    for (name, network) in ["node-1", "node-2"].into_iter().zip(networks) {
        stage.node(name, &[network]).await?;
    }
    Ok(())
}

fn network(live_migration: bool) -> Network {
    Network::macvlan("lan", &[RANGE]).ipam_key("liveMigration", json!(live_migration))
}

pub(super) async fn stateful_set(stage: &mut Stage) -> Result<()> {
    two_nodes(stage, [network(false), network(false)], "1ms").await?;
    let mut db = Sandbox::start(stage, 0, "db-0").await?;
    let address = db.interface.address;
    for round in 1..=10 {
        db.remove(stage).await?;
        if round % 3 == 0 {
            stage.cluster.for_all(Cluster::kill)?;
            stage.restart_replicas().await?;
        }
        let other = Sandbox::start(stage, round / 2 % 2, "web-x7k2p").await?;
        db = Sandbox::start(stage, round % 2, "db-0").await?;
        ensure!(db.interface.address == address, "db-0 had {address}, and has {:?}", db.interface);
        other.remove(stage).await?;
    }
    db.remove(stage).await?;
    stage.exercised(format!("db-0 got {address} again 10 times, with 3 restarts of all replicas"));
    Ok(())
}

pub(super) async fn migration(stage: &mut Stage) -> Result<()> {
    // Nothing rests here, so only the launcher pods themselves keep the address from others.
    two_nodes(stage, [network(true), network(true)], "0s").await?;
    let mut source = Sandbox::start(stage, 0, "virt-launcher-web-aaaaa").await?;
    let address = source.interface.address;
    for (end, succeeds) in [("bbbbb", false), ("ccccc", true), ("ddddd", true)] {
        let name = format!("virt-launcher-web-{end}");
        let target = Sandbox::start(stage, 1 - source.node, &name).await?;
        ensure!(target.interface.address == address, "{name} has {:?}", target.interface);
        stage.cluster.for_all(Cluster::kill)?;
        stage.restart_replicas().await?;
        let ended = if succeeds { std::mem::replace(&mut source, target) } else { target };
        ended.remove(stage).await?;
        let other = Sandbox::start(stage, 0, "virt-launcher-other-eeeee").await?;
        ensure!(other.interface.address != address, "another virtual machine got {address}");
        other.remove(stage).await?;
    }
    source.remove(stage).await?;
    let next = Sandbox::start(stage, 0, "web-x7k2p").await?;
    ensure!(next.interface.address == address, "{address} is not free after the last DEL");
    next.remove(stage).await?;
    stage.exercised(format!(
        "a VM kept {address} when it failed to migrate, migrated, and migrated back"
    ));
    Ok(())
}

/// Shows why a network has to ask for `liveMigration`. The pods of a node stand for those of one link.
pub(super) async fn open_connection(stage: &mut Stage) -> Result<()> {
    two_nodes(stage, [network(false), network(true)], "30s").await?;
    start_target_beside_a_connection(stage, 0).await?.context("without liveMigration")?;
    let with = start_target_beside_a_connection(stage, 1).await?;
    let with = with.map_or_else(|error| error.kind().to_string(), |()| "it survived".to_owned());
    stage.exercised(format!("a connection survived; with liveMigration: {with}"));
    Ok(())
}

/// The inner result says whether the connection still carries data.
async fn start_target_beside_a_connection(
    stage: &mut Stage,
    node: usize,
) -> Result<std::io::Result<()>> {
    let source = Sandbox::start(stage, node, "virt-launcher-web-aaaaa").await?;
    let peer = Sandbox::start(stage, node, "client").await?;
    let netns = |sandbox: &Sandbox| stage.at(node).machine.seen(&sandbox.interface.path);
    let address = (source.interface.address, 8080);
    let listener = in_namespace(&netns(&source)?, move || TcpListener::bind(address))?;
    let mut client = in_namespace(&netns(&peer)?, move || TcpStream::connect(address))?;
    let (mut server, _) = listener.accept()?;
    server.set_read_timeout(Some(Duration::from_secs(3)))?;
    let target = Sandbox::start(stage, node, "virt-launcher-web-bbbbb").await?;
    let carried = client.write_all(b"x").and_then(|()| server.read_exact(&mut [0]));
    let carried = client.take_error()?.map_or(carried, Err);
    drop((listener, client, server));
    for sandbox in [source, peer, target] {
        sandbox.remove(stage).await?;
    }
    Ok(carried)
}
