//! Fires the timers of rules and schedules.

use std::convert::Infallible;

use barque_model::Timestamp;
use barque_operations::{Consistency, ErrorKind, OperationError, Operations};
use barque_outbox::stored::Delivery;
use barque_outbox::{Event, QUEUE_INDEX};
use barque_service_kit::{Resource, StoreError, View, read};
use futures::StreamExt;
use serde_json::json;

use super::{Changes, RETRY_DELAY, commit, sleep_until};
use crate::resource::{parse_key, uuid};
use crate::route::Batch;
use crate::stored::{Rule, Schedule, Timer};
use crate::{rule, scheduler, timer};

/// Maximum number of timers that fire concurrently.
const CONCURRENCY_MAX: usize = 32;

pub(super) async fn run(operations: &Operations) -> Infallible {
    let mut changes = Changes::new(operations.replica());
    loop {
        changes.take(&[]);
        match pass(operations).await {
            Ok((next_ms, awaits_deliveries)) => {
                let kinds: &[_] =
                    if awaits_deliveries { &[Timer::KIND, Delivery::KIND] } else { &[Timer::KIND] };
                tokio::select! {
                    () = changes.changed(kinds) => {}
                    () = sleep_until(operations.replica(), next_ms) => {}
                }
                // A pass reads all timers, so changes are batched.
                tokio::time::sleep(std::time::Duration::from_millis(20)).await;
            }
            Err(error) => {
                tracing::warn!(%error, "failed to run a schedule; retrying");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// Handles every timer that is due or complete, even if one fails. Returns the next slot, and whether a complete
/// schedule is waiting for its last delivery.
async fn pass(operations: &Operations) -> Result<(Option<u64>, bool), StoreError> {
    let mut next_ms = None::<u64>;
    let mut awaits_deliveries = false;
    let mut ready = Vec::new();
    read(operations, Consistency::Stale, |view| {
        for timer in view.list::<Timer>("", None) {
            let timer = timer?.value;
            if timer.next_run_at_ms > view.now().0 {
                next_ms = Some(next_ms.unwrap_or(u64::MAX).min(timer.next_run_at_ms));
            } else if is_complete(&timer) && has_deliveries(view, &timer) {
                awaits_deliveries = true;
            } else if timer.next_run_at_ms > 0 || is_complete(&timer) {
                ready.push(timer);
            }
        }
        Ok::<_, StoreError>(())
    })
    .await?;
    let handle = |timer: Timer| async move {
        if is_complete(&timer) {
            delete_owner(operations, &timer).await
        } else {
            fire(operations, &timer).await
        }
    };
    let results: Vec<_> =
        futures::stream::iter(ready).map(handle).buffer_unordered(CONCURRENCY_MAX).collect().await;
    results.into_iter().collect::<Result<(), _>>()?;
    Ok((next_ms, awaits_deliveries))
}

const fn is_complete(timer: &Timer) -> bool {
    timer.deletes_owner && timer.is_enabled && timer.next_run_at_ms == 0
}

fn has_deliveries(view: &View<'_>, timer: &Timer) -> bool {
    view.count::<Delivery>(QUEUE_INDEX, &timer.owner, 1) > 0
}

fn is_current(view: &View<'_>, timer: &Timer) -> Result<bool, StoreError> {
    Ok(view.get::<Timer>(&timer.owner)?.is_some_and(|stored| stored.value == *timer))
}

async fn delete_owner(operations: &Operations, timer: &Timer) -> Result<(), StoreError> {
    commit(operations, |tx| {
        if is_current(tx, timer)? {
            tx.delete::<Schedule>(&parse_key(&timer.owner).id)?;
        }
        Ok(())
    })
    .await
}

/// Queues the deliveries of the latest slot that is due, and advances the timer in the same transaction.
async fn fire(operations: &Operations, timer: &Timer) -> Result<(), StoreError> {
    let scope = operations.scope();
    let owner = parse_key(&timer.owner);
    let slots = timer::slots(timer)
        .map_err(|error| OperationError::new(ErrorKind::Server, format!("{owner}: {error}")))?;
    let Some(due) = slots.due(timer.next_run_at_ms, operations.replica().now().0) else { return Ok(()) };
    let mut batch = Batch::new(operations);
    if owner.kind == Rule::KIND {
        let resources = vec![rule::arn(scope, &owner.id)];
        let event =
            Event { source: "aws.events", detail_type: "Scheduled Event", resources, detail: json!({}) };
        batch.add_rule(&owner.id, &event.into_document(scope, &uuid(), Timestamp(due.slot_ms))).await?;
    } else if let Some(schedule) =
        read(operations, Consistency::Stale, |view| view.get::<Schedule>(&owner.id)).await?
    {
        let (target, input) = scheduler::invocation(scope, &schedule, due.slot_ms);
        batch.add(target, input).await?;
    }
    let advanced = Timer {
        next_run_at_ms: due.next_ms.unwrap_or_default(),
        last_run_at_ms: due.slot_ms,
        ..timer.clone()
    };
    let outcome = commit(operations, |tx| {
        // Another leader has fired this slot, or the timer has been updated.
        if !is_current(tx, timer)? {
            return Ok(None);
        }
        tx.put(&advanced)?;
        batch.write(tx).map(Some)
    });
    if let Some(full) = outcome.await? {
        batch.report(&full);
    }
    Ok(())
}
