//! An agent's unauthenticated monitoring endpoints, on a listener that other hosts can reach.

use super::{AgentFile, identity};
use crate::metrics::{self, add_certificates, process, proxy};
use axum::Router;
use axum::http::StatusCode;
use axum::routing::{MethodRouter, get};
use barque_agent::AgentConfig;
use barque_gateway::serve_router;
use barque_identity::Credentials;
use barque_proxy_api::ProxyLink;
use barque_telemetry::metrics::{Catalog, install_agent};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// Retry backoff while the address is in use.
const BIND_BACKOFF: Duration = Duration::from_secs(1);

/// Returns the monitoring routes.
pub(super) fn router(config: &AgentFile, agent: &AgentConfig) -> Router {
    let readiness = agent.readiness.clone();
    let readyz = async move || {
        if readiness.is_ready() {
            (StatusCode::OK, "ok\n")
        } else {
            (StatusCode::SERVICE_UNAVAILABLE, "not ready: the agent has no session with a master\n")
        }
    };
    Router::new()
        .route("/livez", get(async || "ok\n"))
        .route("/readyz", get(readyz))
        .route("/metrics", start_metrics(config, agent.proxy.clone().unwrap_or_default()))
}

/// Starts recording metrics, and returns the handler of `/metrics`.
fn start_metrics(config: &AgentFile, link: ProxyLink) -> MethodRouter {
    let identity = identity::file(config);
    let data_dir = config.data_dir.clone();
    metrics::route(install_agent(), move || {
        let mut catalog = Catalog::default();
        let credentials =
            std::fs::read_to_string(&identity).ok().and_then(|pem| Credentials::from_pem(&pem).ok());
        add_certificates(&mut catalog, &[("agent", credentials.as_ref().map(Credentials::expires_at))]);
        process::add(&mut catalog, "agent", &data_dir);
        proxy::add(&mut catalog, &link.status.borrow());
        catalog
    })
}

/// Runs `work`, and meanwhile serves `router` on `address` if there is one.
pub(super) async fn serve_during<T>(
    address: Option<SocketAddr>,
    router: Router,
    work: impl Future<Output = T>,
) -> T {
    let serving = async {
        if let Some(address) = address {
            serve_router(router, bind(address).await, CancellationToken::new()).await;
        }
        std::future::pending().await
    };
    tokio::select! {
        output = work => output,
        output = serving => output,
    }
}

/// Binds `address`, retrying until it is free. A port conflict must not stop the agent from running tasks.
async fn bind(address: SocketAddr) -> TcpListener {
    let mut has_warned = false;
    loop {
        match TcpListener::bind(address).await {
            Ok(listener) => {
                tracing::info!(%address, "serving the monitoring endpoints");
                return listener;
            }
            Err(error) if !has_warned => {
                has_warned = true;
                tracing::warn!(%address, %error, "failed to listen on `monitoring_addr`; retrying");
            }
            Err(_) => {}
        }
        tokio::time::sleep(BIND_BACKOFF).await;
    }
}
