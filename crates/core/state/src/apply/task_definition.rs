//! Task definitions.

use super::change::Change;
use crate::command::{
    DeleteTaskDefinition, DeregisterTaskDefinition, PurgeTaskDefinitions, RegisterTaskDefinition,
};
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::Rejection;
use crate::state::State;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::{Invalid, TaskDefinition, TaskDefinitionId, TaskDefinitionStatus};

/// Registers the next revision, which follows the highest one that the family has ever had, including deleted
/// ones.
pub(super) fn register(
    change: &mut Change<'_>,
    command: &RegisterTaskDefinition,
) -> Result<Output, Rejection> {
    let family = &command.spec.family;
    let Some(revision) = change.state.last_revision(family).checked_add(1) else {
        return Err(Invalid::client("Too many revisions of this family.").into());
    };
    let id = TaskDefinitionId { family: family.clone(), revision };
    let definition = Arc::new(TaskDefinition {
        id: id.clone(),
        spec: command.spec.clone(),
        status: TaskDefinitionStatus::Active,
        registered_at: change.now(),
        registered_by: command.registered_by.clone(),
        deregistered_at: None,
        delete_requested_at: None,
        requires_attributes: command.requires_attributes.clone(),
        compatibilities: command.compatibilities.clone(),
    });
    let revisions = change.state.task_definitions.entry(family.clone()).or_default();
    revisions.insert(revision, Arc::clone(&definition));
    change.emit(Event::TaskDefinitionRegistered(id));
    Ok(Output::TaskDefinition(definition))
}

pub(super) fn deregister(
    change: &mut Change<'_>,
    command: &DeregisterTaskDefinition,
) -> Result<Output, Rejection> {
    let now = change.now();
    let id = &command.id;
    let revisions = change.state.task_definitions.get_mut(&id.family);
    let Some(slot) = revisions.and_then(|revisions| revisions.get_mut(&id.revision)) else {
        return Err(Rejection::TaskDefinitionNotFound(id.to_string()));
    };
    if slot.status != TaskDefinitionStatus::Active {
        return Ok(Output::TaskDefinition(Arc::clone(slot)));
    }
    let definition = Arc::make_mut(slot);
    definition.status = TaskDefinitionStatus::Inactive;
    definition.deregistered_at = Some(now);
    let definition = Arc::clone(slot);
    change.emit(Event::TaskDefinitionDeregistered(id.clone()));
    Ok(Output::TaskDefinition(definition))
}

pub(super) fn delete(change: &mut Change<'_>, command: &DeleteTaskDefinition) -> Result<Output, Rejection> {
    let now = change.now();
    let id = &command.id;
    let revisions = change.state.task_definitions.get_mut(&id.family);
    let Some(slot) = revisions.and_then(|revisions| revisions.get_mut(&id.revision)) else {
        return Err(Rejection::TaskDefinitionNotFound(id.to_string()));
    };
    match slot.status {
        TaskDefinitionStatus::DeleteInProgress => return Ok(Output::TaskDefinition(Arc::clone(slot))),
        TaskDefinitionStatus::Active => {
            let message = "The specified task definition is still in ACTIVE status. Please deregister the target and try again.";
            return Err(Invalid::client(message).into());
        }
        TaskDefinitionStatus::Inactive => {}
    }
    let definition = Arc::make_mut(slot);
    definition.status = TaskDefinitionStatus::DeleteInProgress;
    definition.delete_requested_at = Some(now);
    let definition = Arc::clone(slot);
    change.emit(Event::TaskDefinitionDeleted(id.clone()));
    Ok(Output::TaskDefinition(definition))
}

pub(super) fn purge(change: &mut Change<'_>, command: &PurgeTaskDefinitions) -> Output {
    let is_being_deleted = |id: &&TaskDefinitionId| {
        let definition = change.state.task_definition(id);
        definition.is_some_and(|definition| definition.status == TaskDefinitionStatus::DeleteInProgress)
    };
    let being_deleted: Vec<TaskDefinitionId> = command.ids.iter().filter(is_being_deleted).cloned().collect();
    for id in change.state.unused_task_definitions(being_deleted) {
        let Some(revisions) = change.state.task_definitions.get_mut(&id.family) else { continue };
        revisions.remove(&id.revision);
        if revisions.is_empty() {
            change.state.task_definitions.remove(&id.family);
        }
        let last = change.state.last_revisions.entry(id.family.clone()).or_default();
        *last = id.revision.max(*last);
        change.emit(Event::TaskDefinitionDeleted(id));
    }
    Output::Done
}

/// Returns the revision regardless of its status.
pub(super) fn find<'a>(
    state: &'a State,
    id: &TaskDefinitionId,
) -> Result<&'a Arc<TaskDefinition>, Rejection> {
    state.task_definition(id).ok_or_else(|| Rejection::TaskDefinitionNotFound(id.to_string()))
}

/// Returns the revision if it is ACTIVE.
pub(super) fn find_active<'a>(
    state: &'a State,
    id: &TaskDefinitionId,
) -> Result<&'a Arc<TaskDefinition>, Rejection> {
    let definition = find(state, id)?;
    if definition.status == TaskDefinitionStatus::Active {
        Ok(definition)
    } else {
        Err(Rejection::TaskDefinitionInactive(id.clone()))
    }
}
