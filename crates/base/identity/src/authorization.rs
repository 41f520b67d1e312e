//! Role-based authorization of RPCs on the gRPC ports.

use crate::connection::{Caller, Peer};
use crate::name::{Identity, Role};
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tower::{Layer, Service};

/// The callers that may use a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Any TLS client, with or without a certificate.
    Any,
    /// Only callers with a certificate for this role.
    Only(Role),
}

/// Path prefix under which the gRPC port serves the AWS endpoint, including the image registry. Agents forward
/// the requests of their containers there.
pub const AWS_PATH: &str = "/aws";

/// Path prefix of the native API.
pub const CONTROL_PATH: &str = "/barque.control.v1.";

/// The call with which an agent registers. It checks the agent's grant itself, after a read barrier.
const SESSION_PATH: &str = "/barque.agent.v1.AgentService/Session";

/// The response body for requests that are not gRPC calls.
const NOT_GRPC: &str = "this port serves only gRPC: use grpc.health.v1.Health, or /readyz on the AWS port\n";

/// The authorization table: gRPC path prefixes and their permitted callers. A caller needs one matching
/// entry, so paths that are not listed are denied.
pub const PERMISSIONS: [(&str, Access); 20] = [
    // See also `has_token`.
    (CONTROL_PATH, Access::Only(Role::Operator)),
    ("/barque.agent.v1.AgentService/", Access::Only(Role::Agent)),
    ("/barque.agent.v1.LogService/", Access::Only(Role::Agent)),
    ("/barque.agent.v1.NameService/", Access::Only(Role::Agent)),
    ("/barque.agent.v1.TaskService/", Access::Only(Role::Agent)),
    // The service itself requires a join token or the certificate to be renewed.
    ("/barque.agent.v1.CertificateService/", Access::Any),
    // The service itself requires a join token or an agent certificate.
    ("/barque.agent.v1.RegistrationService/", Access::Any),
    ("/barque.backup.v1.VolumeBackupService/", Access::Only(Role::Master)),
    ("/barque.blobs.v1.BlobService/", Access::Only(Role::Master)),
    ("/barque.dns.v1.ZoneService/", Access::Only(Role::Agent)),
    ("/barque.peer.v1.PeerService/", Access::Only(Role::Master)),
    ("/barque.peer.v1.SettingsService/", Access::Only(Role::Master)),
    ("/barque.proxy.v1.ProxyReportService/", Access::Only(Role::Master)),
    ("/barque.proxy.v1.ProxyService/", Access::Only(Role::Agent)),
    ("/barque.raft.v1.RaftService/", Access::Only(Role::Master)),
    // The gateway authenticates the signer of the forwarded request.
    ("/aws/", Access::Only(Role::Agent)),
    // `barque image push`. The registry itself requires an authorization token.
    ("/aws/v2/", Access::Only(Role::Operator)),
    ("/grpc.health.v1.Health/", Access::Any),
    ("/grpc.reflection.v1.ServerReflection/", Access::Only(Role::Operator)),
    ("/grpc.reflection.v1alpha.ServerReflection/", Access::Only(Role::Operator)),
];

/// Authorizes a call to `path`.
///
/// # Errors
///
/// Returns `Unauthenticated` if the certificate is missing, expired or revoked, and `PermissionDenied` if the
/// caller has the wrong role or the path is not listed.
pub fn authorize(caller: &Caller, path: &str) -> Result<(), Status> {
    match caller {
        Caller::Unchecked => return Ok(()),
        Caller::Revoked(identity) => {
            let message = format!("the certificate of {identity} was revoked: request a new one");
            return Err(Status::unauthenticated(message));
        }
        Caller::Anonymous | Caller::Expired(_) | Caller::Authenticated(_) => {}
    }
    let mut matching = PERMISSIONS.iter().filter(|entry| path.starts_with(entry.0)).map(|entry| entry.1);
    let names_caller = |access: &Access| match caller {
        Caller::Authenticated(identity) => *access == Access::Only(identity.role()),
        Caller::Unchecked | Caller::Anonymous | Caller::Expired(_) | Caller::Revoked(_) => false,
    };
    let access = matching.clone().find(names_caller).or_else(|| matching.next());
    match (access, caller) {
        (None, _) => Err(Status::permission_denied(format!("no role may call {path}"))),
        (Some(Access::Any), _) => Ok(()),
        (Some(Access::Only(role)), Caller::Authenticated(identity)) if identity.role() == role => Ok(()),
        (Some(Access::Only(role)), Caller::Authenticated(identity)) => Err(Status::permission_denied(
            format!("{identity} may not call {path}: the caller must be {}", role.with_article()),
        )),
        (Some(Access::Only(_)), Caller::Expired(identity)) => Err(Status::unauthenticated(format!(
            "the certificate of {identity} has expired and can only be used for renewal"
        ))),
        (Some(Access::Only(role)), _) => Err(Status::unauthenticated(format!(
            "{path} requires the certificate of {}: see `barque authority`",
            role.with_article()
        ))),
    }
}

/// Returns whether a request calls the native API with a token. The API then verifies the token and acts for its
/// signer, whatever certificate the connection has.
pub fn has_token<B>(request: &http::Request<B>) -> bool {
    request.uri().path().starts_with(CONTROL_PATH)
        && request.headers().contains_key(http::header::AUTHORIZATION)
}

/// Callback for denied calls. Receives the peer, the path and the returned status.
pub type DenialHook = Arc<dyn Fn(&Peer, &str, &Status) + Send + Sync>;

/// Returns whether the masters hold a grant for an agent, according to the local state.
pub type GrantCheck = Arc<dyn Fn(&Identity) -> bool + Send + Sync>;

/// Refuses the calls of an agent that has no grant, except those that report this or give it a new one.
fn require_grant(caller: &Caller, path: &str, has_grant: &GrantCheck) -> Result<(), Status> {
    let Caller::Authenticated(identity) = caller else { return Ok(()) };
    let is_open = |(prefix, access): &(&str, Access)| *access == Access::Any && path.starts_with(prefix);
    if identity.role() != Role::Agent
        || path == SESSION_PATH
        || PERMISSIONS.iter().any(is_open)
        || has_grant(identity)
    {
        return Ok(());
    }

    // The status invites a retry, because this master may not have applied a new grant yet.
    Err(Status::unavailable(format!("{identity} has no grant on this master: it may have been deregistered")))
}

/// Adds authorization to a gRPC server whose connections come from
/// [`Security::incoming`](crate::Security::incoming).
#[derive(Clone, Default)]
pub struct AuthorizationLayer {
    on_denied: Option<DenialHook>,
    has_grant: Option<GrantCheck>,
}

impl AuthorizationLayer {
    /// Creates a layer for a port that serves agents. It reports each denied call to `on_denied`.
    #[must_use]
    pub fn new(has_grant: GrantCheck, on_denied: DenialHook) -> Self {
        Self { on_denied: Some(on_denied), has_grant: Some(has_grant) }
    }
}

impl<S> Layer<S> for AuthorizationLayer {
    type Service = Authorization<S>;

    fn layer(&self, inner: S) -> Authorization<S> {
        Authorization { inner, layer: self.clone() }
    }
}

/// The service created by [`AuthorizationLayer`].
#[derive(Clone)]
pub struct Authorization<S> {
    inner: S,
    layer: AuthorizationLayer,
}

impl<S> Service<http::Request<Body>> for Authorization<S>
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
        // Treat a connection without peer information as anonymous.
        let anonymous = Peer { address: None, caller: Caller::Anonymous, issued_at: None, expires_at: None };
        let peer = request.extensions().get::<Peer>().unwrap_or(&anonymous);
        let path = request.uri().path();
        if !is_grpc(&request) && !path.strip_prefix(AWS_PATH).is_some_and(|rest| rest.starts_with('/')) {
            // gRPC errors have HTTP status 200, which an HTTP health check would count as success.
            let mut response = http::Response::new(Body::new(NOT_GRPC.to_owned()));
            *response.status_mut() = http::StatusCode::UNSUPPORTED_MEDIA_TYPE;
            return futures::future::Either::Left(std::future::ready(Ok(response)));
        }
        let AuthorizationLayer { on_denied, has_grant } = &self.layer;
        let granted = |()| has_grant.iter().try_for_each(|check| require_grant(&peer.caller, path, check));
        let authorized = match peer.caller {
            Caller::Anonymous | Caller::Authenticated(_) if has_token(&request) => Ok(()),
            Caller::Anonymous
            | Caller::Authenticated(_)
            | Caller::Unchecked
            | Caller::Expired(_)
            | Caller::Revoked(_) => authorize(&peer.caller, path),
        };
        match authorized.and_then(granted) {
            Ok(()) => futures::future::Either::Right(self.inner.call(request)),
            Err(status) => {
                let address = peer.address.map(tracing::field::display);
                tracing::warn!(address, path, reason = status.message(), "denied a call");
                if let Some(hook) = on_denied {
                    hook(peer, path, &status);
                }
                futures::future::Either::Left(std::future::ready(Ok(status.into_http())))
            }
        }
    }
}

fn is_grpc(request: &http::Request<Body>) -> bool {
    let content_type = request.headers().get(http::header::CONTENT_TYPE);
    content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

#[cfg(test)]
mod tests;
