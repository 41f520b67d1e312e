//! SubmitContainerStateChange.

use barque_gateway::Caller;
use barque_operations::foreign_agent::{ContainerChange, TaskChange};

use super::{operation, principal};
use crate::Ecs;
use crate::decode::foreign_agent::{ACKNOWLEDGEMENT, bindings, status};
use crate::error::ApiError;
use crate::shapes::{SubmitContainerStateChangeRequest, SubmitContainerStateChangeResponse};

operation!(
    "SubmitContainerStateChange",
    [
        "cluster",
        "task",
        "containerName",
        "status",
        "exitCode",
        "reason",
        "runtimeId",
        "networkBindings.bindIP",
        "networkBindings.containerPort",
        "networkBindings.containerPortRange",
        "networkBindings.hostPort",
        "networkBindings.hostPortRange",
        "networkBindings.protocol",
    ]
);

async fn run(
    ecs: &Ecs,
    input: SubmitContainerStateChangeRequest,
    caller: Caller,
) -> Result<SubmitContainerStateChangeResponse, ApiError> {
    let container = ContainerChange {
        name: input.container_name.unwrap_or_default(),
        last_status: status(input.status.as_deref())?,
        exit_code: input.exit_code,
        reason: input.reason.unwrap_or_default(),
        runtime_id: input.runtime_id.unwrap_or_default(),
        image_digest: String::new(),
        network_bindings: bindings(input.network_bindings)?,
    };
    let change = TaskChange { containers: vec![container], ..TaskChange::default() };
    let cluster = input.cluster.as_deref();
    let task = input.task.unwrap_or_default();
    ecs.operations
        .report_task(&principal(caller), "ecs:SubmitContainerStateChange", cluster, &task, change)
        .await?;
    Ok(SubmitContainerStateChangeResponse { acknowledgment: Some(ACKNOWLEDGEMENT.to_owned()) })
}
