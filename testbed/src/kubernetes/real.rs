//! A real API server on loopback, with the CRDs and the roles of the chart. Nothing else of Kubernetes runs.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::cluster::PATIENCE;
use crate::process::{Process, output_of};
use crate::wait::until;
use crate::{http, ports};
use anyhow::{Result, ensure};
use serde_json::{Value, json};

/// Each user's token is its name here.
const USERS: &str = "admin,admin,1,system:masters\n\
                     controller,system:serviceaccount:quorate:quorate-controller,2\n";

/// It ends when it is dropped.
pub struct ApiServer {
    /// The process of `kube-apiserver`.
    pub process: Process,
    _others: [Process; 2],
    /// The address of `kubectl proxy`, which is much cheaper to ask than `kubectl`.
    proxy: String,
    folder: tempfile::TempDir,
}

/// The API that has MutatingAdmissionPolicies in this release of Kubernetes.
const POLICIES: &str = "admissionregistration.k8s.io/v1beta1";

impl ApiServer {
    /// Starts it, and waits until it has the CRDs.
    pub async fn start() -> Result<ApiServer> {
        let folder = tempfile::tempdir()?;
        let (store, peers, api, proxy) =
            (ports::reserve()?, ports::reserve()?, ports::reserve()?, ports::reserve()?);
        let key = rcgen::KeyPair::generate()?;
        let files =
            [("users", USERS.into()), ("key", key.serialize_pem()), ("pub", key.public_key_pem())];
        files.iter().try_for_each(|(name, text)| fs::write(folder.path().join(name), text))?;
        for user in ["admin", "controller"] {
            let cluster =
                json!({"server": format!("https://{api}"), "insecure-skip-tls-verify": true});
            let config = json!({
                "apiVersion": "v1", "kind": "Config", "current-context": "c",
                "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
                "clusters": [{"name": "c", "cluster": cluster}],
                "users": [{"name": "u", "user": {"token": user}}],
            });
            fs::write(folder.path().join(user), config.to_string())?;
        }
        let start = |program: &str, arguments: String| {
            let mut command = Command::new(program);
            command
                .args(arguments.split_whitespace())
                .current_dir(folder.path())
                .env("HOME", folder.path());
            Process::start(command, &folder.path().join(format!("{program}.log")))
        };
        let etcd = format!(
            "--unsafe-no-fsync --listen-client-urls=http://{store} --advertise-client-urls=http://{store} \
             --listen-peer-urls=http://{peers}"
        );
        let arguments = format!(
            "--etcd-servers=http://{store} --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --secure-port={} \
             --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/24 --cert-dir=. --token-auth-file=users \
             --authorization-mode=RBAC --service-account-key-file=pub --service-account-signing-key-file=key \
             --service-account-issuer=https://kubernetes.default.svc --feature-gates=MutatingAdmissionPolicy=true \
             --runtime-config={POLICIES}=true",
            api.port()
        );
        let proxying = format!("--kubeconfig=admin proxy --port={}", proxy.port());
        let _others = [start("etcd", etcd)?, start("kubectl", proxying)?];
        let process = start("kube-apiserver", arguments)?;
        let server = ApiServer { process, _others, proxy: proxy.to_string(), folder };
        let is_up = async || server.send("GET", "/readyz", &Value::Null).await;
        until("the API server", PATIENCE * 4, is_up)
            .await
            .map_err(|why| why.context(server.process.tail(9)))?;
        server
            .send("POST", "/api/v1/namespaces", &json!({"metadata": {"name": "quorate"}}))
            .await?;
        server.install("controller.enabled=true").map(|()| server)
    }

    /// Applies the controller's objects as the chart makes them with these values, which are separated by commas.
    pub fn install(&self, values: &str) -> Result<()> {
        self.apply_template(&format!("--set {values} -s templates/controller.yaml"))?;
        self.kubectl("wait --for condition=Established crd --all").map(drop)
    }

    /// Applies the chart's admission policy for virtual machines.
    pub fn install_vm_policy(&self) -> Result<()> {
        self.apply_template(&format!(
            "-a {POLICIES}/MutatingAdmissionPolicy -s templates/vm-policy.yaml"
        ))
    }

    /// Applies what `helm template` prints with these arguments, which are separated by blanks.
    pub fn apply_template(&self, arguments: &str) -> Result<()> {
        let chart = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/chart");
        let mut helm = Command::new("helm");
        helm.args(["template", "-n", "quorate"]).args(arguments.split(' ')).arg(chart);
        self.apply(&output_of(&mut helm)?).map(drop)
    }

    /// The kubeconfig of `admin` or `controller`.
    pub fn kubeconfig(&self, user: &str) -> PathBuf {
        self.folder.path().join(user)
    }

    /// An address at which it answers over plain HTTP, as to `admin`.
    pub fn proxy(&self) -> &str {
        &self.proxy
    }

    /// Runs `kubectl` with arguments that are separated by blanks.
    pub fn kubectl(&self, line: &str) -> Result<String> {
        let mut command = Command::new("kubectl");
        command.arg("--kubeconfig=admin").args(line.split(' '));
        output_of(command.current_dir(self.folder.path()).env("HOME", self.folder.path()))
    }

    /// Runs `kubectl apply`.
    pub fn apply(&self, manifests: &str) -> Result<String> {
        fs::write(self.folder.path().join("applied.yaml"), manifests)?;
        self.kubectl("apply -f applied.yaml")
    }

    /// Returns the answer, or null if it is not JSON. `PATCH` is a merge patch.
    pub async fn send(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        let kind = if method == "PATCH" { "merge-patch+json" } else { "json" };
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let request = http::request(method, &self.proxy, path)?;
        let request = request.header("Content-Type", format!("application/{kind}")).body(body);
        let (code, answer) = http::send(request.timeout(PATIENCE)).await?;
        ensure!(code < 300, "{method} {path}: {code} {answer}");
        Ok(serde_json::from_str(&answer).unwrap_or_default())
    }
}
