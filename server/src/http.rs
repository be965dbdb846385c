//! HTTP for monitoring: `/metrics`, `/livez`, `/readyz`.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use prometheus_client::registry::Registry;

use crate::api::Edge;
use crate::health;
use crate::raft::membership::bootstrap;

mod secure;

pub use secure::Secure;

/// State of the handlers.
#[derive(Clone)]
pub struct Http {
    /// For the health checks.
    pub edge: Edge,
    /// For `/metrics`.
    pub registry: Arc<Registry>,
}

/// The routes.
pub fn router(http: Http) -> Router {
    Router::new()
        .route("/metrics", get(metrics))
        .route("/livez", get(livez))
        .route("/readyz", get(readyz))
        .with_state(http)
}

async fn metrics(State(http): State<Http>) -> Response {
    // The page of thousands of nodes takes too long for the threads that handle votes.
    match tokio::task::spawn_blocking(move || quorate_metrics::page(&http.registry)).await {
        Ok(Ok(text)) => {
            ([(header::CONTENT_TYPE, quorate_metrics::CONTENT_TYPE)], text).into_response()
        }
        Ok(Err(error)) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

async fn livez(State(http): State<Http>) -> Response {
    answer(health::liveness(&http.edge), StatusCode::INTERNAL_SERVER_ERROR)
}

async fn readyz(State(http): State<Http>, uri: Uri) -> Response {
    let mut query = uri.query().unwrap_or_default().split('&');
    // A rolling update has to get through before `cluster init`, which needs all replicas.
    if query.any(|pair| pair == "or=uninitialized")
        && bootstrap::is_awaited(&http.edge.replica).await
    {
        return "ok: waiting for `quoratectl cluster init`\n".into_response();
    }
    answer(health::readiness(&http.edge).await, StatusCode::SERVICE_UNAVAILABLE)
}

fn answer(healthy: Result<(), String>, otherwise: StatusCode) -> Response {
    match healthy {
        Ok(()) => "ok\n".into_response(),
        Err(why) => (otherwise, format!("{why}\n")).into_response(),
    }
}
