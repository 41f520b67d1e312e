//! What operators want of the machine itself: commands, what every agent can do, another agent.

mod collect;
mod command;
mod group;
mod update;

pub(super) use update::{Ready, serve as update};

use super::{Outcome, ToCaller};
use crate::cleanup::Cleaner;
use crate::config::AgentConfig;
use crate::engine::Shared;
use crate::operator::OperatorPolicy;
use crate::program::Program;
use crate::session::SessionView;
use barque_proto::agent::v1::machine_command::Action;
use barque_proto::agent::v1::{
    MachineCommand, MachineCommandWanted, Output, StreamFrame, stream_frame::Frame,
};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tonic::Streaming;

/// Bytes of one frame of output: small enough that others get between.
const OUTPUT_BYTES_MAX: usize = 64 * 1024;

/// What it takes to serve operators.
pub(crate) struct MachineAccess {
    policy: OperatorPolicy,
    program: Option<Arc<dyn Program>>,
    cleaner: Arc<Cleaner>,
    session: Arc<Mutex<SessionView>>,
    version: String,
    /// One update at a time. Who has succeeded keeps the place: the agent ends.
    updates: Semaphore,
}

impl MachineAccess {
    pub(crate) fn new(config: &AgentConfig, cleaner: Arc<Cleaner>, session: Arc<Mutex<SessionView>>) -> Self {
        Self {
            policy: config.operators.clone(),
            program: config.program.clone(),
            cleaner,
            session,
            version: config.agent_version.clone(),
            updates: Semaphore::new(1),
        }
    }
}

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
                return Err(refusal);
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
        Err(_) => Err("this agent does not know what is wanted: it is of an older release".to_owned()),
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

async fn say(caller: &ToCaller, text: impl Into<Vec<u8>>) -> Result<(), String> {
    Ok(caller.send(Frame::Output(Output { data: text.into().into(), stderr: false })).await?)
}
