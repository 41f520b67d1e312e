//! The client of the public API. Calls run in process, through the same guard as those of a remote caller.

use std::convert::Infallible;
use std::task::{Context, Poll};
use std::time::Duration;

use barque_client::Invoke;
use barque_control::{ERROR_KEY, InProcess};
use barque_operations::access::Requester;
use barque_proto::control::v1 as control;
use futures::future::BoxFuture;
use http::{Request, Response, StatusCode};
use serde_json::Value;
use tonic::body::Body;
use tonic::service::Routes;
use tonic::{Code, Status};
use tower::{Service, ServiceExt as _};

/// A failed API call, or a request that a page rejects.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{message}")]
pub(crate) struct ApiError {
    pub(crate) code: Code,
    /// The AWS error code, such as `AccessDeniedException`. May be empty.
    pub(crate) name: String,
    pub(crate) message: String,
}

impl ApiError {
    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Status::not_found(message).into()
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Status::invalid_argument(message).into()
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the other codes describe invalid requests")]
    pub(crate) fn http_status(&self) -> StatusCode {
        match self.code {
            Code::NotFound => StatusCode::NOT_FOUND,
            Code::PermissionDenied | Code::Unauthenticated => StatusCode::FORBIDDEN,
            Code::Aborted => StatusCode::CONFLICT,
            Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
            Code::Unavailable | Code::DeadlineExceeded => StatusCode::SERVICE_UNAVAILABLE,
            Code::Internal | Code::Unknown | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
            _ => StatusCode::BAD_REQUEST,
        }
    }
}

impl From<Status> for ApiError {
    fn from(status: Status) -> Self {
        let name = status.metadata().get(ERROR_KEY).and_then(|name| name.to_str().ok()).unwrap_or_default();
        Self { code: status.code(), name: name.to_owned(), message: status.message().to_owned() }
    }
}

/// The API as one caller sees it. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Api {
    pub(crate) routes: Routes,
    pub(crate) requester: Requester,
    /// Timeout for the response to a call, or for the start of a stream.
    pub(crate) timeout: Duration,
}

macro_rules! clients {
    ($($method:ident: $module:ident::$client:ident,)*) => {$(
        pub(crate) fn $method(&self) -> control::$module::$client<Self> {
            control::$module::$client::new(self.clone())
        }
    )*};
}

impl Api {
    clients! {
        audit: audit_service_client::AuditServiceClient,
        clusters: cluster_service_client::ClusterServiceClient,
        console: console_service_client::ConsoleServiceClient,
        instances: instance_service_client::InstanceServiceClient,
        masters: master_service_client::MasterServiceClient,
        placements: placement_service_client::PlacementServiceClient,
        resources: resource_service_client::ResourceServiceClient,
        services: service_service_client::ServiceServiceClient,
        summaries: summary_service_client::SummaryServiceClient,
        task_definitions: task_definition_service_client::TaskDefinitionServiceClient,
        tasks: task_service_client::TaskServiceClient,
        volume_backups: volume_backup_service_client::VolumeBackupServiceClient,
        volumes: volume_service_client::VolumeServiceClient,
        watches: watch_service_client::WatchServiceClient,
    }

    /// Calls an AWS operation such as `ssm:GetParameter`. Input and output are in awsJson form.
    pub(crate) async fn invoke(&self, action: &str, input: Value) -> Result<Value, ApiError> {
        Ok(Invoke::invoke(self, action, input).await?)
    }
}

impl Invoke for Api {
    async fn send(
        &self,
        request: control::InvokeRequest,
    ) -> Result<tonic::Response<control::InvokeResponse>, Status> {
        self.resources().invoke(request).await
    }
}

impl Service<Request<Body>> for Api {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        request.extensions_mut().insert(InProcess(self.requester.clone()));
        let response = tokio::time::timeout(self.timeout, self.routes.clone().oneshot(request));
        Box::pin(async move {
            let message =
                "The call timed out. The masters may be electing a leader or may have lost their quorum.";
            response.await.unwrap_or_else(|_| Ok(Status::deadline_exceeded(message).into_http()))
        })
    }
}
