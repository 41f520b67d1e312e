//! Operator requests that target the host: commands, scripts of SSM Run Command, built-in actions and
//! agent updates.

mod access;
mod collect;
mod command;
mod group;
mod images;
mod invocation;
mod script;
mod update;

pub(crate) use access::MachineAccess;

pub(super) use invocation::Invocations;
pub(super) use update::{PendingUpdate, serve as update};

use super::frames::{CallerSender, Outcome};
use crate::cleanup::GarbageCollector;
use crate::engine::Shared;
use crate::stream::error::StreamError;
use access::send_output;
use barque_proto::agent::v1::machine_command::Action;
use barque_proto::agent::v1::{MachineCommand, MachineCommandRequest, StreamFrame};
use tonic::Streaming;

/// Logs the caller, then runs a command or a built-in action.
pub(super) async fn serve(
    shared: &Shared,
    access: &MachineAccess,
    request: MachineCommandRequest,
    input: &mut Streaming<StreamFrame>,
    caller: &CallerSender,
) -> Outcome {
    let principal = request.caller;
    let command = request.command.unwrap_or_default();
    match Action::try_from(command.action) {
        Ok(Action::Unspecified) => {
            let MachineCommand { command: argv, .. } = &command;
            if let Err(rejection) = access.policy.admit_command() {
                tracing::warn!(principal, command = ?argv, "rejected a request to run a command on this host");
                return Err(rejection.into());
            }
            tracing::info!(principal, command = ?argv, "running an operator's command on this host");
            command::serve(command, input, caller).await
        }
        Ok(Action::PruneImages) => {
            tracing::info!(principal, "pruning unused images at an operator's request");
            prune(&access.cleaner, caller).await
        }
        Ok(Action::CollectLogs) => {
            tracing::info!(principal, "collecting agent logs at an operator's request");
            collect::serve(shared, access, caller).await
        }
        Ok(Action::ListImages) => images::list(shared, access, caller).await,
        Ok(Action::RemoveImage) => {
            tracing::info!(principal, image = command.image, "removing an image at an operator's request");
            images::remove(shared, access, &command.image).await
        }
        Err(_) => Err(StreamError::Unsupported),
    }
}

async fn prune(cleaner: &GarbageCollector, caller: &CallerSender) -> Outcome {
    let removed = cleaner.prune().await;
    for image in &removed {
        send_output(caller, format!("removed {}\n", image.reference)).await?;
    }
    let bytes: u64 = removed.iter().map(|image| image.size_bytes).sum();
    send_output(caller, format!("{} images removed, {} MiB\n", removed.len(), bytes.div_ceil(1 << 20)))
        .await?;
    Ok(0)
}
