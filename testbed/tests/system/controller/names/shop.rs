//! The namespace `shop`, with Services, pods and their addresses.

use anyhow::{Result, ensure};
use quorate_proto::v1;
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::kubernetes::api::{items, text};
use quorate_testbed::requests;
use quorate_testbed::wait::{until, until_contains};
use serde_json::{Value, json};

use super::super::site::Site;

pub(super) const NETWORK: &str = "ipam.quorate.io/network";
pub(super) const SELECTOR: &str = "ipam.quorate.io/selector";
pub(super) const SPACE: &str = "ipam.quorate.io/space";
/// The series that counts the controllers' writes.
pub(super) const WRITES: &str = "changes_total{change=\"slice_written\"}";

/// A pod that Kubernetes has.
pub(super) struct Pod {
    pub(super) name: String,
    pub(super) uid: String,
}

impl Pod {
    /// Its ADD for `net1` in the network `blue`.
    pub(super) fn add(&self, pools: &[&str]) -> v1::AllocateRequest {
        let attachment = requests::attachment("first", "blue", &self.uid);
        let attachment = v1::Attachment { ifname: "net1".into(), ..attachment };
        let slots =
            pools.iter().flat_map(|pool| requests::allocate(&attachment, pool).slots).collect();
        let pod = Some(v1::Pod { uid: self.uid.clone(), ..requests::pod("shop", &self.name) });
        v1::AllocateRequest { slots, pod, ..requests::allocate(&attachment, "") }
    }
}

/// A headless Service for the network `blue`.
pub(super) fn service(name: &str, selector: &str) -> Value {
    let metadata =
        json!({"name": name, "labels": {NETWORK: "blue"}, "annotations": {SELECTOR: selector}});
    json!({"metadata": metadata, "spec": {"clusterIP": "None"}})
}

/// A pod with the label `app`.
pub(super) fn pod(name: &str, app: &str) -> Value {
    let spec = json!({"nodeName": "first", "containers": [{"name": "main", "image": "main"}]});
    json!({"metadata": {"name": name, "labels": {"app": app}}, "spec": spec})
}

impl Site {
    /// With the namespace, the controller's rights for names, and the pools `v4` and `v6`.
    pub(super) async fn shop() -> Result<Site> {
        let site = Site::start().await?;
        site.cluster.create_pool("v4", "10.1.0.0/16").await?;
        site.cluster.create_pool("v6", "fd00::/64").await?;
        site.open_shop().map(|()| site)
    }

    pub(super) fn open_shop(&self) -> Result<()> {
        self.api.install("controller.enabled=true,controller.names=true")?;
        self.api.kubectl("create namespace shop")?;
        self.api.kubectl("-n shop create serviceaccount default").map(drop)
    }

    /// A request for `KIND` or `KIND/NAME` in the namespace.
    pub(super) async fn in_shop(&self, method: &str, object: &str, body: Value) -> Result<Value> {
        let group =
            if object.starts_with("endpointslices") { "apis/discovery.k8s.io" } else { "api" };
        self.api.send(method, &format!("/{group}/v1/namespaces/shop/{object}"), &body).await
    }

    pub(super) async fn create_service(&self, service: Value) -> Result<Value> {
        self.in_shop("POST", "services", service).await
    }

    pub(super) async fn create_pod(&self, pod: Value) -> Result<Pod> {
        let metadata = self.in_shop("POST", "pods", pod).await?["metadata"].take();
        Ok(Pod { name: text(&metadata["name"]).into(), uid: text(&metadata["uid"]).into() })
    }

    pub(super) async fn allocate(&self, request: v1::AllocateRequest) -> Result<()> {
        Ok(self.cluster.client().allocate(request, PATIENCE).await.map(drop)?)
    }

    /// Creates a pod, gives it addresses, and makes it ready.
    pub(super) async fn run_pod(&self, pod: Value, pools: &[&str]) -> Result<Pod> {
        let pod = self.create_pod(pod).await?;
        self.allocate(pod.add(pools)).await?;
        self.set_pod_ready(&pod.name, true).await.map(|()| pod)
    }

    pub(super) async fn set_pod_ready(&self, name: &str, is_ready: bool) -> Result<()> {
        let conditions =
            json!([{"type": "Ready", "status": if is_ready { "True" } else { "False" }}]);
        let status = json!({"phase": "Running", "podIP": "10.244.0.9", "conditions": conditions});
        self.in_shop("PATCH", &format!("pods/{name}/status"), json!({"status": status}))
            .await
            .map(drop)
    }

    pub(super) async fn remove_pod(&self, name: &str) -> Result<()> {
        self.in_shop("DELETE", &format!("pods/{name}?gracePeriodSeconds=0"), Value::Null)
            .await
            .map(drop)
    }

    pub(super) async fn slices(&self, service: &str) -> Result<Vec<Value>> {
        let named = format!("endpointslices?labelSelector=kubernetes.io/service-name%3D{service}");
        Ok(items(&self.in_shop("GET", &named, Value::Null).await?["items"]).to_vec())
    }

    /// A Service's endpoints in order, each as `HOSTNAME=ADDRESS`. One that is not ready is in brackets.
    pub(super) async fn names(&self, service: &str) -> Result<String> {
        let slices = self.slices(service).await?;
        let name = |it: &Value| {
            let name = format!("{}={}", text(&it["hostname"]), text(&it["addresses"][0]));
            if it["conditions"]["ready"] == false { format!("({name})") } else { name }
        };
        let mut all =
            Vec::from_iter(slices.iter().flat_map(|it| items(&it["endpoints"])).map(name));
        all.sort_by(|a, b| a.trim_start_matches('(').cmp(b.trim_start_matches('(')));
        Ok(all.join(" "))
    }

    pub(super) async fn until_names(&self, service: &str, expected: &str) -> Result<()> {
        let has_them = async || {
            let now = self.names(service).await?;
            ensure!(now == expected, "{service} has <{now}>");
            Ok(())
        };
        until(&format!("<{expected}>"), PATIENCE, has_them).await
    }

    /// Waits for an event of a Service that begins with `TYPE REASON`, and contains a text.
    pub(super) async fn until_notice(&self, service: &str, kind: &str, part: &str) -> Result<()> {
        let start = format!("{service} {kind}: ");
        until_contains(part, async || {
            Ok(self.events().await?.lines().filter(|it| it.starts_with(&start)).collect())
        })
        .await
    }

    /// Checks that a few rounds of the controllers, which must have a short interval, write neither slices nor events.
    pub(super) async fn assert_rest(&self) -> Result<()> {
        self.rounds("names", "ok", 4).await?;
        let written = async || anyhow::Ok((self.metric(WRITES).await?, self.events().await?));
        let before = written().await?;
        self.rounds("names", "ok", 4).await?;
        assert_eq!(written().await?, before);
        Ok(())
    }
}
