//! What is replicated, as its author writes it, and as storage drives it.

use crate::supervisor::publish_halt;
use crate::waiting::{Applied, Waiting};
use barque_storage::{Encode, Halt, LogId, Machine};
use bytes::Bytes;
use std::io::Read;
use std::sync::Arc;
use tokio::sync::watch;

/// Bytes of the request id that lead each command in the log.
pub(crate) const REQUEST_ID_BYTES: usize = 16;

/// A replicated state machine. It lives on one thread, which alone calls it, so it needs no lock; what others shall
/// see of it, it publishes itself.
pub trait StateMachine: Send + 'static {
    /// What a proposer gets back. Never encoded, never sent: each node computes it for its own callers.
    type Outcome: Send + 'static;

    /// Applies one committed payload. `index` grows; it may skip numbers, which belong to consensus itself. An error
    /// (an unknown command, a broken invariant) is final: the node halts loudly.
    fn apply(&mut self, index: u64, term: u64, payload: &[u8]) -> Result<Self::Outcome, Halt>;

    /// Called after each applied batch, and after a restore, with the last applied index: the moment to publish and to
    /// wake watchers. The outcomes of the batch are handed out after it returns, so that whoever learns an outcome
    /// finds it in what is published.
    fn batch_applied(&mut self, index: u64) {
        let _ = index;
    }

    /// Captures the state, cheaply; the returned closure encodes it on another thread while apply goes on.
    fn capture(&self) -> Encode;

    /// Replaces the whole state by a captured one. `last_applied` is the index at which it was captured.
    fn restore(&mut self, last_applied: u64, reader: &mut dyn Read) -> Result<(), Halt>;
}

/// Lets storage drive a [`StateMachine`], and answers those who wait.
pub(crate) struct Applier<S: StateMachine> {
    pub(crate) state_machine: S,
    pub(crate) waiting: Arc<Waiting<S::Outcome>>,
    pub(crate) applied: Applied,
    pub(crate) halt: watch::Sender<Option<Halt>>,
    /// Outcomes of the present batch: request id, index, outcome.
    pub(crate) outcomes: Vec<(u128, u64, S::Outcome)>,
}

impl<S: StateMachine> Applier<S> {
    fn apply_command(&mut self, log_id: &LogId, command: &Bytes) -> Result<(), Halt> {
        let Some((request_id, payload)) = command.split_first_chunk::<REQUEST_ID_BYTES>() else {
            return Err(Halt::new(format!("entry {log_id} is too short to be a command")));
        };
        let outcome = self.state_machine.apply(log_id.index, log_id.leader_id.term, payload)?;
        self.outcomes.push((u128::from_be_bytes(*request_id), log_id.index, outcome));
        Ok(())
    }

    fn noting<T>(&self, result: Result<T, Halt>) -> Result<T, Halt> {
        if let Err(halt) = &result {
            publish_halt(&self.halt, halt.clone());
        }
        result
    }
}

impl<S: StateMachine> Machine for Applier<S> {
    fn apply(&mut self, log_id: &LogId, payload: &Bytes) -> Result<(), Halt> {
        let applied = self.apply_command(log_id, payload);
        self.noting(applied)
    }

    fn batch_applied(&mut self, last: &LogId) {
        self.state_machine.batch_applied(last.index);
        for (request_id, index, outcome) in self.outcomes.drain(..) {
            self.waiting.resolve(request_id, index, outcome);
        }
        self.applied.reach(*last);
    }

    fn capture(&self) -> Encode {
        self.state_machine.capture()
    }

    fn restore(&mut self, last_applied: u64, reader: &mut dyn Read) -> Result<(), Halt> {
        let restored = self.state_machine.restore(last_applied, reader);
        self.noting(restored)?;
        self.waiting.skip_all();
        Ok(())
    }
}

/// A command as it stands in the log.
pub(crate) fn command(request_id: u128, payload: &[u8]) -> Bytes {
    let mut command = Vec::with_capacity(REQUEST_ID_BYTES + payload.len());
    command.extend_from_slice(&request_id.to_be_bytes());
    command.extend_from_slice(payload);
    command.into()
}

/// The request id of a command; 0 for one too short to have any, which no state machine will accept.
pub(crate) fn request_id(command: &[u8]) -> u128 {
    command.first_chunk::<REQUEST_ID_BYTES>().map_or(0, |bytes| u128::from_be_bytes(*bytes))
}
