//! Identifies the caller by its token or, without one, by its certificate.

use std::time::UNIX_EPOCH;

use barque_identity::{Caller, Peer, Role};
use barque_model::Timestamp;
use barque_operations::access::{Principal, Requester};
use barque_operations::{ErrorKind, OperationError};
use http::header::{AUTHORIZATION, HeaderValue};
use http::request::Parts;
use tonic::Status;

use super::InProcess;
use crate::access::mutating_action;
use crate::call::Api;
use crate::intake::SignerCell;

/// The cluster name for which tokens are signed. No EKS cluster can have it, so a token is useless to an API server,
/// and the tokens that an API server has seen are useless here.
const AUDIENCE: &str = "barque.grpc";

/// The services and RPCs whose changes only an administrator can make with a token.
const ADMINISTRATOR_PATHS: [&str; 5] = [
    "/barque.control.v1.IdentityService/",
    "/barque.control.v1.MachineService/UpdateAgent",
    "/barque.control.v1.MasterService/",
    "/barque.control.v1.NetworkService/SetNetworkEncryption",
    "/barque.control.v1.ResourceService/DiscardResource",
];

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

    let signer =
        verify(api, header).await.and_then(|signer| require_administrator(api, request.uri.path(), signer));
    let signer = signer.inspect_err(|status| {
        if let Some(action) = mutating_action(request.uri.path()) {
            api.operations.audit_non_principal_call("", source, action, &format!("{:?}", status.code()));
        }
    })?;

    if let Some(SignerCell(payer)) = request.extensions.get() {
        payer.get_or_init(|| signer.principal.payer());
    }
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

/// Keeps the installation's own trust from policies that were written for AWS. `PowerUserAccess` allows every action
/// outside IAM, which would include replacing a master's binary.
fn require_administrator(api: &Api, path: &str, signer: Requester) -> Result<Requester, Status> {
    let action =
        mutating_action(path).filter(|_| ADMINISTRATOR_PATHS.iter().any(|prefix| path.starts_with(prefix)));
    match action {
        Some(action) if !api.operations.is_administrator(&signer.principal) => {
            let message =
                format!("{action} requires an operator certificate, or the token of an administrator.");
            Err(crate::error::status(OperationError::new(ErrorKind::AccessDenied, message)))
        }
        _ => Ok(signer),
    }
}

fn unauthenticated() -> Status {
    Status::unauthenticated("this call requires an operator certificate or a token")
}
