//! What agents ask for in the name of their own tasks.

use barque_identity::{Caller as Shown, Peer};
use barque_model::{InstanceId, Invalid, Task, TaskId};
use barque_operations::task_protection::protected_until;
use barque_operations::{Caller, Consistency, Described, ErrorKind, OperationError};
use barque_proto::agent::v1::task_service_server::TaskService;
use barque_proto::agent::v1::{
    GetRoleCredentialsRequest, GetRoleCredentialsResponse, ProtectTaskRequest, ProtectTaskResponse,
};
use std::sync::Arc;
use tonic::{Extensions, Request, Response, Status};

use crate::call::Api;
use crate::error::status;

#[tonic::async_trait]
impl TaskService for Api {
    async fn protect_task(
        &self,
        request: Request<ProtectTaskRequest>,
    ) -> Result<Response<ProtectTaskResponse>, Status> {
        is_of(request.extensions(), &request.get_ref().instance)?;
        let ProtectTaskRequest { instance, task, wish } = request.into_inner();
        self.change(async {
            let cluster = self.task_on(&instance, &task).await?.cluster.to_string();
            let (cluster, tasks) = (Some(cluster.as_str()), [task]);
            let described = match wish {
                None => self.operations.describe_protection(cluster, &tasks).await,
                Some(wish) => {
                    let agent = Caller { principal: format!("barque:agent/{instance}") };
                    self.operations.protect_tasks(&agent, cluster, &tasks, wish.minutes).await
                }
            };
            let Described { found, failures } = described.map_err(status)?;
            let until = found.first().and_then(|view| protected_until(&view.task));
            let failure = failures.into_iter().next();
            let (failure_reason, failure_detail) =
                failure.map(|failure| (failure.reason, failure.detail)).unwrap_or_default();
            let protected_until_ms = until.map_or(0, |until| until.0);
            Ok(ProtectTaskResponse { protected_until_ms, failure_reason, failure_detail })
        })
        .await
    }

    async fn get_role_credentials(
        &self,
        request: Request<GetRoleCredentialsRequest>,
    ) -> Result<Response<GetRoleCredentialsResponse>, Status> {
        is_of(request.extensions(), &request.get_ref().instance)?;
        let GetRoleCredentialsRequest { instance, task } = request.into_inner();
        // Looking for the task waits until this master knows all that the others do.
        self.read(true, async {
            let task = self.task_on(&instance, &task).await?;
            let given = self.operations.role_credentials(&task).map_err(status)?;
            Ok(GetRoleCredentialsResponse {
                role_arn: given.role_arn,
                access_key_id: given.access_key_id,
                secret_access_key: given.secret_access_key,
                session_token: given.session_token,
                expires_at_ms: given.expires_at.0,
            })
        })
        .await
    }
}

impl Api {
    /// A task, if it is on this instance.
    async fn task_on(&self, instance: &str, task: &str) -> Result<Arc<Task>, Status> {
        let invalid = |error: Invalid| status(OperationError::invalid(error.to_string()));
        let instance: InstanceId = instance.parse().map_err(invalid)?;
        let task: TaskId = task.parse().map_err(invalid)?;
        let replica = self.operations.replica();
        let ready = replica.ready(Consistency::Linearizable).await;
        ready.map_err(|error| status(OperationError::from(error)))?;
        let found = replica
            .with_state(|state| state.task(task).filter(|task| task.instance == Some(instance)).cloned());
        let missing = || OperationError::new(ErrorKind::ResourceNotFound, "The instance has no such task.");
        found.ok_or_else(|| status(missing()))
    }
}

/// Whether the caller is the agent of this instance, where anybody is asked who he is.
fn is_of(request: &Extensions, instance: &str) -> Result<(), Status> {
    if let Some(Shown::Known(identity)) = request.get::<Peer>().map(|peer| &peer.caller)
        && identity.name() != instance
    {
        return Err(Status::permission_denied(format!(
            "{identity} does not speak for the instance {instance}"
        )));
    }
    Ok(())
}
