//! Routes the native operations on users and policies to the tables, or to IAM's rows from
//! [`IAM_LEVEL`] on. See [`barque_state::iam`] for the migration between them.

use crate::error::{ErrorKind, OperationError};
use crate::{Caller, Operations};
use barque_model::{Policy, PolicyName, Scope, Tag, User, UserName};
use barque_state::store::IAM_LEVEL;
use barque_state::{Command, State, iam};
use std::sync::Arc;

/// A user, with the attributes that only the IAM API can set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserDetails {
    /// The user, with the names of its attached customer managed policies. The keys may lack their secrets.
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
}

impl UserDetails {
    pub(crate) fn from_table(scope: &Scope, user: &Arc<User>) -> Self {
        Self {
            user: Arc::clone(user),
            arn: format!("arn:aws:iam::{}:user/{}", scope.account, user.name),
            aws_managed_policies: Vec::new(),
            inline_policies: Vec::new(),
            groups: Vec::new(),
            permissions_boundary: String::new(),
        }
    }
}

/// IAM's users and customer managed policies, in the terms of the native API. The IAM service implements it.
///
/// Names match exactly. All methods but `migrate` are called only after the migration, and they return an error
/// for a row that cannot be decoded.
#[async_trait::async_trait]
#[expect(clippy::missing_errors_doc, reason = "the trait's documentation covers all methods")]
pub trait UserStore: Send + Sync {
    /// Returns when this master has applied the end of the migration. Runs its remaining steps if necessary.
    async fn migrate(&self, operations: &Operations) -> Result<(), OperationError>;

    /// Applies a command on users or policies to the rows in one transaction. It fails with the rejections that
    /// the tables have.
    async fn apply(
        &self,
        operations: &Operations,
        caller: &Caller,
        command: &Command,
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

impl Operations {
    /// Sets the implementation of users and policies from [`IAM_LEVEL`] on. Without one, they are read-only at
    /// that level.
    #[must_use]
    pub fn with_user_store(self, store: Arc<dyn UserStore>) -> Self {
        Self { user_store: Some(store), ..self }
    }

    /// Returns the user store if it is authoritative in `state`, or `None` if the tables are.
    pub(crate) fn user_store(&self, state: &State) -> Option<&dyn UserStore> {
        self.user_store.as_deref().filter(|_| iam::is_migrated(state))
    }

    /// Returns the user store if the tables no longer accept changes.
    fn writable_user_store(&self) -> Option<&dyn UserStore> {
        self.user_store.as_deref().filter(|_| self.replica().with_state(State::feature_level) >= IAM_LEVEL)
    }

    /// Completes the migration if the feature level allows it.
    pub(crate) async fn migrate_users(&self) -> Result<(), OperationError> {
        match self.writable_user_store() {
            Some(store) => store.migrate(self).await,
            None => Ok(()),
        }
    }

    /// Applies a command on users or policies.
    pub(crate) async fn change_access(
        &self,
        caller: &Caller,
        command: Command,
    ) -> Result<(), OperationError> {
        let store = match self.writable_user_store() {
            Some(store) => store,
            None => match (self.propose(caller, command.clone()).await, self.writable_user_store()) {
                // The level was raised concurrently. The rejected command has changed nothing.
                (Err(error), Some(store)) if error.kind == ErrorKind::Client => store,
                (result, _) => return result.map(drop),
            },
        };
        store.migrate(self).await?;
        store.apply(self, caller, &command).await
    }
}
