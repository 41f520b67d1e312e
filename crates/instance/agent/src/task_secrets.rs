//! The secrets of each task, read once and held only in memory.
//!
//! A secret that this host's configuration defines ([`Secrets`]) takes precedence, so that no user can replace
//! it by creating a parameter. A master reads all others, and all those of the Fargate pool, with the task's execution role.

use crate::checkpoint::TaskState;
use crate::pool::Pool;
use crate::secret::Secrets;
use crate::task_client::{InitializationError, TaskClient};
use barque_model::container_definition::Secret;
use barque_model::{ContainerDefinition, Task, TaskId};
use barque_proto::agent::v1::{GetTaskSecretsResponse, TaskSecret};
use barque_runtime::RegistryCredentials;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::OnceCell;

type Lookup = Result<TaskSecret, InitializationError>;
type Delivery = Result<GetTaskSecretsResponse, InitializationError>;

/// Resolves the secrets of all tasks of an agent.
pub(crate) struct TaskSecrets {
    pub(crate) host: Secrets,
    pool: Pool,
    pub(crate) masters: TaskClient,
    /// A master's response for each task that has needed one.
    deliveries: Mutex<BTreeMap<TaskId, Arc<OnceCell<Arc<Delivery>>>>>,
}

impl TaskSecrets {
    pub(crate) fn new(host: Secrets, pool: Pool, masters: TaskClient) -> Self {
        Self { host, pool, masters, deliveries: Mutex::default() }
    }

    /// Checks that the task's roles can be assumed and that all its secrets can be read, so that no container
    /// starts otherwise.
    pub(crate) async fn check(&self, state: &TaskState) -> Result<(), InitializationError> {
        let spec = &state.definition.spec;
        let task = &state.task;
        if !state.task.overrides.task_role(spec).is_empty() || !state.execution_role().is_empty() {
            accepted(&*self.delivery(task.id).await?)?;
        }
        for container in &spec.containers {
            self.variables(task, container).await?;
            self.log_options(task, container).await?;
            self.registry_credentials(task, container).await?;
        }
        Ok(())
    }

    /// Returns the values of a container's `secrets` that are environment variables, by name.
    pub(crate) async fn variables(
        &self,
        task: &Task,
        container: &ContainerDefinition,
    ) -> Result<BTreeMap<String, String>, InitializationError> {
        let variables: Vec<Secret> =
            container.secrets.iter().filter(|secret| !secret.is_file()).cloned().collect();
        self.values(task, &variables).await
    }

    /// Returns the contents of a secret file.
    pub(crate) async fn bytes(&self, task: &Task, reference: &str) -> Result<Bytes, InitializationError> {
        let secret = self.value(task, reference, |response| &response.secrets).await?;
        Ok(if secret.binary_value.is_empty() { secret.value.into() } else { secret.binary_value })
    }

    async fn values(
        &self,
        task: &Task,
        secrets: &[Secret],
    ) -> Result<BTreeMap<String, String>, InitializationError> {
        let mut values = BTreeMap::new();
        for Secret { name, value_from } in secrets {
            let secret = self.value(task, value_from, |response| &response.secrets).await?;
            values.insert(name.clone(), secret.value);
        }
        Ok(values)
    }

    /// Returns the values of a container's `secretOptions` by name.
    pub(crate) async fn log_options(
        &self,
        task: &Task,
        container: &ContainerDefinition,
    ) -> Result<BTreeMap<String, String>, InitializationError> {
        let log = container.log_configuration.as_ref();
        self.values(task, log.map_or(&[][..], |log| &log.secret_options)).await
    }

    /// Returns a container's `repositoryCredentials`, if it has any.
    pub(crate) async fn registry_credentials(
        &self,
        task: &Task,
        container: &ContainerDefinition,
    ) -> Result<Option<RegistryCredentials>, InitializationError> {
        let reference = &container.repository_credentials;
        if reference.is_empty() {
            return Ok(None);
        }
        let value = self.value(task, reference, |response| &response.repository_credentials).await?.value;
        let document: serde_json::Value = serde_json::from_str(&value).unwrap_or_default();
        let field = |key: &str| document.get(key)?.as_str().map(str::to_owned);
        let (user, password) = field("username").zip(field("password")).ok_or_else(|| {
            InitializationError::Unusable(format!(
                "secret {reference} must be a JSON object with the keys \"username\" and \"password\""
            ))
        })?;
        Ok(Some(RegistryCredentials { user, password }))
    }

    /// Discards the secrets of a task that has been cleaned up.
    pub(crate) fn remove_task(&self, task: TaskId) {
        self.deliveries.lock().remove(&task);
    }

    async fn value(
        &self,
        task: &Task,
        reference: &str,
        select: fn(&GetTaskSecretsResponse) -> &BTreeMap<String, TaskSecret>,
    ) -> Lookup {
        let unusable = |cause: String| InitializationError::Unusable(cause);
        if !self.pool.includes(task)
            && let Some(value) = self.host.value(reference).map_err(|error| unusable(error.to_string()))?
        {
            return Ok(TaskSecret { value, ..TaskSecret::default() });
        }
        let delivery = self.delivery(task.id).await?;
        match select(accepted(&delivery)?).get(reference) {
            Some(secret) if secret.failure_reason.is_empty() => Ok(secret.clone()),
            Some(secret) => Err(InitializationError::Refused(secret.failure_reason.clone())),
            None => Err(unusable(format!("the master did not deliver the secret {reference}"))),
        }
    }

    /// Returns a master's response. Concurrent callers share one request, and every outcome is kept unless no
    /// master responded.
    async fn delivery(&self, task: TaskId) -> Result<Arc<Delivery>, InitializationError> {
        let cell = Arc::clone(self.deliveries.lock().entry(task).or_default());
        let fetch = || async {
            match self.masters.secrets(task).await {
                Err(error @ InitializationError::Unreachable(_)) => Err(error),
                delivery => Ok(Arc::new(delivery)),
            }
        };
        cell.get_or_try_init(fetch).await.cloned()
    }
}

/// Returns the response unless it rejects the whole task.
fn accepted(delivery: &Delivery) -> Result<&GetTaskSecretsResponse, InitializationError> {
    match delivery {
        Ok(response) if response.failure_reason.is_empty() => Ok(response),
        Ok(response) => Err(InitializationError::Refused(response.failure_reason.clone())),
        Err(error) => Err(error.clone()),
    }
}
