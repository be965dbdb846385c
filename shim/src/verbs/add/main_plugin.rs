//! Refuses routes that the main plugin would set up wrongly.
//!
//! A route's `table` and `priority` came with CNI 1.1.0. An older main plugin ignores them, so the route can replace one of
//! the pod's first network.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use quorate_netconf::cni::env::is_identifier;
use quorate_netconf::cni::result::Route;
use quorate_netconf::cni::{Code, Failure, Version};
use quorate_netconf::config::Network;
use quorate_netconf::routes::BUILT_IN_TABLES;
use serde_json::Value;

/// How long the main plugin may take to list its versions.
const PATIENCE: Duration = Duration::from_secs(2);

/// The plugin that sets up the routes of the result.
pub(super) struct MainPlugin {
    /// The network's `type`.
    name: String,
    version: Version,
}

impl MainPlugin {
    pub(super) fn of(network: &Network) -> MainPlugin {
        let name = network.top.get("type").and_then(Value::as_str).unwrap_or_default();
        MainPlugin { name: name.to_owned(), version: network.version }
    }

    /// The main plugin is asked only if a route depends on its version.
    pub(super) fn check(&self, routes: &[Route]) -> Result<(), Failure> {
        let Some((route, key)) = routes.iter().find_map(|it| Some((it, newer_key(it)?))) else {
            return Ok(());
        };
        // A runtime finds each main plugin there. Without one, the caller sets the routes up itself.
        let Some(program) = self.program() else { return Ok(()) };
        let remedy = match self.version {
            version if version >= Version::V1_1_0 => return Ok(()),
            version if version < Version::V0_3_0 => "set cniVersion to 0.3.0 or later",
            _ if lists_version_1_1(&program) == Some(true) => return Ok(()),
            _ => "install CNI plugins 1.6.0 or later",
        };
        let dst = route.dst;
        let msg = format!(
            "the route to {dst} has a {key}, which the main plugin would ignore: {remedy}, or remove the {key}"
        );
        Err(Failure::new(Code::InvalidConfig, msg))
    }

    fn program(&self) -> Option<PathBuf> {
        let name = Some(&self.name).filter(|name| is_identifier(name))?;
        let folders = std::env::var_os("CNI_PATH")?;
        std::env::split_paths(&folders).map(|it| it.join(name)).find(|it| it.is_file())
    }
}

/// `None` if the plugin does not answer.
fn lists_version_1_1(program: &Path) -> Option<bool> {
    let mut command = Command::new(program);
    command.env("CNI_COMMAND", "VERSION").stdin(Stdio::null()).stderr(Stdio::null());
    let (mut child, started) = (command.stdout(Stdio::piped()).spawn().ok()?, Instant::now());
    while child.try_wait().ok()?.is_none() {
        if started.elapsed() > PATIENCE {
            drop(child.kill());
            return None;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    let answer: Value = serde_json::from_reader(child.stdout?).ok()?;
    Some(answer.get("supportedVersions")?.as_array()?.contains(&"1.1.0".into()))
}

/// The key without which a route would compete with those of the pod's first network.
fn newer_key(route: &Route) -> Option<&'static str> {
    if route.table.is_some_and(|table| !BUILT_IN_TABLES.contains(&table)) {
        return Some("table");
    }
    (route.dst.prefix_len() == 0 && route.priority.is_some_and(|it| it > 0)).then_some("priority")
}
