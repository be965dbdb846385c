//! Network interfaces and packet sockets, in the network namespace of the calling thread.

use std::net::IpAddr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;
use std::{io, thread};

use nix::ifaddrs::getifaddrs;
use nix::libc::{
    ARPHRD_ETHER, NLM_F_ACK, NLM_F_REQUEST, NLMSG_ERROR, PACKET_OTHERHOST, RTM_GETLINK, RTM_SETLINK,
};
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::{LinkAddr, MsgFlags, recvfrom, sendto};
use quorate_proto::mac::Mac;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{
    AddressFamily, Protocol, RecvFlags, SendFlags, SocketFlags, SocketType, recv, send, socket_with,
};

use super::frames::{self, AddressInUse};

/// An Ethernet interface.
#[derive(Clone, Debug)]
pub(super) struct Link {
    pub(super) name: String,
    pub(super) addresses: Vec<IpAddr>,
    flags: InterfaceFlags,
    /// Where a packet socket sends its frames to.
    target: LinkAddr,
}

impl Link {
    /// All that use ARP.
    pub(super) fn all() -> io::Result<Vec<Link>> {
        let mut links = Vec::<Link>::new();
        // The list has the interfaces first, and then their addresses.
        for entry in getifaddrs()? {
            let Some(address) = entry.address else { continue };
            // An address with a label is listed as `eth0:label`.
            let name = entry.interface_name.split(':').next().unwrap_or_default();
            let v4 = address.as_sockaddr_in().map(|it| IpAddr::V4(it.ip()));
            let ip = v4.or(address.as_sockaddr_in6().map(|it| IpAddr::V6(it.ip())));
            if let Some(target) = address.as_link_addr().filter(|it| it.hatype() == ARPHRD_ETHER)
                && !entry.flags.contains(InterfaceFlags::IFF_NOARP)
            {
                links.push(Link {
                    name: name.to_owned(),
                    addresses: Vec::new(),
                    flags: entry.flags,
                    target: *target,
                });
            } else if let Some(link) = links.iter_mut().find(|link| link.name == name) {
                link.addresses.extend(ip);
            }
        }
        Ok(links)
    }

    /// The one with this name.
    pub(super) fn named(name: &str) -> io::Result<Link> {
        let found = Link::all()?.into_iter().find(|link| link.name == name);
        found.ok_or_else(|| {
            io::Error::other(format!("the pod has no Ethernet interface {name} that uses ARP"))
        })
    }

    pub(super) fn mac(&self) -> Mac {
        Mac(self.target.addr().unwrap_or_default())
    }

    pub(super) fn index(&self) -> usize {
        self.target.ifindex()
    }

    pub(super) fn is_up(&self) -> bool {
        self.flags.contains(InterfaceFlags::IFF_UP)
    }

    /// Makes the kernel announce the addresses of this one's family whenever the interface is raised or gets another MAC address.
    pub(super) fn let_kernel_announce(&self, address: IpAddr) -> io::Result<()> {
        let (family, setting) =
            if address.is_ipv4() { ("ipv4", "arp_notify") } else { ("ipv6", "ndisc_notify") };
        std::fs::write(format!("/proc/sys/net/{family}/conf/{}/{setting}", self.name), "1")
    }
}

/// Raises, lowers and watches one interface, by netlink. That costs much less than a list of all interfaces.
pub(super) struct Switch {
    socket: OwnedFd,
    index: u32,
}

impl Switch {
    pub(super) fn of(link: &Link) -> io::Result<Switch> {
        let index = u32::try_from(link.index()).map_err(io::Error::other)?;
        Ok(Switch { socket: open(AddressFamily::NETLINK, None)?, index })
    }

    pub(super) fn set_up(&self, is_up: bool) -> io::Result<()> {
        let changed = InterfaceFlags::IFF_UP.bits();
        let flags = if is_up { changed } else { 0 };
        self.request(RTM_SETLINK, NLM_F_ACK, [flags, changed]).map(drop)
    }

    pub(super) fn is_running(&self) -> io::Result<bool> {
        self.has(InterfaceFlags::IFF_RUNNING)
    }

    pub(super) fn has_carrier(&self) -> io::Result<bool> {
        self.has(InterfaceFlags::IFF_LOWER_UP)
    }

    fn has(&self, flag: InterfaceFlags) -> io::Result<bool> {
        Ok(self.request(RTM_GETLINK, 0, [0, 0])? & flag.bits() != 0)
    }

    /// Sends one message, and reads the one answer. If that describes the interface, returns its flags.
    fn request(&self, kind: u16, options: i32, [flags, changed]: [i32; 2]) -> io::Result<i32> {
        const LENGTH: u32 = 32;
        let options = u16::try_from(NLM_F_REQUEST | options).map_err(io::Error::other)?;
        // `nlmsghdr` without sequence number and port, and `ifinfomsg` without family and type.
        let header =
            [&LENGTH.to_ne_bytes()[..], &kind.to_ne_bytes(), &options.to_ne_bytes(), &[0; 8]];
        let link = [[0; 4], self.index.to_ne_bytes(), flags.to_ne_bytes(), changed.to_ne_bytes()];
        send(&self.socket, &[header.concat(), link.concat()].concat(), SendFlags::empty())?;
        // The kernel has answered when `send` returns, and drops what does not fit.
        let mut answer = [[0; 4]; 7];
        recv(&self.socket, answer.as_flattened_mut(), RecvFlags::empty())?;
        // After the header comes an error number, or `ifinfomsg`.
        let [_length, [a, b, ..], _sequence, _port, error, _index, flags] = answer;
        match (i32::from(u16::from_ne_bytes([a, b])), i32::from_ne_bytes(error)) {
            (NLMSG_ERROR, negated @ ..0) => {
                Err(io::Error::from_raw_os_error(negated.saturating_neg()))
            }
            _ => Ok(i32::from_ne_bytes(flags)),
        }
    }
}

/// A packet socket. It is not bound to an interface, because that takes 10 ms.
pub(super) struct Socket(OwnedFd);

impl Socket {
    /// It receives the frames of this protocol from all interfaces of the present namespace, and stays there.
    pub(super) fn open(protocol: Option<Protocol>) -> io::Result<Socket> {
        open(AddressFamily::PACKET, protocol).map(Socket)
    }

    /// Closing waits for the kernel. So all but one get a thread, and the waits overlap.
    pub(super) fn close_all(mut sockets: Vec<Socket>) {
        thread::scope(|scope| {
            let last = sockets.pop();
            for socket in sockets {
                drop(thread::Builder::new().spawn_scoped(scope, || drop(socket)));
            }
            drop(last);
        });
    }

    pub(super) fn send(&self, link: &Link, frame: &[u8]) -> io::Result<()> {
        sendto(self.0.as_raw_fd(), frame, &link.target, MsgFlags::empty())?;
        Ok(())
    }

    /// Reads one frame, if one waits. The result has the index of the interface on which it has arrived.
    pub(super) fn receive(&self) -> Option<(usize, AddressInUse)> {
        // Enough for the headers. The kernel cuts longer frames.
        let mut frame = [0; 128];
        let (length, from) = recvfrom::<LinkAddr>(self.0.as_raw_fd(), &mut frame).ok()?;
        // The kernel gives this type to a frame with the tag of another VLAN.
        let from = from.filter(|from| from.pkttype() != PACKET_OTHERHOST)?;
        Some((from.ifindex(), frames::read(frame.get(..length)?)?))
    }

    /// Waits for at most this long until one of the sockets has a frame. Returns whether one has.
    pub(super) fn wait_for_any<'a>(
        sockets: impl Iterator<Item = &'a Socket>,
        time: Duration,
    ) -> io::Result<bool> {
        let mut polled = Vec::from_iter(sockets.map(|it| PollFd::new(&it.0, PollFlags::IN)));
        match poll(&mut polled, Some(&Timespec::try_from(time).map_err(io::Error::other)?)) {
            Ok(ready) => Ok(ready > 0),
            Err(rustix::io::Errno::INTR) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}

fn open(family: AddressFamily, protocol: Option<Protocol>) -> io::Result<OwnedFd> {
    Ok(socket_with(
        family,
        SocketType::RAW,
        SocketFlags::CLOEXEC | SocketFlags::NONBLOCK,
        protocol,
    )?)
}
