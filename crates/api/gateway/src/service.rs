//! The AWS services behind the endpoint. A call is routed by the signing name in its credential scope, and then
//! by its API version, because different APIs can share a signing name.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use axum::body::Body;
use barque_aws_protocol::{Code, Error};
use barque_context::MasterContext;
use barque_identity::Peer;
use barque_service_kit::{self as kit, OperationLimits, Output, Request};
use http::Method;
use http::request::Parts;
use serde_json::Value;

use crate::credentials::Signer;
use crate::protocol::{Call, Protocol, operation_name, shorten};
use crate::query_string;
use crate::schema::Schema;

/// Maximum size of an unsigned call, which is decoded before its sender is known.
const UNSIGNED_BYTES_MAX: usize = 64 * 1024;

/// The successful result of a call.
pub enum Reply {
    /// Documents that the protocol of the call has yet to encode.
    Output(Output),
    /// The encoded output of a service that speaks only awsJson.
    Json(Vec<u8>),
}

/// An AWS service, or a part of one, which maps input documents to output documents.
#[async_trait]
pub trait Service: Send + Sync + 'static {
    /// Returns the service's model.
    fn schema(&self) -> &Schema;

    /// Returns whether this part of the service implements an operation.
    fn implements(&self, _operation: &str) -> bool {
        true
    }

    /// Returns whether an operation authenticates the sender by its input, and needs no signature.
    fn accepts_unsigned(&self, _operation: &str) -> bool {
        false
    }

    /// Executes a call.
    async fn call(&self, operation: &str, input: Value, signer: Signer) -> Result<Reply, Error>;

    /// Returns the limits of an operation that differ from those of the endpoint.
    fn limits(&self, _operation: &str) -> OperationLimits {
        OperationLimits::default()
    }

    /// Called when a request for `operation` fails authentication.
    fn on_rejected(&self, _operation: &str, _source: Option<IpAddr>, _error: &Error) {}

    /// Returns the service's channel. The gateway calls this method once.
    fn channel(&self) -> Option<Arc<dyn Channel>> {
        None
    }
}

/// Connections that outlive their requests, such as WebSockets. A channel authenticates and limits them itself.
#[async_trait]
pub trait Channel: Send + Sync {
    /// Returns the prefix of the URL paths that the channel serves.
    fn path_prefix(&self) -> &'static str;

    /// Responds to a request for a connection.
    fn accept(&self, request: http::Request<Body>) -> http::Response<Body>;

    /// Closes all connections.
    async fn shutdown(&self);
}

/// Adapts the services that are built with the service kit.
#[must_use]
pub fn kit_services(master: &MasterContext, services: &kit::Services) -> Vec<Box<dyn Service>> {
    let adapt = |service| KitService { service, services: services.clone(), master: master.clone() };
    services.iter().cloned().map(|service| Box::new(adapt(service)) as _).collect()
}

/// A service that is built with the service kit.
struct KitService {
    service: Arc<kit::Service>,
    services: kit::Services,
    master: MasterContext,
}

#[async_trait]
impl Service for KitService {
    fn schema(&self) -> &Schema {
        self.service.schema()
    }

    fn implements(&self, operation: &str) -> bool {
        self.service.support(operation).is_some()
    }

    fn accepts_unsigned(&self, operation: &str) -> bool {
        self.service.accepts_unsigned(operation)
    }

    async fn call(&self, operation: &str, input: Value, signer: Signer) -> Result<Reply, Error> {
        let request = Request {
            operation,
            caller: &signer.caller,
            requester: &signer.requester(),
            services: &self.services,
        };
        Ok(Reply::Output(self.service.open(&self.master, request, input).await?))
    }

    fn limits(&self, operation: &str) -> OperationLimits {
        self.service.limits(operation)
    }

    fn on_rejected(&self, operation: &str, source: Option<IpAddr>, error: &Error) {
        if self.service.is_audited(operation) {
            let action = format!("{}:{operation}", self.schema().action_prefix());
            self.master.audit_non_principal_call("", source, &action, error.code.json_name());
        }
    }
}

/// What is known about a request before its body is read.
pub(crate) struct Head<'s> {
    pub(crate) protocol: Option<Protocol>,
    /// The model of a service with the request's signing name.
    pub(crate) schema: Option<&'s Schema>,
    pub(crate) limits: OperationLimits,
}

/// The services of an endpoint.
pub(crate) struct Services(Vec<Box<dyn Service>>);

impl Services {
    pub(crate) fn new(services: Vec<Box<dyn Service>>) -> Self {
        Self(services)
    }

    /// Returns what the head of a request reveals. `signing_name` is unverified, and empty without a signature.
    pub(crate) fn inspect<'s>(&'s self, signing_name: &str, parts: &Parts) -> Head<'s> {
        let is_rest = self.signed_as(signing_name).any(|service| Protocol::RestJson.serves(service.schema()));
        let protocol = if is_rest { Some(Protocol::RestJson) } else { query_string::protocol(parts) };
        let limits = self.signed_as(signing_name).find_map(|service| {
            let protocol = protocol.filter(|protocol| protocol.serves(service.schema()))?;
            let operation = protocol.operation(service.schema(), parts)?;
            service.implements(operation).then(|| service.limits(operation))
        });
        let schema = self.signed_as(signing_name).next().map(Service::schema);
        Head { protocol, schema, limits: limits.unwrap_or_default() }
    }

    /// Checks that some service has this signing name. `body` is used to name the operation otherwise.
    pub(crate) fn check_served(&self, signing_name: &str, parts: &Parts, body: &[u8]) -> Result<(), Error> {
        if self.signed_as(signing_name).next().is_some() {
            return Ok(());
        }
        let operation = operation_name(parts, body);
        let name = shorten(signing_name);
        let served = self.names();
        Err(unknown(format!(
            "The operation {operation} of the service '{name}' is not supported by this server, which serves {served}."
        )))
    }

    /// Returns the signing name of the service that accepts the awsQuery call `form` without a signature.
    pub(crate) fn accepting_unsigned(&self, form: &[u8]) -> Option<&str> {
        if form.len() > UNSIGNED_BYTES_MAX {
            return None;
        }
        let operation =
            std::str::from_utf8(form).ok()?.split('&').find_map(|pair| pair.strip_prefix("Action="))?;
        let service = self.0.iter().find(|service| service.accepts_unsigned(operation))?;
        Some(service.schema().signing_name())
    }

    /// Decodes a request and finds its service.
    pub(crate) fn route(
        &self,
        signing_name: &str,
        protocol: Option<Protocol>,
        parts: &Parts,
        body: &[u8],
    ) -> Result<(&dyn Service, Protocol, Call), Error> {
        let unsupported = |reason: &str| {
            let operation = operation_name(parts, body);
            unknown(format!(
                "The operation {operation} of the service '{signing_name}' is not supported {reason}."
            ))
        };
        let with_schema = |protocol: Protocol| {
            let mut schemas = self.signed_as(signing_name).map(Service::schema);
            Some((protocol, schemas.find(|schema| protocol.serves(schema))?))
        };
        let has_method = parts.method == Method::POST
            || protocol == Some(Protocol::RestJson)
            || parts.method == Method::GET && protocol.is_some_and(Protocol::is_form);
        let served = protocol.filter(|_| has_method).and_then(with_schema);
        let (protocol, schema) = served.ok_or_else(|| unsupported("in this protocol"))?;
        let call = protocol.decode_request(schema, parts, body)?;
        let api = call.api.as_deref().unwrap_or_default();
        // Several parts may share an API. If none implements the operation, any of them reports that.
        let service = self
            .signed_as(signing_name)
            .filter(|service| protocol.serves(service.schema()) && protocol.api(service.schema()) == api)
            .max_by_key(|service| service.implements(&call.operation))
            .ok_or_else(|| unsupported(&format!("in the API version '{}'", shorten(api))))?;
        Ok((service, protocol, call))
    }

    /// Notifies the service of a request that failed authentication. Only the JSON protocols name the operation
    /// in a header.
    pub(crate) fn on_rejected(&self, parts: &Parts, error: &Error) {
        let target =
            parts.headers.get("x-amz-target").and_then(|target| target.to_str().ok()?.split_once('.'));
        let Some((prefix, operation)) = target.filter(|_| error.code.is_authentication_failure()) else {
            return;
        };
        let source = parts.extensions.get::<Peer>().and_then(|peer| peer.address).map(|address| address.ip());
        let services = self.0.iter().filter(|service| service.schema().target_prefix() == prefix);
        services.for_each(|service| service.on_rejected(operation, source, error));
    }

    /// Returns the signing names, separated by commas.
    pub(crate) fn names(&self) -> String {
        let names: BTreeSet<&str> = self.0.iter().map(|service| service.schema().signing_name()).collect();
        Vec::from_iter(names).join(", ")
    }

    fn signed_as<'s>(&'s self, signing_name: &str) -> impl Iterator<Item = &'s dyn Service> {
        self.0
            .iter()
            .map(AsRef::as_ref)
            .filter(move |service| service.schema().signing_name() == signing_name)
    }
}

fn unknown(message: String) -> Error {
    Error::new(Code::UnknownOperation, message)
}
