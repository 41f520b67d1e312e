//! The registry: the OCI distribution protocol under `/v2/`.
//!
//! ```text
//! route > token > rate limit > ECR's permissions > transfer slot > blobs, uploads, manifests or lists
//!                                                                     '-> cache > upstream registry
//! ```
//!
//! A client logs in as `AWS` with the password from `GetAuthorizationToken`. The token only identifies the client, so
//! every request is authorized like the corresponding call of the ECR API.

mod blobs;
mod cache;
mod call;
mod failure;
mod imports;
mod lists;
mod manifests;
mod range;
mod route;
mod transfer;
mod uploads;
mod upstream;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use barque_context::MasterContext;
use barque_identity::CallerLimiter;
use barque_service_kit::Services;
use barque_telemetry::{ApiRequest, Outcome};
use futures::future::{self, BoxFuture, FutureExt};
use std::sync::Arc;

use cache::Cache;
use call::Call;
use failure::Failure;
pub use range::{ByteRange, parse_chunk_range};
pub use route::{Operation, Route};
use transfer::Slots;

/// Maximum requests in progress, per address and in total. Most of them wait, and hold no buffers.
const REQUESTS_MAX: (usize, usize) = (2048, 8192);
/// Maximum request bodies being received, per principal and in total. Each holds up to 10 MiB.
const UPLOADS_MAX: (usize, usize) = (16, 32);
/// Maximum responses being streamed, per principal and in total. Each holds up to 3 MiB.
const DOWNLOADS_MAX: (usize, usize) = (64, 128);

struct Registry {
    master: MasterContext,
    requests: CallerLimiter,
    uploads: Slots,
    downloads: Slots,
    cache: Cache,
}

/// Returns the routes under `/v2/`. `services` supplies the secrets of pull-through cache rules.
///
/// Requests should have an [`Origin`](barque_service_kit::Origin) among their extensions.
pub fn router(master: MasterContext, services: Services) -> Router {
    let registry = Registry {
        cache: Cache::new(master.clone(), services),
        master,
        requests: CallerLimiter::new(REQUESTS_MAX.0, REQUESTS_MAX.1),
        uploads: Slots::new(UPLOADS_MAX),
        downloads: Slots::new(DOWNLOADS_MAX),
    };
    let paths = ["/v2", "/v2/", "/v2/{*path}"].into_iter();
    paths.fold(Router::new(), |router, path| router.route(path, any(handle))).with_state(Arc::new(registry))
}

async fn handle(State(registry): State<Arc<Registry>>, request: Request) -> Response {
    let traceparent = request.headers().get("traceparent").map(HeaderValue::as_bytes);
    let mut observed = ApiRequest::begin("registry", traceparent);
    let route = Route::parse(request.method(), request.uri().path());
    if let Some(route) = &route {
        observed.set_operation(format!("{:?}", route.operation));
    }
    let mut response = match observed.scope(serve(&registry, route, request)).await {
        Ok(response) => {
            observed.end(Outcome::Success, "OK");
            response
        }
        Err(failure) => {
            let (status, code) = failure.status_and_code();
            if status.is_server_error() {
                let request_id = observed.id();
                let cause = &failure.0.message;
                tracing::warn!(%request_id, cause, "failed to serve a registry request");
            }
            observed.end(
                if status.is_server_error() { Outcome::ServerError } else { Outcome::ClientError },
                code,
            );
            failure.into_response()
        }
    };
    response
        .headers_mut()
        .insert("docker-distribution-api-version", HeaderValue::from_static("registry/2.0"));
    response
}

async fn serve(registry: &Registry, route: Option<Route>, request: Request) -> Result<Response, Failure> {
    let unknown =
        || Failure::new(StatusCode::NOT_FOUND, "UNSUPPORTED", "The registry has no such operation.");
    let (parts, body) = request.into_parts();
    let call = Call::authenticate(registry, route.ok_or_else(unknown)?, parts)?;
    let permit = registry.requests.try_acquire(call.requester.source).ok_or_else(Failure::overloaded)?;
    let actions: &[&str] = match call.route.operation {
        Operation::Ping => return dispatch(&call, body).await,
        Operation::ListRepositories => &["ecr:DescribeRepositories"],
        Operation::ListTags => &["ecr:ListImages"],
        Operation::ListReferrers | Operation::HeadManifest | Operation::GetManifest => &["ecr:BatchGetImage"],
        Operation::PutManifest => &["ecr:PutImage"],
        Operation::DeleteManifest | Operation::DeleteBlob => &["ecr:BatchDeleteImage"],
        Operation::HeadBlob if call.parameters.token.is_none() => &["ecr:BatchCheckLayerAvailability"],
        Operation::HeadBlob | Operation::GetBlob => &["ecr:GetDownloadUrlForLayer"],
        Operation::StartUpload if call.parameters.digest.is_some() => {
            &["ecr:InitiateLayerUpload", "ecr:UploadLayerPart", "ecr:CompleteLayerUpload"]
        }
        Operation::StartUpload | Operation::CancelUpload => &["ecr:InitiateLayerUpload"],
        Operation::GetUpload | Operation::AppendUpload => &["ecr:UploadLayerPart"],
        Operation::CompleteUpload => &["ecr:CompleteLayerUpload", "ecr:UploadLayerPart"],
    };
    let served = permit.run(call.authorize(actions, &call.route.name, dispatch(&call, body))).await;
    served.ok_or_else(Failure::overloaded)?
}

/// The futures are boxed because they are large enough to overflow the stack of a debug build.
fn dispatch<'a>(call: &'a Call<'_>, body: Body) -> BoxFuture<'a, Result<Response, Failure>> {
    match call.route.operation {
        Operation::Ping => future::ok(axum::Json(serde_json::json!({})).into_response()).boxed(),
        Operation::ListRepositories => lists::repositories(call).boxed(),
        Operation::ListTags => lists::tags(call).boxed(),
        Operation::ListReferrers => lists::referrers(call).boxed(),
        Operation::HeadManifest | Operation::GetManifest => manifests::get(call).boxed(),
        Operation::PutManifest => manifests::put(call, body).boxed(),
        Operation::DeleteManifest => manifests::delete(call).boxed(),
        Operation::HeadBlob | Operation::GetBlob => blobs::get(call).boxed(),
        Operation::DeleteBlob => blobs::delete(call).boxed(),
        Operation::StartUpload => uploads::start(call, body).boxed(),
        Operation::GetUpload => uploads::status(call).boxed(),
        Operation::AppendUpload => uploads::append(call, body).boxed(),
        Operation::CompleteUpload => uploads::complete(call, body).boxed(),
        Operation::CancelUpload => uploads::cancel(call).boxed(),
    }
}
