//! A master's unauthenticated monitoring endpoints, served on the AWS port.

use axum::Router;
use axum::http::StatusCode;
use axum::routing::{MethodRouter, get};
use barque_operations::Operations;

/// Returns the monitoring routes.
pub(super) fn router(operations: &Operations, metrics: MethodRouter) -> Router {
    let replica = operations.replica().clone();
    let readyz = async move || match replica.consensus().readiness() {
        Ok(()) => (StatusCode::OK, "ok\n".to_owned()),
        Err(cause) => (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {cause}\n")),
    };
    // A master without a quorum is still live: restarting it would not help, and a halted master exits.
    Router::new()
        .route("/livez", get(async || "ok\n"))
        .route("/readyz", get(readyz))
        .route("/metrics", metrics)
}
