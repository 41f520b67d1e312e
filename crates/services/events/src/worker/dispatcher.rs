//! Makes the deliveries that are due, independently for each queue, and stores the outcomes.

use std::collections::{BTreeSet, HashMap};
use std::convert::Infallible;
use std::time::Duration;

use barque_operations::{Consistency, Operations};
use barque_outbox::stored::Delivery;
use barque_service_kit::{Resource, Services, StoreError, View, read};
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::{Changes, RETRY_DELAY, commit, sleep_until, sweeper};
use crate::call::{self, Failure};
use crate::report::{Outcome, Reporter};
use crate::resource::owner_exists;
use crate::target::definition::TargetKind;

/// Maximum number of concurrent attempts of a queue. That of a cluster is 1.
const QUEUE_CONCURRENCY_MAX: usize = 32;
/// Beyond this number of concurrent attempts, a queue gets only one.
const SHARED_CONCURRENCY_MAX: usize = 512;
/// How long an attempt occupies its slot at least, which bounds the rate of a loop of rules.
const ATTEMPT_DURATION_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MS_MAX: u64 = 300_000;

#[derive(Default)]
struct Queue {
    /// The due times and IDs of the deliveries that are not running.
    waiting: BTreeSet<(u64, String)>,
    running: BTreeSet<String>,
    concurrency_max: usize,
}

/// An index of the stored deliveries.
#[derive(Default)]
struct Queues {
    queues: HashMap<String, Queue>,
    /// The queue and due time of each waiting delivery.
    positions: HashMap<String, (String, u64)>,
}

impl Queues {
    /// Reads the deliveries `ids` again, or all for `None`. Returns whether one of them has a blob.
    fn refresh(&mut self, view: &View<'_>, ids: Option<Vec<String>>) -> bool {
        let all = || view.list::<Delivery>("", None).flatten().map(|delivery| delivery.value.id);
        let ids = ids.unwrap_or_else(|| self.positions.keys().cloned().chain(all()).collect());
        let mut has_blob = false;
        for id in ids {
            if let Some((queue, due_at_ms)) = self.positions.remove(&id) {
                self.queues.entry(queue).or_default().waiting.remove(&(due_at_ms, id.clone()));
            }
            let Ok(Some(delivery)) = view.get::<Delivery>(&id) else { continue };
            has_blob |= !delivery.blob.is_empty();
            let queue = self.queues.entry(delivery.queue.clone()).or_default();
            let is_cluster = TargetKind::of(view.scope(), &delivery.target_arn) == Some(TargetKind::Cluster);
            queue.concurrency_max = if is_cluster { 1 } else { QUEUE_CONCURRENCY_MAX };
            if !queue.running.contains(&id) {
                queue.waiting.insert((delivery.due_at_ms, id.clone()));
                self.positions.insert(id, (delivery.value.queue, delivery.value.due_at_ms));
            }
        }
        self.queues.retain(|_, queue| !queue.waiting.is_empty() || !queue.running.is_empty());
        has_blob
    }

    /// Passes the queue and ID of each delivery that can start to `start`, and returns the next due time.
    fn start_due(
        &mut self,
        now_ms: u64,
        mut running: usize,
        mut start: impl FnMut(String, String),
    ) -> Option<u64> {
        for (name, queue) in &mut self.queues {
            while queue.running.len()
                < if running < SHARED_CONCURRENCY_MAX { queue.concurrency_max } else { 1 }
                && queue.waiting.first().is_some_and(|(due_at_ms, _)| *due_at_ms <= now_ms)
                && let Some((_, id)) = queue.waiting.pop_first()
            {
                self.positions.remove(&id);
                queue.running.insert(id.clone());
                running += 1;
                start(name.clone(), id);
            }
        }
        let due_times = self.queues.values().filter_map(|queue| Some(queue.waiting.first()?.0));
        due_times.filter(|due_at_ms| *due_at_ms > now_ms).min()
    }
}

pub(super) async fn run(operations: &Operations, services: &Services, has_blobs: &Notify) -> Infallible {
    let mut queues = Queues::default();
    let mut attempts = JoinSet::new();
    let mut changes = Changes::new(operations.replica());
    let mut changed = None;
    loop {
        match read(operations, Consistency::Stale, |view| {
            Ok::<_, StoreError>(queues.refresh(view, changed.take()))
        })
        .await
        {
            Ok(true) => has_blobs.notify_one(),
            Ok(false) => {}
            // This master has halted.
            Err(_) => return std::future::pending().await,
        }
        let next_ms = queues.start_due(operations.replica().now().0, attempts.len(), |queue, id| {
            let operations = operations.clone();
            let services = services.clone();
            attempts.spawn(async move {
                let (result, ()) = tokio::join!(
                    attempt(&operations, &services, &id),
                    tokio::time::sleep(ATTEMPT_DURATION_MIN)
                );
                if let Err(error) = result {
                    tracing::warn!(%error, queue, "failed to store the outcome of a call; retrying");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                (queue, id)
            });
        });
        let mut joined = tokio::select! {
            Some(joined) = attempts.join_next() => Some(joined),
            () = changes.applied() => None,
            () = sleep_until(operations.replica(), next_ms) => None,
        };
        changed = changes.take(&[Delivery::KIND]);
        while let Some(result) = joined.take().or_else(|| attempts.try_join_next()) {
            match result {
                Ok((queue, id)) => {
                    queues.queues.entry(queue).or_default().running.remove(&id);
                    changed.iter_mut().for_each(|ids| ids.push(id.clone()));
                }
                Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                // Attempts are cancelled only when the runtime shuts down.
                Err(_) => {}
            }
        }
    }
}

/// Calls the target once, and deletes or reschedules the delivery.
async fn attempt(operations: &Operations, services: &Services, id: &str) -> Result<(), StoreError> {
    // The barrier keeps a deposed leader from repeating calls.
    let found = read(operations, Consistency::Linearizable, |view| {
        let Some(delivery) = view.get::<Delivery>(id)? else { return Ok::<_, StoreError>(None) };
        Ok(Some((owner_exists(view, &delivery.queue)? == Some(false), delivery.value)))
    });
    let Some((is_orphan, delivery)) = found.await? else { return Ok(()) };
    let result = if is_orphan {
        None
    } else if operations.replica().now().0 > delivery.expires_at_ms {
        Some(Err(Failure::permanent("The event expired before the target could be called.")))
    } else {
        Some(call::call(operations, services, &delivery).await)
    };
    let failure = result.as_ref().and_then(|result| result.as_ref().err());
    let retry = failure.and_then(|failure| reschedule(&delivery, failure, operations.replica().now().0));
    let is_settled = commit(operations, |tx| {
        // Starting a task changes the delivery, even if the response was lost.
        if tx.get::<Delivery>(id)?.is_none_or(|stored| stored.value != delivery) {
            return Ok(false);
        }
        retry.as_ref().map_or(Ok(()), |retry| tx.put(retry))?;
        Ok(retry.is_some() || tx.delete::<Delivery>(id)?)
    })
    .await?;
    let outcome = match failure.filter(|_| is_settled) {
        Some(failure) if retry.is_some() => Outcome::Retried(&failure.cause),
        Some(failure) => Outcome::Failed(&failure.cause),
        None => Outcome::Succeeded,
    };
    if !is_orphan {
        Reporter::record(operations, &delivery.queue, outcome);
    }
    if !delivery.blob.is_empty()
        && let Err(error) = sweeper::delete_if_unused(operations, &delivery.blob).await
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
