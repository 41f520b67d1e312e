//! Runs the scripts of SSM Run Command, independently of the streams that start and poll them.
//!
//! **Invariants**
//! - A command ID is durable before its script starts, and a recorded ID never starts a script again.
//! - IDs expire by the masters' clock, so a wrong clock on this host cannot make a script run twice.
//! - Scripts and their output stay in memory and are never logged.

use super::access::MachineAccess;
use super::script;
use crate::clock::wall_ms;
use crate::engine::Shared;
use crate::stream::error::StreamError;
use crate::stream::frames::{CallerSender, Outcome};
use barque_model::Timestamp;
use barque_proto::agent::v1::invocation_status::State;
use barque_proto::agent::v1::{InvocationRequest, InvocationStatus, stream_frame::Frame};
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Maximum number of scripts that run at once. Each may be polled, so this also leaves streams for other uses.
const RUNNING_MAX: usize = 16;
/// Number of commands whose status is kept in memory. The leader collects a result within seconds.
const STATUSES_MAX: usize = 128;
/// Maximum number of recorded command IDs.
const RECORDS_MAX: usize = 50_000;

const RESULT_LOST: &str = "the agent restarted or discarded the result after it received the command, so the \
                           script may have run in part or completely; it will not run again";

/// The SSM commands that this agent has received.
pub(in crate::stream) struct Invocations {
    shared: Arc<Shared>,
    tasks: TaskTracker,
    known: Mutex<Known>,
}

struct Known {
    /// The expiry of each command ID, as in the checkpoint.
    records: BTreeMap<String, Timestamp>,
    /// The latest commands of this process, oldest first.
    recent: VecDeque<Invocation>,
}

#[derive(Clone)]
struct Invocation {
    command_id: String,
    status: watch::Receiver<InvocationStatus>,
    cancel: CancellationToken,
}

impl Invocation {
    fn is_running(&self) -> bool {
        self.status.borrow().state() == State::Running
    }
}

impl Invocations {
    pub(in crate::stream) fn new(
        shared: &Arc<Shared>,
        tasks: TaskTracker,
        records: BTreeMap<String, Timestamp>,
    ) -> Self {
        Self {
            shared: Arc::clone(shared),
            tasks,
            known: Mutex::new(Known { records, recent: VecDeque::new() }),
        }
    }

    /// Starts or cancels the script as requested, waits briefly for it to end, and sends its status.
    pub(in crate::stream) async fn serve(
        &self,
        access: &MachineAccess,
        request: InvocationRequest,
        caller: &CallerSender,
    ) -> Outcome {
        access.policy.admit_command()?;
        let is_cancelled = request.cancel;
        let wait = Duration::from_millis(request.wait_ms.into());
        let status = match self.find_or_start(request)? {
            Some(Invocation { mut status, cancel, .. }) => {
                if is_cancelled {
                    cancel.cancel();
                }
                // After a timeout, the current status is the answer.
                let _ = tokio::time::timeout(wait, status.wait_for(|it| it.state() != State::Running)).await;
                InvocationStatus::clone(&status.borrow())
            }
            None => script::failed(RESULT_LOST.to_owned()),
        };
        caller.send(Frame::Invocation(status)).await?;
        Ok(0)
    }

    /// Returns `None` if the command ID is recorded but its status is no longer known.
    fn find_or_start(&self, request: InvocationRequest) -> Result<Option<Invocation>, StreamError> {
        let mut known = self.known.lock();
        let Known { records, recent } = &mut *known;
        if let Some(invocation) = recent.iter().find(|each| each.command_id == request.command_id) {
            return Ok(Some(invocation.clone()));
        }
        if records.contains_key(&request.command_id) {
            return Ok(None);
        }
        let checkpoint = &self.shared.checkpoint;
        let command_id = request.command_id.clone();
        records.retain(|id, expiry| {
            expiry.0 > request.sent_at_ms || checkpoint.put_ssm_command(id, None).is_err()
        });
        if records.len() >= RECORDS_MAX {
            return Err(StreamError::TooManyInvocations(RECORDS_MAX));
        }
        if request.script.is_some() && recent.iter().filter(|each| each.is_running()).count() >= RUNNING_MAX {
            return Err(StreamError::TooManyInvocations(RUNNING_MAX));
        }
        let expires_at = Timestamp(request.expires_at_ms);
        checkpoint.put_ssm_command(&command_id, Some(expires_at)).map_err(StreamError::RecordCommand)?;
        records.insert(command_id.clone(), expires_at);
        if recent.len() >= STATUSES_MAX
            && let Some(oldest) = recent.iter().position(|each| !each.is_running())
        {
            recent.remove(oldest);
        }
        let (status, cancel) = self.start(request);
        let invocation = Invocation { command_id, status, cancel };
        recent.push_back(invocation.clone());
        Ok(Some(invocation))
    }

    /// Runs the request's script in the background. Stopping the agent kills it.
    fn start(&self, request: InvocationRequest) -> (watch::Receiver<InvocationStatus>, CancellationToken) {
        let InvocationRequest { command_id, caller: principal, script, .. } = request;
        let cancel = CancellationToken::new();
        let Some(script) = script else {
            let status = InvocationStatus { state: State::NotStarted.into(), ..InvocationStatus::default() };
            return (watch::channel(status).1, cancel);
        };
        let started_at_ms = wall_ms();
        let running = InvocationStatus { state: State::Running.into(), started_at_ms, ..Default::default() };
        let (sender, status) = watch::channel(running);
        let checkpoint = self.shared.checkpoint.clone();
        let cancelled = cancel.clone();
        tracing::info!(principal, command_id, "running the script of an SSM command on this host");
        let run = async move {
            let recorded = checkpoint.sync_strictly().await.map_err(StreamError::RecordCommand);
            let result = match recorded.and_then(|()| script::start(&script)) {
                Ok(group) => script::wait(group, &script, started_at_ms, &cancelled).await,
                Err(error) => script::failed(error.to_string()),
            };
            let state = result.state();
            let exit_code = result.exit_code;
            tracing::info!(command_id, ?state, exit_code, "the script of an SSM command has ended");
            sender.send_replace(result);
        };
        self.tasks.spawn(self.shared.stop.clone().run_until_cancelled_owned(run));
        (status, cancel)
    }
}
