//! Runs a [`Reconciler`] while this master is the leader.

mod pass;
mod status;

use crate::error::contain;
use crate::reconciler::{Leader, Reconciler};
use crate::wake_queue::WakeQueue;
use barque_model::Timestamp;
use barque_replica::Replica;
use barque_state::{Event, State};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use pass::Finished;
use status::Status;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};
use tokio::sync::OnceCell;
use tokio::time::sleep;

/// Limits on the passes started in one round, by count and by time. The driver then yields its thread, and checks for
/// changes and leadership. Otherwise a new leader with thousands of services, or twenty large ones, would be
/// unresponsive for seconds.
const ROUND_MAX: usize = 64;
const ROUND_TIME_MAX: Duration = Duration::from_millis(5);
/// A key's cooldown (the minimum delay before its next pass) is its computing time multiplied by this factor and by the
/// number of keys in cooldown. This limits all expensive keys of a loop together to about a quarter of a core. An
/// example is a DAEMON service, which scans the fleet whenever an instance joins.
const COOLDOWN_FACTOR: u32 = 4;
/// Maximum cooldown, in case the host stalled during a pass.
const COOLDOWN_MAX: Duration = Duration::from_millis(500);
/// The cooldown that each repeated failure adds. A change bypasses the backoff, and a failing pass may cause one.
const FAILURE_COOLDOWN_MS: u64 = 50;
const FAILURE_COOLDOWN_MS_MAX: u64 = 1000;
/// Interval at which a loop checks whether the rows that it has skipped were replaced or deleted.
const REVIEW_INTERVAL_MS: u64 = 500;
/// The longest sleep until a timer, which bounds the effect of a step of the clock.
const SLEEP_MS_MAX: u64 = 5000;
/// Interval at which a leader that has work checks whether it holds the lease.
const LEASE_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Interval between passes over all keys, which bounds the harm of an event that a reconciler overlooks. It is longer
/// than a simulation, so such a defect fails there.
const RESYNC_INTERVAL_MS: u64 = 30 * 60_000;

/// A background loop, which runs until it is dropped.
pub type Loop = BoxFuture<'static, Infallible>;

/// Returns a loop that runs `reconciler` whenever this master is the leader.
pub fn drive(replica: &Replica, reconciler: impl Reconciler) -> Loop {
    let replica = replica.clone();
    let reconciler = Arc::new(reconciler);
    let mut leadership = replica.consensus().watch_leader();

    Box::pin(async move {
        while let Ok(term) = leadership.wait_for(|it| it.is_local).await.map(|it| it.term) {
            // Proposals in flight may still be applied after the term. The next leader sees them before it plans.
            tokio::select! {
                never = Driver::new(&replica, &reconciler, term).run() => return never,
                ended = leadership.wait_for(|it| !it.is_local || it.term != term) => if ended.is_err() { break },
            }
        }

        // This master is shutting down.
        std::future::pending().await
    })
}

/// One loop during one term.
struct Driver<R: Reconciler> {
    replica: Replica,
    reconciler: Arc<R>,
    term: u64,
    since: Timestamp,
    /// Set once the local state has the entries that earlier leaders committed.
    barrier: Arc<OnceCell<u64>>,
    /// The log index up to which changes have been read.
    cursor: u64,
    /// `None` while the loop has nothing to watch over, so that an unused service has no timer.
    resync_at: Option<Timestamp>,
    queue: WakeQueue<R::Key>,
    memories: BTreeMap<R::Key, R::Memory>,
    passes: FuturesUnordered<BoxFuture<'static, Finished<R>>>,
    status: Status<R::Key>,
}

impl<R: Reconciler> Driver<R> {
    fn new(replica: &Replica, reconciler: &Arc<R>, term: u64) -> Self {
        Self {
            replica: replica.clone(),
            reconciler: Arc::clone(reconciler),
            term,
            since: replica.now(),
            barrier: Arc::default(),
            cursor: *replica.applied().borrow(),
            resync_at: None,
            queue: WakeQueue::default(),
            memories: BTreeMap::new(),
            passes: FuturesUnordered::new(),
            status: Status::new(replica.clone(), reconciler.name()),
        }
    }

    /// Reconciles every key once, then those that changes affect.
    async fn run(mut self) -> Infallible {
        // The replica owns the filter, and most reconcilers own the replica, which would then never be released.
        let reconciler = Arc::downgrade(&self.reconciler);
        let mut changes = self.replica.subscribe(move |state, event| {
            reconciler.upgrade().is_some_and(|it| contain(|| it.concerns(state, event)).unwrap_or(true))
        });
        self.wake_all();

        loop {
            self.read_changes();
            self.status.review_skipped();
            while let Poll::Ready(Some(finished)) = futures::poll!(self.passes.next()) {
                self.finish(finished);
            }

            let rest = self.start_passes().await;
            self.status.set_queue_depth(self.queue.len());
            if let Some(rest) = rest {
                sleep(rest).await;
                continue;
            }

            let delay = self.idle_delay();
            tokio::select! {
                Ok(()) = changes.changed() => {}
                keys = self.reconciler.woken() => self.queue.wake(keys),
                Some(finished) = self.passes.next() => self.finish(finished),
                () = sleep(delay.unwrap_or_default()), if delay.is_some() => {}
            }
        }
    }

    fn wake_all(&mut self) {
        let keys = self.replica.with_state(|state| self.reconciler.all(state));

        // A loop over a single key lists it even while its service is unused.
        self.resync_at = (keys.len() > 1).then(|| self.replica.now().plus_ms(RESYNC_INTERVAL_MS));

        // A key with a timer or a failure may belong to a resource whose deletion was missed.
        self.queue.wake(keys.into_iter().chain(self.memories.keys().cloned()));
    }

    fn read_changes(&mut self) {
        let read = |state: &State| {
            let changes = self.replica.changes_after(self.cursor, usize::MAX);

            // A snapshot can end with entries of Raft itself, which the state's index does not cover.
            self.cursor =
                state.last_applied().max(changes.as_ref().err().map_or(self.cursor, |gap| gap.oldest));

            let changes = changes.ok()?;
            let events: Vec<&Event> = changes.iter().flat_map(|change| change.events.iter()).collect();
            contain(|| self.reconciler.affected(state, &events)).ok()
        };

        match self.replica.with_state(read) {
            Some(keys) if keys.is_empty() => {}
            Some(keys) => {
                self.resync_at.get_or_insert_with(|| self.replica.now().plus_ms(RESYNC_INTERVAL_MS));
                self.queue.wake(keys);
            }
            None => self.wake_all(),
        }
    }

    /// Starts the passes that are due. Returns how long to rest, if some are left over.
    async fn start_passes(&mut self) -> Option<Duration> {
        let started = Instant::now();
        let now = self.replica.now();
        if self.resync_at.is_some_and(|at| at <= now) {
            self.wake_all();
        }

        self.queue.advance(now);
        if self.queue.len() == 0 {
            return None;
        }

        // Passes in progress continue without the lease, because a slow heartbeat is no reason to abandon a call.
        let Some(token) = self.replica.consensus().leader_token().filter(|token| token.term == self.term)
        else {
            self.since = now;
            return Some(LEASE_POLL_INTERVAL);
        };

        for _ in (0..ROUND_MAX).take_while(|_| started.elapsed() < ROUND_TIME_MAX) {
            if self.passes.len() >= R::CONCURRENCY_MAX {
                return None;
            }

            let key = self.queue.take()?;
            let memory = self.memories.remove(&key).unwrap_or_default();
            let failures = self.status.failures(&key);
            let leader = Leader { replica: self.replica.clone(), since: self.since, failures, token };

            // A pass that failed may have left a proposal behind, so its successor needs a barrier of its own.
            let barrier = if failures == 0 { Arc::clone(&self.barrier) } else { Arc::default() };
            let mut pass = pass::run(Arc::clone(&self.reconciler), leader, barrier, key, memory).boxed();

            // Most passes find nothing to do, and end here.
            match futures::poll!(&mut pass) {
                Poll::Ready(finished) => self.finish(finished),
                Poll::Pending => self.passes.push(pass),
            }
        }

        // Planning blocks the other tasks of this thread and delays applying log entries.
        Some(started.elapsed().min(COOLDOWN_MAX))
    }

    fn finish(&mut self, Finished { key, memory, result, skipped, index, started_at, busy }: Finished<R>) {
        let now = self.replica.now();
        self.status.record_skipped(skipped, index);
        self.status.record(&key, result.as_ref().err(), now);

        let repeats = u64::from(self.status.failures(&key).saturating_sub(1));
        let pause_ms = (repeats * FAILURE_COOLDOWN_MS).min(FAILURE_COOLDOWN_MS_MAX).max(R::PAUSE_MS);

        let others = u32::try_from(self.queue.cooldown_count()).unwrap_or(u32::MAX);
        let cooldown = busy.saturating_mul(COOLDOWN_FACTOR.saturating_mul(others.saturating_add(1)));
        let cooldown_ms = u64::try_from(cooldown.min(COOLDOWN_MAX).as_millis()).unwrap_or_default();
        if cooldown_ms >= COOLDOWN_FACTOR.into() || pause_ms > 0 {
            self.queue.cool_down(key.clone(), started_at.plus_ms(cooldown_ms).max(now.plus_ms(pause_ms)));
        }

        let wake_at =
            result.unwrap_or_else(|_| Some(self.reconciler.retry_at(now, self.status.failures(&key))));
        if wake_at.is_some() {
            self.memories.insert(key.clone(), memory);
        }
        self.queue.finish(key, wake_at);
    }

    fn idle_delay(&self) -> Option<Duration> {
        let review_at = self.status.has_skipped().then(|| self.replica.now().plus_ms(REVIEW_INTERVAL_MS));
        let next_at = self.queue.next_at().into_iter().chain(self.resync_at).chain(review_at).min()?;
        Some(Duration::from_millis(next_at.since_ms(self.replica.now()).clamp(1, SLEEP_MS_MAX)))
    }
}

#[cfg(test)]
mod tests;
