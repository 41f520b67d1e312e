//! The AWS services behind the endpoint, told apart by the service name in the signature's scope.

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

/// One AWS service: documents in, documents out.
#[async_trait]
pub(crate) trait Service: Send + Sync + 'static {
    /// The name it is signed for: `ecs`.
    fn signing_name(&self) -> &'static str;

    /// The prefix of its targets, if it speaks JSON.
    fn target_prefix(&self) -> Option<&str>;

    /// Whether its clients speak this protocol.
    fn speaks(&self, protocol: Protocol) -> bool;

    /// The namespace of its XML, if it has one.
    fn namespace(&self) -> XmlNamespace {
        XmlNamespace("")
    }

    /// Does what the call asks for.
    async fn call(&self, call: Call, signer: Signer) -> Result<Value, ApiError>;

    /// Hears of a call with this target whose author did not prove who he is.
    fn refused(&self, _target: &str, _source: Option<IpAddr>, _error: &ApiError) {}
}

/// The services of an endpoint.
pub(crate) struct Services(Vec<Box<dyn Service>>);

impl Services {
    pub(crate) fn new(services: Vec<Box<dyn Service>>) -> Self {
        Self(services)
    }

    /// The service that is signed for by this name.
    pub(crate) fn find(&self, signing_name: &str) -> Option<&dyn Service> {
        self.0.iter().find(|service| service.signing_name() == signing_name).map(AsRef::as_ref)
    }

    /// Tells of a call that was refused, if nobody knows whose it was.
    pub(crate) fn refused(&self, parts: &Parts, error: &ApiError) {
        let target = parts.headers.get("x-amz-target").and_then(|target| target.to_str().ok());
        let Some(target) = target.filter(|_| error.code.is_of_stranger()) else { return };
        let source = parts.extensions.get::<Peer>().and_then(|peer| peer.address).map(|address| address.ip());
        self.0.iter().for_each(|service| service.refused(target, source, error));
    }

    /// The names that can be signed for.
    pub(crate) fn names(&self) -> String {
        self.0.iter().map(|service| service.signing_name()).collect::<Vec<_>>().join(", ")
    }
}
