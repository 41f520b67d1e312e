//! Who may call what on the gRPC ports.

use crate::connection::{Caller, Peer};
use crate::name::Role;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tower::{Layer, Service};

/// Who is let in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission {
    /// Everybody who came over TLS, with a certificate or without.
    Everybody,
    /// Whoever has a certificate of this role.
    Only(Role),
}

/// Under which path agents pass on the calls of their containers' AWS clients.
pub const AWS_PATH: &str = "/aws";

/// The whole table: the beginning of a gRPC path, and who may call what begins so. What is not here is refused.
pub const RIGHTS: [(&str, Admission); 11] = [
    ("/barque.control.v1.", Admission::Only(Role::Operator)),
    ("/barque.agent.v1.AgentService/", Admission::Only(Role::Agent)),
    ("/barque.agent.v1.NameService/", Admission::Only(Role::Agent)),
    ("/barque.agent.v1.TaskService/", Admission::Only(Role::Agent)),
    // It asks for a join token, or for the certificate that is to be renewed.
    ("/barque.agent.v1.CertificateService/", Admission::Everybody),
    ("/barque.peer.v1.PeerService/", Admission::Only(Role::Master)),
    ("/barque.raft.v1.RaftService/", Admission::Only(Role::Master)),
    // Whoever has signed the call is asked for by the gateway.
    ("/aws/", Admission::Only(Role::Agent)),
    ("/grpc.health.v1.Health/", Admission::Everybody),
    ("/grpc.reflection.v1.ServerReflection/", Admission::Only(Role::Operator)),
    ("/grpc.reflection.v1alpha.ServerReflection/", Admission::Only(Role::Operator)),
];

/// Whether this caller may call this path; why not, if not.
///
/// # Errors
/// `Unauthenticated` for a caller without a certificate or with a revoked one, `PermissionDenied` for one with another role.
pub fn check(caller: &Caller, path: &str) -> Result<(), Status> {
    match caller {
        Caller::Unchecked => return Ok(()),
        Caller::Revoked(identity) => {
            let message = format!("the certificate of {identity} was revoked: ask for a new one");
            return Err(Status::unauthenticated(message));
        }
        Caller::Anonymous | Caller::Expired(_) | Caller::Known(_) => {}
    }
    let right = RIGHTS.iter().find(|(beginning, _)| path.starts_with(beginning)).map(|(_, right)| *right);
    match (right, caller) {
        (None, _) => Err(Status::permission_denied(format!("{path} is open to nobody"))),
        (Some(Admission::Everybody), _) => Ok(()),
        (Some(Admission::Only(role)), Caller::Known(identity)) if identity.role() == role => Ok(()),
        (Some(Admission::Only(role)), Caller::Known(identity)) => Err(Status::permission_denied(format!(
            "{identity} may not call {path}: it is for {}",
            role.with_article()
        ))),
        (Some(Admission::Only(_)), Caller::Expired(identity)) => Err(Status::unauthenticated(format!(
            "the certificate of {identity} has expired, and is only good for a new one"
        ))),
        (Some(Admission::Only(role)), _) => Err(Status::unauthenticated(format!(
            "{path} asks for the certificate of {}: see `barque authority`",
            role.with_article()
        ))),
    }
}

/// Hears of each call that is refused: whose, its path, and why.
pub type Refused = Arc<dyn Fn(&Peer, &str, &Status) + Send + Sync>;

/// Puts the gate before a gRPC server. Connections come from [`Security::incoming`](crate::Security::incoming).
#[derive(Clone, Default)]
pub struct GateLayer {
    refused: Option<Refused>,
}

impl GateLayer {
    /// One that tells of those whom it refuses.
    #[must_use]
    pub fn telling(refused: Refused) -> Self {
        Self { refused: Some(refused) }
    }
}

impl<S> Layer<S> for GateLayer {
    type Service = Gate<S>;

    fn layer(&self, inner: S) -> Gate<S> {
        Gate { inner, refused: self.refused.clone() }
    }
}

/// See [`GateLayer`].
#[derive(Clone)]
pub struct Gate<S> {
    inner: S,
    refused: Option<Refused>,
}

impl<S> Service<http::Request<Body>> for Gate<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>>,
    S::Future: Send + 'static,
    S::Error: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = futures::future::Either<std::future::Ready<Result<S::Response, S::Error>>, S::Future>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        // A connection of unknown make is nobody's.
        let nobody = Peer { address: None, caller: Caller::Anonymous };
        let peer = request.extensions().get::<Peer>().unwrap_or(&nobody);
        let path = request.uri().path();
        match check(&peer.caller, path) {
            Ok(()) => futures::future::Either::Right(self.inner.call(request)),
            Err(refusal) => {
                tracing::warn!(caller = ?peer.caller, path, "refused a call");
                if let Some(tell) = &self.refused {
                    tell(peer, path, &refusal);
                }
                futures::future::Either::Left(std::future::ready(Ok(refusal.into_http())))
            }
        }
    }
}

#[cfg(test)]
mod tests;
