//! Pools that move to another network.

use anyhow::Result;
use quorate_testbed::cluster::{Cluster, PATIENCE};
use quorate_testbed::plugin::Call;
use quorate_testbed::wait::until;
use quorate_testbed::worker::{Namespace, Worker};
use serde_json::json;

use super::limits::doctor;
use super::pools::{COUNTS, refused, run, save, values};
use super::topology::{add, got, has, plugin};

const MOVE: &str =
    "pool move prod --cidr 10.2.0.0/24 --gateway 10.2.0.254 --exclude 10.2.0.1-10.2.0.4 -o name";

#[tokio::test(flavor = "multi_thread")]
async fn one_command_moves_a_pool_and_finishes_when_it_is_repeated() -> Result<()> {
    let cluster = Cluster::single().await?;
    run(
        &cluster,
        "pool create prod --cidr 10.1.0.0/24 --gateway 10.1.0.1 --exclude 10.1.0.2 --route 0.0.0.0/0",
    )?;
    let prod = plugin(&cluster.node("n")?, cluster.binaries(), &["prod"])?;
    assert_eq!(got(&add(&prod, "shop/a")?)?, "10.1.0.3/24 via 10.1.0.1");
    refused(&cluster, "pool move prod --cidr 10.2.0.0/24", "with --gateway, --exclude.")?;
    refused(&cluster, "pool move prod --cidr 10.1.0.0/23", "Widen the pool")?;

    run(&cluster, "pool create other --cidr 10.2.0.128/25")?;
    refused(&cluster, MOVE, "overlaps that of pool other")?;
    run(&cluster, "pool delete other")?;
    run(&cluster, "reservation create 10.1.0.50")?;

    let (listed, notes) = run(&cluster, MOVE)?;
    assert_eq!(listed.lines().count(), 1, "{listed}");
    has(
        &notes,
        &[
            "has moved from 10.1.0.0/24 to 10.2.0.0/24",
            "1 address in use, now in pool default:prod-old",
            "reservations do not move",
        ],
    )?;
    assert_eq!(got(&add(&prod, "shop/b")?)?, "10.2.0.5/24 via 10.2.0.254");
    assert_eq!(got(&add(&prod, "shop/a")?)?, "10.1.0.3/24 via 10.1.0.1", "a repeated ADD");
    assert_eq!(run(&cluster, MOVE)?.0, listed);
    refused(&cluster, &MOVE.replace("254", "253"), "with other settings")?;

    assert!(!run(&cluster, "kubernetes objects")?.0.contains("prod-old"));

    // A saved file brings back the link between the two pools.
    save(&cluster, &run(&cluster, "pool list -o yaml")?.0)?;
    let other = Cluster::single().await?;
    run(&other, &format!("apply -f {}", cluster.folder().join("f.yaml").display()))?;
    has(&run(&other, MOVE)?.1, &["Deleted pool default:prod-old"])?;

    // The way back needs no settings.
    run(&cluster, "pool move prod --cidr 10.1.0.0/24")?;
    assert_eq!(got(&add(&prod, "shop/c")?)?, "10.1.0.4/24 via 10.1.0.1");
    prod.run(Call::new("DEL", "b"))?.succeeded()?;
    has(
        &run(&cluster, "pool move prod --cidr 10.1.0.0/24 --wait")?.1,
        &["No pod uses 10.2.0.0/24 any more"],
    )?;
    assert_eq!(run(&cluster, "pool list -o name")?.0, "prod\n");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_moves_a_parent_with_its_declared_subnets() -> Result<()> {
    let cluster = Cluster::single().await?;
    let file = |net: u8, more: &str| {
        format!(
            "version: 1\npools:\n- {{name: rail, cidr: 10.{net}.0.0/24, perNode: {{prefix: 29, gatewayIndex: 1, assign: false}}{more}}}\n\
             - {{cidr: 10.{net}.0.8/29, group: rail, nodes: [local/n]}}"
        )
    };
    save(&cluster, &file(1, ""))?;
    run(&cluster, "apply -f f.yaml")?;
    let rail = plugin(&cluster.node("n")?, cluster.binaries(), &["rail"])?;
    assert_eq!(got(&add(&rail, "ml/a")?)?, "10.1.0.10/29 via 10.1.0.9");
    refused(&cluster, "pool move rail --cidr 10.2.0.0/24", "add `movedFrom: 10.1.0.0/24`")?;
    save(&cluster, &file(2, ""))?;
    refused(&cluster, "apply -f f.yaml", "add `movedFrom: 10.1.0.0/24`")?;

    save(&cluster, &file(2, ", movedFrom: 10.1.0.0/24"))?;
    has(
        &run(&cluster, "apply -f f.yaml --prune")?.1,
        &["`quoratectl pool move rail --cidr 10.2.0.0/24` lists"],
    )?;
    assert_eq!(got(&add(&rail, "ml/b")?)?, "10.2.0.10/29 via 10.2.0.9");
    assert_eq!(run(&cluster, "pool move rail --cidr 10.2.0.0/24 -o name")?.0.lines().count(), 1);
    assert_eq!(values(&cluster, "apply -f f.yaml --prune", COUNTS)?, json!([0, 0, 0, 2]));
    rail.run(Call::new("DEL", "a"))?.succeeded()?;
    assert_eq!(values(&cluster, "apply -f f.yaml --prune", COUNTS)?, json!([0, 0, 2, 2]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_network_is_not_called_empty_while_a_node_has_not_reported() -> Result<()> {
    let mut cluster = Cluster::single().await?;
    run(&cluster, "pool create prod --cidr 10.1.0.0/24")?;
    cluster.allocate("n", "prod", "a").await?;
    run(&cluster, MOVE)?;
    run(&cluster, "address release 10.1.0.1 --force --yes")?;
    let backup = cluster.backup()?;
    cluster.restore_backup(&backup)?;
    cluster.ready().await?;
    has(&run(&cluster, MOVE)?.1, &["the cluster is recovering"])?;

    run(&cluster, "recovery skip-node local/n --yes")?;
    std::fs::write(cluster.folder().join("nodes"), "local/n")?;
    until("the end", PATIENCE, async || run(&cluster, "recovery finish --yes --nodes nodes"))
        .await?;
    for waiting in [&format!("{MOVE} --wait"), "pool drain prod-old --wait"] {
        refused(&cluster, waiting, "a recovery went on without local/n")?;
    }
    run(&cluster, "pool create other --cidr 10.3.0.0/24")?;
    refused(
        &cluster,
        "pool move other --cidr 10.3.0.0/24 --wait",
        "an old network of pool default:other",
    )?;
    run(&cluster, "node retire local/n --force --yes")?;
    has(&run(&cluster, MOVE)?.1, &["Deleted pool default:prod-old"])
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_notices_that_a_restore_has_undone_a_move() -> Result<()> {
    let mut cluster = Cluster::single().await?;
    run(&cluster, "pool create prod --cidr 10.1.0.0/24")?;
    let backup = cluster.backup()?;
    run(&cluster, MOVE)?;
    let (worker, namespace) =
        (Worker::start(&cluster, "n", "10.9.0.0/24").await?, Namespace::create()?);
    let prod = plugin(&worker.node, cluster.binaries(), &["prod"])?;
    prod.run(Call { netns: &namespace.path(), ..Call::new("ADD", "a") })?.succeeded()?;
    cluster.restore_backup(&backup)?;
    cluster.ready().await?;
    let finding = "default:prod has 10.1.0.0/24: 1 address in use in 10.2.0.0/24";
    until("the report", PATIENCE, async || has(&doctor(&cluster)?, &[finding])).await?;
    run(&cluster, MOVE)?;
    assert!(!doctor(&cluster)?.contains("that their pool does not have"));
    Ok(())
}
