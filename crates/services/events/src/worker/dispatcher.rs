//! Makes the deliveries that are due, independently for each queue, and stores the outcomes.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use barque_context::{Consistency, MasterContext};
use barque_outbox::QUEUE_INDEX;
use barque_outbox::stored::Delivery;
use barque_service_kit::control::{self, Event, Leader, PassResult, Reconciler, State, Timestamp};
use barque_service_kit::{Key, Resource, Services, StoreError, read};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::{commit, sweeper};
use crate::call::{self, Failure};
use crate::dead_letter;
use crate::report::{Outcome, Reporter};
use crate::resource::{is_withdrawn, owner_exists};
use crate::stored::{Rule, Schedule, Target};
use crate::target::definition::TargetKind;

/// Maximum number of concurrent attempts of a queue. That of a cluster is 1.
const QUEUE_CONCURRENCY_MAX: usize = 32;
/// Beyond this number of concurrent attempts, a queue gets only one.
const SHARED_CONCURRENCY_MAX: usize = 512;
/// How long an attempt occupies its slot at least, which bounds the rate of a loop of rules.
const ATTEMPT_DURATION_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MS_MAX: u64 = 300_000;

pub(super) struct Dispatcher {
    master: MasterContext,
    services: Services,
    /// The queues that have due deliveries, by name.
    queues: Mutex<HashMap<String, Weak<Queue>>>,
    shared_slots: Semaphore,
}

struct Queue {
    slots: Semaphore,
    /// The slot that the queue has even if dead targets occupy all shared ones.
    own_slot: Semaphore,
}

impl Dispatcher {
    pub(super) fn new(master: MasterContext, services: Services) -> Self {
        Self {
            master,
            services,
            queues: Mutex::default(),
            shared_slots: Semaphore::new(SHARED_CONCURRENCY_MAX),
        }
    }

    fn queue_of(&self, delivery: &Delivery) -> Arc<Queue> {
        let mut queues = self.queues.lock();
        queues.get(&delivery.queue).and_then(Weak::upgrade).unwrap_or_else(|| {
            let is_cluster =
                TargetKind::of(self.master.scope(), &delivery.target_arn) == Some(TargetKind::Cluster);
            let slots = Semaphore::new(if is_cluster { 1 } else { QUEUE_CONCURRENCY_MAX });
            let queue = Arc::new(Queue { slots, own_slot: Semaphore::new(1) });

            queues.retain(|_, queue| queue.strong_count() > 0);
            queues.insert(delivery.queue.clone(), Arc::downgrade(&queue));
            queue
        })
    }
}

impl Reconciler for Dispatcher {
    type Key = Key;
    type Memory = ();

    /// A delivery waits for a slot of its own queue instead, so that no target waits for another.
    const CONCURRENCY_MAX: usize = Delivery::QUOTA as usize;

    fn name(&self) -> &'static str {
        "event-deliveries"
    }

    fn all(&self, state: &State) -> Vec<Key> {
        control::keys::<Delivery>(state, "")
    }

    fn affected(&self, state: &State, events: &[&Event]) -> Vec<Key> {
        // Disabling discards the waiting runs at once, so that they do not fill the queue.
        let rules = control::changed(events, &[Rule::KIND]);
        let targets = rules.flat_map(|rule| control::keys::<Target>(state, &format!("{}/", rule.id)));
        let owners = targets.chain(control::changed(events, &[Schedule::KIND]).cloned());
        let waiting = owners
            .flat_map(|owner| control::indexed_keys::<Delivery>(state, QUEUE_INDEX, &owner.to_string()));

        control::changed(events, &[Delivery::KIND]).cloned().chain(waiting).collect()
    }

    fn concerns(&self, _: &State, event: &Event) -> bool {
        control::changed(&[event], &[Delivery::KIND, Rule::KIND, Schedule::KIND]).next().is_some()
    }

    async fn reconcile(&self, leader: &Leader, key: &Key, (): &mut ()) -> PassResult {
        let found = read(&self.master, Consistency::Stale, |view| {
            let Some(delivery) = view.get::<Delivery>(&key.id)? else { return Ok::<_, StoreError>(None) };
            let is_discarded = is_withdrawn(view, &delivery)?;
            let due_at_ms = if is_discarded { 0 } else { delivery.due_at_ms };
            Ok(Some((Timestamp(due_at_ms), is_discarded, self.queue_of(&delivery))))
        });
        let Some((due_at, is_discarded, queue)) = found.await? else { return Ok(None) };
        if due_at > leader.now() {
            return Ok(Some(due_at));
        }

        let _turn = queue.slots.acquire().await?;
        let _slot = tokio::select! {
            biased;
            slot = queue.own_slot.acquire() => slot?,
            slot = self.shared_slots.acquire() => slot?,
        };

        // Discarded runs must not hold up the runs that follow them.
        let duration_min = if is_discarded { Duration::ZERO } else { ATTEMPT_DURATION_MIN };

        // Thousands of passes may wait above, so the large state of an attempt is allocated only here.
        let attempt = Box::pin(attempt(&self.master, &self.services, &key.id));
        let (result, ()) = tokio::join!(attempt, tokio::time::sleep(duration_min));

        // A retry changes the delivery, which causes the next pass.
        result?;
        Ok(None)
    }
}

/// Calls the target once, and deletes or reschedules the delivery.
async fn attempt(master: &MasterContext, services: &Services, id: &str) -> Result<(), StoreError> {
    // The barrier keeps a deposed leader from repeating calls.
    let found = read(master, Consistency::Linearizable, |view| {
        let Some(delivery) = view.get::<Delivery>(id)? else { return Ok::<_, StoreError>(None) };
        Ok(Some((owner_exists(view, &delivery.queue)? == Some(false), delivery.value)))
    });
    let Some((is_orphan, delivery)) = found.await? else { return Ok(()) };
    let result = if is_orphan {
        None
    } else if master.replica().now().0 > delivery.expires_at_ms {
        Some(Err(Failure::permanent("The event expired before the target could be called.")))
    } else {
        Some(call::call(master, services, &delivery).await)
    };
    let failure = result.as_ref().and_then(|result| result.as_ref().err());
    let retry = failure.and_then(|failure| reschedule(&delivery, failure, master.replica().now().0));
    let is_settled = commit(master, |tx| {
        // Starting a task changes the delivery, even if the response was lost.
        if tx.get::<Delivery>(id)?.is_none_or(|stored| stored.value != delivery) {
            return Ok(false);
        }
        match (&retry, failure) {
            (Some(retry), _) => tx.put(retry)?,
            (None, Some(failure)) => dead_letter::forward(tx, &delivery, &failure.cause)?,
            (None, None) => {}
        }
        Ok(retry.is_some() || tx.delete::<Delivery>(id)?)
    })
    .await?;
    let outcome = match failure.filter(|_| is_settled) {
        Some(failure) if retry.is_some() => Outcome::Retried(&failure.cause),
        Some(failure) => Outcome::Failed(&failure.cause),
        None => Outcome::Succeeded,
    };
    if !is_orphan {
        Reporter::record(master, &delivery.queue, outcome);
    }
    if !delivery.blob.is_empty()
        && let Err(error) = sweeper::delete_if_unused(master, &delivery.blob).await
    {
        tracing::debug!(%error, "failed to delete a payload; the next sweep deletes it");
    }
    Ok(())
}

/// Returns the delivery for the next attempt, or `None` if it is given up.
fn reschedule(delivery: &Delivery, failure: &Failure, now_ms: u64) -> Option<Delivery> {
    let mut retry = delivery.clone();
    let backoff_ms = BACKOFF_MS_MAX.min(1000 << delivery.failure_count.min(16));
    let backoff_ms = rand::random_range(backoff_ms / 2..=backoff_ms);
    let delay_ms = match failure.retry {
        call::Retry::Never => return None,
        call::Retry::FunctionError => {
            retry.function_error_count += 1;
            u64::from(retry.function_error_count) * 60_000
        }
        call::Retry::FunctionThrottled => {
            retry.failure_count += 1;
            retry.retries_max = retry.retries_max.saturating_add(1);
            backoff_ms
        }
        call::Retry::After { delay_ms_min } => {
            retry.failure_count += 1;
            backoff_ms.max(delay_ms_min)
        }
    };
    retry.due_at_ms = now_ms.saturating_add(delay_ms);
    let is_allowed =
        retry.failure_count <= retry.retries_max && retry.function_error_count <= retry.function_errors_max;
    (is_allowed && retry.due_at_ms <= retry.expires_at_ms).then_some(retry)
}
