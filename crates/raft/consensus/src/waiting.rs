//! Those who wait for an outcome, and how far the local state machine is.
//!
//! Waiters are keyed by request id and resolved by the apply of this node, on the leader as on a follower, so that an
//! outcome is never encoded.

use barque_storage::LogId;
use barque_storage::types::LeaderId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot, watch};

/// What the apply thread answers.
pub(crate) enum Resolved<O> {
    /// Applied at this index.
    Applied { index: u64, outcome: O },
    /// A snapshot replaced the state: if the entry is in it, its outcome is gone.
    Skipped,
}

/// The waiters of a node.
pub(crate) struct Waiting<O> {
    senders: Mutex<BTreeMap<u128, oneshot::Sender<Resolved<O>>>>,
    places: Arc<Semaphore>,
}

/// One waiter. Dropping it gives its place back.
pub(crate) struct Waiter<O> {
    waiting: Arc<Waiting<O>>,
    request_id: u128,
    pub(crate) resolved: oneshot::Receiver<Resolved<O>>,
    _place: OwnedSemaphorePermit,
}

impl<O> Waiting<O> {
    pub(crate) fn new(places: usize) -> Self {
        Self { senders: Mutex::default(), places: Arc::new(Semaphore::new(places)) }
    }

    /// Takes a place, when there is one.
    pub(crate) async fn register(self: &Arc<Self>) -> Option<Waiter<O>> {
        let place = Arc::clone(&self.places).acquire_owned().await.ok()?;
        let request_id = rand::random();
        let (sender, resolved) = oneshot::channel();
        self.senders.lock().insert(request_id, sender);
        Some(Waiter { waiting: Arc::clone(self), request_id, resolved, _place: place })
    }

    /// Answers the one who waits for this request, if it is on this node.
    pub(crate) fn resolve(&self, request_id: u128, index: u64, outcome: O) {
        if let Some(sender) = self.senders.lock().remove(&request_id) {
            // Who asked may have gone away.
            let _ = sender.send(Resolved::Applied { index, outcome });
        }
    }

    /// Tells all that their outcome cannot be learned any more.
    pub(crate) fn skip_all(&self) {
        for (_, sender) in std::mem::take(&mut *self.senders.lock()) {
            let _ = sender.send(Resolved::Skipped);
        }
    }
}

impl<O> Waiter<O> {
    pub(crate) fn request_id(&self) -> u128 {
        self.request_id
    }
}

impl<O> Drop for Waiter<O> {
    fn drop(&mut self) {
        self.waiting.senders.lock().remove(&self.request_id);
    }
}

/// How far the local state machine is.
#[derive(Clone)]
pub(crate) struct Progress {
    applied: watch::Receiver<Option<LogId>>,
    /// That of the last entry. Apart, because each proposal under way waits for its end: thousands would wake for each entry.
    leadership: watch::Receiver<Option<LeaderId>>,
}

/// The state machine's end of [`Progress`].
pub(crate) struct Applied {
    last: watch::Sender<Option<LogId>>,
    leadership: watch::Sender<Option<LeaderId>>,
}

impl Applied {
    /// This entry is applied, and all before it.
    pub(crate) fn reach(&self, last: LogId) {
        self.last.send_replace(Some(last));
        self.leadership
            .send_if_modified(|leadership| leadership.replace(last.leader_id) != Some(last.leader_id));
    }
}

impl Progress {
    pub(crate) fn channel() -> (Applied, Self) {
        let (last, applied) = watch::channel(None);
        let (sender, leadership) = watch::channel(None);
        (Applied { last, leadership: sender }, Self { applied, leadership })
    }

    /// Waits until the entry at `index` is applied. Never returns if the state machine has ended.
    pub(crate) async fn reaches(&self, index: u64) {
        until(&self.applied, |applied| applied.index >= index).await;
    }

    /// Waits until an entry of a later leadership is applied: then no entry of this one will be any more.
    pub(crate) async fn passes(&self, leadership: LeaderId) {
        until(&self.leadership, |applied| *applied > leadership).await;
    }
}

async fn until<T>(watched: &watch::Receiver<Option<T>>, condition: impl Fn(&T) -> bool) {
    let reached = watched.clone().wait_for(|value| value.as_ref().is_some_and(&condition)).await.is_ok();
    if !reached {
        std::future::pending::<()>().await;
    }
}
