//! Limits and settings as people write them, with their mistakes.

use anyhow::Result;
use quorate_proto::v1;
use quorate_testbed::cluster::{Cluster, PATIENCE};
use serde_json::json;

use super::pools::{COUNTS, command, refused, run, save, values};
use super::topology::{add, got, has, plugin};

fn apply(cluster: &Cluster, pools: &[&str]) -> Result<String> {
    save(cluster, &format!("version: 1\npools:\n- {}\n", pools.join("\n- ")))?;
    Ok(run(cluster, "apply -f f.yaml")?.1)
}

/// What `doctor` prints, whatever its verdict.
pub(super) fn doctor(cluster: &Cluster) -> Result<String> {
    let output = command(cluster, cluster.binaries(), "doctor -o json").output()?;
    Ok(String::from_utf8(output.stdout)?)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_that_kubernetes_cannot_have_is_refused() -> Result<()> {
    let cluster = Cluster::single().await?;
    let expression = |keys| format!("nodeSelector: {{matchExpressions: [{{key: rack, {keys}}}]}}");
    for (limit, why) in [
        ("nodeLabels: {rack:r12}", "a space must follow the colon"),
        ("nodeLabels: {rack: 'r12,r13'}", "give the pool a node selector"),
        ("nodeLabels: {rack: [r12, r13]}", "the operator In"),
        ("nodes: ['gpu01,gpu02']", "an entry of its own"),
        ("nodes: ['k/gpu[01-08]']", "without patterns"),
        (&expression("operator: NotIn, values: [r12]"), "write In or Exists"),
        (&expression("operator: In"), "needs values"),
        (&expression("operator: Exists, values: [r12]"), "takes no values"),
        ("nodeSelector: {nodeSelectorTerms: []}", "exactly one term"),
        ("nodeSelector: {nodeSelectorTerms: [matchExpressions: []]}", "has no expressions"),
    ] {
        save(&cluster, &format!("version: 1\npools: [{{name: p, cidr: 10.1.0.0/24, {limit}}}]"))?;
        refused(&cluster, "apply -f f.yaml", why)?;
    }
    refused(&cluster, "node label k/gpu01 rack:r12=", "no such key")?;
    refused(&cluster, "pool create p --cidr 10.1.0.0/24 --node-selector !gpu", "to be missing")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_that_fits_no_known_node_is_named_by_apply_and_doctor() -> Result<()> {
    let cluster = Cluster::single().await?;
    cluster.create_pool("blue", "10.9.0.0/24").await?;
    cluster.allocate("gpu01", "blue", "web").await?;
    has(
        &run(&cluster, "node label local/GPU01 rack=r12")?.1,
        &["no node local/GPU01 has called yet; the nearest is local/gpu01"],
    )?;
    run(&cluster, "node label local/GPU01 --forget")?;
    assert_eq!(run(&cluster, "node label local/gpu01 rack=r12")?.1, "");
    let notes = apply(
        &cluster,
        &[
            "{name: rack, group: g, cidr: 10.1.0.0/24, nodeLabels: {rack: R12}}",
            "{name: shop, group: g, cidr: 10.2.0.0/24, namespaces: [shop]}",
            "{name: rail, cidr: 10.3.0.0/24, perNode: {prefix: 28}}",
            "{cidr: 10.3.0.0/28, group: rail, nodes: [local/gpu1]}",
        ],
    )?;
    let unfit = [
        "no known node has the label rack=R12; the nearest is rack=r12",
        "local/gpu1; the nearest is local/gpu01",
    ];
    has(&notes, &unfit)?;
    has(&notes, &["in pool shop, pool rack is tried before it"])?;
    has(&doctor(&cluster)?, &[unfit[0], unfit[1], "seem to be mistyped"])?;

    assert_eq!(run(&cluster, "pool update rack --node-labels rack=r12")?.1, "");
    run(&cluster, "pool update 10.3.0.0/28 --nodes local/gpu01")?;
    assert!(!doctor(&cluster)?.contains("fit no known node"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_of_other_plugins_are_taken_and_can_be_saved() -> Result<()> {
    let cluster = Cluster::single().await?;
    let selector = "{nodeSelectorTerms: [{matchExpressions: [{key: node-role.kubernetes.io/worker, operator: Exists}, \
                    {key: rack, operator: In, values: [12, 13]}]}]}";
    apply(
        &cluster,
        &[
            "{name: bank, cidr: 10.74.0.0/24, first: 10.74.0.1, last: 10.74.0.20, namespaces: [bank]}",
            &format!(
                "{{name: others, group: g, priority: -1, cidr: 10.74.0.0/24, exclude: [10.74.0.1-10.74.0.20], nodeSelector: {selector}}}"
            ),
            "{name: rail, cidr: 10.64.0.0/15, perNode: {prefix: 31, gatewayIndex: 0, exclude: [1], assign: false}}",
            "{cidr: 10.64.0.8/31, group: rail, nodes: [local/n], gateway: 10.64.0.9}",
        ],
    )?;
    refused(&cluster, "pool update bank --exclude 10.47.0.3-10.47.0.9", "is outside 10.74.0.0/24")?;
    let node = cluster.node("n")?;
    let [others, rail] = ["others", "rail"].map(|pool| plugin(&node, cluster.binaries(), &[pool]));
    let others = others?;
    run(&cluster, "node label local/n rack=13")?;
    has(
        &add(&others, "shop/a")?.stdout,
        &["NO_POOL_FITS", "label node-role.kubernetes.io/worker"],
    )?;
    assert_eq!(run(&cluster, "node label local/n node-role.kubernetes.io/worker=")?.1, "");
    assert_eq!(got(&add(&others, "shop/a")?)?, "10.74.0.21/24 via none");
    assert_eq!(got(&add(&rail?, "shop/b")?)?, "10.64.0.8/31 via 10.64.0.9");

    has(
        &run(&cluster, "pool show others")?.0,
        &["node-role.kubernetes.io/worker,rack in (12,13)", "Priority"],
    )?;
    save(&cluster, &run(&cluster, "pool list -o yaml")?.0)?;
    assert_eq!(values(&cluster, "apply -f f.yaml", COUNTS)?, json!([0, 0, 0, 3]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_parent_in_the_group_ends_the_warning_about_the_first() -> Result<()> {
    let cluster = Cluster::single().await?;
    run(&cluster, "pool create rail-a --cidr 10.1.0.0/27 --per-node 28 --group rail")?;
    for node in ["a", "b"] {
        cluster.allocate(node, "rail", "job").await?;
    }
    has(&doctor(&cluster)?, &["few subnets left"])?;
    let second = "pool create rail-b --cidr 10.2.0.0/24 --per-node 28 --group";
    refused(&cluster, &format!("{second} rail-a"), "give both a group with another name")?;
    run(&cluster, &format!("{second} rail"))?;
    cluster.allocate("c", "rail", "job").await?;
    assert!(!doctor(&cluster)?.contains("few subnets left"));
    assert_eq!(
        run(&cluster, "pool subnets rail -o name")?.0,
        "10.1.0.0/28\n10.1.0.16/28\n10.2.0.0/28\n"
    );
    Ok(())
}

/// `doctor` asks for the subnets of a few nodes one by one, and for those of many in one list.
#[tokio::test(flavor = "multi_thread")]
async fn doctor_names_the_undeclared_subnets_of_few_or_many_absent_nodes() -> Result<()> {
    let mut cluster = Cluster::single().await?;
    run(&cluster, "pool create rail --cidr 10.1.0.0/20 --per-node 28")?;
    run(&cluster, "pool create 10.1.15.0/28 --group rail --nodes local/n00")?;
    let nodes = Vec::from_iter((0..20).map(|number| format!("n{number:02}")));
    for node in &nodes {
        cluster.allocate(node, "rail", "job").await?;
    }
    let request = v1::ListPoolsRequest { subnets: true, declared: true, ..Default::default() };
    assert_eq!(cluster.client().list_pools(request, PATIENCE).await?.pools.len(), 1);
    let backup = cluster.backup()?;
    cluster.restore_backup(&backup)?;
    cluster.ready().await?;
    for (before, skipped) in [(0, 3), (3, 19)] {
        for node in &nodes[before..skipped] {
            run(&cluster, &format!("recovery skip-node local/{node} --yes"))?;
        }
        let printed = doctor(&cluster)?;
        let has_subnet =
            |node: &&String| printed.contains(&format!("local/{node}: skipped; 10.1."));
        assert!(nodes.iter().filter(has_subnet).eq(&nodes[1..skipped]), "{printed}");
    }
    Ok(())
}
