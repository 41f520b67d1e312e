//! Operations on policies.

use crate::error::OperationError;
use crate::page::{Page, Paged};
use crate::{Caller, Consistency, Operations};
use barque_model::{Policy, PolicyName, UserName};
use barque_policy::Document;
use barque_state::command::{DeletePolicy, PutPolicy};
use barque_state::{AccessRejection, Command, Rejection};
use std::sync::Arc;

impl Operations {
    /// Puts a document under a name. Whoever has a policy of this name has the new one from then on.
    ///
    /// # Errors
    /// `InvalidParameterException` for a bad name, or a document that names anything that could not be honoured here.
    pub async fn put_policy(
        &self,
        caller: &Caller,
        name: &str,
        document: &str,
    ) -> Result<Arc<Policy>, OperationError> {
        let name = PolicyName::new(name)?;
        Document::parse(document).map_err(|malformed| OperationError::invalid(malformed.to_string()))?;
        let command = PutPolicy { name: name.clone(), document: document.to_owned() };
        self.propose(caller, Command::PutPolicy(command)).await?;
        self.policy_now(&name)
    }

    /// Deletes a policy that no user has.
    ///
    /// # Errors
    /// `ResourceNotFoundException`, `ResourceInUseException`.
    pub async fn delete_policy(&self, caller: &Caller, name: &str) -> Result<(), OperationError> {
        let name = PolicyName::new(name)?;
        self.propose(caller, Command::DeletePolicy(DeletePolicy { name })).await?;
        Ok(())
    }

    /// One policy.
    ///
    /// # Errors
    /// `ResourceNotFoundException` if there is none of this name.
    pub async fn get_policy(
        &self,
        name: &str,
        consistency: Consistency,
    ) -> Result<Arc<Policy>, OperationError> {
        let name = PolicyName::new(name)?;
        self.ready(consistency).await?;
        self.policy_now(&name)
    }

    /// Who has a policy, as this master knows, in the order of their names.
    #[must_use]
    pub fn users_with(&self, policy: &PolicyName) -> Vec<UserName> {
        self.replica().with_state(|state| {
            let having = state.users().filter(|user| user.policies.contains(policy));
            having.map(|user| user.name.clone()).collect()
        })
    }

    /// All policies in the order of their names.
    ///
    /// # Errors
    /// `InvalidParameterException` for a bad token.
    pub async fn list_policies(
        &self,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<Arc<Policy>>, OperationError> {
        let after = page.after(|name| PolicyName::new(name).ok())?;
        self.read(consistency, |state| {
            let rest =
                state.policies().filter(|policy| after.as_ref().is_none_or(|after| policy.name > *after));
            Ok(Paged::cut(rest.cloned(), page, |policy| policy.name.to_string()))
        })
        .await
    }

    fn policy_now(&self, name: &PolicyName) -> Result<Arc<Policy>, OperationError> {
        let policy = self.replica().with_state(|state| state.policy(name).cloned());
        policy.ok_or_else(|| Rejection::from(AccessRejection::PolicyNotFound(name.clone())).into())
    }
}
