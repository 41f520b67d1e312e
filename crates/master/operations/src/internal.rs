//! Provides operations to the services that do not depend on this crate.

use crate::{Caller, OperationError, Operations};
use barque_context::ecs::EcsOperations;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{Failure, HookAction, InstanceId, Task, TaskDefinition};
use std::sync::Arc;

#[async_trait::async_trait]
impl EcsOperations for Operations {
    async fn register_task_definition(
        &self,
        caller: &Caller,
        spec: TaskDefinitionSpec,
    ) -> Result<Arc<TaskDefinition>, OperationError> {
        self.register_task_definition(caller, spec).await
    }

    async fn deregister_task_definition(&self, caller: &Caller, id: &str) -> Result<(), OperationError> {
        self.deregister_task_definition(caller, id).await.map(drop)
    }

    async fn delete_task_definitions(&self, caller: &Caller, ids: &[String]) -> Result<(), OperationError> {
        self.delete_task_definitions(caller, ids).await.map(drop)
    }

    async fn start_function_task(
        &self,
        definition: &TaskDefinition,
    ) -> Result<Result<Arc<Task>, Vec<Failure>>, OperationError> {
        let started = self.start_function_task(definition).await?;
        Ok(started.tasks.into_iter().next().map(|view| view.task).ok_or(started.failures))
    }

    async fn stop_task(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        task: &str,
        reason: Option<&str>,
    ) -> Result<(), OperationError> {
        self.stop_task(caller, cluster, task, reason).await.map(drop)
    }

    async fn continue_service_deployment(
        &self,
        caller: &Caller,
        arn: &str,
        hook: &str,
        action: HookAction,
    ) -> Result<(), OperationError> {
        self.continue_service_deployment(caller, arn, hook, action).await.map(drop)
    }

    async fn delete_volume(
        &self,
        caller: &Caller,
        instance: InstanceId,
        name: &str,
    ) -> Result<(), OperationError> {
        self.delete_volume(caller, instance, name).await
    }
}
