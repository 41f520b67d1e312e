//! The interface through which the native operations on users and policies reach the IAM service.

use crate::access_key::NewAccessKey;
use crate::error::{ErrorKind, OperationError};
use crate::{Caller, MasterContext};
use barque_model::{Policy, PolicyName, Scope, Tag, User, UserName};
use barque_state::State;
use std::sync::Arc;

/// A user, with the attributes that only the IAM API can set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserDetails {
    /// The user, with the names of its attached customer managed policies.
    pub user: Arc<User>,
    /// The ARN, including the path.
    pub arn: String,
    /// The ARNs of the attached AWS managed policies.
    pub aws_managed_policies: Vec<String>,
    /// The names of the inline policies.
    pub inline_policies: Vec<String>,
    /// The names of the user's groups.
    pub groups: Vec<String>,
    /// The ARN of the permissions boundary, or empty.
    pub permissions_boundary: String,
    /// The version of the user's row.
    pub version: u64,
}

/// A change to users, access keys or policies.
#[derive(Debug)]
pub enum UserCommand {
    /// Creates a user with these tags and without permissions.
    CreateUser(UserName, Vec<Tag>),
    /// Deletes a user with its access keys, inline policies and memberships.
    DeleteUser(UserName),
    /// Attaches and detaches policies. A policy in both lists is detached.
    ChangeUserPolicies {
        /// The user.
        user: UserName,
        /// Policies to attach; those already attached are ignored.
        attached: Vec<PolicyName>,
        /// Policies to detach; those not attached are ignored.
        detached: Vec<PolicyName>,
    },
    /// Adds an access key to a user.
    CreateAccessKey(NewAccessKey),
    /// Activates or deactivates an access key.
    SetAccessKeyStatus {
        /// The access key ID.
        id: String,
        /// Whether the key may sign requests.
        is_active: bool,
    },
    /// Deletes the access key with this ID.
    DeleteAccessKey(String),
    /// Creates or replaces a policy with a validated JSON document.
    PutPolicy(PolicyName, String),
    /// Deletes a policy that is not attached.
    DeletePolicy(PolicyName),
}

/// Returns the error for a missing user, policy or access key.
#[must_use]
pub fn not_found(noun: &str, name: &str) -> OperationError {
    OperationError::new(ErrorKind::ResourceNotFound, format!("The {noun} {name} does not exist."))
}

/// IAM's users and customer managed policies, in the terms of the native API. The IAM service implements it.
///
/// Names match exactly. The methods return an error for a row that cannot be decoded.
#[async_trait::async_trait]
#[expect(clippy::missing_errors_doc, reason = "the trait's documentation covers all methods")]
pub trait UserStore: Send + Sync {
    /// Applies a command in one transaction.
    async fn apply(
        &self,
        master: &MasterContext,
        caller: &Caller,
        command: &UserCommand,
    ) -> Result<(), OperationError>;

    /// Returns a user.
    fn user(
        &self,
        state: &State,
        scope: &Scope,
        name: &UserName,
    ) -> Result<Option<UserDetails>, OperationError>;

    /// Returns a policy with the document of its default version.
    fn policy(
        &self,
        state: &State,
        scope: &Scope,
        name: &PolicyName,
    ) -> Result<Option<Policy>, OperationError>;

    /// Returns the ARN and the tags of a policy, for authorization.
    fn policy_resource(&self, state: &State, scope: &Scope, name: &PolicyName) -> Option<(String, Vec<Tag>)>;

    /// Returns the sorted names of all users, or of those to which `policy` is attached.
    fn user_names(&self, state: &State, scope: &Scope, policy: Option<&PolicyName>) -> Vec<UserName>;

    /// Returns the sorted names of all policies.
    fn policy_names(&self, state: &State) -> Vec<PolicyName>;
}

impl MasterContext {
    /// Sets the implementation of users and policies. Without one, none exist and none can be created.
    #[must_use]
    pub fn with_user_store(self, store: Arc<dyn UserStore>) -> Self {
        Self { user_store: Some(store), ..self }
    }

    /// Returns the implementation of users and policies, if this master has one.
    #[must_use]
    pub fn user_store(&self) -> Option<&dyn UserStore> {
        self.user_store.as_deref()
    }

    /// Returns a user, or `ResourceNotFoundException`.
    pub fn find_user(&self, state: &State, name: &UserName) -> Result<UserDetails, OperationError> {
        let user = self.user_store.as_ref().map(|store| store.user(state, self.scope(), name)).transpose()?;
        user.flatten().ok_or_else(|| not_found("user", name.as_str()))
    }
}
