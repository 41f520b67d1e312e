//! `GET /metrics/cloudwatch`: the stored CloudWatch metrics in the text format of Prometheus.
//!
//! Unlike `/metrics`, this is users' data, so it needs an access key. Prometheus cannot sign scrapes, so the key is
//! sent as HTTP Basic credentials.

use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router, routing::get};
use barque_aws_protocol::shape::Blob;
use barque_gateway::Credentials;
use barque_operations::Operations;
use barque_operations::access::Requester;
use barque_service_kit::{Code, Origin};
use sha2::{Digest, Sha256};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// Maximum number of concurrent scrapes, each of which holds its response in memory.
const SCRAPES_MAX: usize = 2;
const TIMEOUT: Duration = Duration::from_secs(30);

struct Exporter {
    operations: Operations,
    credentials: Arc<dyn Credentials>,
    scrapes: Semaphore,
}

pub(super) fn router(operations: &Operations, credentials: Arc<dyn Credentials>) -> Router {
    let exporter =
        Exporter { operations: operations.clone(), credentials, scrapes: Semaphore::new(SCRAPES_MAX) };
    Router::new().route("/metrics/cloudwatch", get(scrape)).with_state(Arc::new(exporter))
}

async fn scrape(
    State(exporter): State<Arc<Exporter>>,
    Extension(origin): Extension<Origin>,
    Query(parameters): Query<Vec<(String, String)>>,
    headers: HeaderMap,
) -> Response {
    let Some(requester) = authenticate(exporter.credentials.as_ref(), &headers, origin).await else {
        let message = "Send an access key ID and its secret as HTTP Basic credentials.\n";
        return (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, "Basic realm=\"barque\"")], message)
            .into_response();
    };
    if parameters.iter().any(|(name, _)| name != "namespace") {
        return (StatusCode::BAD_REQUEST, "The only parameter is `namespace`.\n").into_response();
    }
    let operations = &exporter.operations;
    let namespaces = parameters.into_iter().map(|(_, value)| value).collect();
    let export = async {
        let _permit = exporter.scrapes.acquire().await;
        barque_cloudwatch::export(operations, &requester, &namespaces, operations.replica().now().0).await
    };
    match tokio::time::timeout(TIMEOUT, export).await {
        Ok(Ok(text)) => {
            ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response()
        }
        Ok(Err(error)) if error.code == Code::AccessDenied => {
            (StatusCode::FORBIDDEN, error.message).into_response()
        }
        Ok(Err(error)) => (error.code.json_status(), error.message).into_response(),
        Err(_) => (StatusCode::SERVICE_UNAVAILABLE, "The export timed out.\n").into_response(),
    }
}

async fn authenticate(
    credentials: &dyn Credentials,
    headers: &HeaderMap,
    origin: Origin,
) -> Option<Requester> {
    let encoded = headers.get(header::AUTHORIZATION)?.to_str().ok()?.strip_prefix("Basic ")?;
    let decoded = String::from_utf8(Blob::from_base64(encoded)?.0).ok()?;
    let (id, secret) = decoded.split_once(':')?;
    let key = credentials.find(id).await.ok()??;
    // The time that a comparison of digests takes reveals nothing about the secret.
    (Sha256::digest(secret) == Sha256::digest(&key.secret)).then(|| Requester {
        principal: key.caller.principal,
        access_key_id: Some(id.to_owned()),
        source: origin.source,
        is_tls: origin.is_tls,
    })
}
