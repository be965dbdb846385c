//! The scenarios. Each is a function that begins with an empty stage, and leaves nothing on it.

mod agent;
mod certificates;
mod chained;
mod changing;
mod claims;
mod deadline;
mod deployed;
mod full;
mod identities;
mod moving;
mod podman;
mod pods;
mod probes;
mod racks;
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

/// Defines [`all`]. Each row has a name, the function with its further arguments, the flags that are set, and what
/// it tests.
macro_rules! scenarios {
    ($($name:literal => $module:ident::$run:ident($($more:expr)?) $(, $flag:ident)*: $about:literal;)*) => {
        /// All scenarios, those without faults first.
        pub(crate) fn all() -> Vec<Scenario> {
            vec![$(Scenario {
                $($flag: true,)*
                ..Scenario {
                    name: $name,
                    about: $about,
                    quick: false,
                    tls: false,
                    run: |stage| Box::pin($module::$run(stage $(, $more)?)),
                }
            }),*]
        }
    };
}

scenarios! {
    "up-and-down" => pods::up_and_down(), quick:
        "20 pods on two nodes are created and removed";
    "dual-stack" => pods::dual_stack():
        "pods with an IPv4 and an IPv6 address reach each other";
    "three-interfaces" => pods::three_interfaces():
        "pods on two bridges and a macvlan network at once";
    "two-racks" => racks::two_racks():
        "one definition for two racks behind a router: pods reach each other by the gateways of their pools";
    "autoscaler" => changing::autoscaler():
        "a parent with four subnets serves twenty nodes that come and go, with the controller's defaults";
    "pool-moved" => changing::pool_moved():
        "a pool moves to another network while pods come and go, and its definition stays as it is";
    "type-changed" => moving::from_host_local(true):
        "`type` changes from host-local to quorate while pods come and go: no address is left reserved";
    "type-changed-ptp" => moving::from_host_local(false):
        "the same on two nodes, in a network that cannot probe";
    "stateful-set" => identities::stateful_set(), quick:
        "db-0 is made again ten times on two nodes, and has its address each time";
    "migration" => identities::migration(), quick:
        "no other pod gets the address of a virtual machine that migrates";
    "open-connection" => identities::open_connection():
        "what the target pod of a migration does to a TCP connection of the source";
    "foreign-owner" => probes::foreign_owner():
        "a device has the first address in both families: under macvlan, bridge and host-device, the pod gets others";
    "stale-neighbour" => probes::stale_neighbour():
        "a pod comes back on a bridge with its addresses: a neighbour learns its new MAC address at once";
    "proxy-arp" => probes::proxy_arp():
        "a router answers for every address: the pod starts, and doctor names the network";
    "busy-bridge" => probes::busy_bridge():
        "120 pods start on a bridge, 60 at a time, and every address answers: no probe misses that";
    "silent-target" => probes::silent_target():
        "the target pod of a migration neither probes nor announces";
    "certificates" => certificates::certificates(), tls:
        "each node has a certificate; with that of another node it gets no address";
    "leader-killed" => servers::leader_killed():
        "the leader is killed while it has unanswered ADDs";
    "down-at-add" => servers::down_at_add():
        "all replicas are down during an ADD: a clear error, and later success";
    "down-at-del" => servers::down_at_del(), quick:
        "all replicas are down during a DEL: sandboxes are removed, addresses are released later";
    "short-deadline" => deadline::short_deadline():
        "the CRI deadline ends before the plugin's: the DEL races with the ADD";
    "runtime-killed" => runtime::runtime_killed():
        "containerd is killed while it creates sandboxes: kubelet's next attempts succeed";
    "chained-failure" => chained::chained_failure():
        "a chained plugin fails 50 times: the pod interface has one address, and not 50";
    "pool-full" => full::pool_full():
        "a pool has no address for one more pod: the event names the pool and the remedy";
    "same-ids" => same_ids::same_ids():
        "containers with the same ids on two nodes have different addresses";
    "podman" => podman::podman():
        "a container restarts, and another one keeps its address, though neither has a pod uid";
    "swallowed-del" => agent::swallowed_del(), quick:
        "a main plugin swallows every DEL: the agent releases all addresses";
    "blind-agent" => agent::blind_agent():
        "an agent that cannot see the network namespaces releases nothing";
    "drained-node" => agent::drained_node():
        "before the agent releases most of a node's addresses at once, it observes them for a while";
    "agent-killed" => agent::agent_killed():
        "the agent is killed while it delivers the spool: no release is lost";
    "deployed-agent" => deployed::deployed_agent(), tls:
        "the agent in a pod of the DaemonSet's manifest, and its replacement while pods run";
    "cached-results" => deployed::cached_results(), tls:
        "the agent's pod finds host-local's addresses in containerd's cache, and releases them";
    "reboot" => reboot::reboot(false):
        "the node reboots without the state of its runtime: its old addresses are released";
    "reboot-lost" => reboot::reboot(true):
        "the same, and the state folder of the plugin is lost too";
    "reboot-claims" => claims::reboot():
        "a node with claims reboots: pods that return get the same addresses, and the others are released";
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
