//! Operations on task definitions.

use crate::error::OperationError;
use crate::page::{Page, Paged};
use crate::{Caller, Described, Failure, Operations, resolve};
use barque_context::access::{Permission, ResourceType};
use barque_model::task_definition::{self, TaskDefinitionSpec};
use barque_model::{
    Family, Invalid, PlacementConstraint, TaskDefinition, TaskDefinitionId, TaskDefinitionStatus, limits,
};
use barque_replica::Consistency;
use barque_state::State;
use barque_state::command::{DeleteTaskDefinition, DeregisterTaskDefinition, RegisterTaskDefinition};
use barque_state::store::StoreRejection;
use barque_state::{Command, Output, Rejection};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Number of concurrent registrations in one family that always complete.
const REGISTER_ATTEMPTS_MAX: usize = 32;

/// ECS's failure reason for a malformed member of `DeleteTaskDefinitions`.
const INVALID_IDENTIFIER: &str =
    "The specified task definition identifier is invalid. Specify a valid name or ARN and try again.";

/// Filter for listing task definition revisions.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TaskDefinitionFilter {
    /// Only revisions of this family (exact match).
    pub family: Option<String>,
    /// Only revisions with this status. Defaults to ACTIVE.
    pub status: Option<TaskDefinitionStatus>,
    /// Whether to list in descending order.
    pub descending: bool,
}

/// Filter for listing task definition families.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FamilyFilter {
    /// Only families with this name prefix. Empty matches all.
    pub prefix: String,
    /// `Some(true)`: only families with an ACTIVE revision; `Some(false)`: only those without.
    pub active: Option<bool>,
}

impl FamilyFilter {
    /// Parses `ACTIVE`, `INACTIVE` or `ALL`. Returns `None` for any other value.
    #[must_use]
    pub fn parse_status(status: &str) -> Option<Option<bool>> {
        match status {
            "ACTIVE" => Some(Some(true)),
            "INACTIVE" => Some(Some(false)),
            "ALL" => Some(None),
            _ => None,
        }
    }
}

impl Operations {
    /// Registers the next revision of a family.
    ///
    /// # Errors
    ///
    /// Returns `ClientException` or `InvalidParameterException` for the first validation rule that the
    /// definition violates, and `LimitExceededException` if the caller holds its share of task definitions.
    pub async fn register_task_definition(
        &self,
        caller: &Caller,
        spec: TaskDefinitionSpec,
    ) -> Result<Arc<TaskDefinition>, OperationError> {
        self.authorize(self.definition_permission(&spec)).await?;

        task_definition::validate(&spec)?;
        validate_constraints(&spec.placement_constraints)?;
        let registered_by = caller.principal.clone();
        let command = Command::RegisterTaskDefinition(RegisterTaskDefinition::new(spec, registered_by));

        for _ in 0..REGISTER_ATTEMPTS_MAX {
            match self.propose(caller, command.clone()).await {
                // Another registration took the revision for which the caller was to be charged.
                Err(error) if error.rejection == Some(Rejection::Store(StoreRejection::Conflict)) => {}
                outcome => return outcome.and_then(expect_definition),
            }
        }
        Err(OperationError::client(
            "Too many concurrent attempts to create a new revision of the specified family.",
        ))
    }

    /// Marks a revision INACTIVE.
    ///
    /// # Errors
    ///
    /// Returns `ClientException` if the revision number is omitted or the revision does not exist.
    pub async fn deregister_task_definition(
        &self,
        caller: &Caller,
        text: &str,
    ) -> Result<Arc<TaskDefinition>, OperationError> {
        let required = |state: &State| self.revision_permission(state, "ecs:DeregisterTaskDefinition", text);
        self.authorize_all(Consistency::Linearizable, required).await?;

        let id = self.revision(text)?;
        let command = Command::DeregisterTaskDefinition(DeregisterTaskDefinition { id });
        self.propose(caller, command).await.and_then(expect_definition)
    }

    /// Marks INACTIVE revisions for deletion. Each is removed once no task or service uses it.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an empty list or more than 10 revisions. Malformed identifiers
    /// and ACTIVE or unknown revisions are reported as failures, not errors.
    pub async fn delete_task_definitions(
        &self,
        caller: &Caller,
        texts: &[String],
    ) -> Result<Described<Arc<TaskDefinition>>, OperationError> {
        let permission = Permission::new("ecs:DeleteTaskDefinitions").on(ResourceType::TaskDefinition, texts);
        self.authorize(permission).await?;

        if texts.is_empty() {
            return Err(OperationError::invalid("Task definitions cannot be empty."));
        }
        if texts.len() > limits::DELETE_TASK_DEFINITIONS_MAX {
            return Err(OperationError::invalid("Task definitions cannot have more than 10 elements."));
        }
        let mut deleted = Described { found: Vec::new(), failures: Vec::new() };
        for text in texts {
            let Ok(id) = self.revision(text) else {
                let reason = INVALID_IDENTIFIER.to_owned();
                deleted.failures.push(Failure { arn: text.clone(), reason, detail: String::new() });
                continue;
            };
            let arn = self.scope().task_definition(&id);
            let command = Command::DeleteTaskDefinition(DeleteTaskDefinition { id });
            let reason = match self.propose(caller, command).await.and_then(expect_definition) {
                Ok(definition) => {
                    deleted.found.push(definition);
                    continue;
                }
                Err(OperationError { rejection: Some(Rejection::TaskDefinitionNotFound(_)), .. }) => {
                    "The specified task definition does not exist. Specify a valid account, family, revision and try again.".to_owned()
                }
                Err(error) if error.kind == crate::ErrorKind::Client => error.message,
                Err(error) => return Err(error),
            };
            deleted.failures.push(Failure { arn, reason, detail: String::new() });
        }
        Ok(deleted)
    }

    /// Returns a revision, or the latest ACTIVE one if only the family is specified.
    ///
    /// # Errors
    ///
    /// Returns `ClientException` if the revision does not exist.
    pub async fn describe_task_definition(
        &self,
        text: &str,
        consistency: Consistency,
    ) -> Result<Arc<TaskDefinition>, OperationError> {
        let required = |state: &State| self.revision_permission(state, "ecs:DescribeTaskDefinition", text);
        self.authorize_all(consistency, required).await?;

        self.read(consistency, |state| resolve::task_definition(state, self.scope(), text).cloned()).await
    }

    /// Lists revisions, ordered by family and revision number.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an invalid token.
    pub async fn list_task_definitions(
        &self,
        filter: &TaskDefinitionFilter,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<Arc<TaskDefinition>>, OperationError> {
        self.authorize_read(consistency, Permission::new("ecs:ListTaskDefinitions")).await?;

        let family = filter.family.as_deref().map(Family::new).transpose()?;
        let status = filter.status.unwrap_or(TaskDefinitionStatus::Active);
        let after = page.after(parse_key)?;
        self.read(consistency, |state| {
            let after = after.as_ref().map(|(family, revision)| (family.as_str(), *revision));
            let all = state.task_definitions(family.as_ref());
            let matching = all.filter(|definition| definition.status == status).cloned();
            Ok(if filter.descending {
                let rest =
                    matching.rev().filter(|definition| after.is_none_or(|after| key(definition) < after));
                Paged::take_page(rest, page, format_key)
            } else {
                let rest = matching.filter(|definition| after.is_none_or(|after| key(definition) > after));
                Paged::take_page(rest, page, format_key)
            })
        })
        .await
    }

    /// Lists families, ordered by name.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an invalid token.
    pub async fn list_task_definition_families(
        &self,
        filter: &FamilyFilter,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<String>, OperationError> {
        self.authorize_read(consistency, Permission::new("ecs:ListTaskDefinitionFamilies")).await?;

        let after = page.after(|text| Some(text.to_owned()))?;
        self.read(consistency, |state| {
            let mut families: BTreeMap<&str, bool> = BTreeMap::new();
            for definition in state.task_definitions(None) {
                let is_active = families.entry(definition.id.family.as_str()).or_default();
                *is_active |= definition.status == TaskDefinitionStatus::Active;
            }
            let matching = families
                .into_iter()
                .filter(|(name, _)| name.starts_with(&filter.prefix))
                .filter(|(_, is_active)| filter.active.is_none_or(|matching| matching == *is_active))
                .filter(|(name, _)| after.as_deref().is_none_or(|after| *name > after));
            Ok(Paged::take_page(matching.map(|(name, _)| name.to_owned()), page, Clone::clone))
        })
        .await
    }

    /// Parses a task definition reference that must include a revision number.
    fn revision(&self, text: &str) -> Result<TaskDefinitionId, OperationError> {
        match self.scope().parse_task_definition(text)? {
            (family, Some(revision)) => Ok(TaskDefinitionId { family, revision }),
            (_, None) => Err(OperationError::client("Revision is missing.")),
        }
    }
}

/// Returns the sort key for listing revisions.
fn key(definition: &TaskDefinition) -> (&str, u32) {
    (definition.id.family.as_str(), definition.id.revision)
}

fn format_key(definition: &Arc<TaskDefinition>) -> String {
    definition.id.to_string()
}

fn parse_key(text: &str) -> Option<(String, u32)> {
    let (family, revision) = text.rsplit_once(':')?;
    Some((family.to_owned(), revision.parse().ok()?))
}

/// Checks the number of constraints and the syntax of their expressions.
pub(crate) fn validate_constraints(constraints: &[PlacementConstraint]) -> Result<(), OperationError> {
    if constraints.len() > limits::PLACEMENT_CONSTRAINTS_MAX {
        return Err(OperationError::invalid("Too many placement constraints: at most 10."));
    }
    for constraint in constraints {
        if let PlacementConstraint::MemberOf(expression) = constraint {
            barque_query::parse(expression).map_err(|error| {
                Invalid::parameter(format!("Invalid placement constraint expression: {error}"))
            })?;
        }
    }
    Ok(())
}

fn expect_definition(output: Output) -> Result<Arc<TaskDefinition>, OperationError> {
    match output {
        Output::TaskDefinition(definition) => Ok(definition),
        Output::Done
        | Output::Cluster(_)
        | Output::Instance(_)
        | Output::Service(_)
        | Output::Tasks { .. } => Err(OperationError::new(
            crate::ErrorKind::Server,
            "The state machine returned an unexpected output.",
        )),
    }
}
