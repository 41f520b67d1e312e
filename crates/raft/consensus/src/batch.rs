//! Coalesces concurrent requests into one RPC.

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// The response channel of one request. The receiver may have been dropped.
pub(crate) type ReplySender<A> = oneshot::Sender<A>;

/// A queue of requests with at most one batch in flight. Requests that arrive in the meantime form the next
/// batch, so the cost per request falls under load and no timer is needed.
///
/// **Invariant:** a request is never part of a batch that started before it was added.
pub(crate) struct Batcher<Q, A> {
    state: Mutex<State<Q, A>>,
}

struct State<Q, A> {
    queued: Vec<(Q, ReplySender<A>)>,
    /// Whether a task is draining the queue and will pick up new requests.
    is_draining: bool,
}

impl<Q, A> Default for Batcher<Q, A> {
    fn default() -> Self {
        Self { state: Mutex::new(State { queued: Vec::new(), is_draining: false }) }
    }
}

impl<Q, A> Batcher<Q, A> {
    /// Queues a request. If no task is draining the queue, calls `start_draining`, which must arrange for
    /// [`Batcher::next`] to be called until it returns `None`.
    pub(crate) fn add(&self, request: Q, start_draining: impl FnOnce()) -> oneshot::Receiver<A> {
        let (reply, response) = oneshot::channel();
        let is_first = {
            let mut state = self.state.lock();
            state.queued.push((request, reply));
            !std::mem::replace(&mut state.is_draining, true)
        };
        if is_first {
            start_draining();
        }
        response
    }

    /// Takes all queued requests as the next batch. After `None`, the draining task must stop.
    pub(crate) fn next(&self) -> Option<Vec<(Q, ReplySender<A>)>> {
        let mut state = self.state.lock();
        state.is_draining = !state.queued.is_empty();
        state.is_draining.then(|| std::mem::take(&mut state.queued))
    }

    /// Returns requests that did not fit in a batch to the front of the queue.
    pub(crate) fn requeue(&self, mut rest: Vec<(Q, ReplySender<A>)>) {
        let mut state = self.state.lock();
        rest.append(&mut state.queued);
        state.queued = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requests(batch: Option<Vec<(u32, ReplySender<u32>)>>) -> Vec<u32> {
        batch.into_iter().flatten().map(|(request, _)| request).collect()
    }

    #[test]
    fn coalesces_requests_that_arrive_during_batch() {
        let batcher = Batcher::<u32, u32>::default();
        let mut starts = 0;
        let _first = batcher.add(1, || starts += 1);
        assert_eq!(requests(batcher.next()), [1]);
        let _second = batcher.add(2, || starts += 1);
        let _third = batcher.add(3, || starts += 1);
        assert_eq!(
            requests(batcher.next()),
            [2, 3],
            "requests should join the next batch, not the one in flight"
        );
        assert!(batcher.next().is_none());
        assert_eq!(starts, 1);
        let _fourth = batcher.add(4, || starts += 1);
        assert_eq!(
            (starts, requests(batcher.next())),
            (2, vec![4]),
            "a request after the queue has drained should start a new drain"
        );
    }

    #[test]
    fn requeued_requests_come_first() {
        let batcher = Batcher::<u32, u32>::default();
        let _responses = [1, 2, 3].map(|request| batcher.add(request, || {}));
        let mut batch = batcher.next().unwrap();
        let rest = batch.split_off(1);
        let _later = batcher.add(4, || {});
        batcher.requeue(rest);
        assert_eq!(requests(batcher.next()), [2, 3, 4]);
    }
}
