//! Makes outcomes visible in the status of targets, in metrics and in the log. They are aggregated in memory, so
//! that a flood of failures causes few writes.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use barque_context::MasterContext;
use barque_monitoring::{Metric, Point};
use barque_service_kit::{Resource, StoreError, Transaction};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::resource::{DEFAULT, owner_exists, parse_key};
use crate::stored::{Schedule, Target, TargetStatus};
use crate::worker::commit;

const STATUS_INTERVAL: Duration = Duration::from_secs(1);
const METRICS_INTERVAL: Duration = Duration::from_secs(10);
const STATUSES_PER_COMMIT_MAX: usize = 200;
const CAUSE_BYTES_MAX: usize = 1024;

/// What became of an attempt or an event.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Outcome<'a> {
    Succeeded,
    /// The attempt failed for this cause, and another follows.
    Retried(&'a str),
    /// The event was dropped or given up for this cause.
    Failed(&'a str),
}

/// The namespace and name of a metric, and the rule or schedule group that it counts.
type Counter = (&'static str, &'static str, String);

#[derive(Default)]
pub(crate) struct Reporter {
    statuses: Mutex<BTreeMap<String, TargetStatus>>,
    has_statuses: Notify,
    counters: Mutex<BTreeMap<Counter, u32>>,
    has_counters: Notify,
}

const EVENTS: &str = "AWS/Events";
const SCHEDULER: &str = "AWS/Scheduler";

impl Reporter {
    pub(crate) fn count_trigger(master: &MasterContext, rule_id: &str) {
        master.local::<Self>().count(EVENTS, &["MatchedEvents", "TriggeredRules"], rule_id);
    }

    pub(crate) fn record(master: &MasterContext, queue: &str, outcome: Outcome<'_>) {
        let reporter = master.local::<Self>();
        let now_ms = master.replica().now().0;
        let mut update = TargetStatus { owner: queue.to_owned(), ..TargetStatus::default() };
        let (of_rule, of_schedule): (&[_], &[_]) = match outcome {
            Outcome::Succeeded => {
                (update.success_count, update.last_success_at_ms) = (1, now_ms);
                (
                    &["Invocations", "InvocationAttempts", "SuccessfulInvocationAttempts"],
                    &["InvocationAttemptCount"],
                )
            }
            Outcome::Retried(_) => {
                update.retry_count = 1;
                (
                    &["InvocationAttempts", "RetryInvocationAttempts"],
                    &["InvocationAttemptCount", "TargetErrorCount"],
                )
            }
            Outcome::Failed(_) => {
                update.failure_count = 1;
                (
                    &["Invocations", "InvocationAttempts", "FailedInvocations"],
                    &["InvocationAttemptCount", "TargetErrorCount", "InvocationDroppedCount"],
                )
            }
        };
        if let Outcome::Retried(cause) | Outcome::Failed(cause) = outcome {
            update.last_failure_at_ms = now_ms;
            cause[..cause.floor_char_boundary(CAUSE_BYTES_MAX)].clone_into(&mut update.last_failure);
        }
        let key = parse_key(queue);
        let parent = key.id.rsplit_once('/').unwrap_or_default().0;
        match key.kind.as_str() {
            Target::KIND => reporter.count(EVENTS, of_rule, parent),
            Schedule::KIND => reporter.count(SCHEDULER, of_schedule, parent),
            _ => {}
        }
        merge(reporter.statuses.lock().entry(queue.to_owned()).or_default(), &update);
        reporter.has_statuses.notify_one();
    }

    fn count(&self, namespace: &'static str, names: &[&'static str], subject: &str) {
        let mut counters = self.counters.lock();
        for name in names {
            *counters.entry((namespace, name, subject.to_owned())).or_default() += 1;
        }
        self.has_counters.notify_one();
    }

    /// Writes what this master has recorded.
    pub(crate) async fn run(master: &MasterContext) -> Infallible {
        let reporter = master.local::<Self>();
        tokio::select! {
            never = reporter.write_statuses(master) => never,
            never = reporter.write_metrics(master) => never,
        }
    }

    async fn write_statuses(&self, master: &MasterContext) -> Infallible {
        loop {
            self.has_statuses.notified().await;
            let updates: Vec<_> = std::mem::take(&mut *self.statuses.lock()).into_values().collect();
            for TargetStatus { owner, retry_count, failure_count, last_failure, .. } in &updates {
                if retry_count + failure_count > 0 {
                    tracing::warn!(
                        queue = owner,
                        retry_count,
                        failure_count,
                        cause = last_failure,
                        "failed to call a target"
                    );
                }
            }
            for updates in updates.chunks(STATUSES_PER_COMMIT_MAX) {
                if let Err(error) =
                    commit(master, |tx| updates.iter().try_for_each(|update| apply(tx, update))).await
                {
                    tracing::warn!(%error, "failed to store the status of targets");
                }
            }
            tokio::time::sleep(STATUS_INTERVAL).await;
        }
    }

    async fn write_metrics(&self, master: &MasterContext) -> Infallible {
        loop {
            self.has_counters.notified().await;
            let counters = std::mem::take(&mut *self.counters.lock());
            let now_ms = master.replica().now().0;
            let mut points = Vec::new();
            for ((namespace, name, subject), count) in &counters {
                let dimensions = match subject.split_once('/') {
                    Some((DEFAULT, rule)) => vec![("RuleName", rule)],
                    Some((bus, rule)) => vec![("EventBusName", bus), ("RuleName", rule)],
                    None => vec![("ScheduleGroup", subject.as_str())],
                };
                for dimensions in [dimensions, Vec::new()] {
                    let metric = Metric::new(*namespace, *name, dimensions);
                    points.push(Point::new(metric, now_ms, f64::from(*count)).unit("Count"));
                }
            }
            if !points.is_empty()
                && let Err(error) = barque_monitoring::put(master, points).await
            {
                tracing::warn!(%error, "failed to store the metrics of rules and schedules");
            }
            tokio::time::sleep(METRICS_INTERVAL).await;
        }
    }
}

fn apply(tx: &mut Transaction<'_>, update: &TargetStatus) -> Result<(), StoreError> {
    if owner_exists(tx, &update.owner)? != Some(true) {
        return Ok(());
    }
    let mut status = tx.get::<TargetStatus>(&update.owner)?.map(|status| status.value).unwrap_or_default();
    merge(&mut status, update);
    tx.put(&status)
}

fn merge(status: &mut TargetStatus, update: &TargetStatus) {
    status.owner.clone_from(&update.owner);
    status.success_count += update.success_count;
    status.retry_count += update.retry_count;
    status.failure_count += update.failure_count;
    status.last_success_at_ms = status.last_success_at_ms.max(update.last_success_at_ms);
    if update.last_failure_at_ms >= status.last_failure_at_ms {
        status.last_failure_at_ms = update.last_failure_at_ms;
        status.last_failure.clone_from(&update.last_failure);
    }
}
