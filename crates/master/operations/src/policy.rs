//! Operations on policies.

use crate::error::OperationError;
use crate::page::{Page, Paged};
use crate::{Caller, Consistency, Operations};
use barque_model::{Policy, PolicyName, UserName};
use barque_policy::Document;
use barque_state::command::{DeletePolicy, PutPolicy};
use barque_state::store::STORE_LEVEL;
use barque_state::{AccessRejection, Command, Rejection, State};
use std::sync::Arc;

impl Operations {
    /// Creates or replaces a policy. A new document applies immediately to all users that the policy is
    /// attached to.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an invalid name, or a document that is malformed or uses
    /// unsupported elements.
    pub async fn put_policy(
        &self,
        caller: &Caller,
        name: &str,
        document: &str,
    ) -> Result<Arc<Policy>, OperationError> {
        let name = PolicyName::new(name)?;
        let parsed =
            Document::parse(document).map_err(|malformed| OperationError::invalid(malformed.to_string()))?;
        // A master of an earlier release cannot parse these keys, and would deny every request of the policy's users.
        let new_key = parsed.condition_keys().find(|key| key.to_ascii_lowercase().starts_with("ssm:"));
        if let Some(key) = new_key {
            self.ready(Consistency::Linearizable).await?;
            if self.replica().with_state(State::feature_level) < STORE_LEVEL {
                let message =
                    format!("The condition key {key} can be used only after `barque upgrade --finalize`.");
                return Err(OperationError::invalid(message));
            }
        }
        let command = PutPolicy { name: name.clone(), document: document.to_owned() };
        self.propose(caller, Command::PutPolicy(command)).await?;
        self.local_policy(&name)
    }

    /// Deletes a policy that is not attached to any user.
    ///
    /// # Errors
    ///
    /// Returns `ResourceNotFoundException` or `ResourceInUseException`.
    pub async fn delete_policy(&self, caller: &Caller, name: &str) -> Result<(), OperationError> {
        let name = PolicyName::new(name)?;
        self.propose(caller, Command::DeletePolicy(DeletePolicy { name })).await?;
        Ok(())
    }

    /// Returns a policy by name.
    ///
    /// # Errors
    ///
    /// Returns `ResourceNotFoundException` if the policy does not exist.
    pub async fn get_policy(
        &self,
        name: &str,
        consistency: Consistency,
    ) -> Result<Arc<Policy>, OperationError> {
        let name = PolicyName::new(name)?;
        self.ready(consistency).await?;
        self.local_policy(&name)
    }

    /// Returns the users that a policy is attached to, ordered by name, from the local state.
    #[must_use]
    pub fn users_with_policy(&self, policy: &PolicyName) -> Vec<UserName> {
        self.replica().with_state(|state| {
            let attached = state.users().filter(|user| user.policies.contains(policy));
            attached.map(|user| user.name.clone()).collect()
        })
    }

    /// Lists all policies, ordered by name.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an invalid token.
    pub async fn list_policies(
        &self,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<Arc<Policy>>, OperationError> {
        let after = page.after(|name| PolicyName::new(name).ok())?;
        self.read(consistency, |state| {
            let rest =
                state.policies().filter(|policy| after.as_ref().is_none_or(|after| policy.name > *after));
            Ok(Paged::take_page(rest.cloned(), page, |policy| policy.name.to_string()))
        })
        .await
    }

    fn local_policy(&self, name: &PolicyName) -> Result<Arc<Policy>, OperationError> {
        let policy = self.replica().with_state(|state| state.policy(name).cloned());
        policy.ok_or_else(|| Rejection::from(AccessRejection::PolicyNotFound(name.clone())).into())
    }
}
