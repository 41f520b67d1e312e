//! ExecuteCommand, which issues a ticket for a terminal in a container. See [`crate::data_channel`].

use barque_gateway::Signer;
use barque_model::Invalid;

use super::operation;
use crate::data_channel::{PATH, Ticket};
use crate::encode::task::container_arn;
use crate::error::ApiError;
use crate::shapes::{ExecuteCommandRequest, ExecuteCommandResponse, Session};
use crate::{Ecs, request_id};

operation!("ExecuteCommand", ["cluster", "container", "command", "interactive", "task"]);

async fn run(
    ecs: &Ecs,
    input: ExecuteCommandRequest,
    signer: Signer,
) -> Result<ExecuteCommandResponse, ApiError> {
    if input.interactive != Some(true) {
        return Err(Invalid::parameter("Interactive is the only mode supported currently.").into());
    }
    let command = split_command(&input.command.unwrap_or_default())?;
    let task = input.task.unwrap_or_default();
    let target = ecs.operations.exec_target(input.cluster.as_deref(), &task, input.container.as_deref());
    let target = target.await?;
    let task = &target.task.task;
    let scope = ecs.scope();
    let session = format!("ecs-execute-command-{:032x}", request_id::random());
    let ticket = Ticket {
        session: session.clone(),
        cluster: task.cluster.to_string(),
        task: task.id.to_string(),
        container: target.container.clone(),
        command,
    };
    let sessions =
        ecs.sessions.as_ref().ok_or_else(|| Invalid::parameter("Only a client can open a terminal."))?;
    let token =
        sessions.tickets().seal(ticket, &signer.access_key_id, signer.session_token.as_deref()).await?;
    let scheme = if signer.is_tls { "wss" } else { "ws" };
    let url = format!("{scheme}://{}{PATH}{session}?role=publish_subscribe", signer.host);
    Ok(ExecuteCommandResponse {
        cluster_arn: Some(scope.cluster(&task.cluster)),
        container_arn: Some(container_arn(scope, task, target.index)),
        container_name: Some(target.container),
        interactive: Some(true),
        session: Some(Session { session_id: Some(session), stream_url: Some(url), token_value: Some(token) }),
        task_arn: Some(target.task.arn),
    })
}

/// Splits a command into its arguments. Like ECS, follows shell quoting rules but does not run a shell.
fn split_command(command: &str) -> Result<Vec<String>, Invalid> {
    let words =
        shlex::split(command).ok_or_else(|| Invalid::parameter("The command has an unterminated quote."))?;
    if words.is_empty() { Err(Invalid::parameter("Command cannot be blank.")) } else { Ok(words) }
}
