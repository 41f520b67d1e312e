//! Pending proposals, and the apply progress of the local state machine.
//!
//! Proposals are keyed by request ID and resolved when this node applies them, whether it is the leader or a
//! follower, so an outcome never has to be encoded.

use barque_storage::LogId;
use barque_storage::types::LeaderId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot, watch};

/// How the apply thread resolved a proposal.
pub(crate) enum Resolved<O> {
    /// Applied at this index.
    ProgressSender { index: u64, outcome: O },
    /// A snapshot replaced the state. If it contains the entry, the outcome is lost.
    Skipped,
}

/// The pending proposals of a node.
pub(crate) struct PendingProposals<O> {
    senders: Mutex<BTreeMap<u128, oneshot::Sender<Resolved<O>>>>,
    slots: Arc<Semaphore>,
}

/// One pending proposal. Dropping it releases its slot.
pub(crate) struct PendingProposal<O> {
    pending: Arc<PendingProposals<O>>,
    request_id: u128,
    pub(crate) resolved: oneshot::Receiver<Resolved<O>>,
    _permit: OwnedSemaphorePermit,
}

impl<O> PendingProposals<O> {
    pub(crate) fn new(slots: usize) -> Self {
        Self { senders: Mutex::default(), slots: Arc::new(Semaphore::new(slots)) }
    }

    /// Registers a proposal, waiting for a free slot.
    pub(crate) async fn register(self: &Arc<Self>) -> Option<PendingProposal<O>> {
        let permit = Arc::clone(&self.slots).acquire_owned().await.ok()?;
        let request_id = rand::random();
        let (sender, resolved) = oneshot::channel();
        self.senders.lock().insert(request_id, sender);
        Some(PendingProposal { pending: Arc::clone(self), request_id, resolved, _permit: permit })
    }

    /// Delivers the outcome of a request, if it was proposed on this node.
    pub(crate) fn resolve(&self, request_id: u128, index: u64, outcome: O) {
        if let Some(sender) = self.senders.lock().remove(&request_id) {
            // The proposer may have been dropped.
            let _ = sender.send(Resolved::ProgressSender { index, outcome });
        }
    }

    /// Notifies all pending proposals that their outcome can no longer be determined.
    pub(crate) fn skip_all(&self) {
        for (_, sender) in std::mem::take(&mut *self.senders.lock()) {
            let _ = sender.send(Resolved::Skipped);
        }
    }
}

impl<O> PendingProposal<O> {
    pub(crate) fn request_id(&self) -> u128 {
        self.request_id
    }
}

impl<O> Drop for PendingProposal<O> {
    fn drop(&mut self) {
        self.pending.senders.lock().remove(&self.request_id);
    }
}

/// The apply progress of the local state machine.
#[derive(Clone)]
pub(crate) struct Progress {
    applied: watch::Receiver<Option<LogId>>,
    /// The leader of the last applied entry. This is a separate channel because every pending proposal
    /// watches it, and thousands would otherwise wake for each entry.
    leadership: watch::Receiver<Option<LeaderId>>,
}

/// The sending half of [`Progress`].
pub(crate) struct ProgressSender {
    last: watch::Sender<Option<LogId>>,
    leadership: watch::Sender<Option<LeaderId>>,
}

impl ProgressSender {
    /// Publishes that all entries up to `last` are applied.
    pub(crate) fn advance(&self, last: LogId) {
        self.last.send_replace(Some(last));
        self.leadership
            .send_if_modified(|leadership| leadership.replace(last.leader_id) != Some(last.leader_id));
    }
}

impl Progress {
    pub(crate) fn channel() -> (ProgressSender, Self) {
        let (last, applied) = watch::channel(None);
        let (sender, leadership) = watch::channel(None);
        (ProgressSender { last, leadership: sender }, Self { applied, leadership })
    }

    /// Waits until the entry at `index` is applied. Never returns if the state machine has stopped.
    pub(crate) async fn wait_for_index(&self, index: u64) {
        wait_until(&self.applied, |applied| applied.index >= index).await;
    }

    /// Waits until an entry of a later leader is applied, after which no entry of `leadership` can be.
    pub(crate) async fn wait_for_later_leader(&self, leadership: LeaderId) {
        wait_until(&self.leadership, |applied| *applied > leadership).await;
    }
}

async fn wait_until<T>(watched: &watch::Receiver<Option<T>>, condition: impl Fn(&T) -> bool) {
    let reached = watched.clone().wait_for(|value| value.as_ref().is_some_and(&condition)).await.is_ok();
    if !reached {
        std::future::pending::<()>().await;
    }
}
