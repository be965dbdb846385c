//! The hosts and the bridge that connects them. The bridge is in the network namespace of this program, which has an
//! address on it. So packets between this program and a host never pass the link of another host.

use std::net::Ipv4Addr;
use std::path::Path;

use anyhow::{Context, Result};
use quorate_testbed::clock::Clock;
use quorate_testbed::process::in_netns;

use super::host::Host;
use super::tool;

const BRIDGE: &str = "br0";
/// The address of this program.
const SWITCH: &str = "10.77.0.254/24";
const CONFIGURE: &str = include_str!("host.sh");

/// The hosts. Dropping this removes them.
#[derive(Debug)]
pub(super) struct Network {
    pub(super) replicas: Vec<Host>,
    pub(super) clients: Vec<Host>,
}

impl Network {
    /// Creates the hosts for replicas and for clients. If `clocks` is a folder, each gets a clock whose file is there.
    pub(super) fn create(replicas: u8, clients: u8, clocks: Option<&Path>) -> Result<Network> {
        for arguments in [
            &["link", "add", BRIDGE, "type", "bridge", "stp_state", "0", "forward_delay", "0"][..],
            &["address", "add", SWITCH, "dev", BRIDGE],
            &["link", "set", BRIDGE, "up"],
        ] {
            tool::run("ip", arguments)?;
        }
        // From here on, everything is removed if anything fails.
        let mut network = Network { replicas: Vec::new(), clients: Vec::new() };
        for i in 0..replicas {
            let host = host(clocks, format!("quorate-{i}"), 1 + i, format!("v-q{i}"))?;
            network.replicas.push(host);
        }
        for i in 0..clients {
            let host = host(clocks, format!("clients-{i}"), 101 + i, format!("v-c{i}"))?;
            network.clients.push(host);
        }
        for host in network.hosts() {
            connect(host).with_context(|| format!("connecting {}", host.name()))?;
        }
        Ok(network)
    }

    fn hosts(&self) -> impl Iterator<Item = &Host> {
        self.replicas.iter().chain(&self.clients)
    }
}

fn host(clocks: Option<&Path>, name: String, number: u8, port: String) -> Result<Host> {
    let clock = clocks.map(|folder| Clock::create(folder.join(&name))).transpose()?;
    Ok(Host::new(name, Ipv4Addr::new(10, 77, 0, number), port, clock))
}

fn connect(host: &Host) -> Result<()> {
    let (name, port) = (host.name(), &host.port());
    tool::run("ip", ["netns", "add", name])?;
    let pair = ["type", "veth", "peer", "name", "eth0", "netns", name];
    tool::run("ip", [&["link", "add", port][..], &pair].concat())?;
    tool::run("ip", ["link", "set", port, "master", BRIDGE, "up"])?;
    let mut configure = in_netns(host.netns());
    configure.args(["sh", "-c", CONFIGURE]).env("ADDRESS", host.address().to_string());
    tool::finish(configure)?;
    Ok(())
}

impl Drop for Network {
    fn drop(&mut self) {
        // Some may not exist. Everything else disappears with the namespaces of the run.
        for host in self.hosts() {
            drop(tool::run("ip", ["link", "delete", &host.port()]));
            drop(tool::run("ip", ["netns", "delete", host.name()]));
        }
        drop(tool::run("ip", ["link", "delete", BRIDGE]));
    }
}
