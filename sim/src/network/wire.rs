//! One request with its response, or with its streams.

use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{Either, select};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use quorate_server::raft::transport::peers::WireError;
use rand::RngExt;
use tokio::sync::{mpsc, oneshot};
use tonic::body::Body;
use tonic::{ConnectError, Status};
use tower::ServiceExt;

use super::link::{ConnectionBroken, KEEP_ALIVE, Link};
use super::{Net, Service, Wire};
use crate::event::Moment;
use crate::runtime::{ProcessId, world};

/// Time limit for opening a connection.
const CONNECT: Duration = Duration::from_millis(200);
/// Longest delay of the second copy of a request.
pub(crate) const LATE: Duration = Duration::from_secs(3);
/// Longest delay of a request that others may overtake.
const OVERTAKEN: Duration = Duration::from_millis(150);
/// Largest number of frames in transit on a stream.
const ON_THE_WAY: usize = 256;
/// The gRPC method that sends a snapshot.
const SNAPSHOT: &str = "/Snapshot";
/// gRPC methods with streams.
const STREAMS: [&str; 3] = ["/Append", "/Exchange", SNAPSHOT];

/// A connection to an address.
#[derive(Clone)]
struct Connection {
    from: ProcessId,
    link: Link,
}

pub(super) fn channel(net: &Net, from: ProcessId, from_name: &str, to: &str) -> Wire {
    let link = Link { net: net.clone(), from: from_name.to_owned(), to: to.to_owned() };
    Wire::new(Connection { from, link })
}

type HttpResult = Result<http::Response<Body>, WireError>;

impl tower::Service<http::Request<Body>> for Connection {
    type Response = http::Response<Body>;
    type Error = WireError;
    type Future = Pin<Box<dyn Future<Output = HttpResult> + Send>>;

    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), WireError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let connection = self.clone();
        Box::pin(async move {
            let time = timeout(&request);
            let streams = STREAMS.iter().any(|name| request.uri().path().ends_with(name));
            let answer = async {
                let (process, service) = connection.connect().await?;
                let answer = if streams {
                    connection.stream(process, service, request).await
                } else {
                    connection.unary(process, service, request).await
                };
                answer.map_err(|ConnectionBroken| WireError(Box::new(broken())))
            };
            match time {
                None => answer.await,
                Some(time) => world::timeout(time, answer).await.unwrap_or_else(|_elapsed| {
                    Err(WireError(Box::new(Status::cancelled("Timeout expired"))))
                }),
            }
        })
    }
}

impl Connection {
    /// Finds the service. If there is none, the connection is refused at once, or times out as if the machine were
    /// gone.
    async fn connect(&self) -> Result<(ProcessId, Service), WireError> {
        let there = self.link.service();
        let cut = self.link.is_cut() || self.link.back().is_cut();
        match there {
            Some(there) if !cut => Ok(there),
            // A connection that was open before the cut: the request is sent, and lost.
            Some(there) if world::rng(|rng| rng.random_bool(0.5)) => Ok(there),
            there => {
                if there.is_some() || world::rng(|rng| rng.random_bool(0.5)) {
                    world::sleep(CONNECT).await;
                }
                let refused = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
                Err(WireError(Box::new(ConnectError(Box::new(refused)))))
            }
        }
    }

    /// One message in each direction.
    async fn unary(
        &self,
        process: ProcessId,
        service: Service,
        request: http::Request<Body>,
    ) -> Result<http::Response<Body>, ConnectionBroken> {
        let (head, body) = request.into_parts();
        let body = collect(body).await;
        let rebuild = || {
            let mut request = http::Request::new(whole(&body));
            request.uri_mut().clone_from(&head.uri);
            request.method_mut().clone_from(&head.method);
            request.headers_mut().clone_from(&head.headers);
            request
        };
        let (copy_after, late) = self.draw_delays();
        // From here on the request belongs to the network: it arrives even if its sender is killed.
        let under_way = self.link.net.under_way();
        if let Some(after) = copy_after {
            let (link, request, under_way) = (self.link.clone(), rebuild(), under_way.clone());
            world::spawn(0, async move {
                world::sleep(after).await;
                let arrived = link.carry().await.is_ok();
                // The replica may have been restarted since the first copy arrived.
                let Some((process, service)) = link.service().filter(|_| arrived) else { return };
                world::spawn(process, async move {
                    // The response is dropped: only the first copy is answered.
                    drop(service.oneshot(request).await);
                    drop(under_way);
                });
            });
        }
        let (answered, answer) = oneshot::channel();
        let (link, request) = (self.link.clone(), rebuild());
        world::spawn(0, async move {
            world::sleep(late).await;
            if link.carry().await.is_ok() {
                world::spawn(process, handle(link, service, request, answered, under_way));
            } else {
                // The caller may have given up.
                drop(answered.send(Err(ConnectionBroken)));
            }
        });
        match answer.await {
            Ok(answer) => answer,
            // The process of the service ended: the connection is reset at once, or times out.
            Err(_dropped) => {
                if world::rng(|rng| rng.random_bool(0.3)) {
                    world::sleep(KEEP_ALIVE).await;
                }
                Err(ConnectionBroken)
            }
        }
    }

    /// Draws the delay of a second copy of a request, if there is one, and the extra delay of the first.
    fn draw_delays(&self) -> (Option<Duration>, Duration) {
        let mut inner = self.link.net.0.lock();
        let quality = inner.quality().clone();
        let (copy_after, late) = world::rng(|rng| {
            let copy_after = rng.random_bool(quality.duplicate);
            let late = rng.random_bool(quality.reorder);
            (
                copy_after.then(|| rng.random_range(Duration::ZERO..=LATE)),
                late.then(|| rng.random_range(Duration::ZERO..=OVERTAKEN)),
            )
        });
        inner.counters.duplicated += u64::from(copy_after.is_some());
        inner.counters.reordered += u64::from(late.is_some());
        (copy_after, late.unwrap_or_default())
    }

    /// Any number of frames in each direction.
    async fn stream(
        &self,
        process: ProcessId,
        service: Service,
        request: http::Request<Body>,
    ) -> Result<http::Response<Body>, ConnectionBroken> {
        self.link.carry().await?;
        let (head, body) = request.into_parts();
        let snapshots = u64::from(head.uri.path().ends_with(SNAPSHOT));
        self.link.net.0.lock().counters.snapshots_begun += snapshots;
        let body = pipe(self.link.clone(), self.from, process, body);
        let request = http::Request::from_parts(head, body);
        let (answered, answer) = oneshot::channel();
        let (back, from) = (self.link.back(), self.from);
        world::spawn(process, async move {
            let Ok(response) = service.oneshot(request).await;
            if back.carry().await.is_ok() {
                let (head, body) = response.into_parts();
                let body = pipe(back, process, from, body);
                drop(answered.send(http::Response::from_parts(head, body)));
            }
        });
        let response = answer.await.map_err(|_dropped| ConnectionBroken)?;
        self.link.net.0.lock().counters.snapshots_answered += snapshots;
        Ok(response)
    }
}

type ReplySender = oneshot::Sender<Result<http::Response<Body>, ConnectionBroken>>;

/// Answers a request that arrived over a link. If the caller gives up, the work stops as soon as the service learns
/// it, as with a reset in HTTP/2.
async fn handle(
    link: Link,
    service: Service,
    request: http::Request<Body>,
    mut answered: ReplySender,
    under_way: Arc<()>,
) {
    let answer = async {
        let Ok(response) = service.oneshot(request).await;
        let (head, body) = response.into_parts();
        (head, collect(body).await)
    };
    let given_up = async {
        answered.closed().await;
        link.carry().await
    };
    let (head, body) = match select(pin!(answer), pin!(given_up)).await {
        Either::Left((answer, _)) => answer,
        Either::Right(_) => return,
    };
    let back = link.back();
    world::spawn(0, async move {
        if back.carry().await.is_ok() {
            drop(answered.send(Ok(http::Response::from_parts(head, whole(&body)))));
        }
        drop(under_way);
    });
}

/// A complete body.
struct Collected {
    data: Bytes,
    trailers: Option<http::HeaderMap>,
    failed: bool,
}

async fn collect(body: Body) -> Collected {
    match body.collect().await {
        Ok(collected) => {
            let trailers = collected.trailers().cloned();
            Collected { data: collected.to_bytes(), trailers, failed: false }
        }
        Err(_status) => Collected { data: Bytes::new(), trailers: None, failed: true },
    }
}

fn whole(body: &Collected) -> Body {
    let mut frames = Vec::new();
    if !body.data.is_empty() {
        frames.push(Ok(Frame::data(body.data.clone())));
    }
    frames.extend(body.trailers.clone().map(|trailers| Ok(Frame::trailers(trailers))));
    if body.failed {
        frames.push(Err(broken()));
    }
    Body::new(StreamBody::new(futures::stream::iter(frames)))
}

fn broken() -> Status {
    Status::unavailable("the connection broke")
}

/// A part of a stream, with its time of arrival.
enum Piece {
    Frame(Moment, Frame<Bytes>),
    End(Moment),
}

/// Carries the frames of a body over a link, in their order. Returns the body at the other side.
fn pipe(link: Link, from: ProcessId, to: ProcessId, mut body: Body) -> Body {
    let (sent, mut on_the_way) = mpsc::channel(ON_THE_WAY);
    let (delivered, arrived) = mpsc::channel::<Result<Frame<Bytes>, Status>>(1);
    let way = link.clone();
    world::spawn(from, async move {
        // A frame never arrives before an earlier one.
        let mut last = 0;
        let mut next = || {
            last = way.arrival().ok()?.max(last);
            Some(last)
        };
        while let Some(frame) = body.frame().await {
            let (Ok(frame), Some(at)) = (frame, next()) else { return };
            if sent.send(Piece::Frame(at, frame)).await.is_err() {
                return;
            }
        }
        if let Some(at) = next() {
            // The receiver may have ended.
            drop(sent.send(Piece::End(at)).await);
        }
    });
    world::spawn(to, async move {
        while let Some(piece) = on_the_way.recv().await {
            let (at, frame) = match piece {
                Piece::Frame(at, frame) => (at, Some(frame)),
                Piece::End(at) => (at, None),
            };
            let arrived = link.arrive(at).await;
            let Some(frame) = frame.filter(|_| arrived.is_ok()) else {
                if arrived.is_err() {
                    drop(delivered.send(Err(broken())).await);
                }
                return;
            };
            if delivered.send(Ok(frame)).await.is_err() {
                return;
            }
        }
        // The sender ended without finishing the stream.
        drop(delivered.send(Err(broken())).await);
    });
    Body::new(StreamBody::new(tokio_stream::wrappers::ReceiverStream::new(arrived)))
}

/// The `grpc-timeout` of a request, in the units that tonic writes.
fn timeout(request: &http::Request<Body>) -> Option<Duration> {
    let text = request.headers().get("grpc-timeout")?.to_str().ok()?;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let number: u64 = digits.parse().ok()?;
    Some(match unit {
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}
