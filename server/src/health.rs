//! Health checks: the same answer for gRPC and for HTTP probes.
//!
//! A replica without a majority is alive but not ready. Load balancers should skip it, but restarting it would not help.

use std::time::Duration;

use futures::stream::{self, BoxStream, StreamExt as _};
use quorate_proto::v1::PingRequest;
use quorate_proto::v1::admin_server::AdminServer;
use quorate_proto::v1::ipam_server::{Ipam as _, IpamServer};
use tokio::time::{sleep, timeout};
use tonic::server::NamedService;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::Health;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use crate::api::Edge;
use crate::raft::membership::bootstrap::NOT_INITIALIZED;
use crate::raft::phase::Phase;
use crate::raft::replica::Leading;

/// How long the readiness check may take. Probes usually wait for one second.
const PROBE_TIMEOUT: Duration = Duration::from_millis(800);
/// How often the health is checked for a caller that watches it.
const INTERVAL: Duration = Duration::from_secs(1);

/// Fails if this replica should be restarted, because Raft has stopped, for example after a disk failure.
pub fn liveness(edge: &Edge) -> Result<(), String> {
    match edge.replica.phase() {
        Phase::Stopped(why) => Err(format!("raft stopped: {why}")),
        _ => Ok(()),
    }
}

/// Fails if this replica cannot serve calls.
///
/// It makes a real call that needs a majority. The present role alone is not enough: a leader without followers does not
/// notice at once that it has lost its majority, nor a follower that its leader is down.
pub async fn readiness(edge: &Edge) -> Result<(), String> {
    liveness(edge)?;
    match edge.replica.phase() {
        Phase::Joining(waits_for) => return Err(format!("joining: waiting for {waits_for}")),
        Phase::Uninitialized => return Err(NOT_INITIALIZED.to_owned()),
        _ if edge.replica.leading() == Leading::Unknown => {
            return Err("no leader is known".to_owned());
        }
        _ => {}
    }
    let mut ping = Request::new(PingRequest::default());
    ping.set_timeout(PROBE_TIMEOUT);
    edge.access.as_replica(&mut ping);
    match timeout(PROBE_TIMEOUT, edge.ping(ping)).await {
        Ok(answer) => answer.map(drop).map_err(|status| status.message().to_owned()),
        Err(_elapsed) => {
            Err(format!("no majority has responded for {} ms", PROBE_TIMEOUT.as_millis()))
        }
    }
}

/// The check that a caller of the health service asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Check {
    /// For the server as a whole, and for each of its services.
    Readiness,
    /// For liveness probes of Kubernetes, which can only choose a service name.
    Liveness,
}

impl Check {
    fn of(service: &str) -> Result<Check, Status> {
        match service {
            "" | "readiness" => Ok(Check::Readiness),
            "liveness" => Ok(Check::Liveness),
            _ if service == <IpamServer<Edge> as NamedService>::NAME => Ok(Check::Readiness),
            _ if service == <AdminServer<Edge> as NamedService>::NAME => Ok(Check::Readiness),
            _ => Err(Status::not_found(
                "unknown service; use quorate.v1.Ipam, quorate.v1.Admin, readiness or liveness",
            )),
        }
    }

    async fn run(self, edge: &Edge) -> ServingStatus {
        let healthy = match self {
            Check::Readiness => readiness(edge).await,
            Check::Liveness => liveness(edge),
        };
        if healthy.is_ok() { ServingStatus::Serving } else { ServingStatus::NotServing }
    }
}

fn response(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status.into() }
}

/// The service `grpc.health.v1.Health` of a replica.
#[derive(Clone)]
pub struct HealthService(pub Edge);

#[tonic::async_trait]
impl Health for HealthService {
    type WatchStream = BoxStream<'static, Result<HealthCheckResponse, Status>>;

    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        let check = Check::of(&request.get_ref().service)?;
        Ok(Response::new(response(check.run(&self.0).await)))
    }

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let check = Check::of(&request.get_ref().service)?;
        let changes = stream::unfold((self.0.clone(), None), move |(edge, last)| async move {
            loop {
                let now = check.run(&edge).await;
                if last != Some(now) {
                    return Some((Ok(response(now)), (edge, Some(now))));
                }
                sleep(INTERVAL).await;
            }
        });
        Ok(Response::new(changes.boxed()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_service_names_but_liveness_check_readiness() {
        let of = |service: &str| Check::of(service).ok();
        for service in ["", "readiness", "quorate.v1.Ipam", "quorate.v1.Admin"] {
            assert_eq!(of(service), Some(Check::Readiness), "{service}");
        }
        assert_eq!(of("liveness"), Some(Check::Liveness));
        assert_eq!(of("quorate.v1.Nothing"), None);
    }
}
