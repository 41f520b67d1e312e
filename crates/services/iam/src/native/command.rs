//! Applies the native commands to IAM's rows, with the rules and rejections that they have on the tables.

use barque_model::{PolicyName, UserName, limits};
use barque_operations::{ErrorKind, OperationError};
use barque_service_kit::{Resource, Transaction, View};
use barque_state::command::{ChangeUserPolicies, CreateAccessKey, CreateUser, PutPolicy};
use barque_state::{AccessRejection, Command, Rejection};

use super::get_policy;
use crate::entity::{self, Entity};
use crate::policy::VERSIONS_MAX;
use crate::shapes::PolicyUsageType;
use crate::stored::{AccessKey, Policy, User};

#[expect(clippy::wildcard_enum_match_arm, reason = "other commands do not concern users or policies")]
pub(super) fn apply(tx: &mut Transaction<'_>, command: &Command) -> Result<(), OperationError> {
    match command {
        Command::CreateUser(command) => create_user(tx, command)?,
        // Unlike IAM's DeleteUser, this includes the user's keys, policies and memberships.
        Command::DeleteUser(command) => _ = tx.delete::<User>(&find_user(tx, &command.name)?.id())?,
        Command::ChangeUserPolicies(command) => change_policies(tx, command)?,
        Command::CreateAccessKey(command) => create_access_key(tx, command)?,
        Command::SetAccessKeyStatus(command) => {
            tx.put(&AccessKey { is_active: command.is_active, ..find_key(tx, &command.id)? })?;
        }
        Command::DeleteAccessKey(command) => _ = tx.delete::<AccessKey>(&find_key(tx, &command.id)?.id)?,
        Command::PutPolicy(command) => put_policy(tx, command)?,
        Command::DeletePolicy(command) => delete_policy(tx, &command.name)?,
        _ => {
            return Err(OperationError::new(
                ErrorKind::Server,
                "The command does not concern users or policies.",
            ));
        }
    }
    Ok(())
}

fn create_user(
    tx: &mut Transaction<'_>,
    CreateUser { name, id, tags }: &CreateUser,
) -> Result<(), OperationError> {
    if let Some(existing) = entity::get_by_name::<User>(tx, name.as_str())? {
        return Err(rejected(AccessRejection::UserExists(UserName::new(&existing.name)?)));
    }
    let (name, path, unique_id) = (name.to_string(), entity::path(None), id.clone());
    let user = User { name, path, unique_id, created_at_ms: tx.now().0, ..User::default() };
    tx.put(&user)?;
    Ok(tx.set_tags::<User>(&user.id(), tags.clone())?)
}

fn change_policies(tx: &mut Transaction<'_>, command: &ChangeUserPolicies) -> Result<(), OperationError> {
    let mut user = find_user(tx, &command.user)?;
    let attached = &mut user.policies.get_or_insert_default().attached;
    let count_before = attached.len();
    for name in &command.attached {
        let arn = find_policy(tx, name)?.arn(tx.scope());
        if !attached.contains(&arn) {
            attached.push(arn);
        }
    }
    for name in &command.detached {
        let arn = get_policy(tx, name)?.map(|policy| policy.arn(tx.scope()));
        attached.retain(|each| Some(each) != arn.as_ref());
    }
    // IAM allows more policies, which must not prevent detaching one.
    if attached.len() > limits::POLICIES_PER_USER_MAX.max(count_before) {
        return Err(rejected(AccessRejection::TooManyPolicies(command.user.clone())));
    }
    user.is_limited |= !attached.is_empty();
    Ok(tx.put(&user)?)
}

fn create_access_key(tx: &mut Transaction<'_>, command: &CreateAccessKey) -> Result<(), OperationError> {
    let user = find_user(tx, &command.user)?;
    if AccessKey::of(tx, &user)?.len() >= limits::ACCESS_KEYS_PER_USER_MAX {
        return Err(rejected(AccessRejection::TooManyKeys(command.user.clone())));
    }
    tx.put(&AccessKey::new(&user, &command.id, tx.now().0))?;
    Ok(tx.import_secret::<AccessKey>(&command.id, command.sealed_secret.clone())?)
}

/// Creates a policy, or adds a default version to it. The oldest version makes room if necessary.
fn put_policy(
    tx: &mut Transaction<'_>,
    PutPolicy { name, document }: &PutPolicy,
) -> Result<(), OperationError> {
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
        return Err(rejected(AccessRejection::PolicyInUse(name.clone(), UserName::new(&user?.name)?)));
    }
    // The store rejects this if a role, a group or a permissions boundary uses the policy.
    tx.delete::<Policy>(&policy.id())?;
    Ok(())
}

fn find_user(view: &View<'_>, name: &UserName) -> Result<User, OperationError> {
    let user = User::get_exact(view, name.as_str())?.map(|user| user.value);
    user.ok_or_else(|| rejected(AccessRejection::UserNotFound(name.clone())))
}

fn find_key(view: &View<'_>, id: &str) -> Result<AccessKey, OperationError> {
    let key = view.get::<AccessKey>(id)?.map(|key| key.value);
    key.ok_or_else(|| rejected(AccessRejection::KeyNotFound(id.to_owned())))
}

fn find_policy(view: &View<'_>, name: &PolicyName) -> Result<Policy, OperationError> {
    let policy = get_policy(view, name)?.map(|policy| policy.value);
    policy.ok_or_else(|| rejected(AccessRejection::PolicyNotFound(name.clone())))
}

fn rejected(rejection: AccessRejection) -> OperationError {
    Rejection::from(rejection).into()
}
