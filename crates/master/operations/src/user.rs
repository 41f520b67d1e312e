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

/// What ids are made of, as AWS's are.
pub(crate) const ID_LETTERS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
pub(crate) const ID_LENGTH: usize = 16;
pub(crate) const SECRET_LETTERS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
/// The length of every AWS secret access key.
pub(crate) const SECRET_LENGTH: usize = 40;

/// The first user of an installation without a configured key.
pub const ADMINISTRATOR: &str = "admin";
/// His policy, named as AWS's own.
const ADMINISTRATOR_ACCESS: &str = "AdministratorAccess";
const EVERYTHING: &str =
    r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}"#;

/// An access key that was just made. Nobody is told its secret again.
#[derive(Clone, PartialEq, Eq)]
pub struct NewAccessKey {
    /// Whose it is.
    pub user: UserName,
    /// Its id.
    pub id: String,
    /// Its secret.
    pub secret: String,
}

impl std::fmt::Debug for NewAccessKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NewAccessKey").field("user", &self.user).field("id", &self.id).finish_non_exhaustive()
    }
}

impl Operations {
    /// Creates a user. He may do nothing until he has a policy.
    ///
    /// # Errors
    /// `InvalidParameterException` for a bad name or bad tags, `ConflictException` if there is one of this name.
    pub async fn create_user(
        &self,
        caller: &Caller,
        name: &str,
        tags: Vec<Tag>,
    ) -> Result<Arc<User>, OperationError> {
        let name = UserName::new(name)?;
        validate_tags(&tags)?;
        let id = format!("AIDA{}", draw(ID_LETTERS, ID_LENGTH));
        self.propose(caller, Command::CreateUser(CreateUser { name: name.clone(), id, tags })).await?;
        self.user_now(&name)
    }

    /// Creates a user who may do everything, with a key, if nobody has done anything in this installation yet.
    ///
    /// # Errors
    /// If the masters cannot answer now, or somebody else is at it.
    pub async fn create_administrator(
        &self,
        caller: &Caller,
    ) -> Result<Option<NewAccessKey>, OperationError> {
        let is_new = self.read(Consistency::Linearizable, |state| {
            let is_used = state.users().next().is_some() || state.clusters().next().is_some();
            Ok(!is_used && state.policies().next().is_none())
        });
        if !is_new.await? {
            return Ok(None);
        }
        self.create_user(caller, ADMINISTRATOR, Vec::new()).await?;
        self.put_policy(caller, ADMINISTRATOR_ACCESS, EVERYTHING).await?;
        let policies = [ADMINISTRATOR_ACCESS.to_owned()];
        self.change_user_policies(caller, ADMINISTRATOR, &policies, &[]).await?;
        self.create_access_key(caller, ADMINISTRATOR).await.map(Some)
    }

    /// Deletes a user with his access keys.
    ///
    /// # Errors
    /// `ResourceNotFoundException` if there is none of this name.
    pub async fn delete_user(&self, caller: &Caller, name: &str) -> Result<(), OperationError> {
        let name = UserName::new(name)?;
        self.propose(caller, Command::DeleteUser(DeleteUser { name })).await?;
        Ok(())
    }

    /// One user.
    ///
    /// # Errors
    /// As [`Operations::delete_user`].
    pub async fn get_user(&self, name: &str, consistency: Consistency) -> Result<Arc<User>, OperationError> {
        let name = UserName::new(name)?;
        self.ready(consistency).await?;
        self.user_now(&name)
    }

    /// All users in the order of their names.
    ///
    /// # Errors
    /// `InvalidParameterException` for a bad token.
    pub async fn list_users(
        &self,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<Arc<User>>, OperationError> {
        let after = page.after(|name| UserName::new(name).ok())?;
        self.read(consistency, |state| {
            let rest = state.users().filter(|user| after.as_ref().is_none_or(|after| user.name > *after));
            Ok(Paged::cut(rest.cloned(), page, |user| user.name.to_string()))
        })
        .await
    }

    /// Gives a user policies and takes some.
    ///
    /// # Errors
    /// `ResourceNotFoundException` if there is no such user or policy, `LimitExceededException` for too many.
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
        self.user_now(&user)
    }

    /// Makes one more access key for a user.
    ///
    /// # Errors
    /// `ResourceNotFoundException` if there is no such user, `LimitExceededException` if he has two.
    pub async fn create_access_key(
        &self,
        caller: &Caller,
        user: &str,
    ) -> Result<NewAccessKey, OperationError> {
        let user = UserName::new(user)?;
        let id = format!("AKIA{}", draw(ID_LETTERS, ID_LENGTH));
        let secret = draw(SECRET_LETTERS, SECRET_LENGTH);
        let sealed_secret = self.sealer()?.seal(&id, secret.as_bytes());
        let sealed_secret =
            sealed_secret.map_err(|error| OperationError::new(ErrorKind::Server, error.to_string()))?;
        let command = CreateAccessKey { user: user.clone(), id: id.clone(), sealed_secret };
        self.propose(caller, Command::CreateAccessKey(command)).await?;
        Ok(NewAccessKey { user, id, secret })
    }

    /// Lets an access key be used, or not.
    ///
    /// # Errors
    /// `ResourceNotFoundException` if there is no such key.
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
    /// As [`Operations::set_access_key_status`].
    pub async fn delete_access_key(&self, caller: &Caller, id: &str) -> Result<(), OperationError> {
        self.propose(caller, Command::DeleteAccessKey(DeleteAccessKey { id: id.to_owned() })).await?;
        Ok(())
    }

    /// The user and the secret of an access key that may be used now, as this master knows.
    #[must_use]
    pub fn access_key_secret(&self, id: &str) -> Option<(Arc<User>, String)> {
        let (user, sealed) = self.replica().with_state(|state| {
            let (user, key) = state.access_key(id).filter(|(_, key)| key.is_active)?;
            Some((Arc::clone(user), key.sealed_secret.clone()))
        })?;
        let secret = self.sealer().ok()?.open(id, &sealed);
        if secret.is_none() {
            tracing::warn!(id, user = %user.name, "an access key was made under another authority: make a new one");
        }
        Some((user, String::from_utf8(secret?).ok()?))
    }

    fn user_now(&self, name: &UserName) -> Result<Arc<User>, OperationError> {
        let user = self.replica().with_state(|state| state.user(name).cloned());
        user.ok_or_else(|| Rejection::from(AccessRejection::UserNotFound(name.clone())).into())
    }
}

pub(crate) fn draw(letters: &[u8], length: usize) -> String {
    // The thread's generator is seeded by the machine and made for secrets.
    let mut random = rand::rng();
    (0..length).map(|_| char::from(letters[random.random_range(0..letters.len())])).collect()
}
