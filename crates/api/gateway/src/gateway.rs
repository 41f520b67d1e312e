//! One request from its head to its response.
//!
//! ```text
//! request id > time-out > scope > service > body (bounded) > overload > signature > operation, input > service > reply
//! ```

use std::fmt;
use std::sync::Arc;
use std::task::Poll;
use std::time::SystemTime;

use axum::Router;
use axum::body::Body;
use axum::error_handling::HandleErrorLayer;
use axum::extract::{Request, State};
use axum::response::Response;
use barque_identity::{ConnectionSlot, Peer, Places};
use barque_operations::Operations;
use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method};
use tokio::sync::Semaphore;
use tower::{BoxError, ServiceBuilder};

use crate::body;
use crate::clock::Clock;
use crate::credentials::Credentials;
use crate::data_channel::{self, Sessions, Tickets};
use crate::error::{ApiError, Code};
use crate::limits::Limits;
use crate::protocol::Protocol;
use crate::request_id;
use crate::service::ecs::Ecs;
use crate::service::ssm::Ssm;
use crate::service::sts::Sts;
use crate::service::{Service, Services};
use crate::sigv4;

/// The AWS endpoint: every service on one port.
#[derive(Clone)]
pub struct Gateway(Arc<Inner>);

struct Inner {
    services: Services,
    /// Terminals in containers.
    sessions: Option<Sessions>,
    credentials: Arc<dyn Credentials>,
    region: String,
    limits: Limits,
    clock: Clock,
    /// For requests that are worked on.
    slots: Semaphore,
    /// For requests that are not whole yet.
    late_bodies: Places,
}

impl fmt::Debug for Gateway {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gateway").field("services", &self.0.services.names()).finish_non_exhaustive()
    }
}

impl Gateway {
    /// An endpoint for the region and account of `operations`.
    pub fn new(operations: Operations, credentials: Arc<dyn Credentials>, limits: Limits) -> Self {
        Self::with_clock(operations, credentials, limits, Arc::new(SystemTime::now))
    }

    pub(crate) fn with_clock(
        operations: Operations,
        credentials: Arc<dyn Credentials>,
        limits: Limits,
        clock: Clock,
    ) -> Self {
        let region = operations.scope().region.clone();
        let tickets = Tickets::new(Arc::clone(&credentials), Arc::clone(&clock));
        let sessions = Sessions::new(operations.clone(), tickets.clone(), limits);
        let ecs = Ecs::new(operations, tickets);
        let services: Vec<Box<dyn Service>> =
            vec![Box::new(ecs), Box::new(Sts), Box::new(Ssm::new(sessions.clone()))];
        Self::with_services(services, Some(sessions), credentials, region, limits, clock)
    }

    pub(crate) fn with_services(
        services: Vec<Box<dyn Service>>,
        sessions: Option<Sessions>,
        credentials: Arc<dyn Credentials>,
        region: String,
        limits: Limits,
        clock: Clock,
    ) -> Self {
        let services = Services::new(services);
        let slots = Semaphore::new(limits.concurrent_requests_max);
        let late_bodies = Places::new(limits.late_bodies_max.0, limits.late_bodies_max.1);
        Self(Arc::new(Inner { services, sessions, credentials, region, limits, clock, slots, late_bodies }))
    }

    /// What the endpoint may take.
    pub fn limits(&self) -> Limits {
        self.0.limits
    }

    /// The routes: every path and method is answered here, because AWS has one path and tells by the headers.
    ///
    /// The router does not limit connections and heads: serve it with [`crate::serve()`].
    pub fn router(&self) -> Router {
        let layers = ServiceBuilder::new()
            .layer(HandleErrorLayer::new(not_served))
            .timeout(self.0.limits.request_timeout);
        Router::new().fallback(answer).with_state(self.clone()).layer(layers)
    }

    /// Ends what outlives its request.
    pub(crate) async fn shutdown(&self) {
        if let Some(sessions) = &self.0.sessions {
            sessions.shutdown().await;
        }
    }

    async fn call(
        &self,
        parts: &Parts,
        body: Body,
        protocol: Option<Protocol>,
        id: &str,
    ) -> Result<http::Response<Bytes>, ApiError> {
        let Inner { services, credentials, region, clock, slots, .. } = self.0.as_ref();
        let unknown = |message: String| ApiError::new(Code::UnknownOperation, message);
        let scope = sigv4::scope(&parts.headers)?;
        let service = services.find(scope.service).ok_or_else(|| {
            let (served, asked) = (services.names(), scope.service);
            unknown(format!("This endpoint serves {served}. The request is signed for '{asked}'."))
        })?;
        let body = self.receive(parts, body).await?;
        let _slot = slots.try_acquire().map_err(|_| overloaded())?;
        let name = service.signing_name();
        let signer = sigv4::verify(parts, &body, region, name, credentials, clock()).await?;
        if let Some(slot) = parts.extensions.get::<ConnectionSlot>() {
            slot.mark_authenticated();
        }
        let protocol = protocol
            .filter(|protocol| parts.method == Method::POST && service.speaks(*protocol))
            .ok_or_else(|| unknown(format!("Not a protocol in which '{name}' is served here.")))?;
        let call = protocol.decode(&parts.headers, &body)?;
        if call.target_prefix.as_deref() != service.target_prefix() {
            return Err(unknown(format!("The target is not one of the service '{name}'.")));
        }
        let operation = call.operation.clone();
        let output = service.call(call, signer).await?;
        Ok(protocol.success(&operation, &output, service.namespace(), id))
    }

    /// The whole body. One that is not here yet takes a place of its sender's until it is.
    async fn receive(&self, parts: &Parts, body: Body) -> Result<Bytes, ApiError> {
        let Inner { limits, late_bodies, .. } = self.0.as_ref();
        let mut reading = Box::pin(body::read(&parts.headers, body, limits.body_bytes_max));
        if let Poll::Ready(body) = futures::poll!(&mut reading) {
            return body;
        }
        let sender = parts.extensions.get::<Peer>().and_then(|peer| peer.address);
        let _place = late_bodies.take(sender.map(|sender| sender.ip())).ok_or_else(overloaded)?;
        let late = |_| Err(ApiError::new(Code::Serialization, "The body did not come in time."));
        tokio::time::timeout(limits.body_timeout, reading).await.unwrap_or_else(late)
    }
}

fn overloaded() -> ApiError {
    ApiError::new(Code::Overloaded, "Too many requests at once. Try again in a moment.")
}

async fn answer(State(gateway): State<Gateway>, request: Request) -> Response {
    let id = request_id::new();
    if let Some(sessions) = &gateway.0.sessions
        && request.uri().path().starts_with(data_channel::PATH)
    {
        return sessions.accept(request);
    }
    let (parts, body) = request.into_parts();
    let protocol = Protocol::of(&parts.headers);
    let response = gateway.call(&parts, body, protocol, &id).await;
    let response = response.unwrap_or_else(|error| {
        gateway.0.services.refused(&parts, &error);
        let target = parts.headers.get("x-amz-target").and_then(|target| target.to_str().ok());
        let (code, message) = (error.code.json_name(), error.message.as_str());
        tracing::debug!(request_id = id, target, code, message, "refused an AWS call");
        protocol.unwrap_or(Protocol::Json11).failure(&error, &id)
    });
    finish(response, &id)
}

/// A request that took too long.
async fn not_served(headers: HeaderMap, error: BoxError) -> Response {
    let id = request_id::new();
    let error = if error.is::<tower::timeout::error::Elapsed>() {
        let message = "The request was not done in time. Whether it took effect is unknown.";
        ApiError::new(Code::TimedOut, message)
    } else {
        ApiError::new(Code::Internal, "The request could not be served.")
    };
    tracing::warn!(
        request_id = id,
        code = error.code.json_name(),
        error.message,
        "did not serve an AWS call"
    );
    finish(Protocol::of(&headers).unwrap_or(Protocol::Json11).failure(&error, &id), &id)
}

fn finish(response: http::Response<Bytes>, id: &str) -> Response {
    let mut response = response.map(Body::from);
    if let Ok(id) = HeaderValue::from_str(id) {
        response.headers_mut().insert("x-amzn-requestid", id);
    }
    response
}

#[cfg(test)]
mod tests;
