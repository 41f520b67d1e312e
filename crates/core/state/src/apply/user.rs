//! Users, their access keys and their attached policies.

use super::change::Change;
use super::revocation;
use crate::command::{
    ChangeUserPolicies, Command, CreateAccessKey, CreateUser, DeleteAccessKey, DeleteUser, SetAccessKeyStatus,
};
use crate::entry::Output;
use crate::event::AccessChange;
use crate::rejection::{AccessRejection, Rejection};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::{AccessKey, Invalid, User, UserName, limits};
use barque_store::IAM_LEVEL;

/// Rejects changes to the tables of users and policies once IAM's rows replace them; see [`crate::iam`].
pub(super) fn reject_if_frozen(change: &Change<'_>, command: &Command) -> Result<(), Rejection> {
    let changes_tables = matches!(
        command,
        Command::CreateUser(_)
            | Command::DeleteUser(_)
            | Command::ChangeUserPolicies(_)
            | Command::CreateAccessKey(_)
            | Command::SetAccessKeyStatus(_)
            | Command::DeleteAccessKey(_)
            | Command::PutPolicy(_)
            | Command::DeletePolicy(_)
    );
    if changes_tables && change.state.feature_level >= IAM_LEVEL {
        return Err(Invalid::client("Users and policies are IAM resources from feature level 6 on.").into());
    }
    Ok(())
}

pub(super) fn create(change: &mut Change<'_>, command: &CreateUser) -> Result<Output, Rejection> {
    let CreateUser { name, id, tags } = command;
    if change.state.users.get(name).is_some() {
        return Err(AccessRejection::UserExists(name.clone()).into());
    }
    if change.state.users.len() >= limits::USERS_MAX {
        return Err(Invalid::client("Too many users: at most 5000.").into());
    }
    put(
        change,
        User {
            name: name.clone(),
            id: id.clone(),
            created_at: change.now(),
            tags: tags.clone(),
            policies: BTreeSet::new(),
            is_limited: false,
            access_keys: Vec::new(),
        },
    )
}

pub(super) fn delete(change: &mut Change<'_>, command: &DeleteUser) -> Result<Output, Rejection> {
    let name = &command.name;
    if find(change, name)?.is_limited {
        // An operator without a user has full permissions, so the certificate must not outlive the user that
        // restricted it.
        revocation::add(change, &format!("operator/{name}"))?;
    }
    change.state.users.remove(name);
    change.emit(AccessChange::User(name.clone()).into());
    Ok(Output::Done)
}

pub(super) fn change_policies(
    change: &mut Change<'_>,
    command: &ChangeUserPolicies,
) -> Result<Output, Rejection> {
    let ChangeUserPolicies { user: name, attached, detached } = command;
    let user = find(change, name)?;
    if let Some(missing) = attached.iter().find(|policy| !change.state.policies.contains_key(*policy)) {
        return Err(AccessRejection::PolicyNotFound(missing.clone()).into());
    }
    let mut next = User::clone(&user);
    next.policies.extend(attached.iter().cloned());
    next.policies.retain(|policy| !detached.contains(policy));
    if next.policies.len() > limits::POLICIES_PER_USER_MAX {
        return Err(AccessRejection::TooManyPolicies(name.clone()).into());
    }
    next.is_limited |= !next.policies.is_empty();
    if next == *user { Ok(Output::Done) } else { put(change, next) }
}

pub(super) fn create_access_key(
    change: &mut Change<'_>,
    command: &CreateAccessKey,
) -> Result<Output, Rejection> {
    let CreateAccessKey { user: name, id, sealed_secret } = command;
    let mut next = User::clone(&*find(change, name)?);
    if next.access_keys.len() >= limits::ACCESS_KEYS_PER_USER_MAX {
        return Err(AccessRejection::TooManyKeys(name.clone()).into());
    }
    if change.state.users.access_key(id).is_some() {
        return Err(Invalid::client("An access key with this ID already exists.").into());
    }
    let created_at = change.now();
    let sealed_secret = sealed_secret.clone();
    next.access_keys.push(AccessKey { id: id.clone(), sealed_secret, is_active: true, created_at });
    put(change, next)
}

pub(super) fn set_access_key_status(
    change: &mut Change<'_>,
    command: &SetAccessKeyStatus,
) -> Result<Output, Rejection> {
    let SetAccessKeyStatus { id, is_active } = command;
    let user = owner(change, id)?;
    let mut next = User::clone(&user);
    for key in next.access_keys.iter_mut().filter(|key| key.id == *id) {
        key.is_active = *is_active;
    }
    if next == *user { Ok(Output::Done) } else { put(change, next) }
}

pub(super) fn delete_access_key(
    change: &mut Change<'_>,
    command: &DeleteAccessKey,
) -> Result<Output, Rejection> {
    let mut next = User::clone(&*owner(change, &command.id)?);
    next.access_keys.retain(|key| key.id != command.id);
    put(change, next)
}

fn find(change: &Change<'_>, name: &UserName) -> Result<Arc<User>, Rejection> {
    let user = change.state.users.get(name).cloned();
    Ok(user.ok_or_else(|| AccessRejection::UserNotFound(name.clone()))?)
}

/// Returns the user that owns an access key.
fn owner(change: &Change<'_>, id: &str) -> Result<Arc<User>, Rejection> {
    let user = change.state.users.access_key(id).map(|(user, _)| Arc::clone(user));
    Ok(user.ok_or_else(|| AccessRejection::KeyNotFound(id.into()))?)
}

fn put(change: &mut Change<'_>, user: User) -> Result<Output, Rejection> {
    let name = user.name.clone();
    change.state.users.put(Arc::new(user));
    change.emit(AccessChange::User(name).into());
    Ok(Output::Done)
}
