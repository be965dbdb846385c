//! CNI plugins that misbehave on purpose, as shell scripts.

use std::os::unix::fs::PermissionsExt;

use anyhow::Result;

use crate::runtime::machine::Machine;
use crate::runtime::network::Network;
use crate::stage::Stage;

/// Fails while the file `/var/lib/cni/broken` exists. Otherwise it prints the result of the previous plugin.
const BROKEN: &str = r#"#!/bin/sh
config=$(cat)
if [ "$CNI_COMMAND" = VERSION ]; then
  echo '{"cniVersion":"1.0.0","supportedVersions":["0.3.1","0.4.0","1.0.0"]}'
elif [ -e /var/lib/cni/broken ]; then
  echo '{"cniVersion":"1.0.0","code":100,"msg":"broken on purpose"}'
  exit 1
elif [ "$CNI_COMMAND" = ADD ]; then
  previous=${config#*\"prevResult\":}
  # Prints the object up to its closing brace, since other keys may follow.
  printf '%s' "$previous" | awk 'BEGIN { RS = "^$" } { depth = 0
    for (i = 1; i <= length($0); i++) { c = substr($0, i, 1); printf "%s", c
      if (c == "{") depth++; if (c == "}" && --depth == 0) exit } }'
fi
"#;

/// The stock bridge plugin, except that a DEL does nothing and succeeds, so that the IPAM plugin is not called. The
/// interface disappears with its namespace.
const SWALLOW: &str = r#"#!/bin/sh
if [ "$CNI_COMMAND" = DEL ]; then
  cat >/dev/null
  echo "$CNI_CONTAINERID" >>/var/lib/cni/swallowed
  exit 0
fi
exec /opt/cni/bin/bridge
"#;

/// Installs the plugin `broken`, which fails until [`repair`] is called.
pub(super) fn broken(machine: &Machine) -> Result<()> {
    std::fs::write(machine.outside("/var/lib/cni/broken")?, "")?;
    install(machine, "broken", BROKEN)
}

/// Lets the plugin `broken` succeed.
pub(super) fn repair(machine: &Machine) -> Result<()> {
    Ok(std::fs::remove_file(machine.outside("/var/lib/cni/broken")?)?)
}

/// Adds a node whose network has the plugin `swallow` in place of the bridge plugin, and returns its position.
pub(super) async fn swallowing_node(stage: &mut Stage, range: &str) -> Result<usize> {
    let network = Network::bridge("pods", &[range]).through("swallow");
    let at = stage.node("node-1", &[network]).await?;
    install(&stage.at(at).machine, "swallow", SWALLOW)?;
    Ok(at)
}

/// The number of DELs that the plugin `swallow` has ignored.
pub(super) fn swallowed(machine: &Machine) -> Result<usize> {
    let file = machine.outside("/var/lib/cni/swallowed")?;
    Ok(std::fs::read_to_string(file).unwrap_or_default().lines().count())
}

fn install(machine: &Machine, name: &str, text: &str) -> Result<()> {
    let path = machine.bin().join(name);
    std::fs::write(&path, text)?;
    Ok(std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755))?)
}
