//! Asks the wire whether another device uses a pod's addresses, and announces them if none does
//! (docs/develop/agent.md#probes).
//!
//! This runs while the main plugin waits for the addresses. So the pod's interface exists, but has no address, and is
//! mostly down. `frames` has what is sent and read, and `link` the calls of the kernel.

mod frames;
mod link;

use std::fs::File;
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::time::{Duration, Instant};
use std::{io, thread};

use quorate_netconf::config::probe::{MainPlugin, Probe};
use quorate_proto::mac::Mac;
use rustix::net::eth;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tokio::sync::oneshot;

use self::link::{Link, Socket};
use crate::host;

/// The reason of an ADD that has succeeded without the probe that its network asks for.
pub const PROBE_SKIPPED: &str = "PROBE_SKIPPED";

/// How long to listen after each question, in tenths of the wait. A question can be lost.
const LISTENS_FOR: [u32; 3] = [2, 3, 5];
/// How long announcements take that follow no probe. They are sent at the beginning, in the middle and at the end.
pub const ANNOUNCING: Duration = Duration::from_millis(20);
/// Longest wait until a bridge's port forwards. The kernel mostly takes a millisecond, but much longer while many pods start.
const PORT_FORWARDS_WITHIN: Duration = Duration::from_secs(2);
/// Time between two looks at that port.
const POLL: Duration = Duration::from_millis(2);
/// Most frames that are read after the time to listen is over: more than the buffer of a socket holds.
const MAX_LATE_FRAMES: usize = 4_096;

/// What to do on the wire.
#[derive(Clone, Debug)]
pub struct Request {
    /// Path of the pod's network namespace.
    pub netns: String,
    /// The pod's interface.
    pub ifname: String,
    /// The addresses that it is about to get.
    pub addresses: Vec<IpAddr>,
    /// The network's settings. Without a wait, the addresses are only announced.
    pub settings: Probe,
    /// How long it can wait for the interface without exceeding the time limit of the ADD.
    pub spare_time: Duration,
}

/// A device uses an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The address.
    pub address: IpAddr,
    /// The device.
    pub mac: Mac,
}

/// Returns one answer for each address that is in use. If there is none, all addresses have been announced.
///
/// # Errors
/// If the question cannot be asked, for example because the interface does not exist yet.
pub async fn run(request: Request) -> io::Result<Vec<Answer>> {
    if let Some(host) = host::simulated() {
        return Ok(host.probe(&request).await);
    }
    let (sender, receiver) = oneshot::channel();
    // A thread of its own, because it never leaves the pod's namespace again.
    thread::Builder::new().spawn(move || drop(sender.send(enter_and_ask(&request))))?;
    receiver.await.map_err(io::Error::other)?
}

/// The node's side of a pod that shares an interface with it.
#[derive(Default)]
struct Master {
    /// All interfaces of the node, if the configuration does not say which one it is.
    links: Vec<Link>,
    /// Only for ipvlan. It finds a pod by the target address of a packet, and a reply to a probe has none.
    socket: Option<Socket>,
}

impl Master {
    fn of(settings: &Probe) -> io::Result<Master> {
        let (master, needs_socket) = match (&settings.main_plugin, settings.wait) {
            (MainPlugin::Macvlan { master }, Some(_)) => (master, false),
            (MainPlugin::Ipvlan { master }, Some(_)) => (master, true),
            _ => return Ok(Master::default()),
        };
        let mut links = Link::all()?;
        if links.iter().any(|link| link.name == *master) {
            links.retain(|link| link.name == *master);
        }
        Ok(Master {
            links,
            socket: needs_socket.then(|| Socket::open(Some(eth::ARP))).transpose()?,
        })
    }

    /// What the node would answer if it heard the pod.
    fn answer(&self, address: IpAddr) -> Option<Answer> {
        let link = self.links.iter().find(|link| link.addresses.contains(&address))?;
        Some(Answer { address, mac: link.mac() })
    }
}

fn enter_and_ask(request: &Request) -> io::Result<Vec<Answer>> {
    let master = Master::of(&request.settings)?;
    move_into_link_name_space(
        File::open(&request.netns)?.as_fd(),
        Some(LinkNameSpaceType::Network),
    )?;
    let link = Link::named(&request.ifname)?;
    let socket = Socket::open(request.settings.wait.map(|_| eth::ALL))?;
    let answers = request.addresses.iter().filter_map(|address| master.answer(*address)).collect();
    let mut wire = Wire { addresses: &request.addresses, link, socket, master, answers };
    if !wire.link.is_up() {
        wire.link.set_up(true)?;
    }
    let outcome = wire.work(request);
    let Wire { link, socket, master, answers, .. } = wire;
    // Closing a packet socket waits for the kernel, and so does lowering a link. These waits can overlap.
    thread::scope(|scope| {
        for socket in master.socket.into_iter().chain([socket]) {
            drop(thread::Builder::new().spawn_scoped(scope, || drop(socket)));
        }
        // macvlan and ipvlan let the kernel announce the addresses, which it does when they raise the interface.
        if !link.is_up()
            && let Err(error) = link.set_up(false)
        {
            tracing::warn!(%error, "cannot lower the interface after the probe");
        }
    });
    if answers.is_empty() { outcome.map(|()| answers) } else { Ok(answers) }
}

/// The pod's interface while it is up.
struct Wire<'a> {
    addresses: &'a [IpAddr],
    /// As it was before.
    link: Link,
    socket: Socket,
    master: Master,
    answers: Vec<Answer>,
}

impl Wire<'_> {
    fn work(&mut self, request: &Request) -> io::Result<()> {
        let is_ready = match request.settings.main_plugin {
            MainPlugin::Bridge => {
                self.wait_for_port(request.spare_time.min(PORT_FORWARDS_WITHIN))?
            }
            _ => true,
        };
        let Some(wait) = request.settings.wait else { return self.announce_repeatedly() };
        let mut asked = Ok(());
        for tenths in LISTENS_FOR {
            // Only the last question counts, since an interface may refuse frames just after it was raised.
            asked = self.send(frames::question);
            self.listen(wait * tenths / 10)?;
        }
        if !self.answers.is_empty() {
            return Ok(());
        }
        // The kernel drops frames in silence then.
        if !is_ready || !Link::named(&self.link.name)?.has_carrier() {
            return Err(io::Error::other(format!("{} has no carrier", self.link.name)));
        }
        asked.and_then(|()| self.send(frames::announcement))
    }

    /// Returns whether the port forwards. The kernel enables it when it marks both ends of the veth pair as running.
    fn wait_for_port(&self, time: Duration) -> io::Result<bool> {
        let end = Instant::now() + time;
        while !Link::named(&self.link.name)?.is_running() {
            if Instant::now() >= end {
                return Ok(false);
            }
            thread::sleep(POLL);
        }
        Ok(true)
    }

    fn announce_repeatedly(&self) -> io::Result<()> {
        for _ in 0..2 {
            self.send(frames::announcement)?;
            thread::sleep(ANNOUNCING / 2);
        }
        self.send(frames::announcement)
    }

    fn send(&self, frame: fn(Mac, IpAddr) -> Vec<u8>) -> io::Result<()> {
        let mut frames = self.addresses.iter().map(|address| frame(self.link.mac(), *address));
        frames.try_for_each(|frame| self.socket.send(&self.link, &frame))
    }

    /// Listens until the time is over, or every address has an answer.
    fn listen(&mut self, time: Duration) -> io::Result<()> {
        let (end, mut late_frames) = (Instant::now() + time, 0);
        while self.answers.len() < self.addresses.len() && late_frames < MAX_LATE_FRAMES {
            // On a busy node this thread may not have run at all, so what has arrived meanwhile is still read.
            let left = end.saturating_duration_since(Instant::now());
            if Socket::wait_for_any(self.master.socket.iter().chain([&self.socket]), left)? {
                self.read_frames();
                late_frames += usize::from(left.is_zero());
            } else if left.is_zero() {
                break;
            }
        }
        Ok(())
    }

    /// Reads one frame of each socket.
    fn read_frames(&mut self) {
        let (own, master) = (&self.link, &self.master);
        // The MAC address also finds the replies for an ipvlan whose master is in the pod.
        let in_pod = self
            .socket
            .receive()
            .filter(|(at, it)| *at == own.index() || it.destination == own.mac());
        let on_node = master.socket.as_ref().and_then(Socket::receive).filter(|(at, it)| {
            it.destination == own.mac() && master.links.iter().any(|link| link.index() == *at)
        });
        for (_, used) in in_pod.into_iter().chain(on_node) {
            let is_first = self.answers.iter().all(|answer| answer.address != used.address);
            if is_first && self.addresses.contains(&used.address) {
                self.answers.push(Answer { address: used.address, mac: used.sender });
            }
        }
    }
}
