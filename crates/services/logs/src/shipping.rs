//! Receives log events from agents, and decides who writes them.
//!
//! An agent may write only to the groups that the definitions of its instance's tasks name, and to its own stream
//! in [`AGENT_GROUP`]. As on ECS, a task's events are written by its execution role, or else by the instance's
//! role. An instance without a role has fixed permissions, which [`check_without_role`] enforces.

use crate::ingest::{Batch, Line, ingest};
use barque_context::access::{Principal, Requester};
use barque_context::log_grant::{self, CREATABLE_PREFIX};
use barque_context::{Consistency, MasterContext, OperationError};
use barque_identity::{Caller, Peer};
use barque_model::container_definition::LogDriver;
use barque_model::{InstanceId, LaunchType, Task, TaskDefinition, TaskId};
use barque_proto::agent::v1::log_service_server::{LogService, LogServiceServer};
use barque_proto::agent::v1::{PutLogsRequest, PutLogsResponse, ShippedLogEvent};
use barque_service_kit::{Code, Error};
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// The group of the agents' own logs.
const AGENT_GROUP: &str = "/barque/agents";
/// The prefixes of the groups that services write to, which tasks without a role must not.
const RESERVED_PREFIXES: [&str; 2] = ["/aws/", "/barque/"];
/// Maximum size of a request: a full batch with its names.
const MESSAGE_BYTES_MAX: usize = 2 << 20;

/// The server of `barque.agent.v1.LogService`.
#[derive(Debug, Clone)]
pub struct LogServer(MasterContext);

impl LogServer {
    /// Creates the server of a master.
    #[must_use]
    pub fn new(master: MasterContext) -> Self {
        Self(master)
    }

    /// Returns the gRPC service.
    #[must_use]
    pub fn service(self) -> LogServiceServer<Self> {
        LogServiceServer::new(self).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// Returns a task of the instance with its definition.
    async fn task(
        &self,
        instance: InstanceId,
        task: &str,
    ) -> Result<(Arc<Task>, Arc<TaskDefinition>), Status> {
        let id: TaskId = task.parse().map_err(|_| Status::invalid_argument("The task ID is malformed."))?;
        let find = || {
            self.0.replica().with_state(|state| {
                let task = state.task(id).filter(|task| task.instance == Some(instance))?;
                Some((Arc::clone(task), Arc::clone(state.task_definition(&task.definition)?)))
            })
        };
        if let Some(found) = find() {
            return Ok(found);
        }
        // The agent drops the batch if the task is unknown, so this master must not be behind.
        let ready = self.0.ready(Consistency::Linearizable).await;
        ready.map_err(|error| Status::unavailable(OperationError::from(error).message))?;
        if let Some(found) = find() {
            return Ok(found);
        }

        let archived = self.archived_task(instance, id).await?;
        archived.ok_or_else(|| Status::not_found("The instance has no such task."))
    }

    /// Returns a task that has left the state. An instance keeps undelivered lines for longer than the state keeps
    /// their task.
    async fn archived_task(
        &self,
        instance: InstanceId,
        id: TaskId,
    ) -> Result<Option<(Arc<Task>, Arc<TaskDefinition>)>, Status> {
        let replica = self.0.replica();
        let cluster = replica.with_state(|state| state.instance(instance).map(|it| it.cluster.clone()));
        let Some(cluster) = cluster else { return Ok(None) };

        let found = replica.archive().find(cluster, id.0..=id.0).await;
        let tasks = found.map_err(|error| Status::unavailable(error.to_string()))?;
        let Some(task) = tasks.into_iter().find(|task| task.instance == Some(instance)) else {
            return Ok(None);
        };

        let definition = replica.with_state(|state| state.task_definition(&task.definition).cloned());
        Ok(definition.map(|definition| (task, definition)))
    }

    /// Checks a batch of a container against its definition, and returns its writer.
    async fn writer(
        &self,
        instance: InstanceId,
        (task, container): (&str, &str),
        batch: &mut Batch,
    ) -> Result<Requester, Status> {
        let (task, definition) = self.task(instance, task).await?;
        let log = definition.spec.container(container).and_then(|found| found.log_configuration.as_ref());
        let is_configured = log.filter(|log| log.driver == LogDriver::Awslogs).is_some_and(|log| {
            log.options.get("awslogs-group") == Some(&batch.group)
                || log.secret_options.iter().any(|secret| secret.name == "awslogs-group")
        });
        if !is_configured {
            return Err(Status::permission_denied(
                "The container's definition does not name this log group.",
            ));
        }
        // EKS chooses the groups of its own tasks.
        if barque_model::managed::is_managed_definition(&definition) {
            return Ok(root());
        }
        match self.0.log_session(&task, &definition.spec) {
            Ok(Some(session)) => Ok(session.into()),
            Ok(None) => {
                check_without_role(&task, batch)?;
                self.check_grant(&definition, &batch.group).map(|()| root())
            }
            Err(error) => Err(Status::permission_denied(error.message)),
        }
    }

    /// Limits a task without a role to the groups for which its family has a [grant](log_grant).
    fn check_grant(&self, definition: &TaskDefinition, group: &str) -> Result<(), Status> {
        if self.0.replica().with_state(|state| log_grant::exists(state, &definition.id.family, group)) {
            return Ok(());
        }

        Err(Status::permission_denied(format!(
            "AccessDeniedException: The task has no execution role, and {} had no permission to write to '{group}' when \
             it registered the definition. Give the task an execution role.",
            definition.registered_by
        )))
    }

    /// Returns the stream of an agent's own log: `CLUSTER/HOST/INSTANCE`.
    fn agent_stream(&self, id: InstanceId) -> Result<String, Status> {
        let name = self.0.replica().with_state(|state| {
            state.instance(id).map(|instance| format!("{}/{}/{id}", instance.cluster, instance.name))
        });
        let name = name.ok_or_else(|| Status::unavailable("The instance is not registered."))?;
        Ok(name.replace([':', '*'], "_"))
    }
}

#[tonic::async_trait]
impl LogService for LogServer {
    async fn put_logs(&self, request: Request<PutLogsRequest>) -> Result<Response<PutLogsResponse>, Status> {
        let peer = request.extensions().get::<Peer>().cloned();
        let PutLogsRequest { instance, task, container, group, stream, create_group, events } =
            request.into_inner();
        if let Some(Peer { caller: Caller::Authenticated(identity), .. }) = &peer
            && identity.name() != instance
        {
            return Err(Status::permission_denied(format!("{identity} is not the agent of this instance")));
        }
        let instance =
            instance.parse().map_err(|_| Status::invalid_argument("The instance ID is malformed."))?;
        let line =
            |ShippedLogEvent { position, timestamp_ms, message }| Line { position, timestamp_ms, message };
        let lines = events.into_iter().map(line).collect();
        let mut batch = Batch { group, stream, create_group, source: format!("{task}/{container}"), lines };
        let writer = if task.is_empty() {
            (batch.group, batch.stream) = (AGENT_GROUP.to_owned(), self.agent_stream(instance)?);
            batch.create_group = true;
            root()
        } else {
            self.writer(instance, (&task, &container), &mut batch).await?
        };
        let writer = Requester { source: peer.and_then(|peer| peer.address).map(|from| from.ip()), ..writer };
        let is_creation_denied = create_group && !batch.create_group;
        let stored = ingest(&self.0, &writer, batch).await;
        stored.map(|()| Response::new(PutLogsResponse {})).map_err(|error| status(&error, is_creation_denied))
    }
}

/// Applies the permissions of an instance without a role. Like ECS's standard instance role, it may write to
/// existing groups. It may also create those of the ECS console's naming convention.
fn check_without_role(task: &Task, batch: &mut Batch) -> Result<(), Status> {
    let is_reserved = RESERVED_PREFIXES.iter().any(|prefix| batch.group.starts_with(prefix));
    if is_reserved || task.launch_type == LaunchType::Fargate {
        return Err(Status::permission_denied(
            "AccessDeniedException: The task needs an execution role to write to this log group.",
        ));
    }
    batch.create_group &= batch.group.starts_with(CREATABLE_PREFIX);
    Ok(())
}

/// Returns the requester of writes that this module has authorized itself.
fn root() -> Requester {
    Requester { principal: Principal::Root, access_key_id: None, source: None, is_tls: true }
}

/// Converts an error. The agent keeps a batch unless it is invalid, because a user can fix a missing group or
/// permission.
fn status(error: &Error, is_creation_denied: bool) -> Status {
    let name = error.code.json_name();
    let message = format!("{name}: {}", error.message);
    match name {
        "InvalidParameterException" => Status::invalid_argument(message),
        "ResourceNotFoundException" if is_creation_denied => Status::failed_precondition(format!(
            "{message} A task without an execution role can create only groups that start with {CREATABLE_PREFIX}."
        )),
        _ if error.code.is_fault() || error.code == Code::Throttled => Status::unavailable(message),
        _ => Status::failed_precondition(message),
    }
}
