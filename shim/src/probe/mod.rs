//! Asks the wire whether another device uses a pod's addresses, and announces them if none does
//! (docs/develop/agent.md#probes).
//!
//! This runs while the main plugin waits for the addresses. So the pod's interface exists, but has no address, and is
//! mostly down.
//!
//! - `wire`: the questions, and what counts as an answer; `decoys`: how a router that answers for all is told from a device.
//! - `frames`: what is sent and read; `link`: the calls of the kernel.

mod decoys;
pub mod frames;
mod link;
mod wire;

use std::fs::File;
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::time::Duration;
use std::{io, thread};

use ipnet::IpNet;
use quorate_netconf::config::probe::MainPlugin;
use quorate_proto::mac::Mac;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tokio::sync::oneshot;

use self::link::{Link, Socket};
use self::wire::{Master, Wire};
use crate::host;

/// The reason of an ADD that has succeeded without the probe that it needed.
pub const PROBE_SKIPPED: &str = "PROBE_SKIPPED";
/// The same if a router answers for every address.
pub const PROXY_ARP: &str = "PROXY_ARP";

/// How long announcements take that follow no probe. They are sent at the beginning, in the middle and at the end.
pub const ANNOUNCING: Duration = Duration::from_millis(20);

/// What to do on the wire.
#[derive(Clone, Debug)]
pub struct Request {
    /// Path of the pod's network namespace.
    pub netns: String,
    /// The pod's interface.
    pub ifname: String,
    /// The addresses that it is about to get, with their prefix lengths.
    pub addresses: Vec<IpNet>,
    /// How long to wait for an answer. Without it, the addresses are only announced.
    pub wait: Option<Duration>,
    /// The plugin that makes the interface.
    pub main_plugin: MainPlugin,
    /// How much longer than one wait it may take, without exceeding the time limit of the ADD.
    pub spare_time: Duration,
    /// The addresses are announced only if the wire shows that they are free.
    pub is_in_doubt: bool,
}

/// A device uses an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Answer {
    /// The address.
    pub address: IpAddr,
    /// The device.
    pub mac: Mac,
}

/// Why the wire has not told whether the addresses are in use.
#[derive(Debug, thiserror::Error)]
pub enum Skipped {
    /// No ADD of this network can ask, as with `ptp`.
    #[error("{0}")]
    NoInterface(String),
    /// Silence cannot be told from a device.
    #[error("{0} answers for every address, as a router with proxy ARP does")]
    Proxy(Mac),
    /// This ADD cannot ask.
    #[error(transparent)]
    Failed(#[from] io::Error),
}

/// Returns one answer for each address that is in use. If there is none, all addresses have been announced.
///
/// # Errors
/// If the question cannot be asked, for example because the interface does not exist yet.
pub async fn run(request: Request) -> Result<Vec<Answer>, Skipped> {
    if let Some(host) = host::simulated() {
        return Ok(host.probe(&request).await);
    }
    let netns = File::open(&request.netns).map_err(no_interface)?;
    let (sender, receiver) = oneshot::channel();
    let (close, to_close) = oneshot::channel();
    // A thread of its own, because it never leaves the pod's namespace again.
    thread::Builder::new()
        .spawn(move || drop(sender.send(enter_and_ask(&netns, &request, close))))?;
    // This thread is idle, and a third one would cost processor time.
    Socket::close_all(to_close.await.unwrap_or_default());
    receiver.await.map_err(io::Error::other)?
}

fn no_interface(error: io::Error) -> Skipped {
    Skipped::NoInterface(error.to_string())
}

fn enter_and_ask(
    netns: &File,
    request: &Request,
    close: oneshot::Sender<Vec<Socket>>,
) -> Result<Vec<Answer>, Skipped> {
    let master = Master::of(request)?;
    move_into_link_name_space(netns.as_fd(), Some(LinkNameSpaceType::Network))
        .map_err(|error| no_interface(error.into()))?;
    let link = Link::named(&request.ifname).map_err(no_interface)?;
    if let of_node @ [_, ..] = &master.answers(request)[..] {
        return Ok(of_node.to_vec());
    }
    let wire = Wire::raise(request, link, master)?;
    let outcome = wire.work();
    wire.lower(|sockets| drop(close.send(sockets)));
    outcome
}
