//! `quoratectl` finds the cluster by itself.

use std::time::Duration;

use anyhow::Result;
use serde_json::json;

use super::site::{MARKER, REPLICAS, Site};

const MEMBER: &str = "quorate-2";

#[tokio::test(flavor = "multi_thread")]
async fn the_namespace_comes_from_context_flag_or_marker() -> Result<()> {
    let site = Site::new().await?;
    let _cluster = site.deploy(true).await?;
    site.expect("member list", 0, MEMBER)?;
    site.expect("--kube-context other member list", 2, "in namespace default or quorate")?;
    site.expect("--kube-context other -n ipam member list", 0, MEMBER)?;
    site.put(MARKER, json!({"data": {"namespace": "ipam"}}));
    site.expect("--kube-context other member list", 0, MEMBER)?;
    site.expect(
        "--kube-context other --endpoints 127.0.0.1:1 member list",
        2,
        "cannot be combined",
    )?;
    site.expect("--insecure member list", 2, "give --endpoints")?;
    site.put(REPLICAS, json!({"spec": {"replicas": 0}}));
    site.expect("member list", 3, "scaled to zero")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_api_server_and_failed_forwards_do_not_fail_a_command() -> Result<()> {
    let site = Site::new().await?;
    let _cluster = site.deploy(false).await?;
    site.api.lock().faults.delay = Duration::from_millis(600);
    site.expect("--timeout 60s cluster init --fresh", 0, "the cluster is initialized")?;
    site.api.lock().faults.delay = Duration::from_millis(150);
    site.api.lock().faults.failing_forwards = 6;
    site.expect("member list", 0, "cannot forward a port")?;
    site.api.lock().faults.delay = Duration::from_secs(3600);
    site.expect("--timeout 100ms member list", 3, "no answer within 100ms")
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_rights_are_named_and_a_certificate_replaces_the_secret() -> Result<()> {
    let site = Site::new().await?;
    let cluster = site.deploy(true).await?;
    site.api.lock().faults.forbidden = vec!["kube-system", "secrets"];
    site.expect("member list", 1, "read Secret ipam/quorate-admin-tls: Kubernetes answers 403")?;
    let viewer = cluster.files("quorate://viewer/v")?.arguments().join(" ");
    site.expect(&format!("{viewer} member list"), 0, MEMBER)?;
    site.api.lock().faults.forbidden = vec!["portforward"];
    site.expect("cluster status", 3, "pod/quorate-0")?;
    site.expect("cluster status", 3, "pod ipam/quorate-0: Kubernetes answers 403")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kubeconfig_from_windows_is_read_and_a_broken_one_is_named() -> Result<()> {
    let site = Site::new().await?;
    let text = std::fs::read_to_string(site.kubeconfig())?;
    std::fs::write(site.kubeconfig(), text.replace("http://", ""))?;
    site.expect("member list", 2, "does not start with https://")?;
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.into_bytes(), utf16] {
        std::fs::write(site.kubeconfig(), bytes)?;
        site.expect("member list", 2, "in namespace ipam or quorate")?;
    }
    std::fs::write(site.kubeconfig(), "clusters: [")?;
    site.expect("member list", 2, "cannot use the kubeconfig")?;
    std::fs::remove_file(site.kubeconfig())?;
    site.expect("member list", 2, "no replicas to connect to")
}
