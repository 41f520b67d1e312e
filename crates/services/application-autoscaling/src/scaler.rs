//! The leader's loop. It keeps no state of its own, so a new leader continues where its predecessor stopped.

use std::convert::Infallible;
use std::time::Duration;

use barque_operations::{Caller, Consistency, Operations};
use barque_service_kit::{Error, Resource, View, read, transact};
use tokio::time::{Instant, sleep};

use crate::plan::Plan;
use crate::stored::ScalableTarget;

/// The principal of the loop's proposals.
const PRINCIPAL: &str = "ecs.application-autoscaling.amazonaws.com";
/// The shortest time between passes, so that changes are batched.
const PAUSE_MIN: Duration = Duration::from_millis(100);
/// The time between passes in which nothing changes, and after a failure.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The loop rests this many times as long as a pass took, which bounds its share of a core.
const REST_FACTOR: u32 = 20;
/// The longest rest.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// Maximum number of transactions per target and pass.
const STEPS_MAX: usize = 4;

/// Runs passes while this master is the leader and has scalable targets.
pub(crate) async fn run(operations: Operations) -> Infallible {
    let replica = operations.replica();
    let mut applied = replica.applied();
    loop {
        replica.wait_for_rows(&[ScalableTarget::KIND]).await;
        applied.mark_unchanged();
        if replica.consensus().leader_token().is_some() {
            let started = Instant::now();
            if let Err(error) = reconcile(&operations, replica.now().0).await {
                tracing::warn!(%error, "failed to scale a service; retrying");
                sleep(POLL_INTERVAL).await;
            }
            sleep((started.elapsed() * REST_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
        tokio::select! {
            Ok(()) = applied.changed() => {}
            () = sleep(POLL_INTERVAL) => {}
        }
    }
}

/// Applies the alarm triggers and scheduled actions that are due at `now_ms`, ends activities, and deregisters the
/// targets of deleted services. The leader calls it continually; concurrent calls are safe.
///
/// # Errors
///
/// Returns the last error, after it has tried every target.
pub async fn reconcile(operations: &Operations, now_ms: u64) -> Result<(), Error> {
    let list = |view: &View<'_>| view.list::<ScalableTarget>("", None).map(|row| Ok(row?.value)).collect();
    let targets: Vec<ScalableTarget> = read::<_, Error>(operations, Consistency::Stale, list).await?;
    let mut outcome = Ok(());
    for target in &targets {
        if let Err(mut error) = advance(operations, target, now_ms).await {
            error.message = format!("{}: {}", target.resource_id, error.message);
            outcome = Err(error);
        }
        tokio::task::coop::consume_budget().await;
    }
    outcome
}

async fn advance(operations: &Operations, target: &ScalableTarget, now_ms: u64) -> Result<(), Error> {
    let has_work = |view: &View<'_>| Plan::next(view, target, now_ms).map(|plan| plan.is_some());
    if !read(operations, Consistency::Stale, has_work).await? {
        return Ok(());
    }
    let caller = Caller { principal: PRINCIPAL.to_owned() };
    for _ in 0..STEPS_MAX {
        // The transaction plans again, so its commit is conditional on everything that the plan has read.
        let has_changed = transact(operations, &caller, |tx| {
            let Some(target) = tx.get::<ScalableTarget>(&target.resource_id)? else { return Ok(false) };
            let Some(plan) = Plan::next(tx, &target, now_ms)? else { return Ok(false) };
            plan.apply(tx, target.value).map(|()| true)
        });
        if !has_changed.await? {
            break;
        }
    }
    Ok(())
}
