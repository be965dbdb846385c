//! HTTP on loopback: `/metrics`, `/livez`, `/readyz`, and `/status` for `quorate-agent status`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use axum::Router;
use axum::extract::{RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use tokio::net::TcpListener;

use crate::agent::Agent;
use crate::error::Error;
use crate::health::Part;

/// Binds the address.
///
/// # Errors
/// If it is in use or not available.
pub async fn listen(address: SocketAddr) -> Result<TcpListener, Error> {
    TcpListener::bind(address).await.map_err(|source| Error::Listen { address, source })
}

/// The routes of the agent.
pub fn router(agent: Arc<Agent>) -> Router {
    Router::new()
        .route("/metrics", get(metrics))
        .route("/livez", get(async || "ok\n"))
        .route("/readyz", get(readyz))
        .route("/status", get(status))
        .with_state(agent)
}

async fn metrics(State(agent): State<Arc<Agent>>) -> Response {
    // Reads the spool from disk.
    let text = tokio::task::spawn_blocking(move || {
        agent.metrics.refresh(&agent.health, agent.node_file());
        agent.metrics.text()
    });
    match text.await {
        Ok(Ok(text)) => {
            ([(header::CONTENT_TYPE, quorate_metrics::CONTENT_TYPE)], text).into_response()
        }
        Ok(Err(error)) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

/// 200 if the plugin, the node file and the state folder are in order. Unreachable servers are
/// listed in the text, but do not make the agent unready.
///
/// With `?or=uninitialized`, it is also 200 while the node cannot enrol because the cluster is not set
/// up. `helm --wait` runs the job that does that only once all agents are ready.
async fn readyz(State(agent): State<Arc<Agent>>, RawQuery(query): RawQuery) -> Response {
    let report = agent.health.report();
    let only_waits = query.as_deref() == Some("or=uninitialized")
        && agent.awaits_set_up.load(Relaxed)
        && agent.health.is_ok(Part::Spool)
        && agent.health.problem(Part::DraSocket).is_none()
        && !agent.health.is_known(Part::Emptiness);
    let code =
        if report.ready || only_waits { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (code, report.to_string()).into_response()
}

async fn status(State(agent): State<Arc<Agent>>) -> Response {
    match serde_json::to_string(&agent.health.report()) {
        Ok(text) => ([(header::CONTENT_TYPE, "application/json")], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}
