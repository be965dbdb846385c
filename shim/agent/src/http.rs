//! HTTP on loopback: `/metrics`, `/livez`, `/readyz`, and `/status` for `quorate-agent status`.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use tokio::net::TcpListener;

use crate::agent::Agent;
use crate::error::Error;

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
async fn readyz(State(agent): State<Arc<Agent>>) -> Response {
    let report = agent.health.report();
    let code = if report.ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (code, report.to_string()).into_response()
}

async fn status(State(agent): State<Arc<Agent>>) -> Response {
    match serde_json::to_string(&agent.health.report()) {
        Ok(text) => ([(header::CONTENT_TYPE, "application/json")], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}
