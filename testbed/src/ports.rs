//! Free ports on loopback, for processes that must know each other's addresses before they start.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Context, Result};
use parking_lot::Mutex;
use rand::RngExt;
use tokio::net::TcpSocket;

/// Lower ports belong to well-known services.
const LOWEST: u16 = 10_000;
/// A process holds only its latest ports, since it may run hundreds of tests with 1,024 open files.
const MOST_HELD: usize = 256;

/// Finds a free port, and keeps other tests from taking it while its server does not run, also those in other processes.
/// A socket is bound to it and does not listen, so connections are refused. A server with `SO_REUSEADDR` can bind it.
///
/// The port lies below the range from which the kernel chooses the local ports of outgoing connections. Otherwise a
/// client could occupy the port of a replica that restarts.
///
/// # Errors
/// No port is free.
pub fn reserve() -> Result<SocketAddr> {
    static HELD: Mutex<VecDeque<TcpSocket>> = Mutex::new(VecDeque::new());
    let (socket, end) = (TcpSocket::new_v4()?, ephemeral_start().max(LOWEST + 1_000));
    let ports = (0..100).map(|_| rand::rng().random_range(LOWEST..end));
    let mut addresses = ports.map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    // Without `SO_REUSEADDR`, this fails for a port that is held.
    let address = addresses.find(|address| socket.bind(*address).is_ok());
    socket.set_reuseaddr(true)?;
    let mut held = HELD.lock();
    held.push_front(socket);
    held.truncate(MOST_HELD);
    address.context("no port is free on loopback")
}

fn ephemeral_start() -> u16 {
    std::fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range")
        .ok()
        .and_then(|range| range.split_whitespace().next()?.parse().ok())
        .unwrap_or(32_768)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn ports_are_free_distinct_and_below_those_of_clients() {
        let distinct: BTreeSet<_> = (0..20).map(|_| reserve().unwrap()).collect();
        assert_eq!(distinct.len(), 20);
        for address in distinct {
            assert!(address.port() < ephemeral_start().max(LOWEST + 1_000));
            assert!(TcpStream::connect(address).is_err(), "nothing listens");
            drop(TcpListener::bind(address).unwrap());
            assert!(TcpSocket::new_v4().unwrap().bind(address).is_err(), "it is still held");
        }
    }
}
