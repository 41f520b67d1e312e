//! The AWS services behind the endpoint, selected by the service name in the signature's credential scope.

pub(crate) mod ecs;
pub(crate) mod ssm;
pub(crate) mod sts;

use std::net::IpAddr;

use async_trait::async_trait;
use barque_identity::Peer;
use http::request::Parts;
use serde_json::Value;

use crate::credentials::Signer;
use crate::error::ApiError;
use crate::protocol::{Call, Protocol, XmlNamespace};

/// An AWS service, which maps input documents to output documents.
#[async_trait]
pub(crate) trait Service: Send + Sync + 'static {
    /// Returns the SigV4 signing name, such as `ecs`.
    fn signing_name(&self) -> &'static str;

    /// Returns the `X-Amz-Target` prefix, if the service uses a JSON protocol.
    fn target_prefix(&self) -> Option<&str>;

    /// Returns whether the service supports this protocol.
    fn supports(&self, protocol: Protocol) -> bool;

    /// Returns the service's XML namespace, if it has one.
    fn namespace(&self) -> XmlNamespace {
        XmlNamespace("")
    }

    /// Executes a call.
    async fn call(&self, call: Call, signer: Signer) -> Result<Value, ApiError>;

    /// Called when a request for `target` fails authentication.
    fn on_rejected(&self, _target: &str, _source: Option<IpAddr>, _error: &ApiError) {}
}

/// The services of an endpoint.
pub(crate) struct Services(Vec<Box<dyn Service>>);

impl Services {
    pub(crate) fn new(services: Vec<Box<dyn Service>>) -> Self {
        Self(services)
    }

    /// Looks up a service by signing name.
    pub(crate) fn find(&self, signing_name: &str) -> Option<&dyn Service> {
        self.0.iter().find(|service| service.signing_name() == signing_name).map(AsRef::as_ref)
    }

    /// Notifies the services of a rejected request if it failed authentication.
    pub(crate) fn on_rejected(&self, parts: &Parts, error: &ApiError) {
        let target = parts.headers.get("x-amz-target").and_then(|target| target.to_str().ok());
        let Some(target) = target.filter(|_| error.code.is_authentication_failure()) else { return };
        let source = parts.extensions.get::<Peer>().and_then(|peer| peer.address).map(|address| address.ip());
        self.0.iter().for_each(|service| service.on_rejected(target, source, error));
    }

    /// Returns the signing names, separated by commas.
    pub(crate) fn names(&self) -> String {
        self.0.iter().map(|service| service.signing_name()).collect::<Vec<_>>().join(", ")
    }
}
