//! Bearer tokens, for protocols whose clients cannot sign requests. A token only identifies its principal, so
//! every request that presents it is authorized again. It ends with the access key, session or certificate with
//! which it was requested.

use crate::access::SourceKey;
use crate::access::{Principal, Requester};
use crate::role_session::RoleSession;
use crate::{ErrorKind, MasterContext, OperationError};
use barque_model::{Timestamp, UserName};
use barque_state::State;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Serialize, Deserialize)]
struct Claims {
    subject: Subject,
    access_key_id: Option<String>,
    source_key: Option<SourceKey>,
    expires_at_ms: u64,
}

#[derive(Serialize, Deserialize)]
enum Subject {
    Root,
    User(String),
    /// The name, and the issue time of the certificate in milliseconds.
    Operator(String, u64),
    Role(Box<RoleSession>),
}

impl MasterContext {
    /// Returns a token that identifies `requester` to `audience`, such as `ecr`, until `expires_at` or
    /// [`Principal::expires_at`], whichever is earlier.
    ///
    /// # Errors
    ///
    /// Returns an error if this master has no encryption key, or if the requester is anonymous.
    pub fn issue_bearer_token(
        &self,
        requester: &Requester,
        audience: &str,
        expires_at: Timestamp,
    ) -> Result<String, OperationError> {
        let subject = match &requester.principal {
            Principal::Root => Subject::Root,
            Principal::User(name) => Subject::User(name.to_string()),
            Principal::Operator(name, issued_at) => Subject::Operator(name.clone(), issued_at.0),
            Principal::Role(session) => Subject::Role(Box::new(RoleSession::clone(session))),
            Principal::Service { .. } | Principal::Anonymous(_) => {
                return Err(OperationError::new(
                    ErrorKind::AccessDenied,
                    "An unsigned request cannot obtain a token.",
                ));
            }
        };
        let expires_at_ms = requester.principal.expires_at().map_or(expires_at, |own| own.min(expires_at)).0;
        let access_key_id = requester.access_key_id.clone();
        let source_key = self.replica().with_state(|state| self.source_key(state, requester));
        // A session has its own copy.
        let source_key = source_key.filter(|_| requester.principal.session().is_none());
        let claims = Claims { subject, access_key_id, source_key, expires_at_ms };
        let claims = serde_json::to_vec(&claims)
            .map_err(|error| OperationError::new(ErrorKind::Server, error.to_string()))?;
        let sealed = self.sealer()?.seal(&format!("bearer/{audience}"), &claims);
        Ok(hex::encode(sealed.map_err(|error| OperationError::new(ErrorKind::Server, error.to_string()))?))
    }

    /// Returns the sender of a token, or `None` if the token is invalid, has expired, is for another audience or is
    /// revoked according to the local state. The caller sets the properties of the connection.
    #[must_use]
    pub fn verify_bearer_token(&self, token: &str, audience: &str) -> Option<Requester> {
        let claims = self.sealer().ok()?.open(&format!("bearer/{audience}"), &hex::decode(token).ok()?)?;
        let claims = serde_json::from_slice(&claims)
            .ok()
            .filter(|claims: &Claims| self.replica().wall_clock().0 < claims.expires_at_ms)?;
        self.replica().with_state(|state| self.requester_of(state, claims))
    }

    fn requester_of(
        &self,
        state: &State,
        Claims { subject, access_key_id, source_key, .. }: Claims,
    ) -> Option<Requester> {
        let requester = |principal| Requester { principal, access_key_id, source: None, is_tls: false };
        if source_key.is_some_and(|key| self.is_key_revoked(state, &key)) {
            return None;
        }

        match subject {
            Subject::Root => Some(requester(Principal::Root)),
            Subject::User(name) => Some(requester(Principal::User(UserName::new(&name).ok()?)))
                .filter(|requester| self.has_valid_credentials(state, requester)),
            Subject::Operator(name, issued_at_ms) => {
                Some(requester(Principal::Operator(name, Timestamp(issued_at_ms))))
                    .filter(|requester| self.has_valid_credentials(state, requester))
            }
            Subject::Role(session) => {
                (!self.has_ended(state, &session)).then(|| requester(Principal::Role(Arc::from(session))))
            }
        }
    }
}
