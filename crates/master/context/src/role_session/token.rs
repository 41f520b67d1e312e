//! Encodes a session as temporary credentials.

use super::RoleSession;
use crate::access::Principal;
use crate::access_key::{ID_ALPHABET, ID_LENGTH, SECRET_ALPHABET, SECRET_LENGTH, random_string};
use crate::{ErrorKind, MasterContext, OperationError};
use barque_identity::Sealer;
use barque_model::Timestamp;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Maximum size of a token's claims. The token, which every request carries, is twice as long.
const CLAIMS_BYTES_MAX: usize = 6 * 1024;
/// The prefix of a session's access key ID. No other user of the sealer has an owner that starts with it.
const KEY_ID_PREFIX: &str = "ASIA";

/// The credentials with which a session signs requests.
#[derive(Clone, PartialEq, Eq)]
pub struct SessionCredentials {
    /// ARN of the role.
    pub role_arn: String,
    /// `ASIA` and 16 more characters.
    pub access_key_id: String,
    /// 40 characters.
    pub secret_access_key: String,
    /// The token that must accompany every request.
    pub session_token: String,
    /// The expiry time.
    pub expires_at: Timestamp,
}

impl std::fmt::Debug for SessionCredentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SessionCredentials")
            .field("access_key_id", &self.access_key_id)
            .finish_non_exhaustive()
    }
}

#[derive(Serialize, Deserialize)]
struct Claims {
    #[serde(flatten)]
    session: RoleSession,
    secret: String,
}

impl MasterContext {
    /// Issues credentials for a session.
    ///
    /// # Errors
    ///
    /// Returns `LimitExceededException` if the session's policies and tags do not fit into a token.
    pub fn session_credentials(&self, session: &RoleSession) -> Result<SessionCredentials, OperationError> {
        issue(self.sealer()?, session)
    }

    /// Returns the principal and secret key in a session token. Returns `None` if the token was not issued
    /// for this access key, has expired, or has ended according to the local state.
    #[must_use]
    pub fn role_session(&self, access_key_id: &str, session_token: &str) -> Option<(Principal, String)> {
        let Claims { session, secret } =
            open(self.sealer().ok()?, access_key_id, session_token, self.replica().wall_clock())?;
        let has_ended = self.replica().with_state(|state| self.has_ended(state, &session));
        (!has_ended).then(|| (Principal::Role(Arc::new(session)), secret))
    }
}

fn issue(sealer: &Sealer, session: &RoleSession) -> Result<SessionCredentials, OperationError> {
    let access_key_id = format!("{KEY_ID_PREFIX}{}", random_string(ID_ALPHABET, ID_LENGTH));
    let claims = Claims { session: session.clone(), secret: random_string(SECRET_ALPHABET, SECRET_LENGTH) };
    let encoded = serde_json::to_vec(&claims)
        .map_err(|error| OperationError::new(ErrorKind::Server, error.to_string()))?;
    if encoded.len() > CLAIMS_BYTES_MAX {
        let percent = (encoded.len() * 100).div_ceil(CLAIMS_BYTES_MAX);
        let message = format!("The session policies and tags consume {percent}% of the allotted space.");
        return Err(OperationError::new(ErrorKind::LimitExceeded, message));
    }
    let sealed = sealer.seal(&access_key_id, &encoded);
    let sealed = sealed.map_err(|error| OperationError::new(ErrorKind::Server, error.to_string()))?;
    Ok(SessionCredentials {
        role_arn: claims.session.role_arn,
        access_key_id,
        secret_access_key: claims.secret,
        session_token: hex::encode(sealed),
        expires_at: session.expires_at(),
    })
}

fn open(sealer: &Sealer, access_key_id: &str, session_token: &str, now: Timestamp) -> Option<Claims> {
    // The client chooses the ID. With the owner of a parameter, it could pass off that ciphertext, whose plaintext it
    // has written, as a token.
    if !access_key_id.starts_with(KEY_ID_PREFIX) {
        return None;
    }
    let claims = sealer.open(access_key_id, &hex::decode(session_token).ok()?)?;
    serde_json::from_slice(&claims).ok().filter(|claims: &Claims| now < claims.session.expires_at())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROLE: &str = "arn:aws:iam::000000000000:role/web";

    fn sealer() -> Sealer {
        Sealer::from_secret(b"the key of all masters").unwrap()
    }

    fn session() -> RoleSession {
        RoleSession {
            role_arn: ROLE.into(),
            name: "0a".into(),
            expires_at_ms: 1000,
            ..RoleSession::default()
        }
    }

    #[test]
    fn token_is_bound_to_key_sealer_and_expiry() {
        let issued = issue(&sealer(), &session()).unwrap();
        let id = issued.access_key_id.as_str();
        let token = issued.session_token.as_str();
        let claims = open(&sealer(), id, token, Timestamp(999)).unwrap();
        assert_eq!((claims.session, &claims.secret), (session(), &issued.secret_access_key));
        assert!(open(&sealer(), id, token, Timestamp(1000)).is_none());
        assert!(open(&sealer(), "ASIAAAAAAAAAAAAAAAAA", token, Timestamp(1)).is_none());
        assert!(open(&Sealer::from_secret(b"another key").unwrap(), id, token, Timestamp(1)).is_none());
        assert!(open(&sealer(), id, "no token", Timestamp(1)).is_none());
    }
}
