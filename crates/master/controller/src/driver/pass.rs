//! Runs one pass, measures it and contains its panic.

use crate::error::contain;
use crate::reconciler::{Leader, PassResult, Reconciler};
use crate::skip::{self, Skipped};
use barque_model::Timestamp;
use barque_replica::Consistency;
use barque_state::State;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};
use tokio::sync::OnceCell;

/// A pass that has ended.
pub(super) struct Finished<R: Reconciler> {
    pub(super) key: R::Key,
    pub(super) memory: R::Memory,
    pub(super) result: PassResult,
    pub(super) skipped: Skipped,
    /// The applied log index at the start of the pass.
    pub(super) index: u64,
    pub(super) started_at: Timestamp,
    /// The time for which the pass occupied its thread.
    pub(super) busy: Duration,
}

pub(super) async fn run<R: Reconciler>(
    reconciler: Arc<R>,
    leader: Leader,
    barrier: Arc<OnceCell<u64>>,
    key: R::Key,
    mut memory: R::Memory,
) -> Finished<R> {
    let started_at = leader.now();
    let index = leader.replica.with_state(State::last_applied);
    let mut skipped = Skipped::new();
    let mut busy = Duration::ZERO;

    let outcome = {
        let mut work = pin!(async {
            barrier.get_or_try_init(|| Box::pin(leader.replica.ready(Consistency::Linearizable))).await?;
            reconciler.reconcile(&leader, &key, &mut memory).await
        });

        poll_fn(|context| {
            let started = Instant::now();
            let polled = skip::collect(&mut skipped, || contain(|| work.as_mut().poll(context)));
            busy += started.elapsed();

            polled.map_or_else(|panic| Poll::Ready(Err(panic)), |poll| poll.map(Ok))
        })
        .await
    };

    let result = outcome.unwrap_or_else(|panic| {
        // The panic may have interrupted a change to it.
        memory = R::Memory::default();
        Err(panic.into())
    });
    Finished { key, memory, result, skipped, index, started_at, busy }
}
