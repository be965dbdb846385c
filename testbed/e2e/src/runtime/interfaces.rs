//! The addresses that containers really have: those of the interfaces in all network namespaces of a machine, except
//! the machine's own. They come from the kernel, and not from a runtime.

use std::net::IpAddr;

use anyhow::{Context, Result};
use serde::Deserialize;
use serde_json::Value;

use super::machine::Machine;

/// Lists the addresses in each namespace. Runtimes mount a namespace, or only a process keeps it. A namespace that
/// disappears meanwhile is skipped.
const LOOK: &str = r#"
seen=" $(stat -L -c %i /proc/self/ns/net) "
for netns in /run/netns/* /proc/[0-9]*/ns/net; do
  inode=$(stat -L -c %i "$netns" 2>/dev/null) || continue
  case "$seen" in *" $inode "*) continue ;; esac
  addresses=$(nsenter --net="$netns" ip -j address show 2>/dev/null) || continue
  seen="$seen$inode "
  echo "$inode $netns $addresses" | tr -d '\n'
  echo
done
"#;

/// An address on an interface in a container.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Real {
    /// The address.
    pub(crate) address: IpAddr,
    /// The name of the interface in the container.
    pub(crate) ifname: String,
    /// The inode of the network namespace.
    pub(crate) netns: u64,
    /// The path of the namespace.
    pub(crate) path: String,
    /// The name of the machine.
    pub(crate) machine: String,
}

#[derive(Deserialize)]
struct Link {
    ifname: String,
    #[serde(default)]
    addr_info: Vec<Address>,
}

#[derive(Deserialize)]
struct Address {
    local: IpAddr,
    scope: String,
}

/// All addresses of containers on a machine, without link-local and loopback addresses.
///
/// # Errors
/// The machine is off, or the output of `ip` cannot be parsed.
pub(crate) fn addresses(machine: &Machine) -> Result<Vec<Real>> {
    let mut all = Vec::new();
    for line in machine.output("sh", &["-c", LOOK])?.lines() {
        let mut words = line.splitn(3, ' ');
        let (inode, path, links) = (words.next(), words.next(), words.next());
        let netns = inode.and_then(|inode| inode.parse().ok()).context("no inode")?;
        // Some versions of `ip` print empty objects between the links. Those are skipped.
        let links: Vec<Value> = serde_json::from_str(links.context("no links")?)
            .with_context(|| format!("ip on {}: {line}", machine.name()))?;
        for link in links {
            let Ok(link) = serde_json::from_value::<Link>(link) else { continue };
            for address in link.addr_info.into_iter().filter(|address| address.scope == "global") {
                all.push(Real {
                    address: address.local,
                    ifname: link.ifname.clone(),
                    netns,
                    path: path.unwrap_or_default().to_owned(),
                    machine: machine.name().to_owned(),
                });
            }
        }
    }
    Ok(all)
}
