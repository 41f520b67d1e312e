//! Handles one request, from its headers to its response.
//!
//! ```text
//! request ID > timeout > scope > service > body (bounded) > load shedding > signature > operation, input > service > response
//! ```

use std::fmt;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::handler::Handler as _;
use axum::response::Response;
use barque_aws_protocol::{Code, Error};
use barque_context::access::Requester;
use barque_identity::ConnectionSlot;
use barque_service_kit::Output;
use barque_telemetry::{ApiRequest, Outcome, UNKNOWN_OPERATION};
use http::HeaderValue;
use http::request::Parts;
use tokio_util::sync::CancellationToken;

use crate::admission::{self, Admission};
use crate::clock::Clock;
use crate::config::Config;
use crate::connection::{add_origin, origin};
use crate::credentials::{Credentials, Signer};
use crate::limits::Limits;
use crate::presigned::Verifier;
use crate::protocol::Protocol;
use crate::service::{Channel, Head, Reply, Service, Services};
use crate::{body, event_stream, query_string, sigv4};

/// The AWS endpoint, which serves all services on one port.
#[derive(Clone)]
pub struct Gateway(Arc<Inner>, Router);

struct Inner {
    services: Services,
    channels: Vec<Arc<dyn Channel>>,
    verifier: Arc<Verifier>,
    limits: Limits,
    admission: Admission,
    /// Ends the event streams.
    closing: CancellationToken,
}

impl fmt::Debug for Gateway {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gateway").field("services", &self.0.services.names()).finish_non_exhaustive()
    }
}

impl Gateway {
    /// Creates an endpoint that serves `services`.
    pub fn new(config: &Config, services: Vec<Box<dyn Service>>) -> Self {
        let Config { master, credentials, limits, clock } = config;
        let region = master.scope().region.clone();
        let gateway =
            Self::with_services(services, Arc::clone(credentials), region, *limits, Arc::clone(clock));

        master.set_presigned_url_verifier(Arc::<Verifier>::downgrade(&gateway.0.verifier));
        gateway
    }

    pub(crate) fn with_services(
        services: Vec<Box<dyn Service>>,
        credentials: Arc<dyn Credentials>,
        region: String,
        limits: Limits,
        clock: Clock,
    ) -> Self {
        let channels = services.iter().filter_map(|service| service.channel()).collect();
        let services = Services::new(services);
        let admission = Admission::new(limits);
        let closing = CancellationToken::new();
        let verifier = Arc::new(Verifier { credentials, region, clock });
        let inner = Inner { services, channels, verifier, limits, admission, closing };
        Self(Arc::new(inner), Router::new())
    }

    /// Adds routes that speak a protocol of their own, such as the image registry. They authenticate their
    /// callers, and limit the size, duration and number of their requests. Each request has an
    /// [`Origin`](barque_service_kit::Origin) among its extensions.
    #[must_use]
    pub fn with_routes(self, routes: Router) -> Self {
        Self(self.0, self.1.merge(routes.layer(axum::middleware::map_request(add_origin))))
    }

    /// Adds routes for requests without a body that are signed with SigV4, under any signing name. Each request has
    /// a [`Signed`] among its extensions.
    #[must_use]
    pub fn with_signed_routes(self, routes: Router) -> Self {
        let verify = axum::middleware::map_request_with_state(self.clone(), verify_signature);
        self.with_routes(routes.route_layer(verify))
    }

    /// Returns the endpoint's limits.
    pub fn limits(&self) -> Limits {
        self.0.limits
    }

    /// Returns a router that handles every path and method, because the signing name selects the service.
    ///
    /// The router does not limit connections or header sizes. Serve it with [`crate::serve()`].
    pub fn router(&self) -> Router {
        self.1.clone().fallback_service(handle_request.with_state(self.clone()))
    }

    /// Ends the event streams, which would otherwise keep their connections open during a shutdown.
    pub(crate) fn close_streams(&self) {
        self.0.closing.cancel();
    }

    /// Closes the connections of channels, which outlive their requests.
    pub(crate) async fn shutdown(&self) {
        for channel in &self.0.channels {
            channel.shutdown().await;
        }
    }

    async fn call(
        &self,
        parts: &Parts,
        body: Body,
        scope: Result<Option<sigv4::Scope>, Error>,
        head: &Head<'_>,
        request: &mut ApiRequest,
    ) -> Result<Response, Error> {
        let Inner { services, verifier, limits, admission, closing, .. } = self.0.as_ref();
        let Verifier { credentials, region, clock } = verifier.as_ref();
        let scope = scope?;
        let protocol = head.protocol;
        // Only awsQuery services have operations that accept unsigned requests.
        if scope.is_none() && protocol != Some(Protocol::Query) {
            return Err(missing_signature());
        }
        let (body, unverified) = admission.receive(parts, body, head.limits).await?;
        let mut input = query_string::input(protocol, parts, body.clone());
        let (name, signer) = if let Some(scope) = &scope {
            services.check_served(&scope.service, parts, &input)?;
            let signer = sigv4::verify(parts, &body, scope, region, credentials, clock()).await?;
            if let Some(slot) = parts.extensions.get::<ConnectionSlot>() {
                slot.mark_authenticated();
            }
            if parts.headers.contains_key(http::header::CONTENT_ENCODING) {
                let body = body::decompress(&parts.headers, body.clone(), limits.body_bytes_max)?;
                input = query_string::input(protocol, parts, body);
            }
            (scope.service.as_str(), signer)
        } else {
            let name = services.accepting_unsigned(&input).ok_or_else(missing_signature)?;
            (name, Signer::anonymous(origin(&parts.extensions)))
        };
        let payer = signer.caller.principal.payer();
        let permits =
            (admission.request(&payer, head.limits.timeout.is_some())?, admission.body(&payer, body.len())?);
        let (service, protocol, call) = services.route(name, protocol, parts, &input)?;
        drop((body, input, unverified));
        let operation = call.operation;
        if scope.is_none() && !service.accepts_unsigned(&operation) {
            return Err(missing_signature());
        }
        let input = call.input.into_document(service.schema(), &operation)?;
        request.set_operation(format!("{name}:{operation}"));
        let output = admission::run(permits, request.scope(service.call(&operation, input, signer))).await;
        // The client chose the name, so it must not remain as a label value.
        if output.as_ref().is_err_and(|error| error.code == Code::UnknownOperation) {
            request.set_operation(UNKNOWN_OPERATION);
        }
        Ok(match output? {
            Reply::Json(output) => protocol.json_success(output).map(Body::from),
            Reply::Output(Output::Document(output)) => protocol
                .success(service.schema(), &operation, &output, &request.id().to_string())
                .map(Body::from),
            Reply::Output(Output::Events(events)) => {
                event_stream::response(events, admission.request(&payer, true)?, closing.clone())
            }
        })
    }
}

/// The verified sender of a request to a route of [`Gateway::with_signed_routes`].
#[derive(Debug, Clone)]
pub struct Signed {
    /// The sender's credentials and connection.
    pub requester: Requester,
    /// The scheme and host under which the sender reached this endpoint.
    pub endpoint: String,
}

async fn verify_signature(State(gateway): State<Gateway>, request: Request) -> Result<Request, Response> {
    let Verifier { credentials, region, clock } = gateway.0.verifier.as_ref();
    let (mut parts, _) = request.into_parts();
    let signer = async {
        let scope = sigv4::scope(&parts)?.ok_or_else(missing_signature)?;
        sigv4::verify(&parts, &bytes::Bytes::new(), &scope, region, credentials, clock()).await
    };
    let signer = signer.await.map_err(|error| Protocol::Json11.failure(&error, "").map(Body::from))?;
    let endpoint = format!("{}://{}", if signer.is_tls { "https" } else { "http" }, signer.host);
    parts.extensions.insert(Signed { requester: signer.requester(), endpoint });
    Ok(Request::from_parts(parts, Body::empty()))
}

fn missing_signature() -> Error {
    Error::new(Code::MissingAuthenticationToken, "Missing Authentication Token")
}

async fn handle_request(State(gateway): State<Gateway>, request: Request) -> Response {
    let path = request.uri().path();
    if let Some(channel) = gateway.0.channels.iter().find(|channel| path.starts_with(channel.path_prefix())) {
        return channel.accept(request);
    }
    let (parts, body) = request.into_parts();
    let scope = sigv4::scope(&parts);
    let signing_name = scope.iter().flatten().next().map_or("", |scope| &scope.service);
    let head = gateway.0.services.inspect(signing_name, &parts);
    let mut request = ApiRequest::begin("aws", parts.headers.get("traceparent").map(HeaderValue::as_bytes));
    let id = request.id().to_string();
    let call = gateway.call(&parts, body, scope, &head, &mut request);
    let response =
        tokio::time::timeout(gateway.0.admission.timeout(head.limits), call).await.unwrap_or_else(|_| {
            tracing::warn!(request_id = %id, "timed out serving an AWS call");
            Err(Error::new(Code::TimedOut, "The request timed out and may or may not have taken effect."))
        });
    match &response {
        Ok(_) => request.end(Outcome::Success, "OK"),
        Err(error) if error.code.is_fault() => request.end(Outcome::ServerError, error.code.json_name()),
        Err(error) => request.end(Outcome::ClientError, error.code.json_name()),
    }
    let mut response = response.unwrap_or_else(|error| {
        gateway.0.services.on_rejected(&parts, &error);
        let target = parts.headers.get("x-amz-target").and_then(|target| target.to_str().ok());
        let code = error.code.json_name();
        let message = error.message.as_str();
        tracing::debug!(request_id = id, target, code, message, "rejected an AWS call");
        let protocol = head.protocol.unwrap_or(Protocol::Json11);
        let failure = match head.schema {
            Some(schema) => protocol.service_failure(schema, &parts, &error, &id),
            None => protocol.failure(&error, &id),
        };
        failure.map(Body::from)
    });
    if let Ok(id) = HeaderValue::from_str(&id) {
        response.headers_mut().insert("x-amzn-requestid", id);
    }
    response
}

#[cfg(test)]
mod tests;
