//! The questions on the pod's interface, and what counts as an answer.
//!
//! The first question goes to all. What answers may be a switch that remembers an ended pod, or a router that answers for every
//! address. So a second question goes to that MAC address alone, for the address and for its [decoys](super::decoys).

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use std::{io, thread};

use ipnet::IpNet;
use quorate_netconf::config::probe::MainPlugin;
use quorate_proto::mac::Mac;
use rustix::net::eth;

use super::link::{Link, Socket, Switch};
use super::{ANNOUNCING, Answer, Request, Skipped, decoys, frames};

/// How long to listen after each question, in tenths of the wait. A question can be lost.
const LISTENS_FOR: [u32; 3] = [2, 3, 5];
/// Longest wait until the interface carries frames. A bridge's port mostly takes a millisecond, but much longer while many pods
/// start, and a physical card can take seconds.
const READY_WITHIN: Duration = Duration::from_secs(4);
/// Time between two looks at the interface.
const POLL: Duration = Duration::from_millis(2);
/// Most frames that are read after the time to listen is over: more than the buffer of a socket holds.
const MAX_LATE_FRAMES: usize = 4_096;
/// Most pairs of an address and a MAC address that count after one question.
const MAX_HEARD: usize = 256;

/// The node's side of a pod that shares an interface with it.
#[derive(Default)]
pub(super) struct Master {
    /// All interfaces of the node, if the configuration does not say which one it is.
    links: Vec<Link>,
    /// Only for ipvlan. It finds a pod by the target address of a packet, and a reply to a probe has none.
    socket: Option<Socket>,
}

impl Master {
    /// Must be called in the node's network namespace.
    pub(super) fn of(request: &Request) -> io::Result<Master> {
        let (master, needs_socket) = match (&request.main_plugin, request.wait) {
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
    pub(super) fn answers(&self, request: &Request) -> Vec<Answer> {
        let answer = |address: IpAddr| {
            let link = self.links.iter().find(|link| link.addresses.contains(&address))?;
            Some(Answer { address, mac: link.mac() })
        };
        request.addresses.iter().map(IpNet::addr).filter_map(answer).collect()
    }
}

/// The pod's interface while it is up.
pub(super) struct Wire<'a> {
    request: &'a Request,
    /// As it was before.
    link: Link,
    switch: Switch,
    /// One for each protocol that is heard. One for all protocols would get a frame before the kernel has looked at its VLAN.
    sockets: Vec<Socket>,
    master: Master,
}

impl<'a> Wire<'a> {
    /// Must be called in the pod's network namespace.
    pub(super) fn raise(request: &'a Request, link: Link, master: Master) -> io::Result<Wire<'a>> {
        let families = BTreeSet::from_iter(request.addresses.iter().map(|it| it.addr().is_ipv4()));
        let protocol = |is_ipv4| request.wait.map(|_| if is_ipv4 { eth::ARP } else { eth::IPV6 });
        let sockets =
            families.into_iter().map(protocol).map(Socket::open).collect::<io::Result<_>>()?;
        let switch = Switch::of(&link)?;
        if !link.is_up() {
            switch.set_up(true)?;
        }
        Ok(Wire { request, link, switch, sockets, master })
    }

    /// Leaves the interface as it was. That waits for the kernel, so `close` should close the sockets in another thread.
    pub(super) fn lower(self, close: impl FnOnce(Vec<Socket>)) {
        let Wire { link, switch, mut sockets, master, .. } = self;
        sockets.extend(master.socket);
        close(sockets);
        // macvlan and ipvlan let the kernel announce the addresses, which it does when they raise the interface.
        if !link.is_up()
            && let Err(error) = switch.set_up(false)
        {
            tracing::warn!(%error, "cannot lower the interface after the probe");
        }
    }

    /// See [`super::run`].
    pub(super) fn work(&self) -> Result<Vec<Answer>, Skipped> {
        let spare_until = Instant::now() + self.request.spare_time;
        self.wait_until_ready(spare_until.min(Instant::now() + READY_WITHIN))?;
        let Some(wait) = self.request.wait else {
            for _ in 0..2 {
                self.announce()?;
                thread::sleep(ANNOUNCING / 2);
            }
            return Ok(self.announce().map(|()| Vec::new())?);
        };
        let has_time_to_confirm = Instant::now() + wait < spare_until;
        let to_all = Vec::from_iter(self.addresses().map(|address| (address, None)));
        let heard = self.ask(&to_all, wait, |_| false)?;
        let outcome = match has_time_to_confirm {
            true => self.confirm(&heard, wait),
            false => Ok(Vec::from_iter(heard)),
        };
        match outcome {
            Ok(mut devices) if !devices.is_empty() => {
                devices.dedup_by_key(|answer| answer.address);
                Ok(devices)
            }
            // The kernel drops frames in silence then.
            _ if !self.switch.has_carrier()? => Err(self.no_carrier().into()),
            Err(skipped) if self.request.is_in_doubt => Err(skipped),
            outcome => self.announce().map_err(Skipped::from).and(outcome),
        }
    }

    fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.request.addresses.iter().map(IpNet::addr)
    }

    /// A carrier that comes late carries no frames until the kernel has marked the interface as running. That is also when it
    /// enables a bridge's port.
    fn wait_until_ready(&self, end: Instant) -> io::Result<()> {
        if self.request.main_plugin != MainPlugin::Bridge && self.switch.has_carrier()? {
            return Ok(());
        }
        while !self.switch.is_running()? {
            if Instant::now() >= end {
                return Err(self.no_carrier());
            }
            thread::sleep(POLL);
        }
        Ok(())
    }

    fn no_carrier(&self) -> io::Error {
        io::Error::other(format!("{} has no carrier", self.link.name))
    }

    /// Returns those of the answers that come from a device.
    fn confirm(&self, heard: &BTreeSet<Answer>, wait: Duration) -> Result<Vec<Answer>, Skipped> {
        if heard.is_empty() {
            return Ok(Vec::new());
        }
        let decoys_of = |answer: &Answer| {
            let asked = self.request.addresses.iter().find(|it| it.addr() == answer.address);
            asked.copied().map(decoys::of).unwrap_or_default()
        };
        let questions = heard.iter().flat_map(|answer| {
            decoys_of(answer).into_iter().chain([answer.address]).map(|it| (it, Some(answer.mac)))
        });
        let again = self.ask(&Vec::from_iter(questions), wait, |again| again.is_superset(heard))?;
        let (proxies, devices): (Vec<Answer>, _) = heard.intersection(&again).partition(|answer| {
            let decoys = decoys_of(answer);
            let is_answered = |&address| again.contains(&Answer { address, mac: answer.mac });
            !decoys.is_empty() && decoys.iter().all(is_answered)
        });
        match proxies.first() {
            Some(proxy) if devices.is_empty() => Err(Skipped::Proxy(proxy.mac)),
            _ => Ok(devices),
        }
    }

    /// Asks for each address, at one MAC address or at all of them. Repeats that until the wait is over or `is_enough`.
    fn ask(
        &self,
        questions: &[(IpAddr, Option<Mac>)],
        wait: Duration,
        is_enough: impl Fn(&BTreeSet<Answer>) -> bool,
    ) -> io::Result<BTreeSet<Answer>> {
        let (mut heard, mut asked) = (BTreeSet::new(), Ok(()));
        for tenths in LISTENS_FOR {
            // Only the last question counts, since an interface may refuse frames just after it was raised.
            asked = questions.iter().try_for_each(|(address, to)| {
                self.send(&frames::question(self.link.mac(), *address, *to))
            });
            self.listen(wait * tenths / 10, |answer| {
                if heard.len() < MAX_HEARD && questions.iter().any(|(it, _)| *it == answer.address)
                {
                    heard.insert(answer);
                }
            })?;
            if is_enough(&heard) {
                break;
            }
        }
        if heard.is_empty() { asked.map(|()| heard) } else { Ok(heard) }
    }

    /// A later plugin such as `tuning` can replace the MAC address. So an address is announced only if the kernel will announce
    /// that change too.
    fn announce(&self) -> io::Result<()> {
        for address in self.addresses() {
            match self.link.let_kernel_announce(address) {
                Ok(()) if self.request.main_plugin == MainPlugin::Other => {}
                Ok(()) => self.send(&frames::announcement(self.link.mac(), address))?,
                Err(error) => tracing::debug!(%address, %error, "the address is not announced"),
            }
        }
        Ok(())
    }

    fn send(&self, frame: &[u8]) -> io::Result<()> {
        self.sockets.iter().take(1).try_for_each(|socket| socket.send(&self.link, frame))
    }

    /// Passes on each sign of an address in use, until the time is over.
    fn listen(&self, time: Duration, mut hear: impl FnMut(Answer)) -> io::Result<()> {
        let (end, mut late_frames) = (Instant::now() + time, 0);
        while late_frames < MAX_LATE_FRAMES {
            // On a busy node this thread may not have run at all, so what has arrived meanwhile is still read.
            let left = end.saturating_duration_since(Instant::now());
            if Socket::wait_for_any(self.master.socket.iter().chain(&self.sockets), left)? {
                self.read_frames().for_each(&mut hear);
                late_frames += usize::from(left.is_zero());
            } else if left.is_zero() {
                break;
            }
        }
        Ok(())
    }

    /// Reads one frame of each socket.
    fn read_frames(&self) -> impl Iterator<Item = Answer> {
        let (own, master) = (&self.link, &self.master);
        // The MAC address also finds the replies for an ipvlan whose master is in the pod.
        let in_pod = self
            .sockets
            .iter()
            .filter_map(Socket::receive)
            .filter(|(at, it)| *at == own.index() || it.destination == own.mac());
        let on_node = master.socket.as_ref().and_then(Socket::receive).filter(|(at, it)| {
            it.destination == own.mac() && master.links.iter().any(|link| link.index() == *at)
        });
        // A switch can remember the pod's own MAC address from its predecessor. But under ipvlan, all pods of the node have it.
        let is_shared = matches!(self.request.main_plugin, MainPlugin::Ipvlan { .. });
        let heard = in_pod
            .chain(on_node)
            .filter(move |(at, it)| it.sender != own.mac() || is_shared || *at != own.index());
        heard.map(|(_, it)| Answer { address: it.address, mac: it.sender })
    }
}
