//! Another program that comes in, to be the agent in the place of this one.

use super::access::{MachineAccess, say};
use crate::stream::error::StreamError;
use crate::stream::frames::{Outcome, ToCaller};
use crate::stream::spool::receive;
use barque_proto::agent::v1::{AgentUpdateWanted, StreamFrame};
use tempfile::TempPath;
use tonic::Streaming;

/// The exit code of an update that changes nothing.
const IS_SAME: i32 = 1;
/// That of one that comes too early.
const IN_PROGRESS: i32 = 2;

/// An update that begins when its stream has ended.
pub(in crate::stream) struct Ready {
    file: TempPath,
    update: String,
}

impl Ready {
    /// Ends this agent.
    pub(in crate::stream) fn begin(self, access: &MachineAccess) {
        if let Some(program) = &access.program {
            program.replace(self.file, self.update);
        }
    }
}

/// Takes a program in and looks at it; what is to begin then, if anything.
pub(in crate::stream) async fn serve(
    access: &MachineAccess,
    wanted: AgentUpdateWanted,
    input: &mut Streaming<StreamFrame>,
    caller: &ToCaller,
    ready: &mut Option<Ready>,
) -> Outcome {
    let AgentUpdateWanted { caller: who, update } = wanted;
    access.policy.admit_update()?;
    let program = access.program.as_ref().ok_or(StreamError::UpdateUnsupported)?;
    let Ok(place) = access.updates.try_acquire() else { return Ok(IN_PROGRESS) };
    let file = receive(program.directory(), ".barque-", "", input).await?;
    let candidate = program.examine(&file).await.map_err(StreamError::Provider)?;
    say(caller, candidate.version.as_str()).await?;
    if candidate.is_same {
        return Ok(IS_SAME);
    }
    tracing::info!(who, version = candidate.version, "an operator updates this agent");
    place.forget();
    *ready = Some(Ready { file, update });
    Ok(0)
}
