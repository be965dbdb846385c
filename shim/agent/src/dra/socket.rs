//! HTTP on the socket for DRANET, with a limit for everything that a caller can use up.
//!
//! Each connection carries one call. A call that has begun is never cancelled, so that it keeps its turn until its plugin
//! has ended.

use std::convert::Infallible;
use std::io;
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_shim::clock::{Instant, sleep, timeout, timeout_at};
use quorate_shim::kernel;
use quorate_text::words::escape;
use serde_json::{Value, json};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use super::caller::Caller;
use super::{CallFailure, LAST_MOMENT, Provider};
use crate::health::Part;
use crate::socket_file::SocketFile;

/// The path of a release.
const RELEASE: &str = "/ReleaseProfileConfig";
/// Longest body in bytes. A claim with the most devices and configurations that Kubernetes allows is shorter.
const MAX_BODY_BYTES: usize = 1 << 20;
/// Most calls that are read, wait or run. DRANET makes one at a time.
const MAX_CALLS: usize = 32;
/// Releases that may be open beyond those. DRANET does not repeat a release that is refused.
const SPARE_RELEASES: usize = 8;
/// Most connections. Further ones wait in the kernel.
const MAX_CONNECTIONS: usize = 128;
/// Most bytes of headers.
const MAX_HEAD_BYTES: usize = 16 << 10;
/// Time for a caller to send its request, and to read the answer.
const TRANSFER_TIME: Duration = Duration::from_secs(2);
/// Pause after a connection could not be accepted, for example for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The room for open calls.
struct OpenCalls {
    any: Semaphore,
    releases: Semaphore,
}

/// The open socket.
pub(super) type Socket = (UnixListener, SocketFile);

/// Opens the socket, and reports how that went.
pub(super) fn open(provider: &Provider) -> Option<Socket> {
    let (opened, path) = (
        SocketFile::bind(&provider.socket, |path| UnixListener::bind(path)),
        provider.socket.display(),
    );
    let state = opened.as_ref().map(|_| path.to_string()).map_err(|error| {
        format!("cannot listen on --dra-socket {path}: {error}. Pods with claims get no addresses")
    });
    provider.agent.health.note(Part::DraSocket, state);
    opened.ok()
}

/// Serves calls until the agent stops, and keeps the socket in place.
pub(super) async fn serve(
    provider: &Arc<Provider>,
    mut socket: Option<Socket>,
    every: Duration,
    mut stop: watch::Receiver<bool>,
) {
    let calls = Arc::new(OpenCalls {
        any: Semaphore::new(MAX_CALLS),
        releases: Semaphore::new(SPARE_RELEASES),
    });
    let mut connections = JoinSet::new();
    let mut checks = interval(every);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Some(accepted) = accept(socket.as_ref()), if connections.len() < MAX_CONNECTIONS => match accepted {
                Ok((stream, caller)) => {
                    connections.spawn(connection(Arc::clone(provider), Arc::clone(&calls), stream, caller));
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection of DRANET");
                    sleep(ACCEPT_PAUSE).await;
                }
            },
            Some(_ended) = connections.join_next() => {}
            _ = checks.tick() => {
                if !socket.as_ref().is_some_and(|(_, file)| file.is_in_place()) {
                    socket = open(provider);
                }
            }
            _ = stop.changed() => break,
        }
    }
    drop(socket);
    while connections.join_next().await.is_some() {}
}

async fn accept(socket: Option<&Socket>) -> Option<io::Result<(UnixStream, Caller)>> {
    Some(socket?.0.accept().await.and_then(|(stream, _)| {
        let connection = stream.as_fd().try_clone_to_owned()?;
        Ok((stream, Caller::new(move || kernel::is_closed(&connection))))
    }))
}

async fn connection(
    provider: Arc<Provider>,
    calls: Arc<OpenCalls>,
    stream: UnixStream,
    caller: Caller,
) {
    // A task of its own, which goes on if the connection fails.
    let caller = Arc::new(caller);
    let service = service_fn(|request| {
        let call = respond(Arc::clone(&provider), Arc::clone(&calls), request, Arc::clone(&caller));
        async { Ok::<_, Infallible>(tokio::spawn(call).await.unwrap_or_else(|_crash| crashed())) }
    });
    let serving = http1::Builder::new()
        .keep_alive(false)
        .half_close(true)
        .max_buf_size(MAX_HEAD_BYTES)
        .timer(TokioTimer::new())
        .header_read_timeout(TRANSFER_TIME)
        .serve_connection(TokioIo::new(stream), service);
    if let Ok(Err(error)) = timeout(LAST_MOMENT + TRANSFER_TIME, serving).await {
        tracing::debug!(%error, "a connection of DRANET failed");
    }
}

async fn respond(
    provider: Arc<Provider>,
    calls: Arc<OpenCalls>,
    request: Request<Incoming>,
    caller: Arc<Caller>,
) -> Response<String> {
    let (head, body) = request.into_parts();
    let permit = match calls.any.try_acquire() {
        Err(_full) if head.uri.path() == RELEASE => calls.releases.try_acquire(),
        other => other,
    };
    let body = read(body, permit.is_ok(), caller.since + TRANSFER_TIME).await;
    let (call, answer) = match (&head.method, head.uri.path()) {
        (&Method::GET, "/health") => {
            ("health", Ok(json!({"cloudProvider": false, "profileProvider": true})))
        }
        (&Method::POST, "/GetProfileConfig") => {
            ("get", async { provider.prepare(&body?, &caller).await }.await)
        }
        (&Method::POST, RELEASE) => {
            ("release", async { provider.release(&body?, &caller).await }.await)
        }
        (_, path) => ("other", Err(unknown_call(path))),
    };
    if let Err(CallFailure { status, message }) = &answer {
        tracing::warn!(call, status = status.as_u16(), why = message, "a call of DRANET failed");
    }
    let response = response(answer);
    provider.agent.metrics.count_dra_call(call, response.status().as_u16());
    response
}

/// Reads a body to its end even if it is refused: a caller that cannot finish writing does not read the answer.
async fn read(
    mut body: Incoming,
    has_room: bool,
    deadline: Instant,
) -> Result<Vec<u8>, CallFailure> {
    let busy = format!("the agent is busy with {MAX_CALLS} other calls");
    let mut kept =
        has_room.then(Vec::new).ok_or(CallFailure::new(StatusCode::SERVICE_UNAVAILABLE, busy));
    loop {
        let Ok(frame) = timeout_at(deadline, body.frame()).await else {
            let late = format!("the request did not arrive within {} s", TRANSFER_TIME.as_secs());
            return kept.and(Err(CallFailure::new(StatusCode::REQUEST_TIMEOUT, late)));
        };
        let Some(frame) = frame else { return kept };
        let frame = frame.map_err(|error| {
            CallFailure::bad_request(format!("cannot read the request: {error}"))
        })?;
        let (Ok(bytes), Some(data)) = (&mut kept, frame.data_ref()) else { continue };
        if bytes.len() + data.len() > MAX_BODY_BYTES {
            let long = format!(
                "the request is longer than {MAX_BODY_BYTES} bytes: shorten the claim's annotations and configuration"
            );
            kept = Err(CallFailure::new(StatusCode::PAYLOAD_TOO_LARGE, long));
        } else {
            bytes.extend_from_slice(data);
        }
    }
}

fn unknown_call(path: &str) -> CallFailure {
    let status = match path {
        "/health" | "/GetProfileConfig" | RELEASE => StatusCode::METHOD_NOT_ALLOWED,
        _ => StatusCode::NOT_FOUND,
    };
    CallFailure::new(
        status,
        "this provider has only GET /health, POST /GetProfileConfig and POST /ReleaseProfileConfig",
    )
}

fn crashed() -> Response<String> {
    response(Err(CallFailure::new(
        StatusCode::INTERNAL_SERVER_ERROR,
        "the call crashed: please report this with the agent's log",
    )))
}

fn response(answer: Result<Value, CallFailure>) -> Response<String> {
    let (status, kind, body) = match answer {
        Ok(document) => (StatusCode::OK, "application/json", document.to_string()),
        Err(CallFailure { status, message }) => {
            (status, "text/plain; charset=utf-8", format!("quorate: {}", escape(&message)))
        }
    };
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}
