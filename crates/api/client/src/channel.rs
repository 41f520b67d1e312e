//! Sends calls to a master, and repeats them on another.

use crate::credentials::Signer;
use crate::masters::{Accept, Connection, Masters, causes, root_cause};
use crate::method::Method;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::AUTHORIZATION;
use http::request::Parts;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::{Code, ConnectError, Status, TimeoutExpired, transport};
use tower::{Service, ServiceExt};

const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// A connection to an installation, for the generated clients. Clones share it.
///
/// If a master fails, the channel selects another. It repeats the call there if the call is a read, an idempotent
/// write, or a write with a `client_token`, which it fills in. Any other call fails with `UNAVAILABLE` or
/// `DEADLINE_EXCEEDED`, and may have taken effect. A stream is repeated only until its response begins. The timeout of a
/// request applies to each attempt.
#[derive(Debug, Clone)]
pub struct Channel {
    route: Route,
    signer: Option<Arc<Signer>>,
}

#[derive(Debug, Clone)]
enum Route {
    Failover { masters: Arc<Masters>, retry_timeout: Duration },
    Fixed(transport::Channel),
}

/// An attempt that another master might serve.
struct Failure {
    status: Status,
    /// Whether a master may have received the call.
    was_sent: bool,
}

impl Failure {
    fn unsent(status: Status) -> Self {
        Self { status, was_sent: false }
    }

    fn of_transport(error: &(dyn std::error::Error + 'static)) -> Self {
        let status = if causes(error).any(|cause| cause.is::<TimeoutExpired>()) {
            Status::cancelled("the call's timeout expired")
        } else {
            Status::unavailable(format!("lost the connection to the master: {}", root_cause(error)))
        };
        Self { status, was_sent: !causes(error).any(|cause| cause.is::<ConnectError>()) }
    }
}

impl Channel {
    pub(crate) fn new(masters: Masters, signer: Option<Arc<Signer>>, retry_timeout: Duration) -> Self {
        Self { route: Route::Failover { masters: Arc::new(masters), retry_timeout }, signer }
    }

    /// Returns a channel that stays with the current master and repeats no call.
    pub async fn pin(&self) -> Self {
        let Route::Failover { masters, .. } = &self.route else { return self.clone() };
        Self { route: Route::Fixed(masters.current().await.channel), signer: self.signer.clone() }
    }

    async fn serve(self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let method = Method::find(request.uri().path());
        let (Route::Failover { retry_timeout, .. }, Some(method)) = (&self.route, method) else {
            return self.attempt(request, Accept::Any, false).await.map_err(|failure| failure.status);
        };

        let (parts, body) = request.into_parts();
        let (body, is_repeatable) = method.prepare(body.collect().await?.to_bytes());
        let mut last = match self.attempt(replay(&parts, &body), Accept::Any, method.is_unary).await {
            Ok(response) => return Ok(response),
            Err(failure) => failure,
        };

        let failed_at = Instant::now();
        let mut backoff = BACKOFF_MIN;
        while is_transient(&last.status)
            && (is_repeatable || !last.was_sent)
            && failed_at.elapsed() < *retry_timeout
        {
            tracing::debug!(path = parts.uri.path(), cause = last.status.message(), "repeating a call");
            tokio::time::sleep(backoff.mul_f64(rand::random_range(0.5..1.0))).await;
            backoff = BACKOFF_MAX.min(2 * backoff);

            match self.attempt(replay(&parts, &body), Accept::Ready, method.is_unary).await {
                Ok(response) => return Ok(response),
                // The status of an attempt that reached a master says more.
                Err(failure) if last.was_sent && !failure.was_sent => {}
                Err(failure) => last = failure,
            }
        }
        Err(last.status)
    }

    async fn attempt(
        &self,
        mut request: Request<Body>,
        accept: Accept,
        is_unary: bool,
    ) -> Result<Response<Body>, Failure> {
        if let Some(signer) = &self.signer {
            let token = signer.header().await.map_err(Failure::unsent)?;
            request.headers_mut().entry(AUTHORIZATION).or_insert(token);
        }

        let connection = match &self.route {
            Route::Fixed(channel) => return send(channel.clone(), request, is_unary).await,
            Route::Failover { masters, .. } => masters.select(accept).await.map_err(Failure::unsent)?,
        };

        let mut response = send(connection.channel.clone(), request, is_unary)
            .await
            .inspect_err(|_| connection.mark_failed())?;
        // Only the reader of a stream learns that it has broken.
        response.extensions_mut().insert::<Connection>(connection);
        Ok(response)
    }
}

fn replay(parts: &Parts, body: &Bytes) -> Request<Body> {
    Request::from_parts(parts.clone(), Body::new(Full::new(body.clone())))
}

async fn send(
    channel: transport::Channel,
    request: Request<Body>,
    is_unary: bool,
) -> Result<Response<Body>, Failure> {
    let response = channel.oneshot(request).await.map_err(|error| Failure::of_transport(&error))?;
    if let Some(status) = Status::from_header_map(response.headers()).filter(is_transient) {
        // An agent marks the calls that it has not forwarded.
        let was_sent = !status.metadata().contains_key("barque-unsent");
        return Err(Failure { status, was_sent });
    }
    if !is_unary {
        return Ok(response);
    }

    // The master can still fail between the headers and the end of the message.
    let (parts, body) = response.into_parts();
    let body = body.collect().await.map_err(|error| Failure::of_transport(&error))?;
    match body.trailers().and_then(Status::from_header_map).filter(is_transient) {
        Some(status) => Err(Failure { status, was_sent: true }),
        None => Ok(Response::from_parts(parts, Body::new(body))),
    }
}

/// Returns whether another master might serve a call that failed with `status`. None can reach an absent agent.
pub(crate) fn is_transient(status: &Status) -> bool {
    matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded)
        && crate::error_type(status) != Some("TargetNotConnectedException")
}

impl From<transport::Channel> for Channel {
    /// Wraps a connection to one master. The result repeats no call.
    fn from(channel: transport::Channel) -> Self {
        Self { route: Route::Fixed(channel), signer: None }
    }
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<Body>, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.clone().serve(request))
    }
}
