//! The one way to start an agent in a test.
//!
//! By default an agent calls the container runtime of its machine, reads its cached CNI results, and replaces its
//! plugin. A developer's machine may be a node, so these defaults are moved into a folder of the test. That is done by
//! variables: a test can still give flags, and released agents ignore the variables that they do not know.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

/// The variable with the sockets of the container runtimes.
pub const SOCKETS_VARIABLE: &str = "QUORATE_AGENT_RUNTIME_SOCKETS";
/// Where the agent looks for the kubelet, in the folder of its node.
pub const KUBELET_SOCKET: &str = "kubelet.sock";
/// Where it serves DRANET, in that folder.
pub const DRA_SOCKET: &str = "dra.sock";

/// The variables for an agent whose node is `folder`. The node has no container runtime, and no cached results.
///
/// # Errors
/// The folder for cached results cannot be created.
pub fn variables(folder: &Path) -> Result<[(&'static str, PathBuf); 8]> {
    let cache = folder.join("results");
    std::fs::create_dir_all(&cache).with_context(|| cache.display().to_string())?;
    Ok([
        (SOCKETS_VARIABLE, folder.join("no-runtime.sock")),
        ("QUORATE_AGENT_KUBELET_SOCKET", folder.join(KUBELET_SOCKET)),
        ("QUORATE_AGENT_DRA_SOCKET", folder.join(DRA_SOCKET)),
        ("QUORATE_AGENT_CNI_CACHE_DIRS", cache),
        ("QUORATE_AGENT_CNI_BIN_DIR", folder.join("bin")),
        ("QUORATE_AGENT_NODE_FILE", folder.join("node.json")),
        ("QUORATE_AGENT_HARDWARE_ID_FILE", folder.join("hardware-id")),
        ("QUORATE_AGENT_STATE_DIR", folder.join("state")),
    ])
}

/// The command of the agent `program` with the [`variables`] of `folder`. It inherits no settings from this process.
///
/// # Errors
/// As [`variables`].
pub fn command(program: &Path, folder: &Path) -> Result<Command> {
    let mut command = Command::new(program);
    let kept = |(name, _): &(std::ffi::OsString, _)| name == "PATH" || name == "QUORATE_LOG";
    command.env_clear().envs(std::env::vars_os().filter(kept)).envs(variables(folder)?);
    Ok(command)
}

/// Runs an agent's command by means of another program, such as `unshare`, with its arguments and variables.
pub fn under(mut wrapper: Command, agent: &Command) -> Command {
    let set = agent.get_envs().filter_map(|(name, value)| Some((name, value?)));
    wrapper.arg(agent.get_program()).args(agent.get_args()).env_clear().envs(set);
    wrapper
}
