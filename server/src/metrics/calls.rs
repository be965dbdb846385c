//! Counts gRPC calls by method and code.

use std::borrow::Cow;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Registry, Unit};
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Code;
use tower::{Layer, Service};

use crate::api::access::FORWARDED_BY;
use crate::api::access::rpc::Rpc;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Method {
    method: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct MethodAndCode {
    method: &'static str,
    code: i32,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    method: &'static str,
    code: Cow<'static, str>,
    code_number: i32,
}

impl RequestLabels {
    fn new(method: &'static str, code: Code) -> RequestLabels {
        // These two are spelled as in the metrics of other gRPC servers.
        let name = match code {
            Code::Ok => "OK".into(),
            Code::Cancelled => "Canceled".into(),
            other => format!("{other:?}").into(),
        };
        RequestLabels { method, code: name, code_number: code.into() }
    }
}

/// Counts gRPC calls. Clones share the counters.
#[derive(Clone, Debug)]
pub struct Calls {
    total: Family<MethodAndCode, Counter>,
    seconds: Family<Method, Histogram>,
    /// The same without the calls that another replica has forwarded, and counts itself.
    requests: Family<RequestLabels, Counter>,
    request_seconds: Family<Method, Histogram>,
    in_flight: watch::Sender<usize>,
}

/// A running call. It ends when this is dropped.
pub(crate) struct InFlight(watch::Sender<usize>);

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.send_modify(|calls| *calls -= 1);
    }
}

impl Calls {
    /// Adds the counters to that registry.
    pub fn register(registry: &mut Registry) -> Calls {
        let buckets = || Histogram::new(exponential_buckets(0.000_25, 2.0, 18));
        let calls = Calls {
            total: Family::default(),
            seconds: Family::new_with_constructor(buckets),
            requests: Family::default(),
            request_seconds: Family::new_with_constructor(buckets),
            in_flight: watch::Sender::new(0),
        };
        registry.register(
            "calls",
            "gRPC calls by method and code. A forwarded call counts on both replicas",
            calls.total.clone(),
        );
        registry.register_with_unit(
            "call_duration",
            "Duration of gRPC calls. A forwarded call counts on both replicas",
            Unit::Seconds,
            calls.seconds.clone(),
        );
        let help = "gRPC calls that reached this replica first, by method and code";
        registry.register("requests", help, calls.requests.clone());
        let help = "Duration of gRPC calls that reached this replica first";
        registry.register_with_unit(
            "request_duration",
            help,
            Unit::Seconds,
            calls.request_seconds.clone(),
        );
        calls
    }

    /// Makes a replica that stops wait, until the result is dropped.
    pub(crate) fn begin(&self) -> InFlight {
        self.in_flight.send_modify(|calls| *calls += 1);
        InFlight(self.in_flight.clone())
    }

    /// Returns once no call from a node or a person is running.
    pub async fn ended(&self) {
        // This cannot fail, because the sender lives as long as `self`.
        drop(self.in_flight.subscribe().wait_for(|calls| *calls == 0).await);
    }

    /// Starts to time a call.
    pub(crate) fn start(&self, rpc: Option<Rpc>, is_forwarded: bool) -> Started<'_> {
        // A stream is no request of its own: the calls in it are.
        let is_request = !is_forwarded && rpc != Some(Rpc::Exchange);
        Started { calls: self, method: known_method(rpc), at: Instant::now(), is_request }
    }
}

/// A call that is counted when it has ended.
pub(crate) struct Started<'a> {
    calls: &'a Calls,
    method: Option<&'static str>,
    at: Instant,
    is_request: bool,
}

impl Started<'_> {
    pub(crate) fn end(self, code: Code) {
        let Started { calls, method: Some(method), at, is_request } = self else { return };
        let seconds = at.elapsed().as_secs_f64();
        if is_request {
            calls.requests.get_or_create(&RequestLabels::new(method, code)).inc();
            calls.request_seconds.get_or_create(&Method { method }).observe(seconds);
        }
        calls.seconds.get_or_create(&Method { method }).observe(seconds);
        calls.total.get_or_create(&MethodAndCode { method, code: code.into() }).inc();
    }
}

impl<S> Layer<S> for Calls {
    type Service = Counted<S>;

    fn layer(&self, inner: S) -> Counted<S> {
        Counted { inner, calls: self.clone() }
    }
}

/// A service whose calls are counted.
#[derive(Clone, Debug)]
pub struct Counted<S> {
    inner: S,
    calls: Calls,
}

impl<S, B, R> Service<http::Request<B>> for Counted<S>
where
    S: Service<http::Request<B>, Response = http::Response<R>>,
    S::Future: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        let (calls, rpc) = (self.calls.clone(), Rpc::of_path(request.uri().path()));
        let running = known_method(rpc).map(|_| calls.begin());
        let is_forwarded = request.headers().contains_key(FORWARDED_BY);
        let answer = self.inner.call(request);
        Box::pin(async move {
            let started = calls.start(rpc, is_forwarded);
            let answer = answer.await;
            drop(running);
            if let Ok(response) = &answer {
                // The headers have a code only if the call failed before its first message.
                let code = response.headers().get("grpc-status");
                started.end(code.map_or(Code::Ok, |code| Code::from_bytes(code.as_bytes())));
            }
            answer
        })
    }
}

/// The method, if it belongs to one of the public services. Other paths are not counted, so that callers cannot create
/// labels.
fn known_method(rpc: Option<Rpc>) -> Option<&'static str> {
    rpc?.name().strip_prefix("quorate.v1.")
}

#[cfg(test)]
mod tests {
    use super::Rpc;

    #[test]
    fn only_methods_of_public_services_become_labels() {
        let known_method = |path| super::known_method(Rpc::of_path(path));
        assert_eq!(known_method("/quorate.v1.Ipam/Allocate"), Some("Ipam/Allocate"));
        assert_eq!(known_method("/quorate.v1.Admin/NoSuchMethod"), None);
        assert_eq!(known_method("/quorate.v1.Ipam/a\"}x"), None);
        assert_eq!(known_method("/quorate.v1.Other/Allocate"), None);
        assert_eq!(known_method("/grpc.health.v1.Health/Check"), None);
        assert_eq!(known_method("/quorate.raft.v1.Raft/Vote"), None);
    }
}
