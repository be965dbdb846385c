//! A replica for tests: a gRPC server that passes every call to a script, which is an async function of the test.
//!
//! ```
//! # use quorate_proto::v1;
//! # use quorate_scripted::{Call, Server, answer, header};
//! let server = Server::start(|call| async move {
//!     match call {
//!         // A complete response.
//!         Call::GetPool(_) => answer(v1::GetPoolResponse::default()),
//!         // No answer at all.
//!         Call::Ping(_) => std::future::pending().await,
//!         // Success with an otherwise empty response.
//!         _ => header(v1::Header { leader: "quorate-1".into(), ..Default::default() }),
//!     }
//! });
//! assert_eq!(server.arrived().len(), 0);
//! ```
//!
//! [`refusal`] makes the errors of the real service, and a script that sleeps answers late. The service `Backups` is not
//! served.

use std::any::Any;
use std::net::{SocketAddr, TcpListener};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

use quorate_proto::reason::{DOMAIN, Reason};
use quorate_proto::v1::certificates_server::CertificatesServer;
use quorate_proto::v1::labels_server::LabelsServer;
use quorate_proto::v1::streams_server::StreamsServer;
use quorate_proto::v1::{self, admin_server::AdminServer, ipam_server::IpamServer};
use tokio::sync::oneshot;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

mod call;
mod streams;

pub use call::Call;

/// Successful result of a script. Created by [`answer`] and [`header`].
pub struct Answer(Content);

enum Content {
    Header(v1::Header),
    /// The response of the called method. For a stream, its parts.
    Response(Box<dyn Any + Send>),
}

type Answering = Pin<Box<dyn Future<Output = Result<Answer, Status>> + Send>>;

/// A call with its metadata.
#[derive(Clone, Debug)]
pub struct Arrived {
    /// The call.
    pub call: Call,
    /// Its metadata, such as `grpc-timeout`.
    pub metadata: MetadataMap,
    /// The other end of its connection.
    pub from: Option<SocketAddr>,
}

/// A running server. Stops when dropped; calls without an answer fail then.
pub struct Server {
    address: SocketAddr,
    arrived: Arc<Mutex<Vec<Arrived>>>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Clone)]
struct Service {
    script: Arc<dyn Fn(Call) -> Answering + Send + Sync>,
    arrived: Arc<Mutex<Vec<Arrived>>>,
}

impl Server {
    /// Starts a server on a free port of 127.0.0.1.
    ///
    /// # Panics
    /// No port is free.
    pub fn start<F>(script: impl Fn(Call) -> F + Send + Sync + 'static) -> Server
    where
        F: Future<Output = Result<Answer, Status>> + Send + 'static,
    {
        Server::start_on(TcpListener::bind("127.0.0.1:0").expect("a free port"), script)
    }

    /// Starts a server on an existing listener, in a new thread.
    ///
    /// # Panics
    /// The listener cannot be used.
    pub fn start_on<F>(
        listener: TcpListener,
        script: impl Fn(Call) -> F + Send + Sync + 'static,
    ) -> Server
    where
        F: Future<Output = Result<Answer, Status>> + Send + 'static,
    {
        listener.set_nonblocking(true).expect("a listener");
        let address = listener.local_addr().expect("a listener");
        let arrived = Arc::default();
        let script = Arc::new(move |call| -> Answering { Box::pin(script(call)) });
        let service = Service { script, arrived: Arc::clone(&arrived) };
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::spawn(move || serve(listener, service, stopped));
        Server { address, arrived, stop: Some(stop), thread: Some(thread) }
    }

    /// Address of the server.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// All calls so far, in order of arrival.
    pub fn arrived(&self) -> Vec<Arrived> {
        lock(&self.arrived).clone()
    }

    /// All calls so far, without metadata.
    pub fn calls(&self) -> Vec<Call> {
        lock(&self.arrived).iter().map(|arrived| arrived.call.clone()).collect()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // Dropping the sender stops the thread.
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, the test has already seen calls fail.
            drop(thread.join());
        }
    }
}

fn serve(listener: TcpListener, service: Service, stopped: oneshot::Receiver<()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(async {
        let listener = tokio::net::TcpListener::from_std(listener).expect("a listener");
        let serving = tonic::transport::Server::builder()
            .add_service(IpamServer::new(service.clone()))
            .add_service(CertificatesServer::new(service.clone()))
            .add_service(StreamsServer::new(service.clone()))
            .add_service(LabelsServer::new(service.clone()))
            .add_service(AdminServer::new(service))
            .serve_with_incoming(TcpListenerStream::new(listener));
        tokio::select! {
            served = serving => served.expect("a server"),
            _ = stopped => {}
        }
    });
}

impl Service {
    async fn ask(&self, request: tonic::Request<Call>) -> Result<Content, Status> {
        let (from, (metadata, _, call)) = (request.remote_addr(), request.into_parts());
        let arrived = Arrived { call: call.clone(), metadata, from };
        lock(&self.arrived).push(arrived);
        Ok((self.script)(call).await?.0)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Answers with a response, which must have the response type of the called method. The answer to a backup is a
/// `Vec<Result<v1::BackupPart, Status>>`.
///
/// # Errors
/// None. The return type is that of a script.
pub fn answer(response: impl Any + Send) -> Result<Answer, Status> {
    Ok(Answer(Content::Response(Box::new(response))))
}

/// Answers any method with a response that contains only this header.
///
/// # Errors
/// None. The return type is that of a script.
pub fn header(header: v1::Header) -> Result<Answer, Status> {
    Ok(Answer(Content::Header(header)))
}

/// Creates an error like those of the real service.
pub fn refusal(code: Code, reason: Reason, message: &str, metadata: &[(&str, &str)]) -> Status {
    let metadata = metadata.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    let details = ErrorDetails::with_error_info(
        reason.as_str(),
        DOMAIN,
        metadata.collect::<std::collections::HashMap<_, _>>(),
    );
    Status::with_error_details(code, message, details)
}

/// Returns a page of a list, and the token of the next page, which is empty after the last one. A page has only two items,
/// so that tests with three items need a second page.
pub fn page<T: Clone>(items: &[T], token: &str) -> (Vec<T>, String) {
    let start = token.parse().unwrap_or(0).min(items.len());
    let end = (start + 2).min(items.len());
    let next = if end < items.len() { end.to_string() } else { String::new() };
    (items[start..end].to_vec(), next)
}
