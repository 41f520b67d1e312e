//! Starts the tasks of Lambda functions.

use crate::capacity_provider::Capacity;
use crate::function::caller;
use crate::run_task::{Launch, RunTask, Started};
use crate::{OperationError, Operations};
use barque_model::function::{self, NAME_LABEL};
use barque_model::{LaunchType, PropagateTags, TaskDefinition, TaskOverride};

impl Operations {
    /// Starts one task of a function's definition in the cluster for functions.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::run_task`].
    pub async fn start_function_task(&self, definition: &TaskDefinition) -> Result<Started, OperationError> {
        let name = function::label(definition, NAME_LABEL).unwrap_or_default();
        let launch = Launch {
            overrides: TaskOverride::default(),
            group: Some(format!("function:{name}")),
            started_by: Some("lambda".to_owned()),
            launch_type: LaunchType::Ec2,
            network: None,
            tags: Vec::new(),
            propagate_tags: PropagateTags::None,
            enable_managed_tags: false,
            enable_execute_command: false,
        };
        let request = RunTask {
            task_definition: definition.id.to_string(),
            count: 1,
            placement_constraints: Vec::new(),
            placement_strategy: Vec::new(),
            capacity: Capacity::AnyInstance,
            launch,
        };
        let mut operations = self.clone();
        operations.is_starting_function = true;
        operations.run_task(&caller(), Some(&self.settings().functions.cluster), request, None).await
    }
}
