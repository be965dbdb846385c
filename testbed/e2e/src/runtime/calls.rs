//! The calls of the plugin that run at this moment, found by their processes. They show independently of the plugin
//! whether a fault happened during a call.

use anyhow::Result;
use quorate_testbed::wait::until_true;

use super::machine::Machine;

/// The verbs of the plugin's calls that run on a machine.
///
/// # Errors
/// `/proc` cannot be read.
pub(crate) fn in_flight(machine: &Machine) -> Result<Vec<String>> {
    let mut verbs = Vec::new();
    for entry in std::fs::read_dir("/proc")? {
        let entry = entry?;
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else {
            continue;
        };
        // If it cannot be read, the process has exited.
        let comm = std::fs::read_to_string(entry.path().join("comm")).unwrap_or_default();
        if comm.trim() != "quorate" || !machine.holds(pid) {
            continue;
        }
        let environment = std::fs::read(entry.path().join("environ")).unwrap_or_default();
        let verb = environment
            .split(|byte| *byte == 0)
            .find_map(|variable| variable.strip_prefix(b"CNI_COMMAND="));
        verbs.extend(verb.map(|verb| String::from_utf8_lossy(verb).into_owned()));
    }
    Ok(verbs)
}

/// The number of running calls with that verb.
///
/// # Errors
/// `/proc` cannot be read.
pub(crate) fn count(machine: &Machine, verb: &str) -> Result<usize> {
    Ok(in_flight(machine)?.iter().filter(|other| *other == verb).count())
}

/// Waits until at least that many calls with that verb run.
///
/// # Errors
/// That takes too long.
pub(crate) async fn until_running(machine: &Machine, verb: &str, least: usize) -> Result<()> {
    until_true(&format!("{least} {verb}s to run"), async || Ok(count(machine, verb)? >= least))
        .await
}

/// Waits until no call runs.
///
/// # Errors
/// That takes too long.
pub(crate) async fn until_ended(machine: &Machine) -> Result<()> {
    until_true("the plugin's calls to end", async || Ok(in_flight(machine)?.is_empty())).await
}
