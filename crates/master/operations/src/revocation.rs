//! Operations on certificates that were lost.

use crate::error::OperationError;
use crate::{Caller, Consistency, Operations, resolve};
use barque_identity::{Identity, Role};
use barque_model::{InstanceId, Revocation};
use barque_state::command::RevokeIdentity;
use barque_state::{Command, Rejection, State};

impl Operations {
    /// Revokes the certificates that somebody has now: `operator/ann`, `agent/` with the id or the name of an instance,
    /// `master/` and a name. All masters cut him off as soon as they apply it.
    ///
    /// # Errors
    /// `InvalidParameterException` if nobody can be meant, or a master that is still a member.
    pub async fn revoke(&self, caller: &Caller, identity: &str) -> Result<Revocation, OperationError> {
        let named: Identity = identity
            .parse()
            .map_err(|error: barque_identity::IdentityError| OperationError::invalid(error.to_string()))?;
        let identity = match named.role() {
            Role::Operator => named.to_string(),
            Role::Agent => {
                let read = |state: &State| instance(state, named.name());
                format!("{}/{}", Role::Agent.as_str(), self.read(Consistency::Linearizable, read).await?)
            }
            Role::Master => {
                let members = self.replica().consensus().status().members;
                if members.values().any(|member| member.name == named.name()) {
                    let message = format!(
                        "{} is one of the masters: take it out first, with `barque master remove`.",
                        named.name()
                    );
                    return Err(OperationError::invalid(message));
                }
                named.to_string()
            }
        };
        let command = RevokeIdentity { identity: identity.clone() };
        self.propose(caller, Command::RevokeIdentity(command)).await?;
        let revoked = self.replica().with_state(|state| state.revocations().get(&identity).cloned());
        revoked.ok_or_else(|| OperationError::client("It was revoked, and forgotten at once."))
    }

    /// Whose certificates were revoked, in order.
    ///
    /// # Errors
    /// If the masters cannot answer now.
    pub async fn list_revocations(
        &self,
        consistency: Consistency,
    ) -> Result<Vec<Revocation>, OperationError> {
        self.read(consistency, |state| Ok(state.revocations().values().cloned().collect())).await
    }
}

/// The instance that a whole id means, known or not, or the name of a machine or a unique beginning of an id.
fn instance(state: &State, text: &str) -> Result<InstanceId, OperationError> {
    if let Ok(id) = text.parse() {
        return Ok(id);
    }
    let ids = resolve::beginning(text);
    let mut meant = state.instances().filter(|instance| {
        instance.name == text || ids.as_ref().is_some_and(|ids| ids.contains(&instance.id.0))
    });
    match (meant.next(), meant.next()) {
        (Some(instance), None) => Ok(instance.id),
        (Some(_), Some(_)) => Err(resolve::ambiguous(text, "container instance")),
        (None, _) => Err(Rejection::InstanceNotFound(InstanceId(0)).into()),
    }
}
