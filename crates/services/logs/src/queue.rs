//! Passes stored events to a worker.

use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::Notify;

use crate::append::Appended;

const CAPACITY_BYTES: usize = 32 << 20;

#[derive(Default)]
pub(crate) struct Queue {
    /// The batches and their size.
    state: Mutex<(VecDeque<Arc<Appended>>, usize)>,
    added: Notify,
}

impl Queue {
    /// The caller of [`Queue::push`] checks this first, so concurrent callers can exceed the capacity by their batches.
    pub(crate) fn is_full(&self) -> bool {
        self.state.lock().1 >= CAPACITY_BYTES
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.state.lock().0.is_empty()
    }

    pub(crate) fn push(&self, batch: Arc<Appended>) {
        let (batches, size_bytes) = &mut *self.state.lock();
        *size_bytes += batch.size_bytes();
        batches.push_back(batch);
        self.added.notify_one();
    }

    pub(crate) async fn wait(&self) {
        while self.is_empty() {
            self.added.notified().await;
        }
    }

    /// Removes the oldest batches until their size reaches `bytes_max`.
    pub(crate) fn take(&self, bytes_max: usize) -> Vec<Arc<Appended>> {
        let (batches, size_bytes) = &mut *self.state.lock();
        let mut taken = Vec::new();
        let rest_bytes = size_bytes.saturating_sub(bytes_max);
        while *size_bytes > rest_bytes
            && let Some(batch) = batches.pop_front()
        {
            *size_bytes -= batch.size_bytes();
            taken.push(batch);
        }
        taken
    }
}
