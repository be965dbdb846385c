//! Subnets and limits in a cluster that changes.

use anyhow::{Result, ensure};
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::requests;
use serde_json::{Value, json};

use super::site::Site;
use crate::security::support::refused;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn subnets_and_objects_follow_a_cluster_that_changes() -> Result<()> {
    let mut site = Site::start().await?;
    only_empty_subnets_of_deleted_nodes_come_back(&mut site).await?;
    objects_that_block_each_other_are_applied_together(&site).await?;
    a_limit_that_fits_no_node_is_named(&site).await?;
    an_object_moves_its_pool(&site).await?;
    the_objects_of_subnets_follow_their_parent(&site).await
}

async fn only_empty_subnets_of_deleted_nodes_come_back(site: &mut Site) -> Result<()> {
    site.cluster.ctl_line("pool create spot --cidr 10.80.0.0/26 --per-node 28")?;
    site.cluster.ctl_line("pool create 10.80.0.48/28 --group spot --nodes local/declared")?;
    for node in ["first", "busy", "drained", "declared"] {
        site.cluster.allocate(node, "spot", "job").await?;
        if node != "busy" {
            let job = requests::attachment(node, "spot", "job");
            site.cluster.client().release(requests::release(&job), PATIENCE).await?;
        }
    }
    refused(site.cluster.allocate("new", "spot", "job").await, "no subnet left")?;
    site.start_controller("--interval=200ms --retire-after=1s --keep-subnets")?;
    site.until_ctl("doctor", "local/drained: deleted; 10.80.0.32/28 of spot, 0 addresses in use")
        .await?;
    // For longer than the replicas' silence.
    site.rounds("deleted_nodes", "ok", 30).await?;
    site.until_ctl("pool subnets -o csv", "drained,10.80.0.32/28,,false,0,14,deleted").await?;

    site.controllers.clear();
    site.start_controller("--interval=200ms --retire-after=1s")?;
    site.until_ctl("audit -o json", "subnets released: 10.80.0.32/28").await?;
    site.rounds("deleted_nodes", "ok", 2).await?;
    assert_eq!(
        site.cluster.ctl_line("pool subnets -o name")?,
        "10.80.0.0/28\n10.80.0.16/28\n10.80.0.48/28\n"
    );
    site.cluster.allocate("new", "spot", "again").await?;
    Ok(())
}

async fn objects_that_block_each_other_are_applied_together(site: &Site) -> Result<()> {
    let port = |last: u8, node: &str| json!({"cidr": format!("10.72.0.{last}/31"), "group": "rail", "nodes": [format!("local/{node}")]});
    let parts = |border: u8| {
        let bank = json!({"cidr": "10.74.0.0/24", "first": format!("10.74.0.{border}"), "last": format!("10.74.0.{}", border + 9), "namespaces": ["bank"]});
        [
            bank,
            json!({"cidr": "10.74.0.0/24", "exclude": [format!("10.74.0.{border}-{}", border + 9)]}),
        ]
    };
    let names = ["pools/port-1", "pools/port-2", "pools/port-3", "pools/bank", "pools/others"];
    let specs = |nodes: [&str; 3], border| {
        let ports = [0, 2, 4].into_iter().zip(nodes).map(|(last, node)| port(last, node));
        Vec::<Value>::from_iter(ports.chain(parts(border)))
    };
    site.create(
        "pools/rail",
        json!({"cidr": "10.72.0.0/24", "perNode": {"prefix": 31, "assign": false}}),
    )
    .await?;
    for (name, spec) in names.iter().zip(specs(["a", "b", "c"], 10)) {
        site.create(name, spec).await?;
    }
    site.until_ready(&names).await?;
    // Its mistake must not hold the others back.
    site.create(
        "pools/port-4",
        json!({"cidr": "10.72.0.8/30", "group": "rail", "nodes": ["local/d"]}),
    )
    .await?;
    for (name, spec) in names.iter().zip(specs(["b", "c", "a"], 100)) {
        site.patch(name, json!({"spec": spec})).await?;
    }
    site.until_ready(&names).await?;
    site.until("pools/port-4", "False Refused").await?;
    let subnets = site.cluster.ctl_line("pool subnets rail -o csv")?;
    ensure!(subnets.contains("b,10.72.0.0/31") && subnets.contains("a,10.72.0.4/31"), "{subnets}");
    site.until_ctl("pool show bank", "10.74.0.109").await
}

async fn a_limit_that_fits_no_node_is_named(site: &Site) -> Result<()> {
    site.patch("nodes/first", json!({"metadata": {"labels": {"rack": "r12", "gpu": "h100"}}}))
        .await?;
    let selector = |values: Value| {
        let all = [
            json!({"key": "gpu", "operator": "Exists"}),
            json!({"key": "rack", "operator": "In", "values": values}),
        ];
        json!({"cidr": "10.12.0.0/24", "nodeSelector": {"nodeSelectorTerms": [{"matchExpressions": all}]}})
    };
    site.create("pools/racks", selector(json!(["R12"]))).await?;
    let warning = "no known node has the label rack=R12; the nearest is rack=r12";
    site.until("pools/racks", &format!("True Applied: {warning}")).await?;
    site.until_event(&format!("racks Warning CheckSettings: {warning}")).await?;
    site.patch("pools/racks", json!({"spec": selector(json!(["r12,r13"]))})).await?;
    site.until("pools/racks", "False Invalid: spec.nodeSelector: invalid value \"r12,r13\"")
        .await?;
    site.patch("pools/racks", json!({"spec": selector(json!(["r12", "r13"]))})).await?;
    site.until_ready(&["pools/racks"]).await?;
    site.cluster.allocate("first", "racks", "web").await?;
    let unknown = json!({"cidr": "10.13.0.0/24", "nodeSelector": {"rack": "r12"}});
    refused(site.create("pools/plain-map", unknown).await, "unknown key")
}

async fn an_object_moves_its_pool(site: &Site) -> Result<()> {
    site.patch("pools/racks", json!({"spec": {"cidr": "10.14.0.0/24"}})).await?;
    site.until("pools/racks", "add `movedFrom: 10.12.0.0/24`").await?;
    site.patch("pools/racks", json!({"spec": {"movedFrom": "10.12.0.0/24"}})).await?;
    site.until_ready(&["pools/racks"]).await?;
    site.until_event("moved pool default:racks from 10.12.0.0/24 to 10.14.0.0/24").await?;
    site.until_ctl("doctor", "default:racks-old: 1 address in use").await?;
    site.cluster.allocate("first", "racks", "next").await?;
    assert_eq!(site.cluster.ctl_line("address list --pool racks -o name")?, "10.14.0.1\n");
    Ok(())
}

async fn the_objects_of_subnets_follow_their_parent(site: &Site) -> Result<()> {
    site.patch("pools/port-1", json!({"spec": {"cidr": "10.73.0.0/31"}})).await?;
    site.until("pools/port-1", "False Refused").await?;
    site.patch(
        "pools/rail",
        json!({"spec": {"cidr": "10.73.0.0/24", "movedFrom": "10.72.0.0/24"}}),
    )
    .await?;
    site.until_ready(&["pools/rail", "pools/port-1"]).await?;
    assert_eq!(site.cluster.ctl_line("pool subnets rail -o name")?, "10.73.0.0/31\n");
    site.rounds("objects", "ok", 3).await?;
    site.until_ctl("pool subnets rail-old -o csv", "b,10.72.0.0/31").await
}
