//! The scenarios. Each is a function that begins with an empty stage, and leaves nothing on it.

mod agent;
mod certificates;
mod chained;
mod deadline;
mod deployed;
mod full;
mod identities;
mod podman;
mod pods;
mod reboot;
mod runtime;
mod same_ids;
mod scripts;
mod servers;

use anyhow::{Result, ensure};
use futures::future::LocalBoxFuture;

use crate::stage::Stage;

/// How many characters of an error `kubectl get events` shows.
const SEEN_CHARS: usize = 120;

/// A scenario.
pub(crate) struct Scenario {
    /// Its name, in lower case with dashes.
    pub(crate) name: &'static str,
    /// What it tests, in one line.
    pub(crate) about: &'static str,
    /// Whether it is one of the few that test every change.
    pub(crate) quick: bool,
    /// Whether the replicas use TLS. Then the agent writes the node files.
    pub(crate) tls: bool,
    pub(crate) run: for<'a> fn(&'a mut Stage) -> LocalBoxFuture<'a, Result<()>>,
}

/// All scenarios, those without faults first.
pub(crate) fn all() -> Vec<Scenario> {
    vec![
        pods::UP_AND_DOWN,
        pods::DUAL_STACK,
        pods::THREE_INTERFACES,
        identities::STATEFUL_SET,
        identities::MIGRATION,
        identities::OPEN_CONNECTION,
        certificates::CERTIFICATES,
        servers::LEADER_KILLED,
        servers::DOWN_AT_ADD,
        servers::DOWN_AT_DEL,
        deadline::SHORT_DEADLINE,
        runtime::RUNTIME_KILLED,
        chained::CHAINED_FAILURE,
        full::POOL_FULL,
        same_ids::SAME_IDS,
        podman::PODMAN,
        agent::SWALLOWED_DEL,
        agent::BLIND_AGENT,
        agent::DRAINED_NODE,
        agent::AGENT_KILLED,
        deployed::DEPLOYED_AGENT,
        deployed::CACHED_RESULTS,
        reboot::REBOOT,
        reboot::REBOOT_LOST,
    ]
}

/// Checks that the beginning of the plugin's error in an event contains all these words.
fn error_contains(event: &str, words: &[&str]) -> Result<()> {
    let error = event.rsplit_once("failed (add): ").map_or(event, |(_, error)| error);
    let seen: String = error.chars().take(SEEN_CHARS).collect();
    for word in words {
        ensure!(seen.contains(word), "{word:?} is not at the beginning of {event:?}");
    }
    Ok(())
}
