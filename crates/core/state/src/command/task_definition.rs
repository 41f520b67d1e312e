//! Commands about task definitions.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::task_definition::{TaskDefinitionSpec, compatibilities};
use barque_model::{Attribute, TaskDefinitionId, capability};

/// Adds the next revision of a family. Revisions are never used twice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegisterTaskDefinition {
    /// What to register, validated.
    pub spec: TaskDefinitionSpec,
    /// Who registers it (an ARN).
    pub registered_by: String,
    /// What an instance must have for its tasks.
    pub requires_attributes: Vec<Attribute>,
    /// Launch types that it is valid for.
    pub compatibilities: Vec<String>,
}

impl RegisterTaskDefinition {
    /// Works out what the proposer must: what the definition asks of its machines, and where it may run.
    #[must_use]
    pub fn new(spec: TaskDefinitionSpec, registered_by: String) -> Self {
        let requires_attributes = capability::required(&spec);
        let compatibilities = compatibilities(&spec);
        Self { spec, registered_by, requires_attributes, compatibilities }
    }
}

/// Makes a revision INACTIVE: what uses it goes on, nothing new may. Done twice, it stays done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeregisterTaskDefinition {
    /// Which one.
    pub id: TaskDefinitionId,
}

/// Makes an INACTIVE revision DELETE_IN_PROGRESS: it goes when nothing uses it any more. Done twice, it stays done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteTaskDefinition {
    /// Which one.
    pub id: TaskDefinitionId,
}

/// Lets revisions go that are DELETE_IN_PROGRESS and that nothing uses; passes over others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForgetTaskDefinitions {
    /// Which ones; a few, as each is looked for among all tasks.
    pub ids: Vec<TaskDefinitionId>,
}
