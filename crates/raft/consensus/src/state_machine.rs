//! The [`StateMachine`] trait and its adapter to the storage layer.

use crate::pending::{PendingProposals, ProgressSender};
use crate::supervisor::publish_halt;
use barque_storage::{Encode, Halt, LogId, Machine};
use bytes::Bytes;
use std::io::Read;
use std::sync::Arc;
use tokio::sync::watch;

/// Length of the request ID that prefixes each command in the log.
pub(crate) const REQUEST_ID_BYTES: usize = 16;

/// A replicated state machine. It is called from a single thread and needs no lock; it is responsible for
/// publishing its state to readers.
pub trait StateMachine: Send + 'static {
    /// The result returned to a proposer. It is never encoded or sent, because each node computes it for its
    /// own callers.
    type Outcome: Send + 'static;

    /// Applies one committed payload. `index` increases, skipping the entries that Raft uses internally.
    ///
    /// # Errors
    ///
    /// Any error, such as an unknown command or a broken invariant, halts the node.
    fn apply(&mut self, index: u64, term: u64, payload: &[u8]) -> Result<Self::Outcome, Halt>;

    /// Called with the last applied index after each batch and after a restore; publish the state and wake
    /// watchers here. The batch's outcomes are delivered after this returns, so a proposer always finds its
    /// write in the published state.
    fn batch_applied(&mut self, index: u64) {
        let _ = index;
    }

    /// Captures the state cheaply. The returned closure encodes it on another thread while entries continue
    /// to be applied.
    fn capture(&self) -> Encode;

    /// Replaces the state with a snapshot taken at index `last_applied`.
    ///
    /// # Errors
    ///
    /// Any error halts the node.
    fn restore(&mut self, last_applied: u64, reader: &mut dyn Read) -> Result<(), Halt>;
}

/// Adapts a [`StateMachine`] to the storage layer and delivers outcomes to proposers.
pub(crate) struct Applier<S: StateMachine> {
    state_machine: S,
    waiting: Arc<PendingProposals<S::Outcome>>,
    applied: ProgressSender,
    halt: watch::Sender<Option<Halt>>,
    /// Request ID, index and outcome of each entry in the current batch.
    outcomes: Vec<(u128, u64, S::Outcome)>,
}

impl<S: StateMachine> Applier<S> {
    pub(crate) fn new(
        state_machine: S,
        waiting: &Arc<PendingProposals<S::Outcome>>,
        applied: ProgressSender,
        halt: watch::Sender<Option<Halt>>,
    ) -> Self {
        Self { state_machine, waiting: Arc::clone(waiting), applied, halt, outcomes: Vec::new() }
    }

    fn apply_command(&mut self, log_id: &LogId, command: &Bytes) -> Result<(), Halt> {
        let Some((request_id, payload)) = command.split_first_chunk::<REQUEST_ID_BYTES>() else {
            return Err(Halt::new(format!("entry {log_id} is too short to be a command")));
        };
        let outcome = self.state_machine.apply(log_id.index, log_id.leader_id.term, payload)?;
        self.outcomes.push((u128::from_be_bytes(*request_id), log_id.index, outcome));
        Ok(())
    }

    fn halt_on_error<T>(&self, result: Result<T, Halt>) -> Result<T, Halt> {
        if let Err(halt) = &result {
            publish_halt(&self.halt, halt.clone());
        }
        result
    }
}

impl<S: StateMachine> Machine for Applier<S> {
    fn apply(&mut self, log_id: &LogId, payload: &Bytes) -> Result<(), Halt> {
        let applied = self.apply_command(log_id, payload);
        self.halt_on_error(applied)
    }

    fn batch_applied(&mut self, last: &LogId) {
        self.state_machine.batch_applied(last.index);
        for (request_id, index, outcome) in self.outcomes.drain(..) {
            self.waiting.resolve(request_id, index, outcome);
        }
        self.applied.advance(*last);
    }

    fn capture(&self) -> Encode {
        self.state_machine.capture()
    }

    fn restore(&mut self, last_applied: u64, reader: &mut dyn Read) -> Result<(), Halt> {
        let restored = self.state_machine.restore(last_applied, reader);
        self.halt_on_error(restored)?;
        self.waiting.skip_all();
        Ok(())
    }
}

/// Builds a log command from a request ID and a payload.
pub(crate) fn command(request_id: u128, payload: &[u8]) -> Bytes {
    let mut command = Vec::with_capacity(REQUEST_ID_BYTES + payload.len());
    command.extend_from_slice(&request_id.to_be_bytes());
    command.extend_from_slice(payload);
    command.into()
}

/// Returns a command's request ID, or 0 if the command is too short. Applying such a command fails.
pub(crate) fn request_id(command: &[u8]) -> u128 {
    command.first_chunk::<REQUEST_ID_BYTES>().map_or(0, |bytes| u128::from_be_bytes(*bytes))
}
