//! The agent as a process on a machine, with short intervals, so that a test can wait for it. It sees the same network
//! and folders as the pod of the DaemonSet.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_client::Endpoint;
use quorate_testbed::certificates::Files;
use quorate_testbed::plugin::CLUSTER;
use quorate_testbed::wait::until;

use super::inside::Inside;
use super::machine::Machine;

/// For a start of the agent, or a few of its passes.
pub(crate) const SOON: Duration = Duration::from_secs(20);
/// The agent ignores younger attachments.
pub(crate) const MIN_AGE: Duration = Duration::from_secs(1);
/// How long the agent observes before it releases most of a node's addresses.
pub(crate) const GUARD_TIME: Duration = Duration::from_secs(8);
/// The agent serves DRANET if the machine has this file.
pub(crate) const PROFILES: &str = "/etc/quorate-profiles.yaml";
const HTTP: &str = "127.0.0.1:7602";

/// Which network namespaces of the node the agent sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Visible {
    /// All.
    All,
    /// None, as if their folder were not mounted into its container.
    None,
    /// Those that existed when it started, as if later mounts did not propagate into its container.
    Old,
}

/// A running agent.
pub(crate) struct Agent {
    process: Inside,
}

impl Agent {
    /// Starts the agent, and returns once it answers. Without a certificate it uses plain text.
    ///
    /// # Errors
    /// It exits, or does not answer; the message contains its log.
    pub(crate) async fn start(
        machine: &Machine,
        binary: &Path,
        endpoints: &[Endpoint],
        certificate: Option<&Files>,
        namespaces: Visible,
    ) -> Result<Agent> {
        let mut arguments = vec![binary.display().to_string(), "run".to_owned()];
        for (flag, value) in [
            ("--cluster", CLUSTER),
            ("--node-name", machine.name()),
            ("--plugin", &binary.with_file_name("quorate").display().to_string()),
            ("--http-listen", HTTP),
        ] {
            arguments.extend([flag.to_owned(), value.to_owned()]);
        }
        arguments.extend(short_intervals());
        arguments.extend(
            machine.outside(PROFILES)?.exists().then(|| format!("--dra-profiles={PROFILES}")),
        );
        for endpoint in endpoints {
            arguments.extend(["--endpoint".to_owned(), endpoint.to_string()]);
        }
        match certificate {
            Some(files) => arguments.extend(files.arguments()),
            None => arguments.push("--insecure".to_owned()),
        }
        let log = "agent.log";
        let process = match namespaces {
            Visible::All => machine.spawn(&arguments[0], &arguments[1..], log)?,
            Visible::Old => {
                let before = ["--mount"].map(str::to_owned).to_vec();
                machine.spawn("unshare", &[before, arguments].concat(), log)?
            }
            Visible::None => {
                let cover = r#"mount -t tmpfs none /run/netns && exec "$0" "$@""#;
                let before = ["--mount", "sh", "-c", cover].map(str::to_owned).to_vec();
                machine.spawn("unshare", &[before, arguments].concat(), log)?
            }
        };
        let mut agent = Agent { process };
        until("the agent", SOON, async || {
            agent.process.alive()?;
            metrics(machine).map(drop)
        })
        .await
        .with_context(|| agent.process.tail(20))?;
        Ok(agent)
    }

    /// Ends it with a signal, such as `KILL`.
    ///
    /// # Errors
    /// It has exited already, or does not exit.
    pub(crate) async fn end(mut self, signal: &str) -> Result<()> {
        self.process.end(signal).await
    }
}

/// Flags that set short intervals.
pub(super) fn short_intervals() -> Vec<String> {
    [
        ("--refresh-interval", "1s"),
        ("--deliver-interval", "500ms"),
        ("--reconcile-interval", "500ms"),
        ("--listings-apart", "200ms"),
        ("--min-age", &format!("{}s", MIN_AGE.as_secs())),
        ("--guard-time", &format!("{}s", GUARD_TIME.as_secs())),
    ]
    .into_iter()
    .flat_map(|(flag, value)| [flag.to_owned(), value.to_owned()])
    .collect()
}

/// Waits until the agent has reconciled the node that many times from now on.
///
/// # Errors
/// That takes too long.
pub(crate) async fn passes(machine: &Machine, count: u64) -> Result<()> {
    let before = passed(machine)?;
    until(&format!("{count} passes of the agent"), SOON, async || {
        let done = passed(machine)? - before;
        ensure!(done >= count, "{done} so far");
        anyhow::Ok(())
    })
    .await
}

/// The number of reconciliations that the agent has finished.
fn passed(machine: &Machine) -> Result<u64> {
    let metrics = metrics(machine)?;
    let of_passes = |line: &&str| line.starts_with("quorate_agent_reconciliations_total");
    let values = metrics.lines().filter(of_passes).filter_map(|line| line.rsplit(' ').next());
    values.map(|value| Ok(value.parse::<u64>()?)).sum()
}

/// Checks that the agent reports the node as ready.
///
/// # Errors
/// It does not.
pub(crate) fn ready(machine: &Machine) -> Result<()> {
    get(machine, "/readyz").map(drop)
}

fn metrics(machine: &Machine) -> Result<String> {
    get(machine, "/metrics")
}

fn get(machine: &Machine, path: &str) -> Result<String> {
    let url = format!("http://{HTTP}{path}");
    machine.output("/bin/busybox", &["wget", "-q", "-O", "-", &url])
}
