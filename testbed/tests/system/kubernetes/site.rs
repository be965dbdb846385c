//! A scripted Kubernetes cluster, and `quoratectl` with a kubeconfig for it.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Instant;

use anyhow::{Result, ensure};
use k8s_openapi::ByteString;
use quorate_testbed::binaries::Binaries;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::kubernetes::api::{Kind, Shared};
use quorate_testbed::kubernetes::http;
use serde_json::{Map, Value, json};

/// The kind and the key of an object.
pub(crate) type Name<'a> = (Kind, &'a str);

pub(crate) const MARKER: Name<'_> = (Kind::ConfigMap, "kube-system/quorate-installation");
pub(crate) const REPLICAS: Name<'_> = (Kind::StatefulSet, "ipam/quorate");

pub(crate) struct Site {
    pub(crate) api: Shared,
    folder: tempfile::TempDir,
}

impl Site {
    /// An empty one. The current context has the namespace `ipam`, and the context `other` has none.
    pub(crate) async fn new() -> Result<Site> {
        let site = Site { api: Shared::default(), folder: tempfile::tempdir()? };
        let config = json!({
            "current-context": "ipam",
            "clusters": [{"name": "c", "cluster": {"server": http::serve(site.api.clone()).await?}}],
            "contexts": [
                {"name": "ipam", "context": {"cluster": "c", "namespace": "ipam"}},
                {"name": "other", "context": {"cluster": "c", "namespace": ""}},
            ],
        });
        fs::write(site.kubeconfig(), serde_saphyr::to_string(&config)?)?;
        Ok(site)
    }

    pub(crate) fn kubeconfig(&self) -> PathBuf {
        self.folder.path().join("config")
    }

    /// Starts replicas, as Kubernetes does between the hooks before and after an install.
    pub(crate) async fn deploy(&self, initialize: bool) -> Result<Cluster> {
        let cluster = Cluster::start(Config { tls: true, initialize, ..Config::default() }).await?;
        let pem = cluster.files("quorate://admin/admin")?.pem()?;
        let files = [("ca.crt", pem.ca()), ("tls.crt", pem.certificate()), ("tls.key", pem.key())];
        self.put_secret("quorate-admin-tls", &files);
        self.put(REPLICAS, json!({"spec": {"replicas": 3}}));
        let pods = cluster.endpoints().into_iter().map(|pod| (pod.name, pod.address));
        self.api.lock().forwards = pods.collect();
        Ok(cluster)
    }

    pub(crate) fn put(&self, (kind, key): Name<'_>, object: Value) {
        self.api.lock().put(kind, key, object);
    }

    pub(crate) fn get(&self, (kind, key): Name<'_>) -> Value {
        self.api.lock().get(kind, key).clone()
    }

    pub(crate) fn put_secret(&self, name: &str, files: &[(&str, &str)]) {
        let file = |&(file, text): &(&str, &str)| (file.to_owned(), json!(ByteString(text.into())));
        let data: Map<_, _> = files.iter().map(file).collect();
        self.put((Kind::Secret, &format!("ipam/{name}")), json!({"data": data}));
    }

    /// The text of a file in a Secret.
    pub(crate) fn file(&self, secret: &str, file: &str) -> Result<String> {
        let encoded = self.get((Kind::Secret, &format!("ipam/{secret}")))["data"][file].clone();
        Ok(String::from_utf8(serde_json::from_value::<ByteString>(encoded)?.0)?)
    }

    /// Runs `quoratectl`, which must end with this code. Returns what it printed.
    fn run(&self, arguments: &str, code: i32) -> Result<String> {
        let output = Command::new(Binaries::find()?.ctl())
            .args(arguments.split(' '))
            .env_clear()
            .env("KUBECONFIG", self.kubeconfig())
            .output()?;
        let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(output.status.code() == Some(code), "{arguments}: {}: {printed}", output.status);
        Ok(printed)
    }

    /// Runs `quoratectl`, which must end with this code and print these words.
    pub(crate) fn expect(&self, arguments: &str, code: i32, words: &str) -> Result<()> {
        let printed = self.run(arguments, code)?;
        ensure!(printed.contains(words), "{arguments}: no {words:?} in {printed}");
        Ok(())
    }

    /// Runs a hook that must succeed.
    pub(crate) fn hook(&self, hook: &str) -> Result<()> {
        self.run(&format!("hook --wait=60s {hook}"), 0).map(drop)
    }

    /// Runs a hook until it fails with these words, since an election can be another reason. It must never succeed.
    pub(crate) fn hook_fails(&self, hook: &str, words: &str) -> Result<()> {
        let started = Instant::now();
        loop {
            let printed = self.run(&format!("hook --wait=1ms {hook}"), 1)?;
            if printed.contains(words) {
                return Ok(());
            }
            ensure!(started.elapsed() < PATIENCE, "{hook}: no {words:?} in {printed}");
        }
    }
}
