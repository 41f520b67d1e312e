//! ECS's JSON API, for the services that call it or embed its shapes. The gateway implements it.

use crate::MasterContext;
use crate::access::Requester;
use crate::error::{ErrorKind, OperationError};
use barque_model::{ContainerInstance, Task};
use serde_json::Value;
use std::pin::Pin;
use std::sync::Arc;

/// An error response of ECS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EcsError {
    /// The error type, such as `ClusterNotFoundException`.
    pub name: &'static str,
    /// The HTTP status.
    pub status: u16,
    /// The message.
    pub message: String,
}

/// ECS's operations and shapes as awsJson documents.
pub trait EcsApi: Send + Sync {
    /// Throttles, authorizes, audits and runs an operation such as `RunTask`, as the AWS endpoint does.
    fn call<'a>(
        &'a self,
        requester: &'a Requester,
        operation: &'a str,
        input: Value,
    ) -> Pin<Box<dyn Future<Output = Result<Value, EcsError>> + Send + 'a>>;

    /// Checks an operation's input against the model and the supported fields.
    ///
    /// # Errors
    ///
    /// Returns the error that a call would get.
    fn validate(&self, operation: &str, input: &Value) -> Result<(), EcsError>;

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
