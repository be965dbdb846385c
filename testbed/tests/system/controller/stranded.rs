//! The volume of a replica is on a node that is gone.

use anyhow::{Result, ensure};
use quorate_testbed::wait::until_true;
use serde_json::{Value, json};

use super::healing::{HEALS, start};
use super::site::Site;

const OWN: &str = "/api/v1/namespaces/quorate";

/// The objects of a replica whose local volume is on this node.
async fn place(site: &Site, replica: usize, node: &str) -> Result<()> {
    let (name, claim) = (format!("quorate-{replica}"), format!("data-quorate-{replica}"));
    let (size, modes) = (json!({"storage": "1Gi"}), json!(["ReadWriteOnce"]));
    let term = json!({"matchExpressions": [{"key": "host", "operator": "In", "values": [node]}]});
    let affinity = json!({"required": {"nodeSelectorTerms": [term]}});
    for (path, name, spec) in [
        (
            "/api/v1/persistentvolumes".to_owned(),
            &name,
            json!({"capacity": size, "accessModes": modes, "local": {"path": "/data"}, "nodeAffinity": affinity}),
        ),
        (
            format!("{OWN}/persistentvolumeclaims"),
            &claim,
            json!({"volumeName": name, "accessModes": modes, "resources": {"requests": size}}),
        ),
        (
            format!("{OWN}/pods"),
            &name,
            json!({"containers": [{"name": "server", "image": "server"}]}),
        ),
    ] {
        site.api.send("POST", &path, &json!({"metadata": {"name": name}, "spec": spec})).await?;
    }
    Ok(())
}

/// Without Kubernetes' own controllers, a deleted claim keeps its finalizer.
async fn is_deleted(site: &Site, replica: usize) -> Result<bool> {
    let path = format!("{OWN}/persistentvolumeclaims/data-quorate-{replica}");
    Ok(site.api.send("GET", &path, &Value::Null).await?["metadata"]["deletionTimestamp"]
        .is_string())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn a_claim_is_deleted_only_without_its_node_and_beside_a_majority() -> Result<()> {
    let (mut site, _a, _b) = start(3).await?;
    site.api.kubectl("--namespace quorate create serviceaccount default")?;
    site.patch("nodes/b", json!({"metadata": {"labels": {"host": "b"}}})).await?;
    place(&site, 1, "gone").await?;
    place(&site, 2, "b").await?;
    site.cluster.kill(1)?;
    site.cluster.kill(2)?;
    site.start_controller(&format!("{HEALS} --interval=200ms --replace-after=300ms"))?;
    site.rounds("healing", "failed", 5).await?;
    ensure!(!is_deleted(&site, 1).await?, "it may have the only copy");

    site.cluster.restart(1)?;
    site.rounds("healing", "ok", 5).await?;
    ensure!(!is_deleted(&site, 1).await?, "that replica answers");
    ensure!(!is_deleted(&site, 2).await?, "its node may return");

    site.delete("nodes/b").await?;
    site.until_event("quorate Warning VolumeStranded: the volume of quorate-2").await?;
    until_true("the deletion", async || is_deleted(&site, 2).await).await?;
    site.until_event("quorate Warning VolumeReplaced").await?;
    until_true("the pod's end", async || {
        Ok(site.api.kubectl("-n quorate get pods -o name")?.trim() == "pod/quorate-1")
    })
    .await
}
