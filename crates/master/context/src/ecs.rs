//! The operations of ECS with which Lambda and EKS manage their own tasks.

use crate::{Caller, MasterContext, OperationError};
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{Failure, HookAction, InstanceId, Task, TaskDefinition};
use std::sync::Arc;

/// Operations that a service performs in its own name, so no policy or rate limit applies. A call on behalf of a
/// user goes through `Services::invoke` instead.
///
/// Each method returns the errors of the method of the same name in `barque-operations`.
#[async_trait::async_trait]
pub trait EcsOperations: Send + Sync {
    /// Registers a revision of a task definition.
    async fn register_task_definition(
        &self,
        caller: &Caller,
        spec: TaskDefinitionSpec,
    ) -> Result<Arc<TaskDefinition>, OperationError>;

    /// Makes the revision `FAMILY:REVISION` inactive.
    async fn deregister_task_definition(&self, caller: &Caller, id: &str) -> Result<(), OperationError>;

    /// Deletes inactive revisions, and skips those that cannot be deleted.
    async fn delete_task_definitions(&self, caller: &Caller, ids: &[String]) -> Result<(), OperationError>;

    /// Starts one task of a function's definition. Returns the task, or the reasons why no instance can run it.
    async fn start_function_task(
        &self,
        definition: &TaskDefinition,
    ) -> Result<Result<Arc<Task>, Vec<Failure>>, OperationError>;

    /// Requests that a task stop.
    async fn stop_task(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        task: &str,
        reason: Option<&str>,
    ) -> Result<(), OperationError>;

    /// Ends the pause `hook` of the deployment `arn`.
    async fn continue_service_deployment(
        &self,
        caller: &Caller,
        arn: &str,
        hook: &str,
        action: HookAction,
    ) -> Result<(), OperationError>;

    /// Deletes a shared volume and its data. Succeeds if the volume does not exist.
    async fn delete_volume(
        &self,
        caller: &Caller,
        instance: InstanceId,
        name: &str,
    ) -> Result<(), OperationError>;
}

/// Creates the operations of a master. A stored value would form a reference cycle with the master.
pub type EcsFactory = fn(MasterContext) -> Box<dyn EcsOperations>;

impl MasterContext {
    /// Returns the operations of ECS.
    #[must_use]
    pub fn ecs(&self) -> Box<dyn EcsOperations> {
        (self.ecs)(self.clone())
    }
}
