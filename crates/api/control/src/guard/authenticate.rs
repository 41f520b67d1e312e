//! Identifies the caller by its token or, without one, by its certificate.

use std::time::UNIX_EPOCH;

use barque_identity::{Caller, Peer, Role};
use barque_model::Timestamp;
use barque_operations::ErrorKind;
use barque_operations::access::{Principal, Requester};
use http::header::{AUTHORIZATION, HeaderValue};
use http::request::Parts;
use tonic::Status;

use super::InProcess;
use crate::access::mutating_action;
use crate::call::Api;

/// The cluster name for which tokens are signed. No EKS cluster can have it, so a token is useless to an API server,
/// and the tokens that an API server has seen are useless here.
const AUDIENCE: &str = "barque.grpc";

/// Returns the caller. A connection without peer information is rejected.
pub(super) async fn requester(api: &Api, request: &Parts) -> Result<Requester, Status> {
    if let Some(InProcess(requester)) = request.extensions.get() {
        return Ok(requester.clone());
    }
    let peer = request.extensions.get::<Peer>().ok_or_else(unauthenticated)?;
    let source = peer.address.map(|address| address.ip());
    let is_tls = peer.caller != Caller::Unchecked;

    // An invalid token must not fall back to the connection's identity, because agents relay the calls of tasks.
    let Some(header) = request.headers.get(AUTHORIZATION) else {
        return Ok(Requester { principal: principal_of(peer)?, access_key_id: None, source, is_tls });
    };

    let signer = verify(api, header).await.inspect_err(|status| {
        if let Some(action) = mutating_action(request.uri.path()) {
            api.operations.audit_non_principal_call("", source, action, &format!("{:?}", status.code()));
        }
    })?;
    Ok(Requester { source, is_tls, ..signer })
}

fn principal_of(peer: &Peer) -> Result<Principal, Status> {
    match &peer.caller {
        Caller::Unchecked => Ok(Principal::Root),
        Caller::Authenticated(identity) if identity.role() == Role::Operator => {
            let issued_at = peer.issued_at.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
            let issued_at = Timestamp(issued_at.unwrap_or_default().as_secs().saturating_mul(1000));
            Ok(Principal::Operator(identity.name().to_owned(), issued_at))
        }
        Caller::Authenticated(_) | Caller::Expired(_) | Caller::Revoked(_) | Caller::Anonymous => {
            Err(unauthenticated())
        }
    }
}

async fn verify(api: &Api, header: &HeaderValue) -> Result<Requester, Status> {
    let token = header.to_str().ok().and_then(|value| value.strip_prefix("Bearer "));
    let token = token
        .ok_or_else(|| Status::unauthenticated("the metadata `authorization` must be `Bearer TOKEN`"))?;

    api.operations.verify_presigned_token(token, AUDIENCE).await.map_err(|error| {
        let message = format!("failed to verify the token: {error}");
        if error.kind == ErrorKind::AccessDenied {
            Status::unauthenticated(message)
        } else {
            Status::unavailable(message)
        }
    })
}

fn unauthenticated() -> Status {
    Status::unauthenticated("this call requires an operator certificate or a token")
}
