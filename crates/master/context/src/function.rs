//! The tasks of Lambda functions: their settings, their packages, and what distinguishes them from other tasks.

use crate::role_session::ServiceRole;
use crate::{Caller, ErrorKind, MasterContext, OperationError};
use barque_model::function::{self, NAME_LABEL};
use barque_model::{Scope, Task, TaskDefinition};
use barque_state::State;
use bytes::Bytes;
use futures::stream::BoxStream;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The operator's settings for functions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FunctionSettings {
    /// The cluster whose instances run functions.
    pub cluster: String,
    /// The image of each runtime, such as `python3.13`, for functions from zip files.
    pub runtimes: BTreeMap<String, String>,
    /// Maximum number of tasks of a function that has no reserved concurrency.
    pub concurrency: u32,
    /// Seconds without an invocation after which a task stops.
    pub idle_timeout_s: u32,
}

impl Default for FunctionSettings {
    fn default() -> Self {
        Self {
            cluster: "default".to_owned(),
            runtimes: BTreeMap::new(),
            concurrency: 10,
            idle_timeout_s: 300,
        }
    }
}

/// What a function's task needs besides its definition.
pub struct Package {
    /// The function's environment variables.
    pub environment: BTreeMap<String, String>,
    /// The zip file, unless the function is an image.
    pub code: Option<BoxStream<'static, Result<Bytes, OperationError>>>,
}

/// Provides the packages of functions.
#[async_trait::async_trait]
pub trait PackageSource: Send + Sync {
    /// Returns the package of the function that `definition` runs.
    ///
    /// # Errors
    ///
    /// Returns `ResourceNotFoundException` if the function has been changed or deleted since.
    async fn package(
        &self,
        master: &MasterContext,
        definition: &TaskDefinition,
    ) -> Result<Package, OperationError>;
}

/// Returns the ARN of a function.
#[must_use]
pub fn arn(scope: &Scope, name: &str) -> String {
    scope.arn("lambda", format_args!("function:{name}"))
}

/// The service principal that a function's role must trust.
pub const SERVICE_PRINCIPAL: &str = "lambda.amazonaws.com";

pub(crate) const fn role(role: &str) -> ServiceRole<'_> {
    ServiceRole::Other { service: SERVICE_PRINCIPAL, role }
}

/// Returns the caller that owns the definitions and tasks of functions.
#[must_use]
pub fn caller() -> Caller {
    Caller { principal: function::PRINCIPAL.to_owned() }
}

/// Returns the task's definition if the task runs a function.
#[must_use]
pub fn definition_of<'s>(state: &'s State, task: &Task) -> Option<&'s Arc<TaskDefinition>> {
    state.task_definition(&task.definition).filter(|definition| function::is_function_task(task, definition))
}

impl MasterContext {
    /// Sets the source of the packages of functions.
    #[must_use]
    pub fn with_package_source(mut self, source: Arc<dyn PackageSource>) -> Self {
        self.package_source = Some(source);
        self
    }

    /// Returns the package for a task that runs a function.
    ///
    /// # Errors
    ///
    /// Returns `ResourceNotFoundException` for any other task, or the error of [`PackageSource::package`].
    pub async fn function_package(&self, task: &Task) -> Result<Package, OperationError> {
        let definition = self.replica().with_state(|state| definition_of(state, task).cloned());
        let (Some(definition), Some(source)) = (definition, &self.package_source) else {
            return Err(OperationError::new(ErrorKind::ResourceNotFound, "The task runs no function."));
        };
        source.package(self, &definition).await
    }

    /// Returns the ARN of the function that a task runs, if it runs one.
    #[must_use]
    pub fn function_of(&self, state: &State, task: &Task) -> Option<String> {
        Some(arn(self.scope(), function::label(definition_of(state, task)?, NAME_LABEL)?))
    }
}
