//! Receives a new binary that replaces the running agent.

use super::access::{MachineAccess, send_output};
use crate::stream::error::StreamError;
use crate::stream::frames::{CallerSender, Outcome};
use crate::stream::spool_dir::receive;
use barque_proto::agent::v1::{AgentUpdateRequest, StreamFrame};
use tempfile::TempPath;
use tonic::Streaming;

/// Exit code when the new binary is identical to the current one.
const EXIT_UNCHANGED: i32 = 1;
/// Exit code when another update is in progress.
const EXIT_IN_PROGRESS: i32 = 2;

/// A validated update that is applied after its stream has ended.
pub(in crate::stream) struct PendingUpdate {
    file: TempPath,
    update: String,
}

impl PendingUpdate {
    /// Replaces the binary, which terminates this agent.
    pub(in crate::stream) fn apply(self, access: &MachineAccess) {
        if let Some(binary) = &access.binary {
            binary.replace(self.file, self.update);
        }
    }
}

/// Receives and validates a binary. Sets `pending` if there is an update to apply.
pub(in crate::stream) async fn serve(
    access: &MachineAccess,
    request: AgentUpdateRequest,
    input: &mut Streaming<StreamFrame>,
    caller: &CallerSender,
    pending: &mut Option<PendingUpdate>,
) -> Outcome {
    let AgentUpdateRequest { caller: principal, update } = request;
    access.policy.admit_update()?;
    let binary = access.binary.as_ref().ok_or(StreamError::UpdateUnsupported)?;
    let Ok(permit) = access.updates.try_acquire() else { return Ok(EXIT_IN_PROGRESS) };
    let file = receive(binary.directory(), ".barque-", "", input).await?;
    let candidate = binary.validate(&file).await.map_err(StreamError::Provider)?;
    send_output(caller, candidate.version.as_str()).await?;
    if candidate.is_same {
        return Ok(EXIT_UNCHANGED);
    }
    tracing::info!(principal, version = candidate.version, "updating the agent at an operator's request");
    permit.forget();
    *pending = Some(PendingUpdate { file, update });
    Ok(0)
}
