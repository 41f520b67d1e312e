//! Applies the native commands to IAM's rows.

use barque_context::access_key::NewAccessKey;
use barque_context::precondition::require_version;
use barque_context::user_store::{UserCommand, not_found};
use barque_context::{ErrorKind, OperationError};
use barque_model::{PolicyName, Tag, UserName, limits};
use barque_service_kit::{Resource, Transaction, View};

use super::get_policy;
use crate::entity::{self, Entity};
use crate::policy::VERSIONS_MAX;
use crate::shapes::PolicyUsageType;
use crate::stored::{AccessKey, Policy, User};

pub(super) fn apply(tx: &mut Transaction<'_>, command: &UserCommand) -> Result<(), OperationError> {
    match command {
        UserCommand::CreateUser(name, tags) => create_user(tx, name, tags)?,
        UserCommand::DeleteUser(name) => _ = tx.delete::<User>(&find_user(tx, name)?.id())?,
        UserCommand::ChangeUserPolicies { user, attached, detached } => {
            change_policies(tx, user, attached, detached)?
        }
        UserCommand::CreateAccessKey(key) => create_access_key(tx, key)?,
        UserCommand::SetAccessKeyStatus { id, is_active } => {
            tx.put(&find_key(tx, id)?.with_status(*is_active))?;
        }
        UserCommand::DeleteAccessKey(id) => _ = tx.delete::<AccessKey>(&find_key(tx, id)?.id)?,
        UserCommand::PutPolicy(name, document) => put_policy(tx, name, document)?,
        UserCommand::DeletePolicy(name) => delete_policy(tx, name)?,
    }
    Ok(())
}

fn create_user(tx: &mut Transaction<'_>, name: &UserName, tags: &[Tag]) -> Result<(), OperationError> {
    if let Some(existing) = entity::get_by_name::<User>(tx, name.as_str())? {
        return Err(OperationError::new(
            ErrorKind::Conflict,
            format!("User {} already exists.", existing.name),
        ));
    }

    let user = User {
        name: name.to_string(),
        path: entity::path(None),
        unique_id: entity::unique_id(tx, "AIDA"),
        created_at_ms: tx.now().0,
        ..User::default()
    };
    tx.put(&user)?;
    Ok(tx.set_tags::<User>(&user.id(), tags.to_vec())?)
}

fn change_policies(
    tx: &mut Transaction<'_>,
    user_name: &UserName,
    to_attach: &[PolicyName],
    to_detach: &[PolicyName],
) -> Result<(), OperationError> {
    let mut user = find_user(tx, user_name)?;
    let attached = &mut user.policies.get_or_insert_default().attached;
    let count_before = attached.len();
    for name in to_attach {
        let arn = find_policy(tx, name)?.arn(tx.scope());
        if !attached.contains(&arn) {
            attached.push(arn);
        }
    }
    for name in to_detach {
        let arn = get_policy(tx, name)?.map(|policy| policy.arn(tx.scope()));
        attached.retain(|each| Some(each) != arn.as_ref());
    }
    // IAM allows more policies, which must not prevent detaching one.
    if attached.len() > limits::POLICIES_PER_USER_MAX.max(count_before) {
        let message =
            format!("User {user_name} can have at most {} policies.", limits::POLICIES_PER_USER_MAX);
        return Err(OperationError::new(ErrorKind::LimitExceeded, message));
    }
    user.is_limited |= !attached.is_empty();
    Ok(tx.put(&user)?)
}

fn create_access_key(tx: &mut Transaction<'_>, key: &NewAccessKey) -> Result<(), OperationError> {
    let user = find_user(tx, &key.user)?;
    if AccessKey::of(tx, &user)?.len() >= limits::ACCESS_KEYS_PER_USER_MAX {
        let message = format!(
            "User {} has {} access keys, and cannot have more: delete one first.",
            key.user,
            limits::ACCESS_KEYS_PER_USER_MAX
        );
        return Err(OperationError::new(ErrorKind::LimitExceeded, message));
    }
    tx.put(&AccessKey::new(&user, &key.id, tx.now().0))?;
    Ok(tx.set_secret::<AccessKey>(&key.id, Some(key.secret.as_bytes()))?)
}

/// Creates a policy, or adds a default version to it. The oldest version makes room if necessary.
fn put_policy(tx: &mut Transaction<'_>, name: &PolicyName, document: &str) -> Result<(), OperationError> {
    require_version(tx.version::<Policy>(&entity::id(name.as_str())))?;

    let mut policy = match tx.get::<Policy>(&entity::id(name.as_str()))? {
        None => Policy::new(tx, name.as_str(), None),
        Some(existing) if existing.name != name.as_str() => {
            let message =
                format!("Policy {} already exists, and names must differ in more than case.", existing.name);
            return Err(OperationError::new(ErrorKind::Conflict, message));
        }
        Some(existing) if existing.document() == document => return Ok(()),
        Some(existing) => existing.value,
    };
    if policy.versions.len() >= VERSIONS_MAX {
        policy.versions.pop_first();
    }
    let added = policy.add_version(document, tx.now().0);
    policy.default_version = added.map_err(|error| OperationError::invalid(error.message))?;
    Ok(tx.put(&policy)?)
}

fn delete_policy(tx: &mut Transaction<'_>, name: &PolicyName) -> Result<(), OperationError> {
    let policy = find_policy(tx, name)?;
    let usage = PolicyUsageType::PermissionsPolicy;
    if let Some(user) = tx.find::<User>(usage.as_str(), &policy.arn(tx.scope()), None).next() {
        let message = format!("User {} has the policy {name}: detach it before you delete it.", user?.name);
        return Err(OperationError::new(ErrorKind::ResourceInUse, message));
    }
    // The store rejects this if a role, a group or a permissions boundary uses the policy.
    tx.delete::<Policy>(&policy.id())?;
    Ok(())
}

fn find_user(view: &View<'_>, name: &UserName) -> Result<User, OperationError> {
    let user = User::get_exact(view, name.as_str())?.map(|user| user.value);
    let user = user.ok_or_else(|| not_found("user", name.as_str()))?;

    require_version(view.version::<User>(&user.id()))?;
    Ok(user)
}

fn find_key(view: &View<'_>, id: &str) -> Result<AccessKey, OperationError> {
    let key = view.get::<AccessKey>(id)?.map(|key| key.value);
    let key = key.ok_or_else(|| not_found("access key", id))?;

    require_version(view.version::<AccessKey>(id))?;
    Ok(key)
}

fn find_policy(view: &View<'_>, name: &PolicyName) -> Result<Policy, OperationError> {
    let policy = get_policy(view, name)?.map(|policy| policy.value);
    policy.ok_or_else(|| not_found("policy", name.as_str()))
}
