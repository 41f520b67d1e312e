//! One pass of the leader over the alarms.

mod window;

use barque_context::{Consistency, MasterContext};
use barque_monitoring::alarm::{CLASS_INDEX, Class};
use barque_monitoring::{Alarm, EVALUATION_DELAY_MS, EvaluatorProgress, MINUTE_MS, caller, query};
use barque_service_kit::control::contain;
use barque_service_kit::{Code, Error, StoreError, View, read, transact};
use std::collections::BTreeMap;
use std::ops::Range;

use crate::alarm::composite;
use crate::alarm::transition::{self, Cause};
use window::Window;

/// The interval between the windows of high-resolution alarms.
pub(crate) const TICK_MS: u64 = 10_000;
/// How long after an outage agents and applications may need to publish again.
const RECOVERY_MS: u64 = 20_000;
/// Maximum number of periods per read, summed over its alarms.
const READ_PERIODS_MAX: usize = 20_000;
/// Maximum number of alarms per commit.
const COMMIT_ALARMS_MAX: usize = 16;

/// Evaluates the metric alarms that are due at `now_ms`. A repeated or outdated call changes nothing.
///
/// # Errors
///
/// Returns an error if the masters are unavailable. If only some metrics cannot be read, their alarms keep their
/// states, and the failure is counted and logged.
pub async fn evaluate_metric_alarms(master: &MasterContext, now_ms: u64) -> Result<(), Error> {
    let end_ms = now_ms.saturating_sub(EVALUATION_DELAY_MS) / TICK_MS * TICK_MS;
    let Some((progress, due)) = read(master, Consistency::Linearizable, |view| plan(view, end_ms)).await?
    else {
        return Ok(());
    };
    // Alarms with the same namespace and window share a read.
    let mut groups = BTreeMap::<_, Vec<Window>>::new();
    for alarm in due {
        match isolate(|| Window::new(alarm, end_ms)) {
            Ok(window) => groups
                .entry((window.namespace(), window.range.start, window.periods()))
                .or_default()
                .push(window),
            Err(error) => report_failure(1, &error),
        }
    }
    let outage = progress.outage_start_ms..progress.outage_end_ms;
    for ((.., periods), windows) in &groups {
        for windows in windows.chunks((READ_PERIODS_MAX / periods).max(1)) {
            evaluate_isolating_failures(master, windows, &outage).await;
        }
    }
    transact(master, &caller(), |tx| {
        let stored = tx.get::<EvaluatorProgress>(EvaluatorProgress::ID)?;
        if !has_class(tx, Class::HighResolution) && !has_class(tx, Class::Standard) {
            tx.delete::<EvaluatorProgress>(EvaluatorProgress::ID)?;
        } else if stored.is_none_or(|stored| stored.evaluated_until_ms < end_ms) {
            tx.put(&progress)?;
        }
        Ok(())
    })
    .await
}

fn has_class(view: &View<'_>, class: Class) -> bool {
    view.count::<Alarm>(CLASS_INDEX, class.as_str(), 1) > 0
}

/// Returns the progress after the window that ends at `end_ms`, and the alarms that are due, unless none can be.
fn plan(view: &View<'_>, end_ms: u64) -> Result<Option<(EvaluatorProgress, Vec<Alarm>)>, StoreError> {
    let last = view.get::<EvaluatorProgress>(EvaluatorProgress::ID)?.map(|last| last.value);
    let mut progress = last.unwrap_or_default();
    let is_frequent = has_class(view, Class::HighResolution);
    let last_end_ms = progress.evaluated_until_ms;
    if end_ms <= last_end_ms || (end_ms < progress.next_window_end_ms && !is_frequent) {
        return Ok(None);
    }
    // An election takes less than a tick.
    if last.is_some() && end_ms > progress.next_window_end_ms + TICK_MS {
        if progress.outage_end_ms < last_end_ms {
            progress.outage_start_ms = last_end_ms;
        }
        progress.outage_end_ms = end_ms + RECOVERY_MS;
    }
    let interval_ms = if is_frequent { TICK_MS } else { MINUTE_MS };
    (progress.evaluated_until_ms, progress.next_window_end_ms) =
        (end_ms, (end_ms / interval_ms + 1) * interval_ms);
    let is_new_minute = end_ms / MINUTE_MS > last_end_ms / MINUTE_MS;
    let classes = [Class::HighResolution].into_iter().chain(is_new_minute.then_some(Class::Standard));
    let due = classes.flat_map(|class| view.find::<Alarm>(CLASS_INDEX, class.as_str(), None));

    // `reconcile_alarm` reports an alarm that cannot be decoded.
    Ok(Some((progress, due.flatten().map(|alarm| alarm.value).collect())))
}

/// Evaluates the alarms together. If they exceed a limit, evaluates each alone, so that one alarm that is too large to
/// read or to store does not freeze the others.
async fn evaluate_isolating_failures(master: &MasterContext, windows: &[Window], outage: &Range<u64>) {
    let Err(error) = evaluate_group(master, windows, outage).await else { return };
    if error.code.is_fault() || windows.len() == 1 {
        return report_failure(windows.len(), &error);
    }
    for window in windows.chunks(1) {
        if let Err(error) = evaluate_group(master, window, outage).await {
            report_failure(1, &error);
        }
    }
}

async fn evaluate_group(
    master: &MasterContext,
    windows: &[Window],
    outage: &Range<u64>,
) -> Result<(), Error> {
    let selections: Vec<_> = windows.iter().map(Window::selections).collect();
    let mut data = query(master, &selections.concat()).await?.into_iter();
    let mut changes = Vec::<(&Window, Cause)>::new();
    for (window, selections) in windows.iter().zip(&selections) {
        tokio::task::coop::consume_budget().await;
        let series = Vec::from_iter(data.by_ref().take(selections.len()));
        match isolate(|| window.evaluate(&series, outage)) {
            Ok(cause) => {
                changes.extend(cause.filter(|cause| window.needs_commit(cause)).map(|cause| (window, cause)))
            }
            Err(error) => report_failure(1, &error),
        }
    }
    for changes in changes.chunks(COMMIT_ALARMS_MAX) {
        transact(master, &caller(), |tx| {
            for (Window { alarm, range, .. }, cause) in changes {
                if tx.get::<Alarm>(&alarm.name)?.is_some_and(|current| current.value == *alarm) {
                    transition::apply(
                        tx,
                        Alarm { evaluated_until_ms: range.end, ..alarm.clone() },
                        cause.clone(),
                    )?;
                }
            }
            Ok::<_, Error>(())
        })
        .await?;
    }
    Ok(())
}

/// Turns a panic on one alarm into an error of that alarm.
fn isolate<T>(work: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    contain(work).map_err(|panic| Error::new(Code::Internal, panic.to_string()))?
}

fn report_failure(alarms: usize, error: &Error) {
    if let Some(metrics) = barque_telemetry::metrics::master() {
        metrics.alarm_evaluation_failures.inc_by(alarms as u64);
    }
    tracing::warn!(alarms, %error, "failed to evaluate alarms; they keep their states");
}

/// Evaluates a composite alarm if its children have changed, or checks that a metric alarm can be evaluated.
///
/// # Errors
///
/// Returns an error if the alarm is malformed or the masters are unavailable.
pub async fn reconcile_alarm(master: &MasterContext, name: &str) -> Result<(), Error> {
    let is_outdated = |view: &View<'_>| match view.get::<Alarm>(name)? {
        Some(alarm) if alarm.class() == Class::Composite => {
            Ok(composite::child_states(view, &alarm)? != alarm.child_states)
        }
        Some(alarm) => Window::new(alarm.value, view.now().0).map(|_| false),
        None => Ok(false),
    };

    if !read(master, Consistency::Stale, is_outdated).await? {
        return Ok(());
    }
    transact(master, &caller(), |tx| if is_outdated(tx)? { composite::evaluate(tx, name) } else { Ok(()) })
        .await
}
