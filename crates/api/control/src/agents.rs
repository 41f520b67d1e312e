//! RPCs that agents make on behalf of their own tasks.

mod limiter;
mod reference;
mod secrets;

pub(crate) use limiter::TaskLimiter;
pub use reference::Reference as SecretReference;

use barque_identity::{Caller as TlsCaller, Identity, Peer};
use barque_model::{InstanceId, Invalid, Task, TaskDefinition, TaskId};
use barque_model_codec::ToProto;
use barque_operations::function::Package;
use barque_operations::{Caller, Consistency, Described, ErrorKind, OperationError};
use barque_proto::agent::v1::task_service_server::TaskService;
use barque_proto::agent::v1::{
    GetFunctionPackageRequest, GetFunctionPackageResponse, GetRegistryLoginRequest, GetRegistryLoginResponse,
    GetRoleCredentialsRequest, GetRoleCredentialsResponse, GetTaskSecretsRequest, GetTaskSecretsResponse,
    GetTaskTagsRequest, GetTaskTagsResponse, GetTaskVolumesRequest, GetTaskVolumesResponse,
    ProtectTaskRequest, ProtectTaskResponse, ReviewAccessRequest, ReviewAccessResponse,
};
use futures::stream::{self, BoxStream, StreamExt};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;
use tonic::{Code, Extensions, Request, Response, Status};

use crate::call::Api;
use crate::error::status;

#[tonic::async_trait]
impl TaskService for Api {
    type GetFunctionPackageStream = BoxStream<'static, Result<GetFunctionPackageResponse, Status>>;

    async fn get_function_package(
        &self,
        request: Request<GetFunctionPackageRequest>,
    ) -> Result<Response<Self::GetFunctionPackageStream>, Status> {
        let extensions = request.extensions();
        let GetFunctionPackageRequest { instance, task } = request.get_ref();
        let task = self.live_task(extensions, "barque:GetFunctionPackage", instance, task).await?;
        self.admit_delivery(&task)?;
        let Package { environment, code } = self.operations.function_package(&task).await.map_err(status)?;
        let first = GetFunctionPackageResponse { environment, ..Default::default() };
        let code = stream::iter(code)
            .flatten()
            .map(|part| Ok(GetFunctionPackageResponse { code: part.map_err(status)?, ..Default::default() }));
        Ok(Response::new(stream::iter([Ok(first)]).chain(code).boxed()))
    }

    async fn protect_task(
        &self,
        request: Request<ProtectTaskRequest>,
    ) -> Result<Response<ProtectTaskResponse>, Status> {
        check_agent_identity(request.extensions(), &request.get_ref().instance)?;
        let ProtectTaskRequest { instance, task, desired: protection } = request.into_inner();
        self.change(async {
            let cluster = self.task_on(&instance, &task).await?.cluster.to_string();
            let cluster = Some(cluster.as_str());
            let tasks = [task];
            let described = match protection {
                None => self.operations.describe_protection(cluster, &tasks).await,
                Some(protection) => {
                    let agent = Caller { principal: format!("barque:agent/{instance}") };
                    self.operations.protect_tasks(&agent, cluster, &tasks, protection.minutes).await
                }
            };
            let Described { found, failures } = described.map_err(status)?;
            let until = found.first().and_then(|view| view.protected_until);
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
        let GetRoleCredentialsRequest { instance, task } = request.get_ref();
        // `live_task` performs the linearizable read.
        self.read(true, async {
            let task =
                self.live_task(request.extensions(), "barque:GetRoleCredentials", instance, task).await?;
            let credentials = self.operations.role_credentials(&task).map_err(status)?;
            Ok(GetRoleCredentialsResponse {
                role_arn: credentials.role_arn,
                access_key_id: credentials.access_key_id,
                secret_access_key: credentials.secret_access_key,
                session_token: credentials.session_token,
                expires_at_ms: credentials.expires_at.0,
            })
        })
        .await
    }

    async fn get_task_secrets(
        &self,
        request: Request<GetTaskSecretsRequest>,
    ) -> Result<Response<GetTaskSecretsResponse>, Status> {
        let extensions = request.extensions();
        let GetTaskSecretsRequest { instance, task } = request.get_ref();
        self.read(true, async {
            let task = self.live_task(extensions, "barque:GetTaskSecrets", instance, task).await?;
            let definition = self.admit_delivery(&task)?;
            self.task_secrets(&task, &definition.spec, source(extensions)).await
        })
        .await
    }

    async fn get_task_volumes(
        &self,
        request: Request<GetTaskVolumesRequest>,
    ) -> Result<Response<GetTaskVolumesResponse>, Status> {
        let GetTaskVolumesRequest { instance, task } = request.get_ref();
        self.read(true, async {
            let task = self.live_task(request.extensions(), "barque:GetTaskVolumes", instance, task).await?;
            let definition = self.admit_delivery(&task)?;
            self.operations.task_volumes(&task, &definition.spec).await.map_err(status)
        })
        .await
    }

    async fn get_registry_login(
        &self,
        request: Request<GetRegistryLoginRequest>,
    ) -> Result<Response<GetRegistryLoginResponse>, Status> {
        let extensions = request.extensions();
        let GetRegistryLoginRequest { instance, task, for_pods } = request.get_ref();
        self.read(true, async {
            let task = self.live_task(extensions, "barque:GetRegistryLogin", instance, task).await?;
            let definition = self.admit_delivery(&task)?;
            self.registry_login(&task, &definition.spec, *for_pods, source(extensions)).await
        })
        .await
    }

    async fn review_access(
        &self,
        request: Request<ReviewAccessRequest>,
    ) -> Result<Response<ReviewAccessResponse>, Status> {
        let ReviewAccessRequest { instance, task, review } = request.get_ref();
        // `live_task` performs the linearizable read.
        self.read(true, async {
            let task = self.live_task(request.extensions(), "barque:ReviewAccess", instance, task).await?;
            let reviewer = self.operations.reviewer().map_err(status)?;
            let review = reviewer.review(&self.operations, &task, review).await.map_err(status)?;
            Ok(ReviewAccessResponse { review: review.into() })
        })
        .await
    }

    async fn get_task_tags(
        &self,
        request: Request<GetTaskTagsRequest>,
    ) -> Result<Response<GetTaskTagsResponse>, Status> {
        check_agent_identity(request.extensions(), &request.get_ref().instance)?;
        let GetTaskTagsRequest { instance, task } = request.into_inner();
        // `task_on` performs the linearizable read.
        self.read(true, async {
            let task = self.task_on(&instance, &task).await?;
            let replica = self.operations.replica();
            let instance_tags =
                replica.with_state(|state| Some(state.instance(task.instance?)?.tags.to_proto()));
            Ok(GetTaskTagsResponse {
                task_tags: task.tags.to_proto(),
                instance_tags: instance_tags.unwrap_or_default(),
            })
        })
        .await
    }
}

impl Api {
    /// Returns a task that is placed on the caller's instance and has not stopped. Any other request is recorded
    /// in the audit trail under `action`.
    async fn live_task(
        &self,
        extensions: &Extensions,
        action: &str,
        instance: &str,
        task: &str,
    ) -> Result<Arc<Task>, Status> {
        let found = async {
            check_agent_identity(extensions, instance)?;
            let task = Some(self.task_on(instance, task).await?).filter(|task| !task.is_stopped());
            task.ok_or_else(|| {
                status(OperationError::new(ErrorKind::ResourceNotFound, "The task has stopped."))
            })
        };
        found.await.inspect_err(|error| {
            if matches!(error.code(), Code::PermissionDenied | Code::NotFound) {
                let caller = identity(extensions).map(ToString::to_string).unwrap_or_default();
                self.operations.audit_non_principal_call(
                    &caller,
                    source(extensions),
                    action,
                    "AccessDeniedException",
                );
            }
        })
    }

    /// Charges a request to the task's rate limit, and returns its definition.
    fn admit_delivery(&self, task: &Task) -> Result<Arc<TaskDefinition>, Status> {
        if !self.deliveries.take(task.id, Instant::now()) {
            return Err(status(OperationError::new(ErrorKind::Throttled, "Rate exceeded")));
        }
        let definition =
            self.operations.replica().with_state(|state| state.task_definition(&task.definition).cloned());
        definition.ok_or_else(|| Status::not_found("The task's definition no longer exists."))
    }

    /// Returns the task if it is placed on this instance.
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

/// Checks that an authenticated caller is this instance's agent. Passes if the listener does not authenticate
/// callers.
fn check_agent_identity(extensions: &Extensions, instance: &str) -> Result<(), Status> {
    if let Some(identity) = identity(extensions)
        && identity.name() != instance
    {
        return Err(Status::permission_denied(format!("{identity} is not the agent of instance {instance}")));
    }
    Ok(())
}

fn identity(extensions: &Extensions) -> Option<&Identity> {
    let TlsCaller::Authenticated(identity) = &extensions.get::<Peer>()?.caller else { return None };
    Some(identity)
}

fn source(extensions: &Extensions) -> Option<IpAddr> {
    Some(extensions.get::<Peer>()?.address?.ip())
}
