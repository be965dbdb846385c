//! ADDs through the real `macvlan`, with default settings: the first use of an address, which probes, a later use,
//! host-local, and another build.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_testbed::cluster::Cluster;
use quorate_testbed::latency::{Summary, summary};
use quorate_testbed::plugin::{Call, Node, Plugin};
use quorate_testbed::program::check_interrupted;
use quorate_testbed::worker::Namespace;
use serde::Serialize;
use serde_json::{Value, json};

use super::ways::at_each_replica;
use crate::goal::{Goal, Limit};
use crate::host_local::{HOST_LOCAL, install};
use crate::usage::time_of_children;

const MACVLAN: &str = "/usr/lib/cni/macvlan";
const RANGE: &str = "10.21.0.0/16";

/// The results.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Macvlan {
    first_use: Row,
    later_use: Row,
    host_local: Row,
    /// A later use with the build in `--before`.
    before: Option<Row>,
}

#[derive(Clone, Debug, Serialize)]
struct Row {
    add: Summary,
    /// The median, of `macvlan` and the IPAM plugin together. In a mean, one slow ADD would hide a tenth of a probe's time.
    cpu_ms: f64,
}

/// Measures so many ADDs of each kind, in turns. `None` if the plugins are not installed.
pub(super) async fn measure(
    cluster: &Cluster,
    node: &Node,
    before: Option<&Cluster>,
    calls: usize,
) -> Result<Option<Macvlan>> {
    if !Path::new(MACVLAN).is_file() {
        return Ok(None);
    }
    for cluster in before.into_iter().chain([cluster]) {
        // The next pod then gets the address of the last one.
        cluster.ctl_line(&format!("pool create wire --cidr {RANGE} --cool-down 0s"))?;
    }
    // As for this build, the agent calls the first replica.
    let others = match before {
        Some(cluster) => at_each_replica(cluster).await?,
        None => Vec::new(),
    };
    let (host, pod) = (Namespace::create()?, Namespace::create()?);
    host.ip("link add switch up type veth peer name card")?;
    host.ip("link set card up")?;
    install(HOST_LOCAL.as_ref(), node.folder())?;
    let pools =
        |node: &Node| json!({"type": "quorate", "nodeFile": node.node_file(), "pools": ["wire"]});
    let ours = network(node, "wire", pools(node))?;
    let theirs = others.first().map(|it| network(&it.node, "wire", pools(&it.node))).transpose()?;
    let peer = network(
        node,
        "peer",
        json!({"type": "host-local", "dataDir": node.folder().join("peer"), "subnet": RANGE}),
    )?;
    let start_pod = |plugin: &Plugin, container: &str, args: &str| {
        check_interrupted()?;
        let run = |command| {
            let mut enter = Command::new("nsenter");
            enter.arg(format!("--net={}", host.path()));
            let outcome = plugin.run_under(
                enter,
                Call { args, netns: &pod.path(), ..Call::new(command, container) },
            )?;
            ensure!(!outcome.stderr.contains("PROBE_SKIPPED"), "{}", outcome.stderr);
            outcome.succeeded().map(|()| outcome.elapsed)
        };
        let before = time_of_children()?;
        let times = (run("ADD")?, time_of_children()? - before);
        run("DEL").map(|_| times)
    };
    let [mut first, mut later, mut local, mut other] = [const { Vec::new() }; 4];
    for call in 0..calls {
        let address = format!("IgnoreUnknown=1;IP=10.21.{}.{}", call / 250, call % 250 + 1);
        first.push(start_pod(&ours, &format!("first-{call}"), &address)?);
        later.push(start_pod(&ours, &format!("later-{call}"), "")?);
        local.push(start_pod(&peer, &format!("local-{call}"), "")?);
        if let Some(theirs) = &theirs {
            other.push(start_pod(theirs, &format!("other-{call}"), "")?);
        }
    }
    Ok(Some(Macvlan {
        first_use: Row::of(&first),
        later_use: Row::of(&later),
        host_local: Row::of(&local),
        before: theirs.map(|_| Row::of(&other)),
    }))
}

/// A network of `macvlan` on a node, whose IPAM plugin is installed there.
fn network(node: &Node, name: &str, ipam: Value) -> Result<Plugin> {
    let config = json!({"cniVersion": "1.0.0", "name": name, "type": "macvlan", "master": "card", "ipam": ipam});
    let macvlan = install(MACVLAN.as_ref(), node.folder())?;
    Plugin::new(macvlan, node.folder().join(format!("{name}.json")), &config)
}

impl Row {
    /// Each ADD has its time, and its processor time.
    fn of(adds: &[(Duration, Duration)]) -> Row {
        let cpu_ms = summary(adds.iter().map(|(_, cpu)| *cpu)).p50_ms;
        Row { add: summary(adds.iter().map(|(time, _)| *time)), cpu_ms }
    }
}

impl Macvlan {
    pub(super) fn goals(&self) -> [Goal; 2] {
        let Macvlan { first_use, later_use, .. } = self;
        let cpu_ms = first_use.cpu_ms - later_use.cpu_ms;
        [
            Goal::new(
                "the first use of an address, p50 in ms",
                first_use.add.p50_ms,
                Limit::AtMost(130.0),
            ),
            Goal::new("the processor time of its probe, ms", cpu_ms, Limit::AtMost(2.0)),
        ]
    }

    pub(super) fn table(&self) -> String {
        let mut text = format!(
            "{:<24}{:>12}{:>9}{:>16}\n",
            "through macvlan", "an ADD, p50", "p99", "processor time"
        );
        let rows = [
            ("an address's first use", &self.first_use),
            ("a later use", &self.later_use),
            ("host-local", &self.host_local),
        ];
        let other = self.before.as_ref().map(|row| ("the other build", row));
        for (name, Row { add, cpu_ms }) in rows.into_iter().chain(other) {
            text += &format!("{name:<24}{:>12.2}{:>9.2}{cpu_ms:>16.2}\n", add.p50_ms, add.p99_ms);
        }
        text + "\n"
    }
}
