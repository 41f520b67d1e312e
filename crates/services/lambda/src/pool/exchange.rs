//! The stream that carries one invocation to a task's agent.

use super::{Invocation, START_TIMEOUT};
use crate::shapes::code;
use crate::stored::Function;
use barque_context::MasterContext;
use barque_model::Task;
use barque_model::function::PAYLOAD_BYTES_MAX;
use barque_proto::agent::v1::function_result::Status;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{FunctionRequest, FunctionResult};
use barque_service_kit::Error;
use barque_streams::{AgentStream, upload};
use bytes::{Bytes, BytesMut};
use prost::Message;
use std::convert::Infallible;
use std::time::Duration;

/// Maximum size of an encoded result.
const RESULT_BYTES_MAX: usize = PAYLOAD_BYTES_MAX + 64 * 1024;
/// How long an agent may take to retire a task.
const RETIRE_TIMEOUT: Duration = Duration::from_secs(30);

/// A stream ended without a result.
#[derive(Debug, thiserror::Error)]
enum ExchangeError {
    #[error("{0}")]
    Failed(String),
    #[error("the agent's result is malformed")]
    Malformed,
    #[error("the agent did not respond in time")]
    TimedOut,
}

/// Offers an invocation to a task. An unreachable task is reported as `GONE` if it cannot have received the payload.
///
/// # Errors
///
/// Returns `ServiceException` if it is unknown whether the function has run.
pub(super) async fn offer(
    master: &MasterContext,
    task: &Task,
    function: &Function,
    invocation: &Invocation,
) -> Result<FunctionResult, Error> {
    let request = FunctionRequest {
        task: task.id.to_string(),
        retire: false,
        request_id: request_id(),
        function_arn: invocation.arn.clone(),
        timeout_ms: function.timeout_s.unsigned_abs() * 1000,
        client_context: invocation.client_context.clone(),
        wants_log: invocation.wants_log,
    };
    let timeout = START_TIMEOUT + Duration::from_millis(request.timeout_ms.into());
    let mut payload = Some(invocation.payload.clone());
    let exchanged = tokio::time::timeout(timeout, exchange(master, task, request, &mut payload)).await;
    match exchanged.unwrap_or(Err(ExchangeError::TimedOut)) {
        Ok(result) => Ok(result),
        Err(error) if payload.is_some() => Ok(FunctionResult {
            status: Status::Gone.into(),
            payload: error.to_string().into(),
            ..Default::default()
        }),
        Err(error) => {
            let message = format!("The result of the invocation in task {} is unknown: {error}", task.id);
            Err(Error::new(code::SERVICE, message))
        }
    }
}

/// Has a task stop as soon as it is free. If that fails, the task stops after its idle timeout.
pub(super) async fn retire(master: &MasterContext, task: &Task) {
    let request = FunctionRequest { task: task.id.to_string(), retire: true, ..FunctionRequest::default() };
    let _ = tokio::time::timeout(RETIRE_TIMEOUT, exchange(master, task, request, &mut None)).await;
}

/// Takes `payload` when the agent asks for it.
async fn exchange(
    master: &MasterContext,
    task: &Task,
    request: FunctionRequest,
    payload: &mut Option<Bytes>,
) -> Result<FunctionResult, ExchangeError> {
    let instance =
        task.instance.ok_or_else(|| ExchangeError::Failed("the task has no instance".to_owned()))?;
    let opened = master.streams().open(instance, StreamRequest::Function(request)).await;
    let AgentStream { to_agent, mut from_agent } =
        opened.map_err(|error| ExchangeError::Failed(error.to_string()))?;
    let mut result = BytesMut::new();
    loop {
        match from_agent.recv().await.and_then(|frame| frame.frame) {
            Some(Frame::Connected(_)) => {
                let Ok(()) =
                    upload::<Infallible>(&to_agent, futures::stream::iter(payload.take().map(Ok))).await;
            }
            Some(Frame::Output(output)) if result.len() + output.data.len() <= RESULT_BYTES_MAX => {
                result.extend_from_slice(&output.data);
            }
            Some(Frame::End(end)) if end.error.is_empty() => {
                return FunctionResult::decode(result.freeze()).map_err(|_| ExchangeError::Malformed);
            }
            Some(Frame::End(end)) => return Err(ExchangeError::Failed(end.error)),
            Some(_) => return Err(ExchangeError::Malformed),
            None => return Err(ExchangeError::Failed("the stream to the agent was closed".to_owned())),
        }
    }
}

/// Returns a random ID in the form of a UUID.
fn request_id() -> String {
    let mut id = format!("{:032x}", rand::random::<u128>());
    for position in [20, 16, 12, 8] {
        id.insert(position, '-');
    }
    id
}
