//! Operations on policies.

use crate::authorization::policy_permissions;
use crate::error::OperationError;
use crate::page::{Page, Paged};
use crate::user_store::{UserCommand, not_found};
use crate::{Caller, Consistency, Operations};
use barque_context::access::{Permission, ResourceType};
use barque_model::{Policy, PolicyName, UserName};
use barque_policy::Document;
use barque_state::State;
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
        // The call creates or replaces the policy, whichever applies when it commits.
        let on_policy = |action| Permission::new(action).on(ResourceType::Policy, [name]);
        let required = |state: &State| {
            let is_new = !self.policy_names(state).iter().any(|known| known.as_str() == name);
            let create = is_new.then(|| on_policy("iam:CreatePolicy").unless_denied());
            [on_policy("iam:CreatePolicyVersion")].into_iter().chain(create).collect()
        };
        self.authorize_all(Consistency::Linearizable, required).await?;

        let name = PolicyName::new(name)?;
        Document::parse(document).map_err(|malformed| OperationError::invalid(malformed.to_string()))?;
        self.change_access(caller, UserCommand::PutPolicy(name.clone(), document.to_owned())).await?;
        self.local_policy(&name)
    }

    /// Deletes a policy that is not attached to any user, group or role.
    ///
    /// # Errors
    ///
    /// Returns `ResourceNotFoundException` or `ResourceInUseException`.
    pub async fn delete_policy(&self, caller: &Caller, name: &str) -> Result<(), OperationError> {
        let permission = Permission::new("iam:DeletePolicy").on(ResourceType::Policy, [name]);
        self.authorize(permission).await?;

        let name = PolicyName::new(name)?;
        self.change_access(caller, UserCommand::DeletePolicy(name)).await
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
        self.authorize_all(consistency, |_| policy_permissions(name)).await?;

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
        self.authorize_read(consistency, Permission::new("iam:ListPolicies")).await?;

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
        self.user_store().map(|store| store.policy_names(state)).unwrap_or_default()
    }

    fn find_policy(&self, state: &State, name: &PolicyName) -> Result<Arc<Policy>, OperationError> {
        let policy = self.user_store().map(|store| store.policy(state, self.scope(), name)).transpose()?;
        policy.flatten().map(Arc::new).ok_or_else(|| not_found("policy", name.as_str()))
    }
}
