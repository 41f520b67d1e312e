//! Operations on users and their access keys.

use crate::error::{ErrorKind, OperationError};
use crate::page::{Page, Paged};
use crate::{Caller, Consistency, Operations};
use barque_model::user::validate_tags;
use barque_model::{PolicyName, Tag, User, UserName};
use barque_state::command::{
    ChangeUserPolicies, CreateAccessKey, CreateUser, DeleteAccessKey, DeleteUser, SetAccessKeyStatus,
};
use barque_state::{AccessRejection, Command, Rejection};
use rand::Rng;
use std::sync::Arc;

/// The alphabet of AWS access key and user IDs.
pub(crate) const ID_ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
pub(crate) const ID_LENGTH: usize = 16;
pub(crate) const SECRET_ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
/// The length of every AWS secret access key.
pub(crate) const SECRET_LENGTH: usize = 40;

/// The name of the first user in an installation without a configured access key.
pub const ADMINISTRATOR: &str = "admin";
/// The administrator's policy, named after the AWS managed policy.
pub const ADMINISTRATOR_ACCESS: &str = "AdministratorAccess";
/// The document of [`ADMINISTRATOR_ACCESS`].
pub const ALLOW_ALL_DOCUMENT: &str =
    r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}"#;

/// A newly created access key. The secret cannot be retrieved again.
#[derive(Clone, PartialEq, Eq)]
pub struct NewAccessKey {
    /// The user that owns the key.
    pub user: UserName,
    /// The access key ID.
    pub id: String,
    /// The secret access key.
    pub secret: String,
}

impl std::fmt::Debug for NewAccessKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NewAccessKey").field("user", &self.user).field("id", &self.id).finish_non_exhaustive()
    }
}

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
    ) -> Result<Arc<User>, OperationError> {
        let name = UserName::new(name)?;
        validate_tags(&tags)?;
        let id = format!("AIDA{}", random_string(ID_ALPHABET, ID_LENGTH));
        self.propose(caller, Command::CreateUser(CreateUser { name: name.clone(), id, tags })).await?;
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
            Ok(!has_cluster && state.users().next().is_none() && state.policies().next().is_none())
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
        let name = UserName::new(name)?;
        self.propose(caller, Command::DeleteUser(DeleteUser { name })).await?;
        Ok(())
    }

    /// Returns a user by name.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::delete_user`].
    pub async fn get_user(&self, name: &str, consistency: Consistency) -> Result<Arc<User>, OperationError> {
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
    ) -> Result<Paged<Arc<User>>, OperationError> {
        let after = page.after(|name| UserName::new(name).ok())?;
        self.read(consistency, |state| {
            let rest = state.users().filter(|user| after.as_ref().is_none_or(|after| user.name > *after));
            Ok(Paged::take_page(rest.cloned(), page, |user| user.name.to_string()))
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
    ) -> Result<Arc<User>, OperationError> {
        let names =
            |names: &[String]| names.iter().map(|name| PolicyName::new(name)).collect::<Result<Vec<_>, _>>();
        let user = UserName::new(user)?;
        let command =
            ChangeUserPolicies { user: user.clone(), attached: names(attached)?, detached: names(detached)? };
        self.propose(caller, Command::ChangeUserPolicies(command)).await?;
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
        let user = UserName::new(user)?;
        let id = format!("AKIA{}", random_string(ID_ALPHABET, ID_LENGTH));
        let secret = random_string(SECRET_ALPHABET, SECRET_LENGTH);
        let sealed_secret = self.sealer()?.seal(&id, secret.as_bytes());
        let sealed_secret =
            sealed_secret.map_err(|error| OperationError::new(ErrorKind::Server, error.to_string()))?;
        let command = CreateAccessKey { user: user.clone(), id: id.clone(), sealed_secret };
        self.propose(caller, Command::CreateAccessKey(command)).await?;
        Ok(NewAccessKey { user, id, secret })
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
        let command = SetAccessKeyStatus { id: id.to_owned(), is_active };
        self.propose(caller, Command::SetAccessKeyStatus(command)).await?;
        Ok(())
    }

    /// Deletes an access key.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::set_access_key_status`].
    pub async fn delete_access_key(&self, caller: &Caller, id: &str) -> Result<(), OperationError> {
        self.propose(caller, Command::DeleteAccessKey(DeleteAccessKey { id: id.to_owned() })).await?;
        Ok(())
    }

    /// Returns the user and secret of an active access key, from the local state.
    #[must_use]
    pub fn access_key_secret(&self, id: &str) -> Option<(Arc<User>, String)> {
        let (user, sealed) = self.replica().with_state(|state| {
            let (user, key) = state.access_key(id).filter(|(_, key)| key.is_active)?;
            Some((Arc::clone(user), key.sealed_secret.clone()))
        })?;
        let secret = self.sealer().ok()?.open(id, &sealed);
        if secret.is_none() {
            tracing::warn!(id, user = %user.name, "failed to decrypt an access key that was created under a different CA; create a new key");
        }
        Some((user, String::from_utf8(secret?).ok()?))
    }

    fn local_user(&self, name: &UserName) -> Result<Arc<User>, OperationError> {
        let user = self.replica().with_state(|state| state.user(name).cloned());
        user.ok_or_else(|| Rejection::from(AccessRejection::UserNotFound(name.clone())).into())
    }
}

pub(crate) fn random_string(alphabet: &[u8], length: usize) -> String {
    // The thread-local RNG is cryptographically secure and seeded by the OS.
    let mut rng = rand::rng();
    (0..length).map(|_| char::from(alphabet[rng.random_range(0..alphabet.len())])).collect()
}
