//! The chart's admission policy tells the plugin what KubeVirt knows about a launcher pod.

use anyhow::{Context, Result, ensure};
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::kubernetes::real::ApiServer;
use quorate_testbed::wait::until;
use serde_json::{Value, json};

const NETWORKS: &str = "k8s.v1.cni.cncf.io/networks";
const NAME: &str = "payments-ledger-postgres-primary-production-a";

/// The `cni-args` of each network of a launcher pod, as the API server would store it.
async fn arguments(api: &ApiServer, label: &str, chosen: Option<&str>) -> Result<Vec<Value>> {
    let networks = r#"[{"name":"blue","namespace":"default","interface":"pod16477688c0e"},{"name":"red","namespace":"default","mac":"02:00:00:00:00:01","interface":"podb1f51a511f1"}]"#;
    let mut annotations = json!({"kubevirt.io/domain": NAME, NETWORKS: networks});
    if let Some(chosen) = chosen {
        annotations["network.kubevirt.io/addresses"] = json!(chosen);
    }
    let metadata = json!({"generateName": format!("virt-launcher-{NAME}-"), "annotations": annotations,
        "labels": {"kubevirt.io": "virt-launcher", "vm.kubevirt.io/name": NAME, label: "7"}});
    let pod = json!({"metadata": metadata, "spec": {"containers": [{"name": "compute", "image": "launcher"}]}});
    let stored = api.send("POST", "/api/v1/namespaces/default/pods?dryRun=All", &pod).await?;
    let text = stored["metadata"]["annotations"][NETWORKS].as_str().context("no networks")?;
    let all: Vec<Value> = serde_json::from_str(text)?;
    Ok(all.into_iter().map(|mut it| it["cni-args"].take()).collect())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn each_network_learns_the_whole_name_and_only_a_start_has_addresses() -> Result<()> {
    let api = ApiServer::start().await?;
    api.kubectl("create serviceaccount default")?;
    api.install_vm_policy()?;
    let start =
        |chosen: &str| vec![json!({"identity": NAME, "vmStart": true, "vmAddresses": chosen}); 2];
    until("the policy", PATIENCE, async || {
        let found = arguments(&api, "app", None).await?;
        ensure!(found == start(""), "{found:?}");
        Ok(())
    })
    .await?;

    let chosen = "{\"blue\": [\"10.20.0.5\"],\n\t\"interface\":\"\\\"}";
    assert_eq!(arguments(&api, "app", Some(chosen)).await?, start(chosen));
    let target = arguments(&api, "kubevirt.io/migrationJobUID", Some(chosen)).await?;
    assert_eq!(target, vec![json!({"identity": NAME}); 2]);
    let long = "x".repeat(200_000);
    assert_eq!(arguments(&api, "app", Some(&long)).await?, start("more than 2048 characters"));
    Ok(())
}
