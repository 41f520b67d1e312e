//! How commands get into the leader's log: in rounds. What comes while one round is replicated is the next one.
//!
//! A round costs each member a sync, some messages and a dozen woken threads, however few commands it has. Left to itself Raft begins
//! one for whatever has come, and under load spends most of its time on them. A command that comes alone waits for nothing.

use crate::core::{Core, Submission};
use crate::state_machine::request_id;
use barque_buggify::buggify;
use barque_storage::Payload;
use barque_storage::types::{Fate, LeaderId, TypeConfig};
use bytes::Bytes;
use openraft::errors::ClientWriteError;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot::{self, error::TryRecvError};

/// A round waits no longer for the one before it: where disks are slow or members far apart, several are under way.
const WAIT_MAX: Duration = Duration::from_millis(10);

/// What openraft answers about an entry.
type Written = openraft::raft::ClientWriteResult<TypeConfig>;

impl Core {
    /// Appends a command, if this node leads under exactly this leadership. Answers once it is in the log. It has its place in a round
    /// when this returns, whether the answer is waited for or not.
    pub(crate) fn submit(
        self: &Arc<Self>,
        command: Bytes,
        expected: LeaderId,
    ) -> impl Future<Output = Submission> {
        let append = || self.calls.spawn_brief("appends", append_all(Arc::clone(self)));
        let answer = self.appends.add((expected, command), append);
        async { answer.await.unwrap_or(Submission::Unknown) }
    }

    /// The same for commands that another node forwarded, but for those that were sent before.
    pub(crate) async fn submit_forwarded(
        self: &Arc<Self>,
        commands: Vec<Bytes>,
        expected: LeaderId,
    ) -> Submission {
        if buggify!(DeniesLeading) {
            return Submission::Refused(None);
        }
        let (mut submitted, mut all, now) = (Vec::with_capacity(commands.len()), None, Instant::now());
        for command in commands {
            let request_id = request_id(&command);
            let is_new = self.forwarded.lock().take(expected, request_id, now);
            match is_new {
                Some(true) => submitted.push((request_id, self.submit(command, expected))),
                None if submitted.is_empty() && all.is_none() => return Submission::Refused(None),
                Some(false) | None => all = Some(Submission::Unknown),
            }
        }
        for (request_id, submission) in submitted {
            let submission = submission.await;
            if let Submission::Refused(_) = submission {
                self.forwarded.lock().give_back(expected, request_id);
            }
            let is_like_others = all.is_none_or(|all| all == submission);
            all = Some(if is_like_others { submission } else { Submission::Unknown });
        }
        all.filter(|_| !buggify!(UnsureWhatItTook)).unwrap_or(Submission::Unknown)
    }

    /// Hands a command to this node's Raft, which answers through the receiver once it is applied, or will not be.
    async fn write(&self, command: Bytes, expected: LeaderId) -> oneshot::Receiver<Written> {
        let (responder, fate) = Fate::channel();
        // A Raft that has ended drops the responder, and the receiver says so.
        let _ = self.raft.write(Payload(command)).with_leader(expected).responder(responder).await;
        fate
    }
}

/// Appends what gathers, until nothing more does.
async fn append_all(core: Arc<Core>) {
    while let Some(round) = core.appends.next() {
        let mut fates = Vec::with_capacity(round.len());
        for ((expected, command), waiting) in round {
            fates.push((core.write(command, expected).await, waiting));
        }
        // Raft does one thing after the other: when it has answered this, it has taken or refused what came before.
        let has_seen_all = core.raft.with_raft_state(|_| ()).await.is_ok();
        let mut last = None;
        for (mut fate, waiting) in fates {
            let submission = match fate.try_recv() {
                Ok(fate) => settled(&fate),
                Err(TryRecvError::Empty) if has_seen_all => {
                    last = Some(fate);
                    Submission::Taken
                }
                Err(TryRecvError::Empty | TryRecvError::Closed) => Submission::Unknown,
            };
            // Who asked may have gone away.
            let _ = waiting.send(submission);
        }
        if let Some(applied) = last {
            let _ = tokio::time::timeout(WAIT_MAX, applied).await;
        }
    }
}

fn settled(fate: &Written) -> Submission {
    match fate {
        Ok(_) => Submission::Taken,
        Err(ClientWriteError::ForwardToLeader(forward)) => Submission::Refused(forward.leader_id),
        Err(
            ClientWriteError::LogEntryDiscarded(_)
            | ClientWriteError::ChangeMembershipError(_)
            | ClientWriteError::PreconditionFailed(_),
        ) => Submission::Unknown,
    }
}
