//! Proposals: from any node to the leader, and back through the local state machine.

use crate::config::PAYLOAD_BYTES_MAX;
use crate::core::{Core, Submission};
use crate::error::ProposeError;
use crate::forwarded::REMEMBERED;
use crate::leadership::LeaderToken;
use crate::node::Consensus;
use crate::state_machine::{StateMachine, command};
use crate::transport::{Lane, never_sent};
use crate::waiting::{Resolved, Waiter};
use barque_buggify::buggify;
use barque_proto::raft::v1 as proto;
use barque_proto::raft::v1::propose_response::Result as Answer;
use barque_storage::types::LeaderId;
use barque_storage::wire;
use bytes::Bytes;
use std::iter;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Request, Status};

/// One call carries no more, unless one command has more.
const BATCH_BYTES_MAX: usize = 2 << 20;

/// A proposal that was applied on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposed<O> {
    /// Its index in the log.
    pub index: u64,
    /// What the state machine of this node said.
    pub outcome: O,
}

impl<S: StateMachine> Consensus<S> {
    /// Proposes a payload, on any node, and waits until **this** node has applied it.
    ///
    /// A proposal that a leader lost is made again, as long as the log proves that the first one can never be applied:
    /// a payload is applied at most once per call. A deadline beyond a minute counts as a minute.
    ///
    /// # Errors
    /// [`ProposeError::NoLeader`], [`ProposeError::Busy`] and [`ProposeError::TooLarge`]: nothing was proposed.
    /// [`ProposeError::OutcomeUnknown`] at the deadline, if it was.
    pub async fn propose(
        &self,
        payload: Bytes,
        deadline: Duration,
    ) -> Result<Proposed<S::Outcome>, ProposeError> {
        self.propose_in(None, payload, deadline).await
    }

    /// As [`Consensus::propose`], but no other leader than this node in the token's term takes it: what a leader decides is
    /// not to be carried out beside what the next one decides.
    ///
    /// # Errors
    /// As [`Consensus::propose`]; [`ProposeError::NoLeader`] also when this node does not lead in that term any more.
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
        let until = Instant::now() + deadline.min(REMEMBERED);
        let waiter = tokio::time::timeout_at(until, self.waiting.register()).await.ok().flatten();
        let mut waiter = waiter.ok_or(ProposeError::Busy)?;
        let command = command(waiter.request_id(), &payload);
        let mut proposed = false;
        let leader = term.map(|term| LeaderId { term, node_id: self.core.node_id });
        let attempts = attempts(&self.core, &mut waiter, (command, leader), until, &mut proposed);
        let ended = tokio::select! {
            biased;
            halt = self.core.until_halted() => return Err(ProposeError::Halted(halt)),
            ended = tokio::time::timeout_at(until, attempts) => ended,
        };
        match ended {
            Ok(Some(Resolved::Applied { index, outcome })) => Ok(Proposed { index, outcome }),
            Ok(Some(Resolved::Skipped)) => Err(ProposeError::OutcomeUnknown),
            Ok(None) => Err(ProposeError::NoLeader),
            Err(_elapsed) if proposed => Err(ProposeError::OutcomeUnknown),
            Err(_elapsed) => Err(ProposeError::NoLeader),
        }
    }
}

/// Tries until the command is resolved. `proposed` is true while an attempt may have left an entry in some log. `None` if only
/// one leader may take the command, and it leads no more without having taken it.
async fn attempts<O>(
    core: &Arc<Core>,
    waiter: &mut Waiter<O>,
    (command, only): (Bytes, Option<LeaderId>),
    until: Instant,
    proposed: &mut bool,
) -> Option<Resolved<O>> {
    // Under this leadership the command may be in a log. Before that is settled it is proposed under no other.
    let mut unsettled: Option<LeaderId> = None;
    loop {
        let known = match unsettled {
            Some(leader) => Some(leader),
            None => core.established_leader(until).await,
        };
        let Some(leader) = known else {
            core.pause(until).await;
            continue;
        };
        if only.is_some_and(|only| only != leader) {
            return None;
        }
        *proposed = true;
        let submission = tokio::select! {
            biased;
            resolved = &mut waiter.resolved => return Some(resolved.unwrap_or(Resolved::Skipped)),
            submission = submit(core, leader, command.clone()) => submission,
        };
        // A refusal settles only an attempt that is alone: an earlier one may still be on its way.
        if let (Submission::Refused(_), None) = (&submission, unsettled) {
            *proposed = false;
            core.pause(until).await;
            continue;
        }
        let is_lost = leader.node_id != core.node_id && submission != Submission::Taken;
        tokio::select! {
            biased;
            resolved = &mut waiter.resolved => return Some(resolved.unwrap_or(Resolved::Skipped)),
            // An entry of a later leadership is applied, and ours was not before it: it never will be.
            () = core.progress.passes(leader) => match waiter.resolved.try_recv() {
                Ok(resolved) => return Some(resolved),
                Err(_) => {
                    *proposed = false;
                    unsettled = None;
                }
            },
            // The leader remembers what it took, so asking again is safe.
            () = pause_before_again(), if is_lost => unsettled = Some(leader),
        }
    }
}

async fn pause_before_again() {
    tokio::time::sleep(Duration::from_millis(rand::random_range(100..200))).await;
}

async fn submit(core: &Arc<Core>, leader: LeaderId, command: Bytes) -> Submission {
    if leader.node_id == core.node_id {
        return core.submit(command, leader).await;
    }
    let forward = || core.calls.spawn_brief("forwards proposals", forward_all(Arc::clone(core)));
    core.proposals.add((leader, command), forward).await.unwrap_or(Submission::Unknown)
}

/// Sends what gathers to the leader, until nothing more does. This is nobody's own call: a proposal is often applied here before the
/// leader's answer arrives, and a connection on which many calls are given up is closed by the other side.
async fn forward_all(core: Arc<Core>) {
    while let Some(mut batch) = core.proposals.next() {
        let Some(((leader, _), _)) = batch.first() else { continue };
        let (leader, mut bytes) = (*leader, 0);
        let end = batch.iter().position(|((expected, command), _)| {
            bytes += command.len();
            *expected != leader || bytes > BATCH_BYTES_MAX || buggify!(ForwardsOne)
        });
        core.proposals.put_back(batch.split_off(end.unwrap_or(batch.len()).max(1)));
        let (commands, waiting): (Vec<_>, Vec<_>) =
            batch.into_iter().map(|((_, command), waiting)| (command, waiting)).unzip();
        let (first, others) = fates(forward(&core, leader, commands).await);
        for (waiting, submission) in waiting.into_iter().zip(iter::once(first).chain(iter::repeat(others))) {
            // Who asked has mostly gone: the outcome has reached him.
            let _ = waiting.send(submission);
        }
    }
}

/// What became of the first of forwarded commands, and of each other.
fn fates(answer: Result<Option<Answer>, Status>) -> (Submission, Submission) {
    let all = match answer {
        Ok(Some(Answer::Taken(proto::Empty {}))) => Submission::Taken,
        // A master of an earlier release takes one at a time.
        Ok(Some(Answer::Committed(_))) => return (Submission::Taken, Submission::Refused(None)),
        Ok(Some(Answer::NotLeader(other))) => Submission::Refused(other.leader_id),
        Ok(Some(Answer::Unknown(proto::Empty {})) | None) => Submission::Unknown,
        Err(status) if never_sent(&status) => Submission::Refused(None),
        Err(status) => {
            tracing::debug!(%status, "lost sight of proposals");
            Submission::Unknown
        }
    };
    (all, all)
}

/// Sends commands to the leader in one call.
async fn forward(core: &Core, leader: LeaderId, commands: Vec<Bytes>) -> Result<Option<Answer>, Status> {
    let not_leader = Ok(Some(Answer::NotLeader(proto::NotLeader { leader_id: None })));
    let Some(node) = core.member(leader.node_id) else { return not_leader };
    let Ok(mut client) = core.peers.client(leader.node_id, &node.raft_addr, Lane::Forward) else {
        return not_leader;
    };
    let mut commands = commands.into_iter();
    let command = commands.next().unwrap_or_default();
    let expected = Some(wire::leadership(&leader));
    let mut request = Request::new(proto::ProposeRequest { command, expected, more: commands.collect() });
    request.set_timeout(if buggify!(GivesUpEarly) {
        Duration::from_millis(1)
    } else {
        core.timing.call_timeout()
    });
    match core.under(leader, client.propose(request)).await {
        Some(answered) => Ok(answered?.into_inner().result),
        None => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_of_an_earlier_release_has_taken_the_first_alone() {
        let committed = Answer::Committed(proto::LogId::default());
        assert_eq!(fates(Ok(Some(committed))), (Submission::Taken, Submission::Refused(None)));
        let taken = Answer::Taken(proto::Empty {});
        assert_eq!(fates(Ok(Some(taken))), (Submission::Taken, Submission::Taken));
    }

    #[test]
    fn what_may_have_arrived_is_not_taken_for_refused() {
        let lost = Status::deadline_exceeded("nobody answered");
        assert_eq!(fates(Err(lost)), (Submission::Unknown, Submission::Unknown));
        assert_eq!(fates(Ok(None)), (Submission::Unknown, Submission::Unknown));
    }
}
