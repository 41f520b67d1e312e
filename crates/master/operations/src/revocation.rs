//! Certificate revocation.

use crate::error::OperationError;
use crate::{Caller, Consistency, Operations, resolve};
use barque_context::access::{Permission, ResourceType};
use barque_identity::{Identity, Role};
use barque_model::{InstanceId, Revocation};
use barque_state::command::RevokeIdentity;
use barque_state::{Command, Rejection, State};

impl Operations {
    /// Revokes all current certificates of an identity: `operator/NAME`, `agent/` with an instance ID or
    /// name, or `master/NAME`. Each master disconnects the identity as soon as it applies the revocation.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` if the identity cannot be resolved or is a master that is still a
    /// member.
    pub async fn revoke(&self, caller: &Caller, identity: &str) -> Result<Revocation, OperationError> {
        let permission = Permission::new("barque:RevokeIdentity").affects(ResourceType::Named, [identity]);
        self.authorize(permission).await?;

        let parsed: Identity = identity
            .parse()
            .map_err(|error: barque_identity::IdentityError| OperationError::invalid(error.to_string()))?;
        let identity = match parsed.role() {
            Role::Operator => parsed.to_string(),
            Role::Agent => {
                let read = |state: &State| instance(state, parsed.name());
                format!("{}/{}", Role::Agent.as_str(), self.read(Consistency::Linearizable, read).await?)
            }
            Role::Master => {
                let members = self.replica().consensus().status().members;
                if members.values().any(|member| member.name == parsed.name()) {
                    let message = format!(
                        "Master {} is still a member. Remove it first with `barque master rm`.",
                        parsed.name()
                    );
                    return Err(OperationError::invalid(message));
                }
                parsed.to_string()
            }
        };
        let command = RevokeIdentity { identity: identity.clone() };
        self.propose(caller, Command::RevokeIdentity(command)).await?;
        let revoked = self.replica().with_state(|state| state.revocations().get(&identity).cloned());
        revoked.ok_or_else(|| {
            OperationError::client("The identity was revoked, but the revocation is no longer stored.")
        })
    }

    /// Lists revocations, ordered by identity.
    ///
    /// # Errors
    ///
    /// Returns an unavailable error if `consistency` cannot be satisfied.
    pub async fn list_revocations(
        &self,
        consistency: Consistency,
    ) -> Result<Vec<Revocation>, OperationError> {
        self.authorize_read(consistency, Permission::new("barque:ListRevocations")).await?;

        self.read(consistency, |state| Ok(state.revocations().values().cloned().collect())).await
    }
}

/// Resolves a host name, a unique ID prefix, or a full ID, which need not exist.
fn instance(state: &State, text: &str) -> Result<InstanceId, OperationError> {
    if let Ok(id) = text.parse() {
        return Ok(id);
    }
    let ids = resolve::id_prefix_range(text);
    let mut matching = state.instances().filter(|instance| {
        instance.name == text || ids.as_ref().is_some_and(|ids| ids.contains(&instance.id.0))
    });
    match (matching.next(), matching.next()) {
        (Some(instance), None) => Ok(instance.id),
        (Some(_), Some(_)) => Err(resolve::ambiguous(text, "container instance")),
        (None, _) => Err(Rejection::InstanceNotFound(InstanceId(0)).into()),
    }
}
