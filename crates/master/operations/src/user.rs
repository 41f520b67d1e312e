//! Operations on users and their access keys.

use crate::access_key::{NewAccessKey, random_string};
use crate::authorization::{applicable, user_permissions};
use crate::error::{ErrorKind, OperationError};
use crate::page::{Page, Paged};
use crate::user_store::{UserCommand, UserDetails};
use crate::{Caller, Consistency, Operations, precondition};
use barque_context::access::{Permission, ResourceType};
use barque_model::user::validate_tags;
use barque_model::{PolicyName, Tag, UserName};
use barque_state::State;

/// The name of the first user in an installation without a configured access key.
pub const ADMINISTRATOR: &str = "admin";
/// The administrator's policy, named after the AWS managed policy.
pub const ADMINISTRATOR_ACCESS: &str = "AdministratorAccess";
/// The document of [`ADMINISTRATOR_ACCESS`].
pub const ALLOW_ALL_DOCUMENT: &str =
    r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}"#;

impl Operations {
    /// Creates a user, initially without permissions.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an invalid name or tags, or `ConflictException` if the user
    /// already exists.
    pub async fn create_user(
        &self,
        caller: &Caller,
        name: &str,
        tags: Vec<Tag>,
    ) -> Result<UserDetails, OperationError> {
        let permission = Permission::new("iam:CreateUser").on(ResourceType::User, [name]).tags(&tags);
        self.authorize(permission).await?;

        let name = UserName::new(name)?;
        validate_tags(&tags)?;
        self.change_access(caller, UserCommand::CreateUser(name.clone(), tags)).await?;
        self.local_user(&name)
    }

    /// Creates the user [`ADMINISTRATOR`], without an access key, if the installation has no users, policies
    /// or clusters other than `default`. Returns whether the installation was new.
    ///
    /// # Errors
    ///
    /// Returns an error if the masters are unavailable.
    pub async fn create_administrator(&self, caller: &Caller) -> Result<bool, OperationError> {
        let is_new = self.read(Consistency::Linearizable, |state| {
            // An agent may already have created the default cluster.
            let has_cluster = state.clusters().any(|cluster| cluster.name.as_str() != "default");
            Ok(!has_cluster && self.user_names(state, None).is_empty() && self.policy_names(state).is_empty())
        });
        if !is_new.await? {
            return Ok(false);
        }
        // `barque init` creates the same user concurrently.
        if let Err(error) = self.create_user(caller, ADMINISTRATOR, Vec::new()).await
            && error.kind != ErrorKind::Conflict
        {
            return Err(error);
        }
        self.put_policy(caller, ADMINISTRATOR_ACCESS, ALLOW_ALL_DOCUMENT).await?;
        let policies = [ADMINISTRATOR_ACCESS.to_owned()];
        self.change_user_policies(caller, ADMINISTRATOR, &policies, &[]).await?;
        Ok(true)
    }

    /// Deletes a user and its access keys.
    ///
    /// # Errors
    ///
    /// Returns `ResourceNotFoundException` if the user does not exist.
    pub async fn delete_user(&self, caller: &Caller, name: &str) -> Result<(), OperationError> {
        let permission = Permission::new("iam:DeleteUser").on(ResourceType::User, [name]);
        self.authorize(permission).await?;

        let name = UserName::new(name)?;
        self.change_access(caller, UserCommand::DeleteUser(name)).await
    }

    /// Returns a user by name.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::delete_user`].
    pub async fn get_user(
        &self,
        name: &str,
        consistency: Consistency,
    ) -> Result<UserDetails, OperationError> {
        self.authorize_all(consistency, |_| user_permissions(name)).await?;

        let name = UserName::new(name)?;
        self.ready(consistency).await?;
        self.local_user(&name)
    }

    /// Lists all users, ordered by name.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an invalid token.
    pub async fn list_users(
        &self,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<UserDetails>, OperationError> {
        self.authorize_read(consistency, Permission::new("iam:ListUsers")).await?;

        let after = page.after(|name| UserName::new(name).ok())?;
        self.read(consistency, |state| {
            let rest = self.user_names(state, None).into_iter().filter(|name| Some(name) > after.as_ref());
            let Paged { items, next } = Paged::take_page(rest, page, ToString::to_string);
            Ok(Paged {
                items: items.iter().map(|name| self.find_user(state, name)).collect::<Result<_, _>>()?,
                next,
            })
        })
        .await
    }

    /// Attaches and detaches policies of a user.
    ///
    /// # Errors
    ///
    /// Returns `ResourceNotFoundException` if the user or a policy does not exist, or
    /// `LimitExceededException` for too many policies.
    pub async fn change_user_policies(
        &self,
        caller: &Caller,
        user: &str,
        attached: &[String],
        detached: &[String],
    ) -> Result<UserDetails, OperationError> {
        let actions =
            [("iam:AttachUserPolicy", !attached.is_empty()), ("iam:DetachUserPolicy", !detached.is_empty())];
        let describe = |permission: Permission| {
            let policies = if permission.action() == "iam:AttachUserPolicy" { attached } else { detached };
            permission.on(ResourceType::User, [user]).for_each(
                "iam:PolicyARN",
                ResourceType::Policy,
                policies,
            )
        };
        self.authorize_all(Consistency::Linearizable, |_| applicable(actions, describe)).await?;

        let names =
            |names: &[String]| names.iter().map(|name| PolicyName::new(name)).collect::<Result<Vec<_>, _>>();
        let user = UserName::new(user)?;
        let command = UserCommand::ChangeUserPolicies {
            user: user.clone(),
            attached: names(attached)?,
            detached: names(detached)?,
        };
        self.change_access(caller, command).await?;
        self.local_user(&user)
    }

    /// Creates an access key for a user.
    ///
    /// # Errors
    ///
    /// Returns `ResourceNotFoundException` if the user does not exist, or `LimitExceededException` if it
    /// already has two keys.
    pub async fn create_access_key(
        &self,
        caller: &Caller,
        user: &str,
    ) -> Result<NewAccessKey, OperationError> {
        let permission = Permission::new("iam:CreateAccessKey").on(ResourceType::User, [user]);
        self.authorize(permission).await?;

        let user = UserName::new(user)?;
        let (id, secret) = NewAccessKey::generate(random_string);
        precondition::name_created(&id);
        let key = NewAccessKey { user, id, secret };
        self.change_access(caller, UserCommand::CreateAccessKey(key.clone())).await?;
        Ok(key)
    }

    /// Activates or deactivates an access key.
    ///
    /// # Errors
    ///
    /// Returns `ResourceNotFoundException` if the key does not exist.
    pub async fn set_access_key_status(
        &self,
        caller: &Caller,
        id: &str,
        is_active: bool,
    ) -> Result<(), OperationError> {
        let permission = Permission::new("iam:UpdateAccessKey")
            .on(ResourceType::UserOfKey, [id])
            .affects(ResourceType::Named, [id]);
        self.authorize(permission).await?;

        let command = UserCommand::SetAccessKeyStatus { id: id.to_owned(), is_active };
        self.change_access(caller, command).await
    }

    /// Deletes an access key.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::set_access_key_status`].
    pub async fn delete_access_key(&self, caller: &Caller, id: &str) -> Result<(), OperationError> {
        let permission = Permission::new("iam:DeleteAccessKey")
            .on(ResourceType::UserOfKey, [id])
            .affects(ResourceType::Named, [id]);
        self.authorize(permission).await?;

        self.change_access(caller, UserCommand::DeleteAccessKey(id.to_owned())).await
    }

    /// Returns a user from the local state, without authorization.
    ///
    /// # Errors
    ///
    /// Returns an error if it does not exist.
    pub fn local_user(&self, name: &UserName) -> Result<UserDetails, OperationError> {
        self.replica().with_state(|state| self.find_user(state, name))
    }

    /// Returns the sorted names of all users, or of those to which `policy` is attached.
    pub(crate) fn user_names(&self, state: &State, policy: Option<&PolicyName>) -> Vec<UserName> {
        self.user_store().map(|store| store.user_names(state, self.scope(), policy)).unwrap_or_default()
    }

    /// Applies a command on users or policies.
    pub(crate) async fn change_access(
        &self,
        caller: &Caller,
        command: UserCommand,
    ) -> Result<(), OperationError> {
        let unsupported =
            || OperationError::new(ErrorKind::UnsupportedFeature, "This master does not support IAM.");
        let store = self.user_store().ok_or_else(unsupported)?;
        store.apply(self, caller, &command).await
    }
}
