//! Operations on policies.

use crate::error::OperationError;
use crate::page::{Page, Paged};
use crate::{Caller, Consistency, Operations};
use barque_model::{Policy, PolicyName, UserName};
use barque_policy::Document;
use barque_state::command::{DeletePolicy, PutPolicy};
use barque_state::store::{IAM_LEVEL, STORE_LEVEL};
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
        // A master of an earlier release cannot parse these elements, and would deny every request of the policy's users.
        let ssm_key = parsed.condition_keys().find(|key| key.to_ascii_lowercase().starts_with("ssm:"));
        let newest = parsed.element_of_iam_level().map(|element| (element, IAM_LEVEL));
        if let Some((element, level)) =
            newest.or_else(|| Some((format!("The condition key {}", ssm_key?), STORE_LEVEL)))
        {
            self.ready(Consistency::Linearizable).await?;
            if self.replica().with_state(State::feature_level) < level {
                let message = format!("{element} can be used only after `barque upgrade --finalize`.");
                return Err(OperationError::invalid(message));
            }
        }
        let command = PutPolicy { name: name.clone(), document: document.to_owned() };
        self.change_access(caller, Command::PutPolicy(command)).await?;
        self.local_policy(&name)
    }

    /// Deletes a policy that is not attached to any user, group or role.
    ///
    /// # Errors
    ///
    /// Returns `ResourceNotFoundException` or `ResourceInUseException`.
    pub async fn delete_policy(&self, caller: &Caller, name: &str) -> Result<(), OperationError> {
        let name = PolicyName::new(name)?;
        self.change_access(caller, Command::DeletePolicy(DeletePolicy { name })).await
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
        self.replica().with_state(|state| self.user_names(state, Some(policy)))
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
            let rest = self.policy_names(state).into_iter().filter(|name| Some(name) > after.as_ref());
            let Paged { items, next } = Paged::take_page(rest, page, ToString::to_string);
            Ok(Paged {
                items: items.iter().map(|name| self.find_policy(state, name)).collect::<Result<_, _>>()?,
                next,
            })
        })
        .await
    }

    fn local_policy(&self, name: &PolicyName) -> Result<Arc<Policy>, OperationError> {
        self.replica().with_state(|state| self.find_policy(state, name))
    }

    /// Returns the sorted names of all policies.
    pub(crate) fn policy_names(&self, state: &State) -> Vec<PolicyName> {
        match self.user_store(state) {
            Some(store) => store.policy_names(state),
            None => state.policies().map(|policy| policy.name.clone()).collect(),
        }
    }

    fn find_policy(&self, state: &State, name: &PolicyName) -> Result<Arc<Policy>, OperationError> {
        let policy = match self.user_store(state) {
            Some(store) => store.policy(state, self.scope(), name)?.map(Arc::new),
            None => state.policy(name).cloned(),
        };
        policy.ok_or_else(|| Rejection::from(AccessRejection::PolicyNotFound(name.clone())).into())
    }
}
