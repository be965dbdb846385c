//! Pools for the namespaces with some labels, ranges that may not create pools, and the role for viewers.

use anyhow::{Result, ensure};
use quorate_testbed::cluster::{Config, PATIENCE};
use quorate_testbed::plugin::Call;
use quorate_testbed::requests;
use quorate_testbed::wait::{until, until_contains};
use quorate_testbed::worker::Worker;
use serde_json::json;

use super::site::Site;
use crate::security::support::refused;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn tenants_get_only_what_the_admin_has_declared_for_them() -> Result<()> {
    let config = Config { replicas: 1, ..Config::with_arguments("--ranges-create-pools=false") };
    let mut site = Site::with_config(config).await?;
    // Its rounds are a minute apart, so that only the watches can explain what happens.
    site.start_controller("--interval=1m")?;
    pools_follow_the_labels(&site).await?;
    a_range_needs_a_pool(&site).await?;
    a_viewer_only_reads(&site)?;

    site.controllers.clear();
    site.create("namespaces/late", json!({})).await?;
    refused(site.start_pod("late/web", "tenants").await, "which the controller has not copied yet")
}

/// Waits until new pods of the namespace get addresses that begin like this.
async fn until_given(site: &Site, namespace: &str, start: &str) -> Result<()> {
    until_contains(start, async || {
        // The same pod would get its last address again.
        let name = format!("try{}x", requests::stamp().boot_ns);
        let address = site.start_pod(&format!("{namespace}/{name}"), "tenants").await?;
        site.end_pod(&name, "tenants").await.map(|()| address)
    })
    .await
}

async fn pools_follow_the_labels(site: &Site) -> Result<()> {
    let team = |name: &str| json!({"metadata": {"labels": {"team": name}}});
    site.create("namespaces/bank", team("money")).await?;
    let of_bank = json!({"cidr": "10.1.0.0/24", "group": "tenants", "namespaceSelector": {"matchLabels": {"team": "money"}}});
    site.create("pools/money", of_bank).await?;
    site.until_ready(&["pools/money"]).await?;
    site.create("pools/all", json!({"cidr": "10.2.0.0/24", "group": "tenants"})).await?;
    site.until_ready(&["pools/all"]).await?;
    let first =
        until("an address", PATIENCE, async || site.start_pod("bank/first", "tenants").await);
    assert_eq!(first.await?, "10.1.0.1/24");

    site.create("namespaces/shop", json!({})).await?;
    until_given(site, "shop", "10.2.0.").await?;
    refused(
        site.start_pod("shop/thief", "money").await,
        "for namespaces with the label team in (money)",
    )?;
    site.patch("namespaces/shop", team("money")).await?;
    until_given(site, "shop", "10.1.0.").await?;
    site.patch("namespaces/bank", team("other")).await?;
    until_given(site, "bank", "10.2.0.").await?;
    site.until_ctl("address show 10.1.0.1", "bank/first").await?;

    site.until_ctl("pool list", "namespaces with team in (money)").await?;
    site.create(
        "pools/typo",
        json!({"cidr": "10.4.0.0/24", "namespaceSelector": {"matchLabels": {"team": "mony"}}}),
    )
    .await?;
    site.until("pools/typo", "True Applied: no Namespace of this Kubernetes cluster has the label")
        .await?;
    site.create("pools/empty", json!({"cidr": "10.3.0.0/24", "namespaceSelector": {}})).await?;
    site.until("pools/empty", "False Invalid: spec.namespaceSelector").await
}

async fn a_range_needs_a_pool(site: &Site) -> Result<()> {
    let worker = Worker::start(&site.cluster, "a", "10.7.0.0/30").await?;
    let add = |pod: &str, namespace: &str, more: &str| {
        let args =
            &format!("IgnoreUnknown=1;K8S_POD_NAMESPACE={namespace};K8S_POD_NAME={pod}{more}");
        worker.plugin.run(Call { args, ..Call::new("ADD", pod) })?.addresses()
    };
    refused(add("early", "shop", ""), "ask your admin for a pool")?;
    ensure!(!site.cluster.ctl_line("pool list")?.contains("10.7.0.0"));
    site.create("pools/asked", json!({"cidr": "10.7.0.0/30"})).await?;
    site.until_ready(&["pools/asked"]).await?;
    add("secret-0", "bank", "")?;
    worker.plugin.delete("secret-0")?;
    site.cluster.ctl_line("reservation create 10.7.0.2 --note secret")?;
    for address in ["10.7.0.1", "10.7.0.2"] {
        let printed = format!("{:#}", add("web", "shop", &format!(";IP={address}")).unwrap_err());
        // The plugin's log follows its error, and is in no event.
        let event = printed.split('}').next().unwrap_or_default();
        ensure!(event.contains("request another address") && !event.contains("secret"), "{event}");
    }
    Ok(())
}

fn a_viewer_only_reads(site: &Site) -> Result<()> {
    site.api.apply_template("-s templates/viewer.yaml")?;
    site.api.kubectl("create clusterrolebinding anna --clusterrole quorate-viewer --user anna")?;
    site.api.kubectl("-n quorate create rolebinding anna --role quorate-viewer --user anna")?;
    ensure!(
        site.api
            .kubectl("--as anna get pools,reservations,undeclaredranges,quorateclusters")?
            .contains("quoratecluster.ipam.quorate.io/quorate")
    );
    site.api.kubectl(
        "--as anna -n quorate auth can-i create pods/quorate-2 --subresource portforward",
    )?;
    for line in ["delete pool money", "-n quorate get secrets"] {
        refused(site.api.kubectl(&format!("--as anna {line}")), "forbidden")?;
    }
    Ok(())
}
