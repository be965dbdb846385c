//! Runs the installed plugin for a claim, as a container runtime does for a sandbox.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use hyper::StatusCode;
use quorate_netconf::cni::Code;
use quorate_netconf::cni::env::BOOT_NS;
use quorate_proto::resource_claim;
use quorate_shim::clock::{Instant, timeout_at};
use serde_json::{Map, Value, json};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, Command};

use super::CallFailure;
use super::request::{Device, Preparation};
use crate::host;
use crate::settings::Paths;

/// Most bytes of a result: more than one with the most routes has.
const MAX_RESULT_BYTES: u64 = 1 << 20;
/// Most bytes of the plugin's log that go into the agent's.
const MAX_LOG_BYTES: u64 = 8 << 10;

/// What a plugin has printed: its result or its error. Before it prints an error, it cleans up.
pub(super) type Output = Result<Vec<u8>, CallFailure>;

/// See the module.
#[derive(Debug)]
pub(super) struct InstalledPlugin {
    program: PathBuf,
    paths: Paths,
}

impl InstalledPlugin {
    pub(super) fn new(program: &Path, paths: &Paths) -> InstalledPlugin {
        InstalledPlugin { program: program.to_owned(), paths: paths.clone() }
    }

    /// Runs an ADD whose stamp has `boot_ns`. The plugin gets `budget`, and is killed at `deadline`.
    ///
    /// # Errors
    /// If it has not run to its end. It may have left addresses then.
    pub(super) async fn add(
        &self,
        request: &Preparation,
        ipam: &Map<String, Value>,
        boot_ns: u64,
        budget: Duration,
        deadline: Instant,
    ) -> Result<Output, CallFailure> {
        let requested: Vec<String> =
            request.requested.iter().map(|(ip, _)| ip.to_string()).collect();
        let pod = request.pod.clone().unwrap_or_default();
        let args = format!(
            "K8S_POD_NAMESPACE={};K8S_POD_NAME={};K8S_POD_UID={};IP={}",
            pod.namespace,
            pod.name,
            pod.uid,
            requested.join(",")
        );
        let mut command = self.command("ADD", &request.device, boot_ns);
        command.env("CNI_NETNS", resource_claim::mark(&request.claim_name)).env("CNI_ARGS", args);
        run(
            command,
            &self.network(&request.profile, ipam.clone(), "addTimeoutMs", budget),
            deadline,
        )
        .await
    }

    /// Runs a DEL whose stamp has `boot_ns`. It succeeds once the cluster or the spool has the release.
    pub(super) async fn del(
        &self,
        device: &Device,
        network: &str,
        boot_ns: u64,
        budget: Duration,
        deadline: Instant,
    ) -> Result<(), CallFailure> {
        let network = self.network(network, Map::new(), "delTimeoutMs", budget);
        run(self.command("DEL", device, boot_ns), &network, deadline).await?.map(drop)
    }

    fn command(&self, verb: &str, device: &Device, boot_ns: u64) -> Command {
        let mut command = Command::new(&self.program);
        command.env_clear().env("CNI_COMMAND", verb).current_dir("/");
        command.env("CNI_CONTAINERID", &device.claim_uid).env("CNI_IFNAME", &device.ifname);
        // A DEL can outlive a killed agent. Its own clock could then put it after the calls of the next agent.
        command.env(BOOT_NS, boot_ns.to_string());
        command
    }

    fn network(
        &self,
        name: &str,
        mut ipam: Map<String, Value>,
        limit: &str,
        budget: Duration,
    ) -> Value {
        // The plugin ignores the case of keys.
        ipam.retain(|key, _| !key.eq_ignore_ascii_case(limit));
        ipam.insert(limit.to_owned(), u64::try_from(budget.as_millis()).unwrap_or(u64::MAX).into());
        ipam.insert("nodeFile".to_owned(), self.paths.node_file.to_string_lossy().into());
        ipam.insert("stateDir".to_owned(), self.paths.state_dir.to_string_lossy().into());
        json!({"cniVersion": "1.1.0", "name": name, "ipam": ipam})
    }
}

async fn run(command: Command, network: &Value, deadline: Instant) -> Result<Output, CallFailure> {
    let broken = |error: io::Error| {
        let message =
            format!("cannot run the plugin: {error}. See `quorate-agent status` on the node");
        CallFailure::new(StatusCode::INTERNAL_SERVER_ERROR, message)
    };
    let Ok(stdout) = timeout_at(deadline, start(command, network)).await else {
        let message =
            "the plugin did not end in time, and was killed. Check the node for a slow disk";
        return Err(CallFailure::new(StatusCode::GATEWAY_TIMEOUT, message));
    };
    stdout.map_err(broken)
}

async fn start(mut command: Command, network: &Value) -> io::Result<Output> {
    if let Some(host) = host::simulated() {
        return match host.run_plugin(command.as_std(), network.to_string()).await? {
            Ok(result) => Ok(Ok(result)),
            Err(error) => failure(&error).map(Err).ok_or(io::ErrorKind::InvalidData.into()),
        };
    }
    // The next call has a later stamp, so it need not wait until a killed plugin has ended.
    command.kill_on_drop(true).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    exchange(&mut command.spawn()?, network).await
}

async fn exchange(child: &mut Child, network: &Value) -> io::Result<Output> {
    let stdin = child.stdin.take();
    let writing = async move {
        // If this fails, the plugin has ended, and its output says why.
        if let Some(mut stdin) = stdin {
            drop(stdin.write_all(network.to_string().as_bytes()).await);
        }
    };
    let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
    let ((), stdout, stderr) =
        tokio::join!(writing, read(stdout, MAX_RESULT_BYTES), read(stderr, MAX_LOG_BYTES));
    for line in String::from_utf8_lossy(&stderr?).lines() {
        tracing::info!(line, "plugin");
    }
    let (stdout, status) = (stdout?, child.wait().await?);
    if status.success() {
        return Ok(Ok(stdout));
    }
    failure(&stdout).map(Err).ok_or_else(|| io::Error::other(format!("it ended with {status}")))
}

/// The first bytes of a pipe. The rest is read too, so that the plugin never waits.
async fn read(pipe: Option<impl AsyncRead + Unpin>, most: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if let Some(mut pipe) = pipe {
        (&mut pipe).take(most).read_to_end(&mut bytes).await?;
        tokio::io::copy(&mut pipe, &mut tokio::io::sink()).await?;
    }
    Ok(bytes)
}

/// The CNI error that the plugin has printed.
fn failure(stdout: &[u8]) -> Option<CallFailure> {
    let error: Value = serde_json::from_slice(stdout).ok()?;
    let is = |code: Code| error["code"] == code.number();
    let status = if is(Code::PoolExhausted) || is(Code::AddressTaken) {
        StatusCode::CONFLICT
    } else if is(Code::InvalidConfig) || is(Code::AddressOutsidePools) {
        StatusCode::BAD_REQUEST
    } else if is(Code::TryAgain) {
        StatusCode::SERVICE_UNAVAILABLE
    } else {
        StatusCode::INTERNAL_SERVER_ERROR
    };
    Some(CallFailure::new(status, error["msg"].as_str()?))
}
