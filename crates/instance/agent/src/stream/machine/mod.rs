//! What operators want of the machine itself: commands, what every agent can do, another agent.

mod access;
mod collect;
mod command;
mod group;
mod update;

pub(crate) use access::MachineAccess;

pub(super) use update::{Ready, serve as update};

use super::frames::{Outcome, ToCaller};
use crate::cleanup::Cleaner;
use crate::engine::Shared;
use crate::stream::error::StreamError;
use access::say;
use barque_proto::agent::v1::machine_command::Action;
use barque_proto::agent::v1::{MachineCommand, MachineCommandWanted, StreamFrame};
use tonic::Streaming;

/// Serves a command or an action. Who wants it goes into the agent's log first.
pub(super) async fn serve(
    shared: &Shared,
    access: &MachineAccess,
    wanted: MachineCommandWanted,
    input: &mut Streaming<StreamFrame>,
    caller: &ToCaller,
) -> Outcome {
    let who = wanted.caller;
    let command = wanted.command.unwrap_or_default();
    match Action::try_from(command.action) {
        Ok(Action::Unspecified) => {
            let MachineCommand { command: words, .. } = &command;
            if let Err(refusal) = access.policy.admit_command() {
                tracing::warn!(who, command = ?words, "refused to run a command on this machine");
                return Err(refusal.into());
            }
            tracing::info!(who, command = ?words, "an operator runs a command on this machine");
            command::serve(command, input, caller).await
        }
        Ok(Action::PruneImages) => {
            tracing::info!(who, "an operator lets images go that no task needs");
            prune(&access.cleaner, caller).await
        }
        Ok(Action::CollectLogs) => {
            tracing::info!(who, "an operator collects what this agent has logged");
            collect::serve(shared, access, caller).await
        }
        Err(_) => Err(StreamError::Unsupported),
    }
}

async fn prune(cleaner: &Cleaner, caller: &ToCaller) -> Outcome {
    let removed = cleaner.prune().await;
    for image in &removed {
        say(caller, format!("removed {}\n", image.reference)).await?;
    }
    let bytes: u64 = removed.iter().map(|image| image.size_bytes).sum();
    say(caller, format!("{} images removed, {} MiB\n", removed.len(), bytes.div_ceil(1 << 20))).await?;
    Ok(0)
}
