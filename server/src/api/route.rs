//! Brings each call of the public services to its [`Handler`], within the caller's deadline.
//!
//! A follower forwards a call that needs the leader, at most one hop. The response header names the leader, so that the
//! caller can go there directly next time.

use std::error::Error;
use std::marker::PhantomData;
use std::time::Duration;

use futures::TryFutureExt as _;
use futures::stream::{BoxStream, StreamExt as _};
use openraft::Instant as _;
use quorate_bugs::planted;
use quorate_proto::reason::Reason;
use quorate_proto::v1;
use quorate_streams::{Sender, Tasks};
use quorate_tls::Role;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::{Code, Request, Response, Status};
use tonic_types::StatusExt;

use super::access::rpc::Rpc;
use super::access::scope::Scoped;
use super::access::validity::Invalid;
use super::access::{self, CALLER_ADDRESS, Denied, FORWARDED_BY};
use super::edge::{Call, Edge, not_initialized};
use super::{audit, status};
use crate::codec::describe::Description;
use crate::raft::phase::Phase;
use crate::raft::replica::Leading;
use crate::raft::transport::peers::{Purpose, Wire};
use crate::runtime::Runtime;
use crate::types::{Member, Moment};

/// The timeout of a call without one.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest timeout of a call.
const MAX_TIMEOUT: Duration = Duration::from_secs(120);
/// The timeout of a call that needs no leader. It is the most time for initializing a cluster.
const LOCAL_TIMEOUT: Duration = Duration::from_secs(10);
/// Request headers that are forwarded to the leader.
const FORWARDED_HEADERS: [&str; 3] = ["traceparent", "tracestate", "baggage"];

/// Answers one RPC. Each request of the public services implements it.
pub(super) trait Handler: PublicRpc {
    /// Where the call is handled. The request is not checked yet, so any field can be invalid.
    fn route(&self) -> Route;

    /// Whether a change that jobs repeat is already in the state. It is then not recorded.
    fn changes_nothing<RT: Runtime>(&self, _edge: &Edge<RT>) -> bool {
        false
    }

    /// Whether agents make this call again and again, and no pod waits for it.
    fn is_routine(&self) -> bool {
        false
    }

    /// Makes the response, on the replica that the route leads to.
    fn handle<RT: Runtime>(
        self,
        edge: &Edge<RT>,
        call: Call<'_, RT>,
    ) -> impl Future<Output = Answer<Self>> + Send;

    /// Runs on each replica that the call reaches.
    fn receive<RT: Runtime>(
        edge: &Edge<RT>,
        request: Request<Self>,
    ) -> impl Future<Output = Reply<Self>> + Send {
        serve(edge, request)
    }
}

/// The response to a request, or an error.
pub(super) type Answer<Q> = Result<<Q as PublicRpc>::Response, Status>;
/// The same with its metadata.
pub(super) type Reply<Q> = Result<Response<<Q as PublicRpc>::Response>, Status>;

/// Where a call is handled, and whether it is recorded in the log of changes.
pub(super) enum Route {
    /// On the replica that was called.
    Here,
    /// On the leader.
    Leader,
    /// On the leader, after it has applied everything that was committed before the call.
    Read,
    /// On the replica that was called, if it has a state.
    Stale,
    /// On the leader, and recorded.
    Change(Box<Description>),
    /// On the replica that was called, and recorded.
    ChangeHere(Box<Description>),
}

impl Route {
    /// A read: here if the request allows stale data, otherwise on the leader.
    pub(super) fn read(consistency: v1::Consistency) -> Route {
        planted!(ReadsStale => return Route::Here);
        if consistency == v1::Consistency::Stale { Route::Stale } else { Route::Read }
    }

    /// An operator's call that is recorded with these arguments.
    pub(super) fn change(describe: impl FnOnce(Description) -> Description) -> Route {
        Route::Change(Box::new(describe(Description::default())))
    }
}

/// Handles a call here or forwards it, if the caller may make it.
pub(super) fn serve<Q: Handler, RT: Runtime>(
    edge: &Edge<RT>,
    request: Request<Q>,
) -> impl Future<Output = Reply<Q>> {
    dispatch(edge, request).map_err(|error| match Q::RPC {
        // Their callers know of the loss, and need the exact cause.
        Rpc::InitCluster | Rpc::FormCluster => error,
        _ => status::while_healing(edge.healing(), error),
    })
}

async fn dispatch<Q: Handler, RT: Runtime>(edge: &Edge<RT>, request: Request<Q>) -> Reply<Q> {
    let route = request.get_ref().route();
    edge.access.check_scope(&request)?;
    let _turn;
    let deadline = if matches!(route, Route::Here | Route::Stale | Route::ChangeHere(_)) {
        Moment::<RT>::now() + LOCAL_TIMEOUT
    } else {
        let deadline = deadline::<RT>(request.metadata())?;
        if request.get_ref().is_routine() {
            edge.replica.pulse.gather(deadline).await;
        }
        if Q::RPC == Rpc::Report {
            _turn = Box::pin(edge.turn_of_report(deadline)).await?;
        }
        match edge.replica.leading() {
            Leading::Here => deadline,
            Leading::There(leader) if !request.metadata().contains_key(FORWARDED_BY) => {
                return Box::pin(forward(edge, &leader, request, deadline)).await;
            }
            Leading::There(_) | Leading::Unknown => return Err(no_leader(edge.replica.phase())),
        }
    };
    let caller = access::credential(&request).cloned();
    let call = Call { deadline, caller: caller.as_deref() };
    if has_ended(edge, Q::RPC, call).is_some() {
        // A new leader may not have applied the renewal yet.
        Box::pin(edge.linearize(call)).await?;
        if let Some(denied) = has_ended(edge, Q::RPC, call) {
            return Err(edge.access.refuse(&denied, &request));
        }
    }
    let is_admin = call.caller.is_some_and(|caller| caller.identity.role() == Role::Admin);
    let route = if request.get_ref().changes_nothing(edge) { Route::Read } else { route };
    let handler = |request: Request<Q>| request.into_inner().handle(edge, call);
    let answer = match route {
        Route::Change(description) | Route::ChangeHere(description) => {
            let (actor, event) = (access::actor(&request), description.finish(Q::RPC.method()));
            Box::pin(audit::record(
                &edge.replica,
                actor,
                event,
                deadline,
                Box::pin(handler(request)),
            ))
            .await
        }
        Route::Leader if is_admin => {
            audit::on_behalf_of(access::actor(&request), handler(request)).await
        }
        Route::Read => {
            edge.linearize(call).await?;
            handler(request).await
        }
        // An empty state must not pass for a cluster without pools and addresses.
        Route::Stale if !edge.replica.is_initialized() => {
            let message = "this replica has no data, so it cannot answer a stale read. Ask another replica, or see `quoratectl cluster status`";
            Err(status::refused(Code::Unavailable, Reason::NotInitialized, &message))
        }
        Route::Here | Route::Stale | Route::Leader => handler(request).await,
    };
    answer.map(Response::new)
}

/// The refusal for an enrolled node whose certificate is too old for this RPC. The call counts as a sign of life.
fn has_ended<RT: Runtime>(edge: &Edge<RT>, rpc: Rpc, call: Call<'_, RT>) -> Option<Denied> {
    let caller = call.caller?;
    let why = edge.access.check_lifetime(caller).err()?;
    // Its machine is alive, though it may be an old one of that name.
    if let Some((cluster, name)) = caller.identity.node() {
        edge.deleted.hear_every_machine(cluster, name);
        edge.silent.hear(cluster, name);
    }
    (why != Invalid::Expired || !rpc.accepts_expired())
        .then(|| Denied::Invalid { caller: caller.identity.clone(), why })
}

async fn forward<Q: PublicRpc, RT: Runtime>(
    edge: &Edge<RT>,
    leader: &Member,
    request: Request<Q>,
    deadline: Moment<RT>,
) -> Reply<Q> {
    let channel = edge
        .replica
        .peers
        .channel(&leader.name, &leader.address, Purpose::Forward)
        .map_err(|bad| status::refused(Code::Unavailable, Reason::NoLeader, &bad))?;
    let (address, caller) = (access::address(&request), access::credential(&request).cloned());
    let (metadata, _extensions, message) = request.into_parts();
    let mut onward = Request::new(message);
    for key in FORWARDED_HEADERS {
        if let Some(value) = metadata.get(key) {
            onward.metadata_mut().insert(key, value.clone());
        }
    }
    onward.metadata_mut().insert(FORWARDED_BY, header(&edge.replica.identity.name)?);
    if let Some(address) = address {
        onward.metadata_mut().insert(CALLER_ADDRESS, header(&address.to_string())?);
    }
    for (name, value) in caller.as_deref().into_iter().flat_map(access::headers_of) {
        onward.metadata_mut().insert(name, header(&value)?);
    }
    onward.set_timeout(deadline.saturating_duration_since(Moment::<RT>::now()));
    let streams = edge.replica.peers.streams(&leader.name, &leader.address);
    let reply = RT::timeout_at(deadline, Q::forward::<RT>(channel, &streams, onward)).await;
    let reply = reply.unwrap_or_else(|_elapsed| Err(Status::cancelled("the time is over")));
    reply.map_err(|status| forwarding_failed(leader, status))
}

fn no_leader(phase: Phase) -> Status {
    let message = match phase {
        Phase::Uninitialized => return not_initialized(),
        Phase::Joining(waits_for) => {
            format!("this replica does not take part yet: it is waiting for {waits_for}")
        }
        _ => "there is no leader: a majority of the replicas must be up and reach each other"
            .to_owned(),
    };
    status::refused(Code::Unavailable, Reason::NoLeader, &message)
}

/// A name as a header value.
fn header(name: &str) -> Result<AsciiMetadataValue, Status> {
    name.parse().map_err(|_not_ascii| {
        Status::internal(format!("the name {name:?} is not valid in a header"))
    })
}

/// The status for a forwarded call that failed. An error from the leader itself is returned unchanged. After a transport
/// error it is unknown whether the leader handled the call, unless it was never connected.
fn forwarding_failed(leader: &Member, error: Status) -> Status {
    // A leader of an older release lacks newer methods, and says so without a reason.
    if error.get_error_details().error_info().is_some() || error.code() == Code::Unimplemented {
        return error;
    }
    let message = format!("the leader, {leader}, did not respond: {}", error.message());
    let mut cause = error.source();
    while let Some(error) = cause {
        if error.is::<tonic::ConnectError>() {
            return status::refused(Code::Unavailable, Reason::NoLeader, &message);
        }
        cause = error.source();
    }
    status::refused(Code::Unavailable, Reason::NoMajority, &message)
}

/// The deadline from the `grpc-timeout` header, less a little for the way back.
fn deadline<RT: Runtime>(metadata: &MetadataMap) -> Result<Moment<RT>, Status> {
    let time = match metadata.get("grpc-timeout") {
        Some(value) => value.to_str().ok().and_then(parse_timeout).ok_or_else(|| {
            Status::invalid_argument("grpc-timeout must be 1 to 8 digits and a unit, one of HMSmun")
        })?,
        None => DEFAULT_TIMEOUT,
    };
    let time = time.min(MAX_TIMEOUT);
    let way_back = (time / 20).min(Duration::from_millis(20));
    Ok(Moment::<RT>::now() + (time - way_back))
}

/// Parses a timeout of the gRPC protocol: up to 8 digits and a unit.
fn parse_timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.is_empty() || digits.len() > 8 || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let number: u64 = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(number * 3600),
        "M" => Duration::from_secs(number * 60),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}

/// What the `.proto` file says about the RPC of a request.
pub(super) trait PublicRpc: Scoped + Send + Sized {
    type Response: Send;
    const RPC: Rpc;

    /// Makes the same call on another replica.
    fn forward<RT: Runtime>(
        channel: Wire,
        streams: &Sender,
        request: Request<Self>,
    ) -> impl Future<Output = Reply<Self>> + Send;
}

/// The runtime of a replica, for its streams.
struct TasksOf<RT>(PhantomData<RT>);

impl<RT: Runtime> Tasks for TasksOf<RT> {
    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        drop(RT::spawn(task));
    }

    fn sleep(time: Duration) -> impl Future<Output = ()> + Send {
        RT::sleep(time)
    }
}

macro_rules! services {
    ($($_service:ident($client:path, $server:path) {
        $($rpc:ident $_name:literal $method:ident($request:ident) -> $response:ident $_details:tt)*
    } streams {
        $($s_rpc:ident $_s_name:literal $s_method:ident($s_request:ident) -> $part:ident as $stream:ident $_s_details:tt)*
    })*) => {$(
        #[tonic::async_trait]
        impl<RT: Runtime> $server for Edge<RT> {
            $(async fn $method(&self, request: Request<v1::$request>) -> Result<Response<v1::$response>, Status> {
                Handler::receive(self, request).await
            })*

            $(type $stream = BoxStream<'static, Result<v1::$part, Status>>;

            async fn $s_method(&self, request: Request<v1::$s_request>) -> Result<Response<Self::$stream>, Status> {
                Handler::receive(self, request).await
            })*
        }

        $(impl PublicRpc for v1::$request {
            type Response = v1::$response;
            const RPC: Rpc = Rpc::$rpc;

            async fn forward<RT: Runtime>(channel: Wire, streams: &Sender, request: Request<Self>) -> Reply<Self> {
                match streams.call::<TasksOf<RT>, _>(&channel, Self::RPC.name(), &request).await {
                    Some(answer) => answer.map(Response::new),
                    None => $client(channel).$method(request).await,
                }
            }
        })*

        $(impl PublicRpc for v1::$s_request {
            type Response = BoxStream<'static, Result<v1::$part, Status>>;
            const RPC: Rpc = Rpc::$s_rpc;

            async fn forward<RT: Runtime>(channel: Wire, _: &Sender, request: Request<Self>) -> Reply<Self> {
                Ok($client(channel).$s_method(request).await?.map(|parts| parts.boxed()))
            }
        })*
    )*};
}

quorate_proto::public_rpcs!(services);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_of_the_grpc_protocol_are_parsed() {
        for (text, expected) in [
            ("5S", Some(Duration::from_secs(5))),
            ("200m", Some(Duration::from_millis(200))),
            ("99999999n", Some(Duration::from_nanos(99_999_999))),
            ("2M", Some(Duration::from_secs(120))),
            ("", None),
            ("S", None),
            ("5", None),
            ("-5S", None),
            ("123456789S", None),
            ("5é", None),
        ] {
            assert_eq!(parse_timeout(text), expected, "{text:?}");
        }
    }

    #[test]
    fn after_a_transport_error_the_outcome_is_unknown() {
        let leader = Member { name: "quorate-1".into(), address: "127.0.0.1:1".into() };
        let reason = |status: Status| {
            status.get_error_details().error_info().map(|info| info.reason.clone())
        };
        let lost = forwarding_failed(&leader, Status::unavailable("broken pipe"));
        assert_eq!(reason(lost).as_deref(), Some("NO_MAJORITY"));
        let refused = status::refused(Code::Aborted, Reason::RevisionMismatch, &"changed");
        assert_eq!(
            reason(forwarding_failed(&leader, refused)).as_deref(),
            Some("REVISION_MISMATCH")
        );
    }
}
