//! Policies.

use super::change::Change;
use crate::command::{DeletePolicy, PutPolicy};
use crate::entry::Output;
use crate::event::AccessChange;
use crate::rejection::{AccessRejection, Rejection};
use alloc::sync::Arc;
use barque_model::{Invalid, Policy, limits};

pub(super) fn put(change: &mut Change<'_>, command: &PutPolicy) -> Result<Output, Rejection> {
    let PutPolicy { name, document } = command;
    let now = change.now();
    let policies = &mut change.state.policies;
    let existing = policies.get(name);
    if existing.is_some_and(|existing| existing.document == *document) {
        return Ok(Output::Done);
    }
    if existing.is_none() && policies.len() >= limits::POLICIES_MAX {
        return Err(Invalid::client("Too many policies: at most 1500.").into());
    }
    let created_at = existing.map_or(now, |existing| existing.created_at);
    let policy = Policy { name: name.clone(), document: document.clone(), created_at, updated_at: now };
    policies.insert(name.clone(), Arc::new(policy));
    change.emit(AccessChange::Policy(name.clone()).into());
    Ok(Output::Done)
}

pub(super) fn delete(change: &mut Change<'_>, command: &DeletePolicy) -> Result<Output, Rejection> {
    let name = &command.name;
    if !change.state.policies.contains_key(name) {
        return Err(AccessRejection::PolicyNotFound(name.clone()).into());
    }
    if let Some(user) = change.state.users.iter().find(|user| user.policies.contains(name)) {
        return Err(AccessRejection::PolicyInUse(name.clone(), user.name.clone()).into());
    }
    change.state.policies.remove(name);
    change.emit(AccessChange::Policy(name.clone()).into());
    Ok(Output::Done)
}
