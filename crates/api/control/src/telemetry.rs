//! Gives every call of the native API a request ID, and records its metrics and its span.

use std::task::{Context, Poll};

use barque_identity::authorization::AWS_PATH;
use barque_telemetry::{ApiRequest, Outcome};
use futures::FutureExt;
use futures::future::{BoxFuture, Either};
use http::{HeaderValue, Request, Response};
use tonic::Code;
use tower::{Layer, Service};

use crate::method::method;

/// Response metadata key for the request ID, which also appears in logs and traces.
pub const REQUEST_ID_KEY: &str = "barque-request-id";

/// Paths that are not part of the native API. The gateway records AWS calls itself.
const IGNORED_PREFIXES: [&str; 5] = [AWS_PATH, "/grpc.", "/barque.agent.", "/barque.blobs.", "/barque.peer."];

/// The outermost layer of the gRPC port, so that it also sees the calls that authorization rejects.
#[derive(Debug, Clone, Copy)]
pub struct TelemetryLayer;

impl<S> Layer<S> for TelemetryLayer {
    type Service = Telemetry<S>;

    fn layer(&self, inner: S) -> Telemetry<S> {
        Telemetry(inner)
    }
}

/// The service that [`TelemetryLayer`] creates.
#[derive(Debug, Clone)]
pub struct Telemetry<S>(S);

impl<S, In, Out> Service<Request<In>> for Telemetry<S>
where
    S: Service<Request<In>, Response = Response<Out>>,
    S::Future: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Either<S::Future, BoxFuture<'static, Result<S::Response, S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<In>) -> Self::Future {
        let path = request.uri().path();
        if IGNORED_PREFIXES.iter().any(|prefix| path.starts_with(prefix)) {
            return Either::Left(self.0.call(request));
        }
        let mut observed =
            ApiRequest::begin("grpc", request.headers().get("traceparent").map(HeaderValue::as_bytes));
        if let Some(method) = method(path) {
            observed.set_operation(method.name.as_str());
        }
        let serving = observed.scope(self.0.call(request));
        Either::Right(Box::pin(serving.map(move |mut result| {
            let Ok(response) = &mut result else {
                observed.end(Outcome::ServerError, "Internal");
                return result;
            };
            if let Ok(id) = HeaderValue::try_from(observed.id().to_string()) {
                response.headers_mut().insert(REQUEST_ID_KEY, id);
            }
            // A call that fails before its first response message has its status in the headers.
            let status = response.headers().get("grpc-status");
            let (outcome, code) =
                classify(status.map_or(Code::Ok, |status| Code::from_bytes(status.as_bytes())));
            observed.end(outcome, code);
            result
        })))
    }
}

const fn classify(code: Code) -> (Outcome, &'static str) {
    match code {
        Code::Ok => (Outcome::Success, "OK"),
        Code::Cancelled => (Outcome::Cancelled, "Cancelled"),
        Code::InvalidArgument => (Outcome::ClientError, "InvalidArgument"),
        Code::NotFound => (Outcome::ClientError, "NotFound"),
        Code::AlreadyExists => (Outcome::ClientError, "AlreadyExists"),
        Code::PermissionDenied => (Outcome::ClientError, "PermissionDenied"),
        Code::ResourceExhausted => (Outcome::ClientError, "ResourceExhausted"),
        Code::FailedPrecondition => (Outcome::ClientError, "FailedPrecondition"),
        Code::Aborted => (Outcome::ClientError, "Aborted"),
        Code::OutOfRange => (Outcome::ClientError, "OutOfRange"),
        Code::Unimplemented => (Outcome::ClientError, "Unimplemented"),
        Code::Unauthenticated => (Outcome::ClientError, "Unauthenticated"),
        Code::Unknown => (Outcome::ServerError, "Unknown"),
        Code::DeadlineExceeded => (Outcome::ServerError, "DeadlineExceeded"),
        Code::Internal => (Outcome::ServerError, "Internal"),
        Code::Unavailable => (Outcome::ServerError, "Unavailable"),
        Code::DataLoss => (Outcome::ServerError, "DataLoss"),
    }
}
