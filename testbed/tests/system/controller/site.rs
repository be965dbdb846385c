//! Replicas, an API server, and controllers between them.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::kubernetes::api::{items, text};
use quorate_testbed::kubernetes::real::ApiServer;
use quorate_testbed::plugin::CLUSTER;
use quorate_testbed::process::Process;
use quorate_testbed::wait::{until, until_contains, until_true};
use quorate_testbed::{http, ports, requests};
use serde_json::{Value, json};

pub(super) struct Site {
    /// Each with the address of its HTTP server.
    pub(super) controllers: Vec<(Process, String)>,
    pub(super) api: ApiServer,
    pub(super) cluster: Cluster,
}

/// Whether `KIND/NAME` is of one of Kubernetes' own kinds.
fn is_built_in(object: &str) -> bool {
    object.starts_with("nodes") || object.starts_with("namespaces")
}

/// The path of an object such as `pools/NAME` or `nodes/NAME`, or of such a kind.
fn path(object: &str) -> String {
    let group = if is_built_in(object) { "api" } else { "apis/ipam.quorate.io" };
    format!("/{group}/v1/{object}")
}

impl Site {
    /// With one replica and one Node, `first`, and without a controller.
    pub(super) async fn start() -> Result<Site> {
        Site::with_replicas(1).await
    }

    pub(super) async fn with_replicas(replicas: usize) -> Result<Site> {
        let arguments = format!("--healing-controller={CLUSTER} --min-silence-s=5");
        Site::with_config(Config { replicas, ..Config::with_arguments(&arguments) }).await
    }

    /// Adds TLS, and lets the controller declare pools.
    pub(super) async fn with_config(mut config: Config) -> Result<Site> {
        let api = ApiServer::start().await?;
        config.arguments.push(format!("--pool-controller={CLUSTER}"));
        let cluster = Cluster::start(Config { tls: true, ..config }).await?;
        let site = Site { controllers: Vec::new(), api, cluster };
        site.create("nodes/first", json!({})).await.map(|()| site)
    }

    /// Starts one more controller, with flags that are separated by blanks.
    pub(super) fn start_controller(&mut self, flags: &str) -> Result<()> {
        let (address, cluster) = (ports::reserve()?.to_string(), &self.cluster);
        let name = format!("controller-{}", self.controllers.len());
        let files =
            cluster.authority()?.issue(&format!("quorate://controller/{CLUSTER}"), &name)?;
        let mut command = Command::new(cluster.binaries().ctl());
        command.env("KUBECONFIG", self.api.kubeconfig("controller")).args(files.arguments());
        command.args(cluster.endpoints().iter().map(|it| format!("--endpoints={it}")));
        command.args(["controller", "--cluster", CLUSTER, "--http-listen", &address]);
        command.args(flags.split_whitespace());
        let process = Process::start(command, &cluster.folder().join(name + ".log"))?;
        self.controllers.push((process, address));
        Ok(())
    }

    /// The most memory that the first controller has had, in MiB.
    pub(super) fn peak_mib(&self) -> Result<u64> {
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", self.controllers[0].0.id()))?;
        let peak =
            status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next());
        Ok(peak.context("no peak")?.parse::<u64>()? / 1_024)
    }

    /// The sum over all controllers of the series that begin like this, without `quorate_controller_`.
    pub(super) async fn metric(&self, start: &str) -> Result<f64> {
        let (start, mut sum) = (format!("quorate_controller_{start}"), 0.0);
        for (_, address) in &self.controllers {
            let (_, page) = http::get(address, "/metrics").await?;
            let values = page.lines().filter(|line| line.starts_with(&start));
            sum +=
                values.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum::<f64>();
        }
        Ok(sum)
    }

    /// Waits until the controllers have ended so many more rounds of a task.
    pub(super) async fn rounds(&self, task: &str, result: &str, count: u32) -> Result<()> {
        let series = format!("rounds_total{{task=\"{task}\",result=\"{result}\"}}");
        let before = until(&series, PATIENCE, async || self.metric(&series).await).await?;
        until_true(&series, async || Ok(self.metric(&series).await? >= before + f64::from(count)))
            .await
    }

    /// Creates a Pool or Reservation with this spec, or a Node or Namespace with these keys.
    pub(super) async fn create(&self, object: &str, keys: Value) -> Result<()> {
        let (plural, name) = object.split_once('/').context("not KIND/NAME")?;
        let kind = if plural == "pools" { "Pool" } else { "Reservation" };
        let mut body = match plural {
            _ if is_built_in(plural) => keys,
            _ => json!({"apiVersion": "ipam.quorate.io/v1", "kind": kind, "spec": keys}),
        };
        body["metadata"]["name"] = json!(name);
        self.api.send("POST", &path(plural), &body).await.map(drop)
    }

    pub(super) async fn get(&self, object: &str) -> Result<Value> {
        self.api.send("GET", &path(object), &Value::Null).await
    }

    pub(super) async fn patch(&self, object: &str, patch: Value) -> Result<()> {
        self.api.send("PATCH", &path(object), &patch).await.map(drop)
    }

    /// Does not wait for finalizers.
    pub(super) async fn delete(&self, object: &str) -> Result<()> {
        self.api.send("DELETE", &path(object), &Value::Null).await.map(drop)
    }

    /// Deletes an object, and waits until it is gone.
    pub(super) async fn remove(&self, object: &str) -> Result<()> {
        self.delete(object).await?;
        self.until_gone(object).await
    }

    pub(super) async fn until_gone(&self, object: &str) -> Result<()> {
        until_contains(": 404", async || Ok(format!("{:?}", self.get(object).await))).await
    }

    /// Waits until the condition about the present spec, written as `STATUS REASON: MESSAGE`, contains a text.
    pub(super) async fn until(&self, object: &str, part: &str) -> Result<()> {
        until_contains(part, async || {
            let now = self.get(object).await?;
            ensure!(now["status"]["observedGeneration"] == now["metadata"]["generation"], "{now}");
            let [status, reason, message] = ["status", "reason", "message"]
                .map(|key| text(&now["status"]["conditions"][0][key]));
            Ok(format!("{status} {reason}: {message}"))
        })
        .await
    }

    /// Waits until the table of `kubectl get`, with single blanks between its columns, contains a text.
    pub(super) async fn until_listed(&self, objects: &str, part: &str) -> Result<()> {
        until_contains(part, async || {
            let table = self.api.kubectl(&format!("get {objects}"))?;
            Ok(Vec::from_iter(table.split_whitespace()).join(" "))
        })
        .await
    }

    /// Requests an address for the pod `NAMESPACE/NAME` on the node `first`. Its container has its name.
    pub(super) async fn start_pod(&self, pod: &str, pool: &str) -> Result<String> {
        let (namespace, name) = pod.split_once('/').context("not NAMESPACE/NAME")?;
        let mut add = requests::allocate(&requests::attachment("first", pool, name), pool);
        add.pod = Some(requests::pod(namespace, name));
        let allocation = self.cluster.client().allocate(add, PATIENCE).await?.allocation;
        Ok(allocation.context("no allocation")?.addresses.remove(0).cidr)
    }

    pub(super) async fn end_pod(&self, name: &str, pool: &str) -> Result<()> {
        let del = requests::release(&requests::attachment("first", pool, name));
        Ok(self.cluster.client().release(del, PATIENCE).await.map(drop)?)
    }

    pub(super) async fn until_ready(&self, objects: &[&str]) -> Result<()> {
        for object in objects {
            self.until(object, "True Applied").await?;
        }
        Ok(())
    }

    /// The controllers' events, each as a line `NAME TYPE REASON: NOTE`.
    pub(super) async fn events(&self) -> Result<String> {
        let all = self.api.send("GET", "/apis/events.k8s.io/v1/events", &Value::Null).await?;
        let line = |event: &Value| {
            let [type_, reason, note] = ["type", "reason", "note"].map(|key| text(&event[key]));
            format!("{} {type_} {reason}: {note}\n", text(&event["regarding"]["name"]))
        };
        let is_ours = |event: &&Value| event["reportingController"] == "quorate-controller";
        Ok(items(&all["items"]).iter().filter(is_ours).map(line).collect())
    }

    pub(super) async fn until_event(&self, part: &str) -> Result<()> {
        until_contains(part, async || self.events().await).await
    }

    /// Waits until the output of `quoratectl`, or its error, contains a text.
    pub(super) async fn until_ctl(&self, line: &str, part: &str) -> Result<()> {
        let run = || self.cluster.ctl_line(line).unwrap_or_else(|error| error.to_string());
        until_contains(part, async || Ok(run())).await
    }
}

impl Drop for Site {
    #[expect(clippy::print_stdout, reason = "a test's output, shown if it fails")]
    fn drop(&mut self) {
        self.controllers
            .iter()
            .for_each(|(process, _)| println!("controller:\n{}", process.tail(40)));
    }
}
