//! Appends commands to the leader's log in rounds. Commands that arrive while one round is replicating form
//! the next round.
//!
//! Regardless of its size, a round costs each member an fsync, several messages and about a dozen thread
//! wakeups. Without batching, Raft starts a round for whatever has arrived and spends most of its time on
//! this overhead under load. A lone command is appended immediately.

use crate::core::{Core, Submission};
use crate::state_machine::request_id;
use barque_buggify::buggify;
use barque_storage::Payload;
use barque_storage::types::{LeaderId, QuietResponder, TypeConfig};
use bytes::Bytes;
use openraft::errors::ClientWriteError;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot::{self, error::TryRecvError};

/// Maximum time that a round waits for the previous one. With slow disks or distant members, several rounds
/// are in flight.
const ROUND_WAIT_MAX: Duration = Duration::from_millis(10);

/// openraft's result for a written entry.
type WriteResult = openraft::raft::ClientWriteResult<TypeConfig>;

impl Core {
    /// Appends a command if this node is the leader under exactly `expected`. The future resolves once the
    /// command is in the log. The command is queued before this function returns, whether or not the future
    /// is polled.
    pub(crate) fn submit(
        self: &Arc<Self>,
        command: Bytes,
        expected: LeaderId,
    ) -> impl Future<Output = Submission> {
        let append = || self.calls.spawn_detached("appends", append_all(Arc::clone(self)));
        let response = self.appends.add((expected, command), append);
        async { response.await.unwrap_or(Submission::Unknown) }
    }

    /// Appends commands forwarded by another node, skipping duplicates.
    pub(crate) async fn submit_forwarded(
        self: &Arc<Self>,
        commands: Vec<Bytes>,
        expected: LeaderId,
    ) -> Submission {
        if buggify!(DeniesLeadership) {
            return Submission::Rejected(None);
        }
        let mut submitted = Vec::with_capacity(commands.len());
        let mut combined = None;
        let now = Instant::now();
        for command in commands {
            let request_id = request_id(&command);
            let is_new = self.forwarded.lock().insert(expected, request_id, now);
            match is_new {
                Some(true) => submitted.push((request_id, self.submit(command, expected))),
                None if submitted.is_empty() && combined.is_none() => return Submission::Rejected(None),
                Some(false) | None => combined = Some(Submission::Unknown),
            }
        }
        for (request_id, submission) in submitted {
            let submission = submission.await;
            if let Submission::Rejected(_) = submission {
                self.forwarded.lock().remove(expected, request_id);
            }
            let matches_others = combined.is_none_or(|combined| combined == submission);
            combined = Some(if matches_others { submission } else { Submission::Unknown });
        }
        combined.filter(|_| !buggify!(ReportsUnknownOutcome)).unwrap_or(Submission::Unknown)
    }

    /// Passes a command to the local Raft node. The receiver resolves when the command is applied or has
    /// failed.
    async fn write(&self, command: Bytes, expected: LeaderId) -> oneshot::Receiver<WriteResult> {
        let (responder, outcome) = QuietResponder::channel();
        // If Raft has shut down it drops the responder, which the receiver reports.
        let _ = self.raft.write(Payload(command)).with_leader(expected).responder(responder).await;
        outcome
    }
}

/// Appends rounds until the queue is empty.
async fn append_all(core: Arc<Core>) {
    while let Some(round) = core.appends.next() {
        let mut outcomes = Vec::with_capacity(round.len());
        for ((expected, command), reply) in round {
            outcomes.push((core.write(command, expected).await, reply));
        }
        // Raft processes messages in order, so once it responds to this one it has accepted or rejected every
        // earlier write.
        let is_processed = core.raft.with_raft_state(|_| ()).await.is_ok();
        let mut last = None;
        for (mut outcome, reply) in outcomes {
            let submission = match outcome.try_recv() {
                Ok(outcome) => to_submission(&outcome),
                Err(TryRecvError::Empty) if is_processed => {
                    last = Some(outcome);
                    Submission::Accepted
                }
                Err(TryRecvError::Empty | TryRecvError::Closed) => Submission::Unknown,
            };
            // The caller may have been dropped.
            let _ = reply.send(submission);
        }
        if let Some(applied) = last {
            let _ = tokio::time::timeout(ROUND_WAIT_MAX, applied).await;
        }
    }
}

fn to_submission(outcome: &WriteResult) -> Submission {
    match outcome {
        Ok(_) => Submission::Accepted,
        Err(ClientWriteError::ForwardToLeader(forward)) => Submission::Rejected(forward.leader_id),
        Err(
            ClientWriteError::LogEntryDiscarded(_)
            | ClientWriteError::ChangeMembershipError(_)
            | ClientWriteError::PreconditionFailed(_),
        ) => Submission::Unknown,
    }
}
