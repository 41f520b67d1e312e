//! Sign-in tokens and sessions of the web console.
//!
//! Both are rows of the resource store, keyed by the SHA-256 of their secret. Redeeming a token replaces its row in
//! one transaction, so it succeeds once, whichever masters receive it. The kind is not in the catalog, so the API
//! does not show it.

use barque_operations::access::Permission;
use std::time::{Duration, UNIX_EPOCH};

use barque_identity::Peer;
use barque_model::Timestamp;
use barque_operations::access::Requester;
use barque_operations::{Caller, Consistency, OperationError, Operations};
use barque_proto::control::v1::console_service_server::ConsoleService;
use barque_proto::control::v1::{GetSigninTokenRequest, GetSigninTokenResponse};
use barque_service_kit::{Resource, StoreError, Transaction, View, read, transact};
use sha2::{Digest, Sha256};
use tonic::{Request, Response, Status};

use crate::call::Api;
use crate::error::status;

const TOKEN_LIFETIME: Duration = Duration::from_mins(15);
/// The maximum lifetime of a session, from the creation of its token.
const SESSION_LIFETIME: Duration = Duration::from_hours(12);
/// Maximum number of tokens and sessions of one user or role. A new one replaces the one that expires first.
const OWNER_ROWS_MAX: usize = 100;
/// Maximum number of expired rows that one transaction deletes.
const PRUNED_ROWS_MAX: usize = 100;
const AUDIENCE: &str = "console";

#[derive(Clone, PartialEq, prost::Message)]
struct Grant {
    #[prost(string, tag = "1")]
    secret_sha256: String,
    /// The ARN of the principal, without the name of a role session.
    #[prost(string, tag = "2")]
    owner: String,
    /// A bearer token that identifies the principal. No client can present a token with this audience.
    #[prost(string, tag = "3")]
    identity: String,
    /// When the sign-in token expires; 0 for a session.
    #[prost(uint64, tag = "4")]
    token_expires_at_ms: u64,
    #[prost(uint64, tag = "5")]
    session_expires_at_ms: u64,
}

impl Resource for Grant {
    const KIND: &'static str = "console:grant";
    const QUOTA: u32 = 10_000;

    fn id(&self) -> String {
        self.secret_sha256.clone()
    }
}

impl Grant {
    const fn is_token(&self) -> bool {
        self.token_expires_at_ms != 0
    }

    const fn expires_at_ms(&self) -> u64 {
        if self.is_token() { self.token_expires_at_ms } else { self.session_expires_at_ms }
    }
}

#[tonic::async_trait]
impl ConsoleService for Api {
    async fn get_signin_token(
        &self,
        request: Request<GetSigninTokenRequest>,
    ) -> Result<Response<GetSigninTokenResponse>, Status> {
        let requester = request.extensions().get::<Requester>();
        let requester =
            requester.ok_or_else(|| Status::unauthenticated("the caller is not authenticated"))?;
        let operations = &self.operations;
        operations.authorize(Permission::new("barque:GetSigninToken")).await.map_err(status)?;

        let now = self.operations.replica().now();
        let after = |duration: Duration| now.0.saturating_add(duration.as_secs().saturating_mul(1000));
        let certificate = request.extensions().get::<Peer>().and_then(|peer| peer.expires_at);
        let certificate = certificate.and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        let limits = [
            certificate.map(|at| at.as_secs().saturating_mul(1000)),
            requester.principal.expires_at().map(|at| at.0),
        ];
        let session_expires_at_ms = limits.into_iter().flatten().fold(after(SESSION_LIFETIME), u64::min);
        let identity = operations.issue_bearer_token(requester, AUDIENCE, Timestamp(session_expires_at_ms));
        let token = new_secret();
        let arn = requester.principal.arn(operations.scope());
        let grant = Grant {
            secret_sha256: digest(&token),
            owner: arn.split('/').take(2).collect::<Vec<_>>().join("/"),
            identity: identity.map_err(status)?,
            token_expires_at_ms: after(TOKEN_LIFETIME).min(session_expires_at_ms),
            session_expires_at_ms,
        };
        self.change(async {
            let committed = transact(operations, &system(), |tx| insert(tx, &grant)).await;
            committed.map_err(|error| status(error.into()))?;
            let scheme = if requester.is_tls { "https" } else { "http" };
            Ok(GetSigninTokenResponse {
                // Browsers send a fragment neither to servers nor in referrers.
                path: format!("/ui/sign-in#{token}"),
                endpoint: operations
                    .aws_address()
                    .map(|host| format!("{scheme}://{host}"))
                    .unwrap_or_default(),
                expires_at_ms: grant.token_expires_at_ms,
            })
        })
        .await
    }
}

/// Consumes a sign-in token, and returns the secret and the expiry of a new session. Returns `None` if the token is
/// unknown, used or expired, or if its principal's credentials were revoked.
///
/// # Errors
///
/// Returns an unavailable error if the masters have no leader.
pub async fn sign_in(
    operations: &Operations,
    token: &str,
) -> Result<Option<(String, Timestamp)>, OperationError> {
    let secret = new_secret();
    let session = transact(operations, &system(), |tx| redeem(tx, token, &secret)).await?;
    let session =
        session.filter(|session| operations.verify_bearer_token(&session.identity, AUDIENCE).is_some());
    Ok(session.map(|session| (secret, Timestamp(session.session_expires_at_ms))))
}

/// Returns the requester of a session, or `None` if it has ended. The caller sets the properties of the connection.
///
/// # Errors
///
/// Returns an unavailable error if a linearizable read finds no leader.
pub async fn authenticate(
    operations: &Operations,
    secret: &str,
    consistency: Consistency,
) -> Result<Option<Requester>, OperationError> {
    let grant = read(operations, consistency, |view| find(view, secret)).await?;
    let session = grant.filter(|grant| !grant.is_token());
    Ok(session.and_then(|session| operations.verify_bearer_token(&session.identity, AUDIENCE)))
}

/// Ends a session.
///
/// # Errors
///
/// Returns an unavailable error if the masters have no leader.
pub async fn sign_out(operations: &Operations, secret: &str) -> Result<(), OperationError> {
    transact(operations, &system(), |tx| tx.delete::<Grant>(&digest(secret))).await?;
    Ok(())
}

/// The prefix `barque:` admits the commits even while a disk is nearly full, when operators need the console.
fn system() -> Caller {
    Caller { principal: "barque:console".to_owned() }
}

fn new_secret() -> String {
    hex::encode(rand::random::<[u8; 24]>())
}

fn digest(secret: &str) -> String {
    hex::encode(Sha256::digest(secret))
}

fn find(view: &View<'_>, secret: &str) -> Result<Option<Grant>, StoreError> {
    let grant = view.get::<Grant>(&digest(secret))?.map(|stored| stored.value);
    Ok(grant.filter(|grant| view.now().0 < grant.expires_at_ms()))
}

/// Adds a token. Expired rows are deleted here, so that no timer is needed.
fn insert(tx: &mut Transaction<'_>, grant: &Grant) -> Result<(), StoreError> {
    let mut rows: Vec<Grant> = tx.list::<Grant>("", None).flatten().map(|stored| stored.value).collect();
    rows.sort_by_key(Grant::expires_at_ms);
    let (expired, valid) = rows.split_at(rows.partition_point(|row| row.expires_at_ms() <= tx.now().0));
    let replaced = valid.iter().rev().filter(|row| row.owner == grant.owner).skip(OWNER_ROWS_MAX - 1);
    for row in expired.iter().take(PRUNED_ROWS_MAX).chain(replaced) {
        tx.delete::<Grant>(&row.secret_sha256)?;
    }
    tx.put(grant)
}

fn redeem(tx: &mut Transaction<'_>, token: &str, secret: &str) -> Result<Option<Grant>, StoreError> {
    let Some(token) = find(tx, token)?.filter(Grant::is_token) else { return Ok(None) };
    tx.delete::<Grant>(&token.secret_sha256)?;
    let session = Grant { secret_sha256: digest(secret), token_expires_at_ms: 0, ..token };
    tx.put(&session)?;
    Ok(Some(session))
}

#[cfg(test)]
mod tests;
