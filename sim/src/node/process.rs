//! The kernel and the clocks of a node, as one process of plugin or agent sees them.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ipnet::IpNet;
use parking_lot::Mutex;
use quorate_client::Options;
use quorate_proto::mac::Mac;
use quorate_proto::v1;
use quorate_shim::client::Replicas;
use quorate_shim::clock::Instant;
use quorate_shim::host::{Host, Pending};
use quorate_shim::kernel::{NetnsLocation, NetnsState};
use quorate_shim::notice::Notice;
use quorate_shim::probe;
use quorate_shim::relay::Relay;
use quorate_shim::relay::wire::Socket;
use xxhash_rust::xxh3::xxh3_64;

use super::Node;
use super::calls::{Connection, Way};
use super::containers::NETNS;
use super::plugin::PluginRun;
use super::rounds::Rounds;
use crate::event::{Attachment, Moment, Stamp};
use crate::runtime::world;

/// The clocks of nodes run this many times as fast as those of the replicas. So plugin and agent keep their real time limits
/// and pauses, and still do much in a run of a few seconds.
pub(crate) const SPEED: u32 = 5;
/// How long a machine is suspended after its snapshot, in nanoseconds: about a day, and longer than any run.
pub(crate) const SUSPENDED_NS: u64 = 100_000_000_000_000;

/// `CLOCK_BOOTTIME` of one boot.
pub(super) struct BootClock {
    began: Moment,
    offset_ns: u64,
    /// If the machine was put back to a snapshot: the time of that snapshot.
    returned_to: Option<u64>,
}

impl BootClock {
    pub(super) fn new() -> BootClock {
        BootClock { began: world::now(), offset_ns: 0, returned_to: None }
    }

    /// The clock of a machine that goes on from a snapshot.
    pub(super) fn returned_to(boot_ns: u64) -> BootClock {
        BootClock { began: world::now(), offset_ns: boot_ns, returned_to: Some(boot_ns) }
    }

    pub(super) fn suspend(&mut self) {
        self.offset_ns += SUSPENDED_NS;
    }

    /// No two readings are equal, although simulated code takes no time.
    fn read(&mut self) -> u64 {
        self.offset_ns += 1;
        (world::now() - self.began) * u64::from(SPEED) + self.offset_ns
    }
}

impl Node {
    /// Whether the plugin has given a container its addresses without the probe that its network asks for.
    pub(crate) fn has_skipped_probe(&self, container: &str) -> bool {
        self.state().unprobed.contains(container)
    }

    pub(super) fn boot_ns(&self) -> u64 {
        self.with_boot(|boot| boot.clock.read()).unwrap_or(0)
    }

    /// A stamp as the judges see it. They order the calls of a boot by their stamps, but after a return to a snapshot the
    /// boot clock shows earlier times again. This puts such calls after all earlier ones.
    ///
    /// A claim outlasts a boot, so its calls also come after those of earlier boots.
    pub(super) fn ordered(
        &self,
        stamp: Option<v1::Stamp>,
        boot_id: &str,
        of: &Attachment,
    ) -> Stamp {
        let v1::Stamp { epoch, boot_ns: mut ns } = stamp.unwrap_or_default();
        if self.with_boot(|boot| boot.clock.returned_to).flatten().is_some_and(|at| ns > at) {
            ns += 2 * SUSPENDED_NS;
        }
        if of.is_claim() {
            let boots = boot_id.rsplit('-').next().and_then(|number| number.parse().ok());
            ns += boots.unwrap_or(0) * 10 * SUSPENDED_NS;
        }
        Stamp { epoch, ns }
    }
}

/// Whether a return to a snapshot lies between two stamps as the judges see them, and has undone the first. The cluster takes
/// that one for the newer.
pub(crate) fn is_undone_before(first: Stamp, second: Stamp) -> bool {
    let (first, second) = (first.ns / SUSPENDED_NS, second.ns / SUSPENDED_NS);
    first % 10 == 1 && second == first + 1
}

/// A process on a node.
pub(super) struct Process {
    pub node: Node,
    /// Set if it is a run of the plugin.
    pub plugin: Option<PluginRun>,
    pub rounds: Mutex<Rounds>,
}

impl Process {
    pub(super) fn new(node: &Node, plugin: Option<PluginRun>) -> Arc<Process> {
        Arc::new(Process { node: node.clone(), plugin, rounds: Mutex::default() })
    }

    /// Names the node in the lines that this process logs.
    pub(super) fn span(&self) -> tracing::Span {
        tracing::error_span!(target: "quorate_shim", "node", name = self.node.name())
    }
}

impl Host for Process {
    fn now(&self) -> Instant {
        self.node.0.origin + Duration::from_nanos(world::now()) * SPEED
    }

    fn wall(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_nanos(self.boot_ns())
    }

    fn sleep_until(&self, deadline: Instant) -> Pending<'static, ()> {
        let left = world::nanos(deadline.saturating_duration_since(self.now()));
        Box::pin(world::sleep(Duration::from_nanos(left.div_ceil(SPEED.into()))))
    }

    fn machine_id(&self) -> String {
        self.node.state().machine_id.clone()
    }

    fn hardware_id(&self) -> String {
        self.node.state().hardware_id.clone()
    }

    fn boot_id(&self) -> String {
        self.node.boot_id()
    }

    fn boot_ns(&self) -> u64 {
        self.node.boot_ns()
    }

    fn netns(&self, path: &str) -> v1::Netns {
        let exists =
            path.strip_prefix(NETNS).is_some_and(|container| self.node.has_netns(container));
        let (device, inode) = if exists { (4, xxh3_64(path.as_bytes()) >> 32 | 1) } else { (0, 0) };
        v1::Netns { path: path.to_owned(), device, inode }
    }

    fn netns_state(&self, recorded: &v1::Netns) -> NetnsState {
        match recorded.path.strip_prefix(NETNS) {
            None if !recorded.path.is_empty() => NetnsState::Placeholder,
            _ if recorded.inode == 0 => NetnsState::Unknown,
            Some(container) if self.node.has_netns(container) => NetnsState::Alive,
            _ => NetnsState::Gone,
        }
    }

    fn netns_location(&self, path: &str) -> Option<NetnsLocation> {
        path.starts_with(NETNS).then_some(NetnsLocation::Folder { device: 1, inode: 1 })
    }

    fn end_with_parent(&self) -> bool {
        self.plugin.as_ref().is_some_and(PluginRun::end_with_parent)
    }

    fn probe<'a>(&'a self, request: &'a probe::Request) -> Pending<'a, Vec<probe::Answer>> {
        Box::pin(async move {
            let Some(wait) = request.wait else { return Vec::new() };
            self.sleep_until(self.now() + wait).await;
            let cluster = self.node.cluster();
            // Without a doubt, no pod's answer may hide that the cluster has assigned its address again.
            let pod = |address| {
                (request.is_in_doubt && cluster.probing_pods().contains(&address))
                    .then(Mac::default)
            };
            let answer = |address| {
                let mac = cluster.devices().get(&address).copied().or_else(|| pod(address))?;
                Some(probe::Answer { address, mac })
            };
            request.addresses.iter().map(IpNet::addr).filter_map(answer).collect()
        })
    }

    fn notify_agent(&self, notice: &Notice) {
        if notice.reason == probe::PROBE_SKIPPED {
            self.node.state().unprobed.insert(notice.container_id.clone());
        }
        if let Some(running) = self.node.agent() {
            running.agent.on_notice(notice);
        }
    }

    fn connect_to_agent(&self) -> Option<Box<dyn Socket>> {
        self.node.connect_to_relay()
    }

    fn connect(self: Arc<Self>, options: Options, relay: Option<Arc<Relay>>) -> Arc<dyn Replicas> {
        Connection::open(self, options, relay.map_or(Way::Direct, Way::Relay))
    }
}
