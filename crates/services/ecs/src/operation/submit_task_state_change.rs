//! SubmitTaskStateChange.

use barque_gateway::Caller;
use barque_operations::foreign_agent::TaskChange;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::foreign_agent::{ACKNOWLEDGEMENT, container, status, time};
use crate::error::ApiError;
use crate::shapes::{SubmitTaskStateChangeRequest, SubmitTaskStateChangeResponse};

operation!(
    "SubmitTaskStateChange",
    [
        "cluster",
        "task",
        "status",
        "reason",
        "containers.containerName",
        "containers.status",
        "containers.exitCode",
        "containers.reason",
        "containers.runtimeId",
        "containers.imageDigest",
        "containers.networkBindings.bindIP",
        "containers.networkBindings.containerPort",
        "containers.networkBindings.containerPortRange",
        "containers.networkBindings.hostPort",
        "containers.networkBindings.hostPortRange",
        "containers.networkBindings.protocol",
        "pullStartedAt",
        "pullStoppedAt",
        "executionStoppedAt",
    ]
);

async fn run(
    ecs: &Ecs,
    input: SubmitTaskStateChangeRequest,
    caller: Caller,
) -> Result<SubmitTaskStateChangeResponse, ApiError> {
    let containers = input.containers.unwrap_or_default();
    let change = TaskChange {
        last_status: status(input.status.as_deref())?,
        reason: input.reason.unwrap_or_default(),
        containers: containers.into_iter().map(container).collect::<Result<_, _>>()?,
        pull_started_at: input.pull_started_at.map(time).transpose()?,
        pull_stopped_at: input.pull_stopped_at.map(time).transpose()?,
        execution_stopped_at: input.execution_stopped_at.map(time).transpose()?,
    };
    let cluster = input.cluster.as_deref();
    let task = input.task.unwrap_or_default();
    ecs.operations
        .report_task(&principal(caller), "ecs:SubmitTaskStateChange", cluster, &task, change)
        .await?;
    Ok(SubmitTaskStateChangeResponse { acknowledgment: Some(ACKNOWLEDGEMENT.to_owned()) })
}
