//! A server that records calls and gives scripted answers.

use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_proto::reason::Reason;
use quorate_proto::v1;
use quorate_scripted::{Answer, answer, header, refusal};
use quorate_testbed::ports;
use tonic::{Code, Status};

/// A received release or abort.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Call {
    pub(crate) container: String,
    pub(crate) boot_ns: u64,
}

/// How to answer a call.
pub(crate) enum Reply {
    Done,
    /// Never answer.
    Silence,
    /// Answer after this time.
    After(Duration),
    Refuse(Code, Option<Reason>),
}

type Script = Box<dyn FnMut(&Call) -> Reply + Send>;

#[derive(Default)]
struct Shared {
    incarnation: String,
    differences: Vec<v1::Difference>,
    held: Vec<v1::Allocation>,
    calls: Vec<Call>,
    reports: usize,
    script: Option<Script>,
}

/// A running server. Dropping it stops the server.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    shared: Arc<Mutex<Shared>>,
    server: quorate_scripted::Server,
}

impl Server {
    pub(crate) fn start() -> Server {
        Server::at(Server::address_of_none())
    }

    /// An address without a server, which no other test takes.
    pub(crate) fn address_of_none() -> SocketAddr {
        ports::reserve().unwrap()
    }

    pub(crate) fn at(address: SocketAddr) -> Server {
        let shared = Shared { incarnation: "birth-1".into(), ..Shared::default() };
        let shared = Arc::new(Mutex::new(shared));
        let answering = Arc::clone(&shared);
        let listener = TcpListener::bind(address).unwrap();
        let server = quorate_scripted::Server::start_on(listener, move |call| {
            respond(Arc::clone(&answering), call)
        });
        Server { address: server.address(), shared, server }
    }

    pub(crate) fn endpoint(&self) -> String {
        format!("quorate-0={}", self.address)
    }

    pub(crate) fn set_incarnation(&self, incarnation: &str) {
        self.shared().incarnation = incarnation.into();
    }

    pub(crate) fn set_differences(&self, differences: Vec<v1::Difference>) {
        self.shared().differences = differences;
    }

    /// Sets the allocations that any node gets when it asks for its own.
    pub(crate) fn set_held(&self, held: Vec<v1::Allocation>) {
        self.shared().held = held;
    }

    pub(crate) fn script(&self, script: impl FnMut(&Call) -> Reply + Send + 'static) {
        self.shared().script = Some(Box::new(script));
    }

    /// Container ids of the releases so far, in order of arrival.
    pub(crate) fn released(&self) -> Vec<String> {
        self.calls().into_iter().map(|call| call.container).collect()
    }

    pub(crate) fn calls(&self) -> Vec<Call> {
        self.shared().calls.clone()
    }

    /// The statuses so far. This server refuses them, as one of release 0.1.0 does.
    pub(crate) fn statuses(&self) -> Vec<v1::AgentStatus> {
        let statuses = self.server.calls().into_iter().filter_map(|call| match call {
            quorate_scripted::Call::PublishStatus(request) => request.status,
            _ => None,
        });
        statuses.collect()
    }

    pub(crate) fn reports(&self) -> usize {
        self.shared().reports
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap()
    }
}

async fn respond(
    shared: Arc<Mutex<Shared>>,
    call: quorate_scripted::Call,
) -> Result<Answer, Status> {
    use quorate_scripted::Call::{Abort, ListAttachments, Ping, Release, Report};
    let incarnation = shared.lock().unwrap().incarnation.clone();
    let own = v1::Header { incarnation: incarnation.clone(), ..v1::Header::default() };
    let pinned = call.caller().map(|caller| caller.incarnation.clone()).unwrap_or_default();
    if matches!(call, Release(_) | Abort(_) | Ping(_))
        && !pinned.is_empty()
        && pinned != incarnation
    {
        return Err(refuse(Code::FailedPrecondition, Some(Reason::WrongIncarnation)));
    }
    match call {
        Release(request) => ended(&shared, request.attachment, request.stamp).await?,
        Abort(request) => ended(&shared, request.attachment, request.stamp).await?,
        Ping(_) => {}
        ListAttachments(_) => {
            let allocations = shared.lock().unwrap().held.clone();
            return answer(v1::ListAttachmentsResponse { allocations, ..Default::default() });
        }
        Report(_) => {
            let mut shared = shared.lock().unwrap();
            shared.reports += 1;
            let differences = shared.differences.clone();
            return answer(v1::ReportResponse {
                header: Some(own),
                differences,
                waits: false,
                ..Default::default()
            });
        }
        _ => return Err(Status::unimplemented("no agent calls this here")),
    }
    header(own)
}

/// Records a release or abort, and answers as the script says.
async fn ended(
    shared: &Mutex<Shared>,
    attachment: Option<v1::Attachment>,
    stamp: Option<v1::Stamp>,
) -> Result<(), Status> {
    let call = Call {
        container: attachment.unwrap_or_default().container_id,
        boot_ns: stamp.unwrap_or_default().boot_ns,
    };
    let reply = {
        let mut shared = shared.lock().unwrap();
        shared.calls.push(call.clone());
        shared.script.as_mut().map_or(Reply::Done, |script| script(&call))
    };
    match reply {
        Reply::Done => Ok(()),
        Reply::Silence => std::future::pending().await,
        Reply::After(time) => {
            tokio::time::sleep(time).await;
            Ok(())
        }
        Reply::Refuse(code, reason) => Err(refuse(code, reason)),
    }
}

fn refuse(code: Code, reason: Option<Reason>) -> Status {
    match reason {
        Some(reason) => refusal(code, reason, "in the server's words", &[]),
        None => Status::new(code, "in words that are not ours"),
    }
}
