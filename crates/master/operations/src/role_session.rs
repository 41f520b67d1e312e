//! Temporary credentials for task roles. The session token is encrypted and self-contained, so any master can
//! verify it and none has to store it. Credentials become invalid when the task stops or its agent's
//! certificate is revoked.

use crate::access::Principal;
use crate::access::role::role_name;
use crate::user::{ID_ALPHABET, ID_LENGTH, SECRET_ALPHABET, SECRET_LENGTH, random_string};
use crate::{ErrorKind, OperationError, Operations};
use barque_identity::{Role, Sealer};
use barque_model::{Task, Timestamp, UserName};
use barque_replica::wall_clock;
use barque_state::State;
use serde_json::{Value, json};

/// Lifetime of the credentials. Clients refresh them a few minutes before expiry.
const LIFETIME_MS: u64 = 60 * 60 * 1000;

/// The credentials with which a task signs requests as its role.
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

impl Operations {
    /// Issues credentials for a task's role.
    ///
    /// # Errors
    ///
    /// Returns `ResourceNotFoundException` if the task has no role or has stopped.
    pub fn role_credentials(&self, task: &Task) -> Result<SessionCredentials, OperationError> {
        if task.is_stopped() {
            return Err(OperationError::new(ErrorKind::ResourceNotFound, "The task has stopped."));
        }
        let role_arn = self.replica().with_state(|state| {
            let definition = state.task_definition(&task.definition)?;
            Some(task.overrides.task_role(&definition.spec).to_owned()).filter(|role| !role.is_empty())
        });
        let role_arn = role_arn
            .ok_or_else(|| OperationError::new(ErrorKind::ResourceNotFound, "The task has no role."))?;
        issue(self.sealer()?, role_arn, &task.id.to_string(), wall_clock().plus_ms(LIFETIME_MS))
    }

    /// Returns the principal and secret key in a session token. Returns `None` if the token was not issued
    /// for this access key, or has ended according to the local state. If the task is not known locally yet,
    /// authorization checks it later ([`crate::access`]).
    #[must_use]
    pub fn role_session(&self, access_key_id: &str, session_token: &str) -> Option<(Principal, String)> {
        let found = open(self.sealer().ok()?, access_key_id, session_token, wall_clock())?;
        let has_ended =
            |session: &str| self.replica().with_state(|state| is_active(state, session)) == Some(false);
        let is_valid = !matches!(&found.0, Principal::Role { session, .. } if has_ended(session));
        is_valid.then_some(found)
    }
}

/// Returns whether a session is active: its task has not stopped and its agent's certificate is not revoked.
/// Returns `None` if the task is not in the state.
pub(crate) fn is_active(state: &State, session: &str) -> Option<bool> {
    let task = state.task(session.parse().ok()?)?;
    let agent = task.instance.map(|instance| format!("{}/{instance}", Role::Agent.as_str()));
    let is_revoked = agent.is_some_and(|agent| state.revocations().contains_key(&agent));
    Some(!task.is_stopped() && !is_revoked)
}

fn issue(
    sealer: &Sealer,
    role_arn: String,
    session: &str,
    expires_at: Timestamp,
) -> Result<SessionCredentials, OperationError> {
    let access_key_id = format!("ASIA{}", random_string(ID_ALPHABET, ID_LENGTH));
    let secret_access_key = random_string(SECRET_ALPHABET, SECRET_LENGTH);
    let claims =
        json!({ "role": role_arn, "session": session, "secret": secret_access_key, "until": expires_at.0 });
    let sealed = sealer.seal(&access_key_id, claims.to_string().as_bytes());
    let sealed = sealed.map_err(|error| OperationError::new(ErrorKind::Server, error.to_string()))?;
    let session_token = hex::encode(sealed);
    Ok(SessionCredentials { role_arn, access_key_id, secret_access_key, session_token, expires_at })
}

fn open(
    sealer: &Sealer,
    access_key_id: &str,
    session_token: &str,
    now: Timestamp,
) -> Option<(Principal, String)> {
    let claims = sealer.open(access_key_id, &hex::decode(session_token).ok()?)?;
    let claims: Value = serde_json::from_slice(&claims).ok()?;
    let text = |name: &str| claims.get(name)?.as_str().map(str::to_owned);
    let expires_at = Timestamp(claims.get("until")?.as_u64()?);
    let principal = Principal::Role { name: user_for_role(&text("role")?)?, session: text("session")? };
    text("secret").filter(|_| now < expires_at).map(|secret| (principal, secret))
}

/// Returns the user name for a role ARN. A role with a path maps to no user; otherwise permission to pass
/// `web/*` would allow passing any user's permissions.
fn user_for_role(role_arn: &str) -> Option<UserName> {
    UserName::new(role_name(role_arn)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn role_with_path_maps_to_no_user() {
        let has_name = |arn: &str| user_for_role(arn).is_some();
        assert!(has_name("arn:aws:iam::000000000000:role/admin"));
        assert!(!has_name("arn:aws:iam::000000000000:role/web/admin"));
    }

    #[test]
    fn token_is_bound_to_key_sealer_and_expiry() {
        let sealer = Sealer::from_secret(b"what all masters know").unwrap();
        let role = "arn:aws:iam::000000000000:role/web".to_owned();
        let issued = issue(&sealer, role, "0a", Timestamp(1000)).unwrap();
        let opened = |id: &str, now| open(&sealer, id, &issued.session_token, Timestamp(now));
        let principal = Principal::Role { name: UserName::new("web").unwrap(), session: "0a".to_owned() };
        assert_eq!(opened(&issued.access_key_id, 999), Some((principal, issued.secret_access_key.clone())));
        assert_eq!(opened(&issued.access_key_id, 1000), None);
        assert_eq!(opened("ASIAAAAAAAAAAAAAAAAA", 999), None);
        let other_sealer = Sealer::from_secret(b"what others know").unwrap();
        assert_eq!(open(&other_sealer, &issued.access_key_id, &issued.session_token, Timestamp(1)), None);
        assert_eq!(open(&sealer, &issued.access_key_id, "no token", Timestamp(1)), None);
    }
}
