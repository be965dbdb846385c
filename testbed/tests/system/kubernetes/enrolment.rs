//! The hooks that let nodes enrol, with replicas in this Kubernetes cluster or in another one.

use anyhow::Result;
use quorate_testbed::applicant::Applicant;
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::requests::{allocate, attachment};
use serde_json::json;

use super::hooks::add_node;
use super::site::{REPLICAS, Site};
use crate::security::support::refused;

#[tokio::test(flavor = "multi_thread")]
async fn only_an_installation_that_has_or_wants_the_shared_certificate_gets_it() -> Result<()> {
    let site = Site::new().await?;
    let mut keys = Vec::new();
    for (shared, has_it) in
        [("auto", false), ("always", true), ("auto", true), ("refuse", false), ("auto", false)]
    {
        site.hook(&format!("--enrolment={shared} certificates --replicas=3 --days=365"))?;
        assert_eq!(!site.file("quorate-node-tls", "tls.key")?.is_empty(), has_it, "{shared}");
        assert_eq!(site.file("quorate-node-tls", "ca.crt")?, site.file("quorate-ca", "tls.crt")?);
        keys.push(site.file("quorate-node-ca", "tls.key")?);
    }
    assert!(keys.iter().all(|key| *key == keys[0]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_jobs_keep_the_keys_current_and_do_not_refuse_a_certificate_in_use() -> Result<()> {
    let site = Site::new().await?;
    site.hook("prepare")?;
    let cluster = site.deploy(false).await?;
    site.hook("--enrolment=auto initialize --cluster=local")?;
    let (node, token) =
        (Applicant::new(&cluster, "local", "a")?, || site.api.lock().tokens.token("a"));
    let old = token();
    node.enrol(&old).await?;
    site.api.lock().tokens = Default::default();
    refused(node.enrol(&token()).await, "its keys have changed")?;
    site.hook("register --cluster=local")?;
    node.enrol(&token()).await?;
    refused(node.enrol(&old).await, "not signed by a registered key")?;
    site.expect(
        "--timeout=30s kubernetes register local --account=ipam/quorate-agent",
        0,
        "already registered",
    )?;

    site.hook("--enrolment=refuse prepare")?;
    cluster.create_pool("blue", "10.2.0.0/24").await?;
    let shared =
        crate::security::connect(cluster.endpoints(), &cluster.authority()?.files("node"))?;
    shared.allocate(allocate(&attachment("b", "blue", "web"), "blue"), PATIENCE).await?;
    site.hook_fails("--enrolment=refuse prepare", "node local/b still uses")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_without_replicas_joins_under_a_free_name_and_leaves_when_it_is_empty()
-> Result<()> {
    let (cluster, site) = (Site::new().await?.deploy(true).await?, Site::new().await?);
    let flags = cluster.files("quorate://cluster/local")?.arguments().join(" ");
    let hook =
        |verb: &str| format!("--endpoints={} {flags} {verb} --cluster=local", cluster.endpoint(0));
    site.hook(&hook("join"))?;
    site.hook_fails(&(hook("join") + "2"), "may act only for the Kubernetes cluster local")?;
    add_node(&site, "a", "linux");
    site.hook_fails(&hook("agents"), "node a has not reached")?;
    site.hook(&hook("leave"))?;
    cluster.create_pool("blue", "10.2.0.0/24").await?;
    cluster.allocate("a", "blue", "web").await?;
    site.hook(&hook("agents"))?;
    site.hook_fails(&hook("leave"), "pods still have addresses")?;

    site.api.lock().uid += 1;
    site.hook_fails(&hook("join"), "belongs to another Kubernetes cluster")?;
    cluster.ctl_line("kubernetes forget local")?;
    site.hook(&hook("join"))?;
    site.put(REPLICAS, json!({}));
    site.hook_fails(&hook("join"), "has replicas of its own")
}
