//! The leader's loops. Each waits without a timer while it has nothing to work on.

use barque_monitoring::alarm::{CLASS_INDEX, Class};
use barque_monitoring::{Alarm, EVALUATION_DELAY_MS, EvaluatorProgress, Series, expire_series};
use barque_operations::Operations;
use barque_service_kit::Resource;
use barque_state::store::{Selector, Store};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::sleep;

use crate::evaluator::{TICK_MS, evaluate_composite_alarms, evaluate_metric_alarms};

const EXPIRY_INTERVAL: Duration = Duration::from_secs(3600);
/// Minimum time between two checks of composite alarms, because every change of an alarm starts one.
const COMPOSITE_INTERVAL: Duration = Duration::from_millis(200);
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Runs the loops whenever this master is the leader.
pub(crate) async fn run(operations: Operations) -> Infallible {
    let mut leadership = operations.replica().consensus().watch_leader();
    while leadership.wait_for(|leader| leader.is_local).await.is_ok() {
        tokio::select! {
            never = metric_alarms(&operations) => return never,
            never = composite_alarms(&operations) => return never,
            never = series(&operations) => return never,
            _ = leadership.wait_for(|leader| !leader.is_local) => {}
        }
    }
    std::future::pending().await
}

async fn metric_alarms(operations: &Operations) -> Infallible {
    let has_work = |store: &Store| {
        has_class(store, Class::HighResolution)
            || has_class(store, Class::Standard)
            || store.count(EvaluatorProgress::KIND) > 0
    };
    loop {
        wait_until(operations, has_work).await;
        let now_ms = operations.replica().now().0;
        if let Err(error) = evaluate_metric_alarms(operations, now_ms).await {
            tracing::warn!(%error, "failed to evaluate alarms; they keep their states");
        }
        let next_ms = now_ms + TICK_MS - now_ms.saturating_sub(EVALUATION_DELAY_MS) % TICK_MS;
        sleep(Duration::from_millis(next_ms.saturating_sub(operations.replica().now().0).clamp(1, TICK_MS)))
            .await;
    }
}

async fn composite_alarms(operations: &Operations) -> Infallible {
    let mut evaluated = None;
    let mut alarms = operations.replica().subscribe_rows(&[Alarm::KIND]);
    loop {
        alarms.mark_unchanged();
        wait_until(operations, |store| has_class(store, Class::Composite)).await;
        let store = operations.replica().with_state(|state| state.store().clone());
        let version = Some(store.condition(Selector::Prefix(Alarm::key(""))));
        drop(store);
        if version != evaluated {
            if let Err(error) = evaluate_composite_alarms(operations).await {
                tracing::warn!(%error, "failed to evaluate composite alarms; retrying");
                sleep(RETRY_DELAY).await;
                continue;
            }
            evaluated = version;
        }
        sleep(COMPOSITE_INTERVAL).await;
        if alarms.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

async fn series(operations: &Operations) -> Infallible {
    loop {
        operations.replica().wait_for_rows(&[Series::KIND]).await;
        sleep(EXPIRY_INTERVAL).await;
        if let Err(error) = expire_series(operations, operations.replica().now().0).await {
            tracing::warn!(%error, "failed to remove inactive metrics; retrying later");
        }
    }
}

fn has_class(store: &Store, class: Class) -> bool {
    let selector =
        Selector::Index { kind: Alarm::KIND.into(), name: CLASS_INDEX.into(), value: class.as_str().into() };
    store.count(Alarm::KIND) > 0 && store.select(&selector, None).next().is_some()
}

/// Waits for a condition on the alarms and the evaluator's progress.
async fn wait_until(operations: &Operations, is_met: impl Fn(&Store) -> bool) {
    let mut changes = operations.replica().subscribe_rows(&[Alarm::KIND, EvaluatorProgress::KIND]);
    while !operations.replica().with_state(|state| is_met(state.store())) {
        if changes.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}
