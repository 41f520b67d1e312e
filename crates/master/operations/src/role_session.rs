//! Credentials of tasks for their role. A token holds, encrypted, all that is to be known of it: every master can check it, and none
//! has to remember it. They end with their task, and with the certificate of the agent that got them.

use crate::access::Principal;
use crate::access::role::name_in;
use crate::user::{ID_LENGTH, ID_LETTERS, SECRET_LENGTH, SECRET_LETTERS, draw};
use crate::{ErrorKind, OperationError, Operations};
use barque_identity::{Role, Sealer};
use barque_model::{Task, Timestamp, UserName};
use barque_replica::wall_clock;
use barque_state::State;
use serde_json::{Value, json};

/// How long they hold. Clients ask for others some minutes before.
const LIFETIME_MS: u64 = 60 * 60 * 1000;

/// What a task signs requests with in the name of its role.
#[derive(Clone, PartialEq, Eq)]
pub struct SessionCredentials {
    /// ARN of the role.
    pub role_arn: String,
    /// `ASIA` and 16 more characters.
    pub access_key_id: String,
    /// 40 characters.
    pub secret_access_key: String,
    /// Goes with every request.
    pub session_token: String,
    /// When nobody takes them any more.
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
    /// New credentials for the role of a task.
    ///
    /// # Errors
    /// `ResourceNotFoundException` if the task has no role, or has stopped.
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
        give(self.sealer()?, role_arn, &task.id.to_string(), wall_clock().plus_ms(LIFETIME_MS))
    }

    /// Whom a session token stands for, and the secret of its key. `None` if it was not given out for this key, or is over as far
    /// as this master knows. One whose task it does not know yet is judged when it does ([`crate::access`]).
    #[must_use]
    pub fn role_session(&self, access_key_id: &str, session_token: &str) -> Option<(Principal, String)> {
        let found = open(self.sealer().ok()?, access_key_id, session_token, wall_clock())?;
        let is_over =
            |session: &str| self.replica().with_state(|state| goes_on(state, session)) == Some(false);
        let is_good = !matches!(&found.0, Principal::Role { session, .. } if is_over(session));
        is_good.then_some(found)
    }
}

/// Whether a session goes on: as long as its task has not stopped, nor the certificate of that one's agent was revoked. `None` if there is
/// no such task, any more or yet.
pub(crate) fn goes_on(state: &State, session: &str) -> Option<bool> {
    let task = state.task(session.parse().ok()?)?;
    let agent = task.instance.map(|instance| format!("{}/{instance}", Role::Agent.as_str()));
    let is_revoked = agent.is_some_and(|agent| state.revocations().contains_key(&agent));
    Some(!task.is_stopped() && !is_revoked)
}

fn give(
    sealer: &Sealer,
    role_arn: String,
    session: &str,
    expires_at: Timestamp,
) -> Result<SessionCredentials, OperationError> {
    let access_key_id = format!("ASIA{}", draw(ID_LETTERS, ID_LENGTH));
    let secret_access_key = draw(SECRET_LETTERS, SECRET_LENGTH);
    let said =
        json!({ "role": role_arn, "session": session, "secret": secret_access_key, "until": expires_at.0 });
    let sealed = sealer.seal(&access_key_id, said.to_string().as_bytes());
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
    let said = sealer.open(access_key_id, &hex::decode(session_token).ok()?)?;
    let said: Value = serde_json::from_slice(&said).ok()?;
    let text = |name: &str| said.get(name)?.as_str().map(str::to_owned);
    let until = Timestamp(said.get("until")?.as_u64()?);
    let principal = Principal::Role { name: name_of(&text("role")?)?, session: text("session")? };
    text("secret").filter(|_| now < until).map(|secret| (principal, secret))
}

/// The name in the ARN of a role. One with a path is no user's: else whoever may pass `web/*` could pass everybody's rights.
fn name_of(role_arn: &str) -> Option<UserName> {
    UserName::new(name_in(role_arn)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_makes_nobody_somebody_else() {
        let has_name = |arn: &str| name_of(arn).is_some();
        assert!(has_name("arn:aws:iam::000000000000:role/admin"));
        assert!(!has_name("arn:aws:iam::000000000000:role/web/admin"));
    }

    #[test]
    fn a_token_holds_for_its_key_and_its_time() {
        let sealer = Sealer::of_secret(b"what all masters know").unwrap();
        let role = "arn:aws:iam::000000000000:role/web".to_owned();
        let given = give(&sealer, role, "0a", Timestamp(1000)).unwrap();
        let opened = |id: &str, now| open(&sealer, id, &given.session_token, Timestamp(now));
        let principal = Principal::Role { name: UserName::new("web").unwrap(), session: "0a".to_owned() };
        assert_eq!(opened(&given.access_key_id, 999), Some((principal, given.secret_access_key.clone())));
        assert_eq!(opened(&given.access_key_id, 1000), None);
        assert_eq!(opened("ASIAAAAAAAAAAAAAAAAA", 999), None);
        let others = Sealer::of_secret(b"what others know").unwrap();
        assert_eq!(open(&others, &given.access_key_id, &given.session_token, Timestamp(1)), None);
        assert_eq!(open(&sealer, &given.access_key_id, "no token", Timestamp(1)), None);
    }
}
