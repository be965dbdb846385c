//! One run of the plugin, as a container runtime starts it, recorded in the history.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use quorate_testbed::plugin::Outcome;
use serde_json::Value;
use tokio::io::AsyncWriteExt;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::sandbox::Sandbox;
use crate::checker::deployment::{LATE, NO_OUTPUT, POOL};
use crate::history::call::{Answer, Call, Refused, Unknown};
use crate::history::event::{Process, What};
use crate::history::owner::Owner;
use crate::history::record::Recorder;

/// The interface of every pod.
const IFNAME: &str = "net1";
/// Extra time before a call counts as late: on a busy machine a process waits before and after its work.
const GRACE: Duration = Duration::from_secs(5);

/// In one of so many calls, the node's agent is killed or frozen while it passes the call on.
const INTERRUPTED: u32 = 50;

/// Runs the plugin, limits the number of concurrent runs, and records them.
pub(super) struct Caller {
    pub(super) recorder: Recorder,
    pub(super) permits: Semaphore,
}

/// Parameters of a plugin call.
pub(super) struct Run<'a> {
    /// Command that starts the plugin on the node's host.
    pub(super) program: Command,
    /// `ADD` or `DEL`.
    pub(super) verb: &'static str,
    /// The sandbox that it is called for.
    pub(super) sandbox: &'a Sandbox<'a>,
    /// Network configuration for its standard input.
    pub(super) config: &'a Value,
    /// Path of the network namespace; empty in a runtime's second DEL.
    pub(super) netns: &'a str,
    /// Time limit.
    pub(super) budget: Duration,
}

impl Caller {
    /// Waits until another process may start. Dropping the permit ends the turn.
    pub(super) async fn turn(&self) -> Result<SemaphorePermit<'_>> {
        Ok(self.permits.acquire().await?)
    }

    /// Waits for a turn and makes a call as a given process of the history. `None` if the call failed.
    pub(super) async fn call(&self, process: u32, run: Run<'_>) -> Result<Option<Outcome>> {
        let _turn = self.turn().await?;
        self.call_now(process, run).await
    }

    /// Like `call`, for callers that already have a turn.
    pub(super) async fn call_now(&self, process: u32, run: Run<'_>) -> Result<Option<Outcome>> {
        let process = Process::Client(process);
        let call = run.sandbox.call(run.verb);
        let (verb, within) = (run.verb, run.budget + GRACE);
        self.recorder.record(process, What::Invoke(call));
        let (node, is_interrupted) = (run.sandbox.pod.node, rand::random_ratio(1, INTERRUPTED));
        let call = async {
            let outcome = tokio::time::timeout(within, execute(run)).await;
            Ok(self.record_end(process, verb, within, outcome.ok().transpose()?))
        };
        let interruption =
            async { if is_interrupted { node.interrupt_agent().await } else { Ok(()) } };
        let (outcome, interrupted) = tokio::join!(call, interruption);
        interrupted.and(outcome)
    }

    /// `outcome` is `None` if the call was killed for being late.
    fn record_end(
        &self,
        process: Process,
        verb: &str,
        within: Duration,
        outcome: Option<Outcome>,
    ) -> Option<Outcome> {
        let (what, outcome) = match outcome {
            None => (info(format!("{LATE}: killed after {within:?}")), None),
            Some(outcome) => interpret(verb, within, outcome),
        };
        self.recorder.record(process, what);
        outcome
    }

    /// Records a DEL that the main plugin reported as successful without calling the IPAM plugin. Some plugins do this
    /// when they do not find a file of their own.
    pub(super) fn record_swallowed(&self, process: u32, sandbox: &Sandbox<'_>) {
        let process = Process::Client(process);
        self.recorder.record(process, What::Invoke(sandbox.call("DEL")));
        let refused = Refused {
            f: "plugin".to_owned(),
            reason: "SWALLOWED".to_owned(),
            decided: false,
            message: "the main plugin did not pass it on".to_owned(),
        };
        self.recorder.record(process, What::Fail(refused));
    }
}

impl Sandbox<'_> {
    /// The history's entry for a plugin call for this sandbox.
    fn call(&self, verb: &str) -> Call {
        Call::Plugin {
            verb: verb.to_owned(),
            owner: Owner::new(&self.pod.node.name, POOL, &self.id, IFNAME),
            pod: self.pod.name.to_owned(),
        }
    }
}

fn info(message: String) -> What {
    What::Info(Unknown { f: "plugin".to_owned(), message })
}

/// Converts the output of a call to its outcome in the history. After an error the outcome is unknown, because one of
/// the plugin's attempts may have taken effect.
fn interpret(verb: &str, within: Duration, outcome: Outcome) -> (What, Option<Outcome>) {
    let output: String = outcome.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    let output: String = output.chars().take(300).collect();
    if outcome.elapsed > within {
        return (info(format!("{LATE}: after {:?}: {output}", outcome.elapsed)), None);
    }
    if !outcome.success {
        return match outcome.error_code() {
            Ok(_code) => (info(output), None),
            Err(error) => (info(format!("{NO_OUTPUT}: {error}")), None),
        };
    }
    let addresses = match verb {
        "ADD" => outcome.addresses(),
        _ => Ok(Vec::new()),
    };
    match addresses {
        Ok(addresses) => (What::Ok(Answer::Plugin { addresses }), Some(outcome)),
        Err(error) => (info(format!("{NO_OUTPUT}: {error}")), None),
    }
}

/// Runs the plugin. Dropping the future kills the process.
pub(super) async fn execute(run: Run<'_>) -> Result<Outcome> {
    let Run { mut program, verb, sandbox: Sandbox { id, pod }, config, netns, .. } = run;
    let pod = pod.name;
    let args = format!(
        "IgnoreUnknown=1;K8S_POD_NAMESPACE={POOL};K8S_POD_NAME={pod};\
         K8S_POD_INFRA_CONTAINER_ID={id};K8S_POD_UID={pod}"
    );
    program.env("CNI_COMMAND", verb).env("CNI_CONTAINERID", id).env("CNI_IFNAME", IFNAME);
    program.env("CNI_NETNS", netns).env("CNI_ARGS", args).env("CNI_PATH", "/opt/cni/bin");
    program.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let start = Instant::now();
    let mut command = tokio::process::Command::from(program);
    let mut child = command.kill_on_drop(true).spawn().context("cannot start the plugin")?;
    let mut stdin = child.stdin.take().context("the plugin's standard input is not a pipe")?;
    // A plugin that exits before it reads its input explains why in its output.
    drop(stdin.write_all(config.to_string().as_bytes()).await);
    drop(stdin);
    let output = child.wait_with_output().await?;
    Ok(Outcome {
        success: output.status.success(),
        stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        elapsed: start.elapsed(),
    })
}
