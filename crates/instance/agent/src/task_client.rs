//! Calls to the masters' `TaskService` for what a task needs in order to start.

use crate::session_view::{Connections, SessionView};
use barque_model::TaskId;
use barque_model::task::UNREADABLE_SECRETS_REASON;
use barque_proto::agent::v1::task_service_client::TaskServiceClient;
use barque_proto::agent::v1::{GetFunctionPackageRequest, GetFunctionPackageResponse};
use barque_proto::agent::v1::{GetRegistryLoginRequest, GetTaskSecretsRequest, GetTaskSecretsResponse};
use barque_proto::agent::v1::{GetTaskVolumesRequest, GetTaskVolumesResponse};
use barque_runtime::RegistryCredentials;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Code, Response, Status, Streaming};

/// How long transient failures are retried. It covers an election and a change of master.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout of one attempt, including the wait for a session.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(15);
/// The initial and maximum retry backoff. It doubles after each failure.
const BACKOFF_INITIAL: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// Why a task cannot start. The message is its stop reason, and never contains a secret's value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InitializationError {
    /// A master refused a role or a secret, with this stop reason.
    #[error("{0}")]
    Refused(String),
    #[error("{UNREADABLE_SECRETS_REASON}: {0}")]
    Unusable(String),
    #[error("{UNREADABLE_SECRETS_REASON}: no master responded: {0}")]
    Unreachable(String),
}

/// A client for the master that currently holds the session.
#[derive(Clone)]
pub(crate) struct TaskClient {
    pub(crate) connections: watch::Receiver<Option<Connections>>,
    pub(crate) session: Arc<Mutex<SessionView>>,
}

impl TaskClient {
    /// Has a master check the task's roles and read its secrets.
    pub(crate) async fn secrets(&self, task: TaskId) -> Result<GetTaskSecretsResponse, InitializationError> {
        self.call(|mut client, instance| async move {
            client.get_task_secrets(GetTaskSecretsRequest { instance, task: task.to_string() }).await
        })
        .await
    }

    /// Has a master authorize the task's mounts and locate its volumes.
    pub(crate) async fn volumes(&self, task: TaskId) -> Result<GetTaskVolumesResponse, InitializationError> {
        self.call(|mut client, instance| async move {
            client.get_task_volumes(GetTaskVolumesRequest { instance, task: task.to_string() }).await
        })
        .await
    }

    /// Returns a login that stands for the task's execution role or, if it has none, for the instance's role.
    pub(crate) async fn registry_login(
        &self,
        task: TaskId,
    ) -> Result<RegistryCredentials, InitializationError> {
        self.login(task, false).await
    }

    /// Returns a login that stands for the role of the Kubernetes node that `task` runs.
    pub(crate) async fn pod_registry_login(
        &self,
        task: TaskId,
    ) -> Result<RegistryCredentials, InitializationError> {
        self.login(task, true).await
    }

    /// Returns the registry's hosts. There are none until a master has reported its address.
    pub(crate) fn registry_hosts(&self) -> Vec<String> {
        let identity = &self.session.lock().identity;
        if identity.registry_address.is_empty() {
            return Vec::new();
        }
        let aws_host = format!("{}.dkr.ecr.{}.amazonaws.com", identity.account, identity.region);
        vec![identity.registry_address.clone(), aws_host]
    }

    async fn login(&self, task: TaskId, for_pods: bool) -> Result<RegistryCredentials, InitializationError> {
        let login = self.call(|mut client, instance| async move {
            client
                .get_registry_login(GetRegistryLoginRequest { instance, task: task.to_string(), for_pods })
                .await
        });
        let login = login.await?;
        if !login.failure_reason.is_empty() {
            return Err(InitializationError::Refused(login.failure_reason));
        }
        Ok(RegistryCredentials { user: login.user, password: login.password })
    }

    /// Returns the environment and the code of the function that the task runs.
    pub(crate) async fn function_package(
        &self,
        task: TaskId,
    ) -> Result<Streaming<GetFunctionPackageResponse>, InitializationError> {
        self.call(|mut client, instance| async move {
            client.get_function_package(GetFunctionPackageRequest { instance, task: task.to_string() }).await
        })
        .await
    }

    /// Calls `rpc` with a client and the instance ID, and retries transient failures.
    async fn call<T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        rpc: impl Fn(TaskServiceClient<Channel>, String) -> F,
    ) -> Result<T, InitializationError> {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let mut backoff = BACKOFF_INITIAL;
        loop {
            let attempt = async {
                let (client, instance) = self.connect().await?;
                rpc(client, instance).await
            };
            let status = match tokio::time::timeout(ATTEMPT_TIMEOUT, attempt).await {
                Ok(Ok(response)) => return Ok(response.into_inner()),
                Ok(Err(status)) => status,
                Err(_) => Status::deadline_exceeded("the request timed out"),
            };
            let cause = status.message().to_owned();
            if matches!(status.code(), Code::NotFound | Code::PermissionDenied) {
                return Err(InitializationError::Unusable(cause));
            }
            if Instant::now() >= deadline {
                return Err(InitializationError::Unreachable(cause));
            }
            tracing::debug!(cause, "a call for a task failed; retrying");
            tokio::time::sleep(backoff).await;
            backoff = (backoff * 2).min(BACKOFF_MAX);
        }
    }

    /// Waits for a session.
    async fn connect(&self) -> Result<(TaskServiceClient<Channel>, String), Status> {
        let mut connections = self.connections.clone();
        let master = connections.wait_for(Option::is_some).await.ok().and_then(|master| master.clone());
        let master = master.ok_or_else(|| Status::unavailable("the agent is shutting down"))?;
        let instance = self.session.lock().identity.instance;
        Ok((TaskServiceClient::new(master.session), instance.map(|id| id.to_string()).unwrap_or_default()))
    }
}
