//! Fires the timers of rules and schedules.

use barque_context::{Consistency, ErrorKind, MasterContext, OperationError};
use barque_model::Timestamp;
use barque_outbox::stored::Delivery;
use barque_outbox::{Event, QUEUE_INDEX};
use barque_service_kit::control::{self, Leader, PassResult, Reconciler, State};
use barque_service_kit::{Key, Resource, StoreError, View, read};
use serde_json::json;

use super::commit;
use crate::resource::{parse_key, uuid};
use crate::route::Batch;
use crate::stored::{Rule, Schedule, Timer};
use crate::{rule, scheduler, timer};

/// Interval at which a complete schedule checks whether its last delivery has ended.
const COMPLETION_POLL_INTERVAL_MS: u64 = 1000;

pub(super) struct Timers(pub(super) MasterContext);

impl Reconciler for Timers {
    type Key = Key;
    type Memory = ();

    fn name(&self) -> &'static str {
        "schedules"
    }

    fn all(&self, state: &State) -> Vec<Key> {
        control::keys::<Timer>(state, "")
    }

    fn affected(&self, _: &State, events: &[&control::Event]) -> Vec<Key> {
        control::changed(events, &[Timer::KIND]).cloned().collect()
    }

    async fn reconcile(&self, leader: &Leader, key: &Key, (): &mut ()) -> PassResult {
        let found = read(&self.0, Consistency::Stale, |view| {
            view.get::<Timer>(&key.id)
                .map(|timer| timer.map(|timer| (has_deliveries(view, &timer), timer.value)))
        });
        let Some((is_delivering, timer)) = found.await? else { return Ok(None) };

        if is_complete(&timer) {
            if is_delivering {
                return Ok(Some(leader.now().plus_ms(COMPLETION_POLL_INTERVAL_MS)));
            }
            delete_owner(&self.0, &timer).await?;
        } else if timer.next_run_at_ms > leader.now().0 {
            return Ok(Some(Timestamp(timer.next_run_at_ms)));
        } else if timer.next_run_at_ms > 0 {
            // Firing changes the timer, which causes the next pass.
            fire(&self.0, &timer).await?;
        }
        Ok(None)
    }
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

async fn delete_owner(master: &MasterContext, timer: &Timer) -> Result<(), StoreError> {
    commit(master, |tx| {
        if is_current(tx, timer)? {
            tx.delete::<Schedule>(&parse_key(&timer.owner).id)?;
        }
        Ok(())
    })
    .await
}

/// Queues the deliveries of the latest slot that is due, and advances the timer in the same transaction.
async fn fire(master: &MasterContext, timer: &Timer) -> Result<(), StoreError> {
    let scope = master.scope();
    let owner = parse_key(&timer.owner);
    let slots = timer::slots(timer)
        .map_err(|error| OperationError::new(ErrorKind::Server, format!("{owner}: {error}")))?;
    let Some(due) = slots.due(timer.next_run_at_ms, master.replica().now().0) else { return Ok(()) };
    let mut batch = Batch::new(master);
    if owner.kind == Rule::KIND {
        let resources = vec![rule::arn(scope, &owner.id)];
        let event =
            Event { source: "aws.events", detail_type: "Scheduled Event", resources, detail: json!({}) };
        batch.add_rule(&owner.id, &event.into_document(scope, &uuid(), Timestamp(due.slot_ms))).await?;
    } else if let Some(schedule) =
        read(master, Consistency::Stale, |view| view.get::<Schedule>(&owner.id)).await?
    {
        let (target, input) = scheduler::invocation(scope, &schedule, due.slot_ms);
        batch.add(target, input).await?;
    }

    // Only the latest slot waits, or a cluster that regains capacity would start a task for each slot that it missed.
    if let Some(next_ms) = due.next_ms {
        batch.limit_task_runs(next_ms.saturating_sub(master.replica().now().0));
    }

    let advanced = Timer {
        next_run_at_ms: due.next_ms.unwrap_or_default(),
        last_run_at_ms: due.slot_ms,
        ..timer.clone()
    };
    let outcome = commit(master, |tx| {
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
