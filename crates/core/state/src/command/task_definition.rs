//! Task definition commands.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::task_definition::{TaskDefinitionSpec, compatibilities};
use barque_model::{Attribute, TaskDefinitionId, capability};

/// Adds the next revision of a family. Revision numbers are never reused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegisterTaskDefinition {
    /// The validated specification.
    pub spec: TaskDefinitionSpec,
    /// ARN of the registering principal.
    pub registered_by: String,
    /// Attributes that an instance needs to run the tasks.
    pub requires_attributes: Vec<Attribute>,
    /// Compatible launch types.
    pub compatibilities: Vec<String>,
}

impl RegisterTaskDefinition {
    /// Creates the command, deriving the required attributes and compatible launch types from `spec`.
    #[must_use]
    pub fn new(spec: TaskDefinitionSpec, registered_by: String) -> Self {
        let requires_attributes = capability::required(&spec);
        let compatibilities = compatibilities(&spec);
        Self { spec, registered_by, requires_attributes, compatibilities }
    }
}

/// Sets a revision to INACTIVE: existing users continue, but new ones are rejected. Idempotent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeregisterTaskDefinition {
    /// The revision.
    pub id: TaskDefinitionId,
}

/// Sets an INACTIVE revision to DELETE_IN_PROGRESS; it is removed once it is no longer in use. Idempotent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteTaskDefinition {
    /// The revision.
    pub id: TaskDefinitionId,
}

/// Removes DELETE_IN_PROGRESS revisions that are no longer in use, and ignores all others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PurgeTaskDefinitions {
    /// The revisions. Keep the list short: each is searched for among all tasks.
    pub ids: Vec<TaskDefinitionId>,
}
