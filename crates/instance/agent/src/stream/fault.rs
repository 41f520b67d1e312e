//! Serves the requests for faults: those of drills, which last while their stream is open, and those of experiments.

use super::error::StreamError;
use super::frames::{CallerSender, Outcome};
use crate::fault::Faults;
use barque_identity::{FAULT_DURATION_MAX, Isolation, Traffic};
use barque_model::TaskId;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::{Connected, FaultRequest, Output, StreamFrame, TaskFaultRequest};
use barque_streams::task_fault::DURATION_MAX;
use std::time::{Duration, Instant};
use tonic::Streaming;

/// Waits for the start signal, then holds a drill's fault until it expires or the stream closes.
pub(super) async fn serve(
    faults: &Faults,
    isolation: &Isolation,
    request: FaultRequest,
    input: &mut Streaming<StreamFrame>,
    caller: &CallerSender,
) -> Outcome {
    let FaultRequest { caller: principal, duration_ms, task_fault, tasks } = request;
    let duration = Duration::from_millis(duration_ms.into()).min(FAULT_DURATION_MAX);
    let tasks = tasks.iter().map(|task| parse(task)).collect::<Result<Vec<_>, _>>()?;

    caller.send(Frame::Connected(Connected {})).await?;
    let Ok(Some(_start)) = input.message().await else { return Err(StreamError::CallerDisconnected) };

    let closed = async {
        if caller.send(Frame::Connected(Connected {})).await.is_ok() {
            while let Ok(Some(_)) = input.message().await {}
        }
    };

    let deadline = Instant::now() + duration;
    let drill = if let Some(fault) = task_fault {
        tracing::warn!(principal, duration_ms, ?fault, ?tasks, "a drill is injecting a fault into tasks");
        let drill = faults.impair(&tasks, &fault, deadline).await?;

        let _ = tokio::time::timeout_at(deadline.into(), closed).await;
        Some(drill)
    } else {
        tracing::warn!(principal, duration_ms, "a drill is cutting off this agent and its tasks");
        let fault = isolation.start(Traffic::All, duration).ok_or(StreamError::FaultInEffect)?;
        let drill = faults.cut_off(deadline).await?;

        fault.hold(closed).await;
        drill
    };

    if let Some(drill) = drill {
        faults.end_drill(drill).await;
    }
    tracing::warn!("the drill's fault has ended");
    Ok(0)
}

/// Starts or ends the fault of an experiment.
pub(super) async fn change(faults: &Faults, request: TaskFaultRequest, output: &CallerSender) -> Outcome {
    let TaskFaultRequest { caller, id, task, fault, duration_ms } = request;
    tracing::warn!(caller, id, task, ?fault, duration_ms, "an experiment is starting or ending a fault");

    let deadline = Instant::now() + Duration::from_millis(duration_ms.into()).min(DURATION_MAX);
    let Err(error) = faults.change_once(parse(&task)?, &id, fault.as_ref(), deadline).await else {
        return Ok(0);
    };

    output.send(Frame::Output(Output { data: error.to_string().into(), stderr: true })).await?;
    Ok(1)
}

fn parse(task: &str) -> Result<TaskId, StreamError> {
    task.parse().map_err(|_| StreamError::InvalidTaskId(task.to_owned()))
}
