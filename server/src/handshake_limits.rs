//! Limits pending TLS handshakes per source address.
//!
//! With one common limit, a single machine with many silent connections could keep everyone else out, including the
//! replicas that have to elect a leader. So every source address has its own slots and its own queue, and a flood from one
//! address does not delay the others.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Resource, getrlimit};
use tokio::net::TcpStream;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout};

use crate::admission::{ConnectionSlot, ConnectionSlots, acquire};

/// Longest time for a handshake, with the wait for its turn. One that never ends must not keep its slot.
pub(crate) const HANDSHAKE_LIMIT: Duration = Duration::from_secs(5);
/// Most handshakes of one source at the same time. Enough for a node that starts a hundred pods.
const MAX_PER_SOURCE: usize = 128;
/// Most connections of one source that wait for a slot; further ones are closed at once.
const MAX_WAITING_PER_SOURCE: usize = 256;
/// Most connections of all sources, if the process may have four times as many files open. Further ones wait in the
/// kernel's queue.
const MAX_TOTAL: usize = 8192;
/// Most sources with a queue of their own; all others share one.
const MAX_QUEUES: usize = 1024;
/// A queue ends after this time without a new connection. It must be longer than a handshake, because the end of the queue
/// also takes its slots back.
const IDLE: Duration = Duration::from_secs(10);
const _: () = assert!(IDLE.as_millis() > HANDSHAKE_LIMIT.as_millis());

/// An accepted connection before its handshake.
#[derive(Debug)]
pub(crate) struct Arrival {
    pub(crate) stream: TcpStream,
    pub(crate) from: SocketAddr,
    /// Counts the connection towards [`MAX_TOTAL`] until it is dropped.
    pub(crate) permit: OwnedSemaphorePermit,
}

/// What shares a queue: an IPv4 address, or the upper 64 bits of an IPv6 address, since one machine can have all of the
/// lower ones. `None` stands for all sources beyond [`MAX_QUEUES`].
type Source = Option<IpAddr>;

/// The queues of all sources.
#[derive(Debug)]
pub(crate) struct HandshakeLimits<F> {
    serve: Arc<F>,
    queues: HashMap<Source, mpsc::Sender<Arrival>>,
    total: Arc<Semaphore>,
    /// When the queues that have ended were last removed.
    swept: Instant,
}

impl<F: Fn(Arrival, ConnectionSlot) + Send + Sync + 'static> HandshakeLimits<F> {
    /// `serve` is called for each connection as soon as it has a slot.
    pub(crate) fn new(serve: F) -> HandshakeLimits<F> {
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        // Authenticated connections and the database need files, too.
        let most = usize::try_from(files / 4).unwrap_or(MAX_TOTAL).clamp(MAX_PER_SOURCE, MAX_TOTAL);
        let total = Arc::new(Semaphore::new(most));
        HandshakeLimits {
            serve: Arc::new(serve),
            queues: HashMap::new(),
            total,
            swept: Instant::now(),
        }
    }

    /// Waits until another connection may be accepted.
    pub(crate) async fn permit(&self) -> OwnedSemaphorePermit {
        acquire(&self.total).await
    }

    /// Queues a connection behind others of its source; false if that queue is full.
    pub(crate) fn admit(
        &mut self,
        stream: TcpStream,
        from: SocketAddr,
        permit: OwnedSemaphorePermit,
    ) -> bool {
        let source = self.source(from.ip());
        let mut arrival = Arrival { stream, from, permit };
        loop {
            let queue = self.queues.entry(source).or_insert_with(|| open(self.serve.clone()));
            match queue.try_send(arrival) {
                Ok(()) => return true,
                Err(TrySendError::Full(_)) => return false,
                // The queue was idle and has just ended; open another.
                Err(TrySendError::Closed(returned)) => arrival = returned,
            }
            self.queues.remove(&source);
        }
    }

    fn source(&mut self, address: IpAddr) -> Source {
        let source = Some(group(address));
        if self.queues.len() >= MAX_QUEUES && !self.queues.contains_key(&source) {
            // Not each time: with thousands of nodes, most connections get here.
            if self.swept.elapsed() >= IDLE / 10 {
                self.swept = Instant::now();
                self.queues.retain(|_, queue| !queue.is_closed());
            }
            if self.queues.len() >= MAX_QUEUES {
                return None;
            }
        }
        source
    }
}

/// The address or the IPv6 network that stands for this address.
pub(crate) fn group(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() >> 64 << 64).into(),
        v4 => v4,
    }
}

/// Starts the queue of a source. It ends once it is idle, or its sender is dropped.
fn open<F: Fn(Arrival, ConnectionSlot) + Send + Sync + 'static>(
    serve: Arc<F>,
) -> mpsc::Sender<Arrival> {
    let (sender, mut arrivals) = mpsc::channel(MAX_WAITING_PER_SOURCE);
    tokio::spawn(async move {
        let mut slots = ConnectionSlots::new(MAX_PER_SOURCE);
        loop {
            match timeout(IDLE, arrivals.recv()).await {
                Ok(Some(arrival)) => serve(arrival, slots.take().await),
                Ok(None) => return,
                // Connections that are already in the queue are still served.
                Err(_idle) => arrivals.close(),
            }
        }
    });
    sender
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tokio::net::TcpListener;

    use super::*;

    /// Makes a connection, and offers it as one from that address.
    async fn admit<F>(limits: &mut HandshakeLimits<F>, from: &str) -> bool
    where
        F: Fn(Arrival, ConnectionSlot) + Send + Sync + 'static,
    {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let permit = limits.permit().await;
        limits.admit(stream, from.parse().unwrap(), permit)
    }

    #[test]
    fn ipv4_addresses_are_separate_and_ipv6_networks_are_one_source() {
        let same = |a: &str, b: &str| group(a.parse().unwrap()) == group(b.parse().unwrap());
        assert!(!same("10.0.0.1", "10.0.0.2"));
        assert!(same("10.0.0.1", "::ffff:10.0.0.1"));
        assert!(same("fd00::1", "fd00::2:3:4:5"));
        assert!(!same("fd00::1", "fd00:0:0:1::1"));
    }

    #[tokio::test]
    async fn many_connections_of_one_source_do_not_delay_another() {
        let (served, mut slots) = mpsc::unbounded_channel();
        let mut limits = HandshakeLimits::new(move |arrival: Arrival, slot: ConnectionSlot| {
            drop(served.send((arrival.from, slot)));
        });
        let (busy, other) = ("10.0.0.1:1", "10.0.0.2:1");
        let mut held = Vec::new();
        for _ in 0..MAX_PER_SOURCE {
            assert!(admit(&mut limits, busy).await);
            held.push(slots.recv().await.unwrap());
        }
        assert!(admit(&mut limits, busy).await);
        assert!(admit(&mut limits, other).await);
        let (next, _slot) = slots.recv().await.unwrap();
        assert_eq!(next.to_string(), other, "the busy source has no free slot");
        // The next connection of the busy source gets the slot of its oldest one.
        let (_, first) = held.swap_remove(0);
        first.await;
        let (next, _slot) = slots.recv().await.unwrap();
        assert_eq!(next.to_string(), busy);
        drop(limits);
        assert!(slots.recv().await.is_none(), "the queues are still running");
    }

    #[tokio::test]
    async fn a_full_queue_refuses_and_an_ended_one_is_replaced() {
        let mut limits = HandshakeLimits::new(|_: Arrival, _: ConnectionSlot| {});
        let (queue, arrivals) = mpsc::channel(1);
        limits.queues.insert(Some(Ipv4Addr::LOCALHOST.into()), queue);
        assert!(admit(&mut limits, "127.0.0.1:1").await);
        assert!(!admit(&mut limits, "127.0.0.1:2").await);
        drop(arrivals);
        assert!(admit(&mut limits, "127.0.0.1:3").await);
    }
}
