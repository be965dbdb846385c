//! Scripted replicas, with a list of their responses, and networks that fail.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use quorate_client::{Endpoint, Reason};
use quorate_proto::v1;
use quorate_scripted::{Arrived, Server, header, refusal};
use quorate_testbed::ports;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tonic::{Code, Status};

/// Response to a call.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    /// Success; the header names this leader at this address.
    Leader(&'static str, &'static str),
    /// An error with a reason code.
    Fail(Code, Reason),
    /// An error without a reason code, as from the transport or a proxy.
    Bare(Code),
    /// No response.
    Hang,
}

/// Success that names no leader.
pub(crate) const OK: Step = Step::Leader("", "");

/// A scripted replica on its own loopback port. It runs until the last clone is dropped.
#[derive(Clone)]
pub(crate) struct Replica {
    server: Arc<Server>,
    pub(crate) endpoint: Endpoint,
}

impl Replica {
    /// Starts the replica. The last step of the script is repeated for all further calls.
    pub(crate) fn start(name: &str, script: &[Step]) -> Replica {
        let (script, next) = (script.to_vec(), AtomicUsize::new(0));
        let server = Server::start(move |_call| {
            let number = next.fetch_add(1, Ordering::SeqCst);
            let step = script[number.min(script.len() - 1)];
            async move {
                match step {
                    Step::Leader(leader, address) => header(v1::Header {
                        leader: leader.into(),
                        leader_address: address.into(),
                        ..v1::Header::default()
                    }),
                    Step::Fail(code, reason) => {
                        let message = format!("scripted {code:?}");
                        Err(refusal(code, reason, &message, &[("address", "10.0.0.7")]))
                    }
                    Step::Bare(code) => Err(Status::new(code, "scripted")),
                    Step::Hang => std::future::pending().await,
                }
            }
        });
        let endpoint = Endpoint { name: name.into(), address: server.address().to_string() };
        Replica { server: Arc::new(server), endpoint }
    }

    /// The calls so far, with their metadata.
    pub(crate) fn arrived(&self) -> Vec<Arrived> {
        self.server.arrived()
    }

    /// Number of calls.
    pub(crate) fn calls(&self) -> usize {
        self.arrived().len()
    }
}

/// A closed port on loopback, which no other test takes.
pub(crate) fn closed_port(name: &str) -> Endpoint {
    Endpoint { name: name.into(), address: ports::reserve().unwrap().to_string() }
}

/// Listens on loopback, and serves each connection in a task of its own.
pub(crate) async fn listen<F>(
    name: &str,
    serve: impl Fn(TcpStream) -> F + Send + 'static,
) -> Endpoint
where
    F: Future<Output: Send> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream));
        }
    });
    Endpoint { name: if name.is_empty() { address.clone() } else { name.into() }, address }
}

/// A server that accepts connections and never answers.
pub(crate) async fn black_hole(name: &str) -> Endpoint {
    listen(name, swallow).await
}

async fn swallow(_kept_open: TcpStream) {
    std::future::pending().await
}

/// What a relay does with its first connection. It forwards later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum First {
    Forward,
    /// Accepts it, and does nothing.
    Swallow,
}

/// A relay between client and replica that can close connections.
pub(crate) struct Relay {
    accepted: Arc<AtomicUsize>,
    cut: Arc<Notify>,
    pub(crate) endpoint: Endpoint,
}

impl Relay {
    pub(crate) async fn start(to: &Endpoint, first: First) -> Relay {
        let (accepted, cut) = (Arc::<AtomicUsize>::default(), Arc::<Notify>::default());
        let shared = (to.address.clone(), accepted.clone(), cut.clone());
        let endpoint = listen(&to.name, move |mut near| {
            let (to, accepted, cut) = shared.clone();
            async move {
                if accepted.fetch_add(1, Ordering::SeqCst) == 0 && first == First::Swallow {
                    return swallow(near).await;
                }
                let mut far = TcpStream::connect(&to).await.unwrap();
                tokio::select! {
                    biased;
                    () = cut.notified() => {}
                    _ = tokio::io::copy_bidirectional(&mut near, &mut far) => {}
                }
            }
        });
        Relay { endpoint: endpoint.await, accepted, cut }
    }

    /// Closes every connection that is open now.
    pub(crate) fn cut(&self) {
        self.cut.notify_waiters();
    }

    pub(crate) fn accepted(&self) -> usize {
        self.accepted.load(Ordering::SeqCst)
    }
}
