//! Proposals: sent from any node to the leader, and resolved by the local state machine.

use crate::config::PAYLOAD_BYTES_MAX;
use crate::core::{Core, Submission};
use crate::error::ProposeError;
use crate::forwarded::DEDUPLICATION_WINDOW;
use crate::leadership::LeaderToken;
use crate::node::Consensus;
use crate::pending::{PendingProposal, Resolved};
use crate::state_machine::{StateMachine, command};
use crate::transport::{Lane, never_sent};
use barque_buggify::buggify;
use barque_proto::raft::v1 as proto;
use barque_proto::raft::v1::propose_response::Result as Reply;
use barque_storage::types::LeaderId;
use barque_storage::wire;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Request, Status};

/// Maximum size of a forwarded batch, unless a single command is larger.
const BATCH_BYTES_MAX: usize = 2 << 20;

/// A proposal that has been applied on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposed<O> {
    /// The entry's log index.
    pub index: u64,
    /// The outcome computed by the local state machine.
    pub outcome: O,
}

impl<S: StateMachine> Consensus<S> {
    /// Proposes a payload on any node and waits until **this** node has applied it.
    ///
    /// A proposal lost by a leader is retried once the log proves that the earlier attempt can never be
    /// applied, so a payload is applied at most once per call. `deadline` is capped at one minute.
    ///
    /// # Errors
    ///
    /// [`ProposeError::NoLeader`], [`ProposeError::Busy`] and [`ProposeError::TooLarge`] mean that nothing
    /// was proposed. [`ProposeError::OutcomeUnknown`] means that the deadline passed after the payload was
    /// proposed.
    pub async fn propose(
        &self,
        payload: Bytes,
        deadline: Duration,
    ) -> Result<Proposed<S::Outcome>, ProposeError> {
        self.propose_in(None, payload, deadline).await
    }

    /// Like [`Consensus::propose`], but only this node, in the token's term, may append the payload. This
    /// keeps a deposed leader's decisions from being applied alongside its successor's.
    ///
    /// # Errors
    ///
    /// Same as [`Consensus::propose`]. Also returns [`ProposeError::NoLeader`] if this node is no longer the
    /// leader in that term.
    pub async fn propose_under(
        &self,
        token: &LeaderToken,
        payload: Bytes,
        deadline: Duration,
    ) -> Result<Proposed<S::Outcome>, ProposeError> {
        self.propose_in(Some(token.term), payload, deadline).await
    }

    async fn propose_in(
        &self,
        term: Option<u64>,
        payload: Bytes,
        deadline: Duration,
    ) -> Result<Proposed<S::Outcome>, ProposeError> {
        let size_bytes = payload.len();
        if size_bytes > PAYLOAD_BYTES_MAX {
            return Err(ProposeError::TooLarge { size_bytes, limit_bytes: PAYLOAD_BYTES_MAX });
        }
        let expires_at = Instant::now() + deadline.min(DEDUPLICATION_WINDOW);
        let waiter = tokio::time::timeout_at(expires_at, self.waiting.register()).await.ok().flatten();
        let mut waiter = waiter.ok_or(ProposeError::Busy)?;
        let command = command(waiter.request_id(), &payload);
        let mut proposed = false;
        let leader = term.map(|term| LeaderId { term, node_id: self.core.node_id });
        let retries =
            propose_with_retries(&self.core, &mut waiter, (command, leader), expires_at, &mut proposed);
        let result = tokio::select! {
            biased;
            halt = self.core.until_halted() => return Err(ProposeError::Halted(halt)),
            result = tokio::time::timeout_at(expires_at, retries) => result,
        };
        match result {
            Ok(Some(Resolved::ProgressSender { index, outcome })) => Ok(Proposed { index, outcome }),
            Ok(Some(Resolved::Skipped)) => Err(ProposeError::OutcomeUnknown),
            Ok(None) => Err(ProposeError::NoLeader),
            Err(_elapsed) if proposed => Err(ProposeError::OutcomeUnknown),
            Err(_elapsed) => Err(ProposeError::NoLeader),
        }
    }
}

/// Retries until the command is resolved. `proposed` is true while an attempt may have left an entry in some
/// log. Returns `None` if the command is restricted to one leader and that leader was deposed without
/// appending it.
async fn propose_with_retries<O>(
    core: &Arc<Core>,
    waiter: &mut PendingProposal<O>,
    (command, required_leader): (Bytes, Option<LeaderId>),
    expires_at: Instant,
    proposed: &mut bool,
) -> Option<Resolved<O>> {
    // The leadership under which the command may be in a log. Until that is settled, it is proposed under no
    // other.
    let mut unsettled: Option<LeaderId> = None;
    loop {
        let known = match unsettled {
            Some(leader) => Some(leader),
            None => core.established_leader(expires_at).await,
        };
        let Some(leader) = known else {
            core.retry_backoff(expires_at).await;
            continue;
        };
        if required_leader.is_some_and(|required_leader| required_leader != leader) {
            return None;
        }
        *proposed = true;
        let submission = tokio::select! {
            biased;
            resolved = &mut waiter.resolved => return Some(resolved.unwrap_or(Resolved::Skipped)),
            submission = submit(core, leader, command.clone()) => submission,
        };
        // A rejection is conclusive only if no earlier attempt may still be in flight.
        if let (Submission::Rejected(_), None) = (&submission, unsettled) {
            *proposed = false;
            core.retry_backoff(expires_at).await;
            continue;
        }
        let is_lost = leader.node_id != core.node_id && submission != Submission::Accepted;
        tokio::select! {
            biased;
            resolved = &mut waiter.resolved => return Some(resolved.unwrap_or(Resolved::Skipped)),
            // An entry of a later leader was applied without this one before it, so this one can never be
            // applied.
            () = core.progress.wait_for_later_leader(leader) => match waiter.resolved.try_recv() {
                Ok(resolved) => return Some(resolved),
                Err(_) => {
                    *proposed = false;
                    unsettled = None;
                }
            },
            // The leader deduplicates requests, so a retry is safe.
            () = resend_backoff(), if is_lost => unsettled = Some(leader),
        }
    }
}

async fn resend_backoff() {
    tokio::time::sleep(Duration::from_millis(rand::random_range(100..200))).await;
}

async fn submit(core: &Arc<Core>, leader: LeaderId, command: Bytes) -> Submission {
    if leader.node_id == core.node_id {
        return core.submit(command, leader).await;
    }
    let forward = || core.calls.spawn_detached("forwards proposals", forward_all(Arc::clone(core)));
    core.proposals.add((leader, command), forward).await.unwrap_or(Submission::Unknown)
}

/// Forwards queued proposals to the leader until the queue is empty. This runs in its own task because a
/// proposal is often applied locally before the leader responds, and the server closes a connection with many
/// cancelled calls.
async fn forward_all(core: Arc<Core>) {
    while let Some(mut batch) = core.proposals.next() {
        let Some(((leader, _), _)) = batch.first() else { continue };
        let leader = *leader;
        let mut bytes = 0;
        let end = batch.iter().position(|((expected, command), _)| {
            bytes += command.len();
            *expected != leader || bytes > BATCH_BYTES_MAX || buggify!(ForwardsOne)
        });
        core.proposals.requeue(batch.split_off(end.unwrap_or(batch.len()).max(1)));
        let (commands, reply): (Vec<_>, Vec<_>) =
            batch.into_iter().map(|((_, command), reply)| (command, reply)).unzip();
        let submission = submission_of(forward(&core, leader, commands).await);
        for reply in reply {
            // The caller has often received its outcome already and dropped the receiver.
            let _ = reply.send(submission);
        }
    }
}

/// Maps the leader's response to the submission result of all commands in the batch.
fn submission_of(response: Result<Option<Reply>, Status>) -> Submission {
    match response {
        Ok(Some(Reply::Appended(proto::Empty {}))) => Submission::Accepted,
        Ok(Some(Reply::NotLeader(other))) => Submission::Rejected(other.leader_id),
        Ok(Some(Reply::Unknown(proto::Empty {})) | None) => Submission::Unknown,
        Err(status) if never_sent(&status) => Submission::Rejected(None),
        Err(status) => {
            tracing::debug!(%status, "forwarded proposals have an unknown outcome");
            Submission::Unknown
        }
    }
}

/// Sends commands to the leader in one call.
async fn forward(core: &Core, leader: LeaderId, commands: Vec<Bytes>) -> Result<Option<Reply>, Status> {
    let not_leader = Ok(Some(Reply::NotLeader(proto::NotLeader { leader_id: None })));
    let Some(node) = core.member(leader.node_id) else { return not_leader };
    let Ok(mut client) = core.peers.client(leader.node_id, &node.raft_addr, Lane::Forward) else {
        return not_leader;
    };
    let expected = Some(wire::leadership(&leader));
    let mut request = Request::new(proto::ProposeRequest { commands, expected });
    request.set_timeout(if buggify!(ForwardTimesOut) {
        Duration::from_millis(1)
    } else {
        core.timing.call_timeout()
    });
    match core.while_leader_is(leader, client.propose(request)).await {
        Some(response) => Ok(response?.into_inner().result),
        None => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn possibly_delivered_batch_is_unknown() {
        let lost = Status::deadline_exceeded("timed out");
        assert_eq!(submission_of(Err(lost)), Submission::Unknown);
        assert_eq!(submission_of(Ok(None)), Submission::Unknown);
    }
}
