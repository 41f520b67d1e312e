//! Runs imports from upstream registries. Concurrent requests for the same content share one import, which continues
//! if they disconnect, so that a client with a short timeout succeeds when it retries.

use futures::future::BoxFuture;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

use super::failure::Failure;

/// Maximum number of imports that are running or queued.
const PENDING_MAX: usize = 512;

type Import = BoxFuture<'static, Result<(), Failure>>;
type Outcome = watch::Receiver<Option<Result<(), Failure>>>;

/// A pool of imports, which are aborted when it is dropped.
pub(super) struct Imports {
    running: Arc<Semaphore>,
    pending: Mutex<(HashMap<String, Outcome>, JoinSet<()>)>,
}

impl Imports {
    pub(super) fn new(running_max: usize) -> Self {
        Self { running: Arc::new(Semaphore::new(running_max)), pending: Mutex::default() }
    }

    /// Waits for the pending import of `key`, or else for `import`.
    pub(super) async fn join(&self, key: String, import: Import) -> Result<(), Failure> {
        let mut outcome = self.subscribe(key, import)?;
        let finished = outcome.wait_for(Option::is_some).await.ok().and_then(|outcome| outcome.clone());
        finished.unwrap_or_else(|| Err(Failure::overloaded()))
    }

    fn subscribe(&self, key: String, import: Import) -> Result<Outcome, Failure> {
        let (outcomes, tasks) = &mut *self.pending.lock();
        while tasks.try_join_next().is_some() {}
        outcomes.retain(|_, outcome| outcome.has_changed().is_ok() && outcome.borrow().is_none());
        if let Some(outcome) = outcomes.get(&key) {
            return Ok(outcome.clone());
        }
        if outcomes.len() >= PENDING_MAX {
            return Err(Failure::overloaded());
        }
        let (sender, outcome) = watch::channel(None);
        let running = Arc::clone(&self.running);
        tasks.spawn(async move {
            let _permit = running.acquire().await;
            sender.send_replace(Some(import.await));
        });
        outcomes.insert(key, outcome.clone());
        Ok(outcome)
    }
}
