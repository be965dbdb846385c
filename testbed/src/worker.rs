//! A worker node as it is deployed: an agent that installs the plugin, and containers that keep running.

use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use quorate_client::Endpoint;
use serde_json::Value;

use crate::cluster::{Cluster, PATIENCE};
use crate::http;
use crate::plugin::{CLUSTER, Node, Plugin};
use crate::ports;
use crate::process::Process;
use crate::wait::{until, until_true};

/// A node that was set up by its agent alone.
pub struct Worker {
    /// The agent.
    pub agent: Process,
    /// The address of the agent's HTTP server.
    pub http: String,
    /// The files of the node.
    pub node: Node,
    /// The plugin that the agent installed, for a network of one range.
    pub plugin: Plugin,
    name: String,
    flags: Vec<String>,
}

impl Worker {
    /// Starts the agent, and waits until the node is ready and has pinned the incarnation of its cluster.
    ///
    /// # Errors
    /// That takes longer than [`PATIENCE`].
    pub async fn start(cluster: &Cluster, name: &str, range: &str) -> Result<Worker> {
        let flags = ["--no-reconcile", "--refresh-interval=200ms", "--reconcile-interval=500ms"];
        Worker::start_with(cluster, name, range, flags.map(String::from).into()).await
    }

    /// The same with other flags for the agent. It has no container runtime unless they name one.
    ///
    /// # Errors
    /// As [`Worker::start`].
    pub async fn start_with(
        cluster: &Cluster,
        name: &str,
        range: &str,
        flags: Vec<String>,
    ) -> Result<Worker> {
        let site = Worker::spawn(cluster, name, range, flags)?;
        until("the node to be ready", PATIENCE, async || ready(&site.http).await).await?;
        until_true("the agent to pin the incarnation", async || Ok(!site.pinned()?.is_empty()))
            .await?;
        Ok(site)
    }

    /// Only starts the agent. With `--token-file=`, it has no certificate unless the flags name one.
    ///
    /// # Errors
    /// The file system refuses.
    pub fn spawn(cluster: &Cluster, name: &str, range: &str, flags: Vec<String>) -> Result<Worker> {
        // Only the folder is used: the agent has to write the node file itself.
        let node = cluster.node(name)?;
        std::fs::remove_file(node.node_file())?;
        let (agent, http) = run(cluster, name, &node, &cluster.endpoints(), &flags)?;
        let plugin = node.plugin(node.folder().join("bin/quorate"), "blue", range)?;
        Ok(Worker { agent, http, node, plugin, name: name.to_owned(), flags })
    }

    /// Restarts the agent with these endpoints.
    ///
    /// # Errors
    /// The node is not ready within [`PATIENCE`].
    pub async fn restart(&mut self, cluster: &Cluster, endpoints: &[Endpoint]) -> Result<()> {
        self.agent.kill()?;
        (self.agent, self.http) = run(cluster, &self.name, &self.node, endpoints, &self.flags)?;
        until("the node to be ready", PATIENCE, async || ready(&self.http).await).await
    }

    /// Gives the node another name, which the agent takes when it is restarted.
    pub fn rename(&mut self, name: &str) {
        name.clone_into(&mut self.name);
    }

    /// The incarnation in the node file; empty if none is pinned.
    ///
    /// # Errors
    /// The node file cannot be read.
    pub fn pinned(&self) -> Result<String> {
        let file: Value = serde_json::from_slice(&std::fs::read(self.node.node_file())?)?;
        Ok(file["incarnation"].as_str().context("no incarnation")?.to_owned())
    }

    /// Waits until the agent has delivered all spooled releases.
    ///
    /// # Errors
    /// That takes longer than [`PATIENCE`].
    pub async fn empty_spool(&self) -> Result<()> {
        self.wait_for_files("spool", 0).await
    }

    /// Waits until a folder of the plugin's state has that many files.
    ///
    /// # Errors
    /// That takes longer than [`PATIENCE`].
    pub async fn wait_for_files(&self, folder: &str, count: usize) -> Result<()> {
        until(&format!("{count} files in {folder}"), PATIENCE, async || {
            let files = self.node.files(folder)?;
            ensure!(files.len() == count, "{files:?}");
            anyhow::Ok(())
        })
        .await
    }

    /// The value of a metric of the agent.
    ///
    /// # Errors
    /// There is no metric with that name.
    pub async fn metric(&self, series: &str) -> Result<f64> {
        let (_, text) = http::get(&self.http, "/metrics").await?;
        let prefix = format!("quorate_agent_{series} ");
        let value = text.lines().find_map(|line| line.strip_prefix(&prefix));
        Ok(value.with_context(|| format!("no {series} in {text}"))?.trim().parse()?)
    }
}

fn run(
    cluster: &Cluster,
    name: &str,
    node: &Node,
    endpoints: &[Endpoint],
    flags: &[String],
) -> Result<(Process, String)> {
    let http = ports::reserve()?.to_string();
    let mut command = cluster.binaries().agent(node.folder())?;
    command.args(["run", "--cluster", CLUSTER, "--node-name", name]).args(flags);
    command.args(["--http-listen", &http]).env("QUORATE_AGENT_DELIVER_INTERVAL", "500ms");
    // A variable, because the agent of the released build does not have the flag.
    command.env("QUORATE_AGENT_STATUS_INTERVAL", "200ms");
    command.arg("--plugin").arg(cluster.binaries().plugin());
    for endpoint in endpoints {
        command.args(["--endpoint", &endpoint.to_string()]);
    }
    let enrols = flags.iter().any(|flag| flag.starts_with("--token-file="));
    match cluster.files(&format!("quorate://node/{name}")) {
        Ok(files) if enrols => command.arg("--tls-ca").arg(files.ca),
        Ok(files) => command.args(files.arguments()),
        Err(_without_tls) => command.arg("--insecure"),
    };
    Ok((Process::start(command, &node.folder().join("agent.log"))?, http))
}

async fn ready(http: &str) -> Result<()> {
    let (code, text) = http::get(http, "/readyz").await?;
    ensure!(code == 200, "{text}");
    Ok(())
}

/// A network namespace, which a sleeping process keeps.
pub struct Namespace(Child);

impl Namespace {
    /// Creates a network namespace.
    ///
    /// # Errors
    /// This user may not create one.
    pub fn create() -> Result<Namespace> {
        let mut command = Command::new("unshare");
        // It prints a line once it is inside the namespace.
        command.args(["--net", "--map-root-user", "sh", "-c", "echo inside && exec sleep 3600"]);
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
        let stdout = child.stdout.take().context("the output is not piped")?;
        let mut line = String::new();
        std::io::BufRead::read_line(&mut std::io::BufReader::new(stdout), &mut line)?;
        ensure!(line == "inside\n", "{line:?}");
        Ok(Namespace(child))
    }

    /// Runs `ip` in the namespace with these words, and returns its output.
    ///
    /// # Errors
    /// It fails.
    pub fn ip(&self, words: &str) -> Result<String> {
        let mut command = Command::new("nsenter");
        crate::process::output_of(
            command.arg(format!("--net={}", self.path())).arg("ip").args(words.split(' ')),
        )
    }

    /// The path of the namespace.
    pub fn path(&self) -> String {
        format!("/proc/{}/ns/net", self.0.id())
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // If this fails, the process is gone already.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}
