//! ECS's JSON API, for the services that embed its shapes. `barque-ecs` implements it.

use crate::MasterContext;
use crate::error::{ErrorKind, OperationError};
use barque_model::{ContainerInstance, Task};
use serde_json::Value;
use std::sync::Arc;

/// ECS's shapes as awsJson documents.
pub trait EcsApi: Send + Sync {
    /// Checks an operation's input against the model and the supported fields.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` with the message that a call would get.
    fn validate(&self, operation: &str, input: &Value) -> Result<(), OperationError>;

    /// Encodes a task as `DescribeTasks` does.
    fn task(&self, task: &Arc<Task>) -> Value;

    /// Encodes a container instance as `DescribeContainerInstances` does, with its current remaining resources.
    fn container_instance(&self, instance: &Arc<ContainerInstance>) -> Value;
}

/// Creates the API of a master.
pub type EcsApiFactory = fn(MasterContext) -> Box<dyn EcsApi>;

impl MasterContext {
    /// Sets the implementation of ECS's JSON API.
    #[must_use]
    pub fn with_ecs_api(self, factory: EcsApiFactory) -> Self {
        Self { ecs_api: Some(factory), ..self }
    }

    /// Returns ECS's JSON API.
    ///
    /// # Errors
    ///
    /// Returns an error if this master has none.
    pub fn ecs_api(&self) -> Result<Box<dyn EcsApi>, OperationError> {
        let missing = || OperationError::new(ErrorKind::UnsupportedFeature, "This master has no ECS API.");
        Ok(self.ecs_api.ok_or_else(missing)?(self.clone()))
    }
}
