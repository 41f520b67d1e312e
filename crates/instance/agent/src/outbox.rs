//! Queues task reports for the masters. The latest report of each task is kept until a master has committed
//! it.
//!
//! Reports are cumulative, so replacing an earlier report of the same task loses nothing.

use barque_buggify::buggify;
use barque_model::{TaskId, TaskStatus};
use barque_model_codec::batch;
use barque_proto::log::v1::TaskReport;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Maximum number of reports per batch.
const BATCH_MAX: usize = 1000;
/// A batch is closed when it has reached this size.
const BATCH_BYTES_MAX: usize = 256 * 1024;
/// Maximum number of batches in flight. Further changes are coalesced in the outbox to the latest report per
/// task. Masters disconnect agents that far exceed this limit.
const IN_FLIGHT_BATCHES_MAX: usize = 4;

/// The uncommitted reports of an agent's tasks.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    inner: Mutex<Inner>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct Inner {
    reports: BTreeMap<TaskId, Entry>,
    /// Tasks with a report to send.
    ready: BTreeSet<TaskId>,
    batches: BTreeMap<u64, Batch>,
    last_batch: u64,
    last_version: u64,
}

#[derive(Debug)]
struct Entry {
    report: TaskReport,
    /// Unique across all tasks, so that a late acknowledgement cannot match a newer report.
    version: u64,
}

#[derive(Debug)]
struct Batch {
    sent_at: Instant,
    /// The version of each task's report in this batch.
    versions: Vec<(TaskId, u64)>,
}

impl Outbox {
    /// Stores the latest report of a task and wakes the sender.
    pub(crate) fn put(&self, task: TaskId, report: TaskReport) {
        self.put_deferred(task, report);
        self.changed.notify_one();
    }

    /// Stores a report that requires no action, without waking the sender. It is sent with the next report or
    /// heartbeat and is usually superseded by then, so a task that starts or stops quickly produces one log
    /// entry instead of three.
    pub(crate) fn put_deferred(&self, task: TaskId, report: TaskReport) {
        let mut inner = self.inner.lock();
        inner.last_version += 1;
        let version = inner.last_version;
        inner.reports.insert(task, Entry { report, version });
        inner.ready.insert(task);
    }

    /// Returns whether the masters have committed every report.
    pub(crate) fn is_empty(&self) -> bool {
        self.inner.lock().reports.is_empty()
    }

    /// Waits until there may be something to send.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Takes the next batch. Returns `None` if there is nothing to send or too many batches are in flight.
    pub(crate) fn take(&self, now: Instant) -> Option<(u64, Vec<TaskReport>)> {
        let mut guard = self.inner.lock();
        let inner = &mut *guard;
        if inner.batches.len() >= IN_FLIGHT_BATCHES_MAX {
            return None;
        }
        let tasks: Vec<TaskId> = inner.ready.iter().take(BATCH_MAX).copied().collect();
        let mut reports = Vec::with_capacity(tasks.len());
        let mut versions = Vec::with_capacity(tasks.len());
        let mut bytes = 0;
        for task in tasks {
            if bytes >= BATCH_BYTES_MAX {
                break;
            }
            if !buggify!(ReportsTwice) {
                inner.ready.remove(&task);
            }
            if let Some(entry) = inner.reports.get(&task) {
                bytes += batch::element_bytes(&entry.report);
                reports.push(entry.report.clone());
                versions.push((task, entry.version));
            }
        }
        if reports.is_empty() {
            return None;
        }
        inner.last_batch += 1;
        let number = inner.last_batch;
        inner.batches.insert(number, Batch { sent_at: now, versions });
        Some((number, reports))
    }

    /// Marks a batch as committed. Returns the tasks whose `STOPPED` report it committed.
    pub(crate) fn acknowledge(&self, number: u64) -> Vec<TaskId> {
        let mut stopped_tasks = Vec::new();
        let mut guard = self.inner.lock();
        let inner = &mut *guard;
        if inner.batches.len() >= IN_FLIGHT_BATCHES_MAX {
            // This frees a slot for the next batch.
            self.changed.notify_one();
        }
        let Some(batch) = inner.batches.remove(&number) else { return stopped_tasks };
        for (task, version) in batch.versions {
            if inner.reports.get(&task).is_none_or(|entry| entry.version != version) {
                continue;
            }
            if let Some(entry) = inner.reports.remove(&task)
                && entry.report.last_status == TaskStatus::Stopped.as_str()
            {
                stopped_tasks.push(task);
            }
            inner.ready.remove(&task);
        }
        stopped_tasks
    }

    /// Requeues all in-flight batches after the session has ended.
    pub(crate) fn session_ended(&self) {
        self.requeue(|_| true);
    }

    /// Requeues batches that were not acknowledged within `timeout`. Returns whether there were any.
    pub(crate) fn expire(&self, now: Instant, timeout: Duration) -> bool {
        self.requeue(|batch| now.saturating_duration_since(batch.sent_at) >= timeout)
    }

    /// Returns the time at which the oldest in-flight batch times out.
    pub(crate) fn expires_at(&self, timeout: Duration) -> Option<Instant> {
        self.inner.lock().batches.values().map(|batch| batch.sent_at + timeout).min()
    }

    fn requeue(&self, should_requeue: impl Fn(&Batch) -> bool) -> bool {
        let has_requeued = {
            let mut guard = self.inner.lock();
            let inner = &mut *guard;
            let expired: Vec<u64> = inner
                .batches
                .iter()
                .filter(|(_, batch)| should_requeue(batch))
                .map(|(number, _)| *number)
                .collect();
            for number in &expired {
                let versions = inner.batches.remove(number).map(|batch| batch.versions).unwrap_or_default();
                inner.ready.extend(
                    versions
                        .into_iter()
                        .map(|(task, _)| task)
                        .filter(|task| inner.reports.contains_key(task)),
                );
            }
            !expired.is_empty()
        };
        self.changed.notify_one();
        has_requeued
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    fn report(status: TaskStatus) -> TaskReport {
        TaskReport { last_status: status.as_str().to_owned(), ..TaskReport::default() }
    }

    fn statuses(batch: Option<(u64, Vec<TaskReport>)>) -> Vec<String> {
        batch
            .map(|(_, reports)| reports.into_iter().map(|report| report.last_status).collect())
            .unwrap_or_default()
    }

    #[test]
    fn late_ack_keeps_newer_report() {
        let outbox = Outbox::default();
        let sent = |status| {
            outbox.put(TaskId(1), report(status));
            outbox.take(Instant::now()).expect("a batch should be ready").0
        };
        let first = sent(TaskStatus::Pending);
        let second = sent(TaskStatus::Running);
        outbox.acknowledge(second);
        outbox.put(TaskId(1), report(TaskStatus::Stopped));
        assert!(outbox.acknowledge(first).is_empty());
        assert_eq!(statuses(outbox.take(Instant::now())), ["STOPPED"]);
    }

    #[test]
    fn deferred_report_is_sent_with_next_batch() {
        let outbox = Outbox::default();
        outbox.put_deferred(TaskId(1), report(TaskStatus::Pending));
        assert_eq!(outbox.changed().now_or_never(), None);
        outbox.put(TaskId(2), report(TaskStatus::Running));
        assert_eq!(outbox.changed().now_or_never(), Some(()));
        assert_eq!(statuses(outbox.take(Instant::now())), ["PENDING", "RUNNING"]);
    }

    #[test]
    fn latest_report_replaces_earlier_ones() {
        let outbox = Outbox::default();
        outbox.put(TaskId(1), report(TaskStatus::Pending));
        outbox.put(TaskId(1), report(TaskStatus::Running));
        assert_eq!(statuses(outbox.take(Instant::now())), ["RUNNING"]);
        assert_eq!(outbox.take(Instant::now()), None, "the report is already in flight");
    }

    #[test]
    fn ack_of_older_report_keeps_newer_one() {
        let outbox = Outbox::default();
        outbox.put(TaskId(1), report(TaskStatus::Running));
        let (number, _) = outbox.take(Instant::now()).expect("a batch should be ready");
        outbox.put(TaskId(1), report(TaskStatus::Stopped));
        assert!(outbox.acknowledge(number).is_empty());
        let (number, reports) = outbox.take(Instant::now()).expect("the newer report should be ready");
        assert_eq!(reports[0].last_status, "STOPPED");
        assert_eq!(outbox.acknowledge(number), [TaskId(1)]);
        assert_eq!(outbox.take(Instant::now()), None);
    }

    #[test]
    fn resends_unacknowledged_batches() {
        let outbox = Outbox::default();
        outbox.put(TaskId(1), report(TaskStatus::Running));
        let start = Instant::now();
        let (first, _) = outbox.take(start).expect("a batch should be ready");
        assert!(!outbox.expire(start, Duration::from_secs(5)));
        assert!(outbox.expire(start + Duration::from_secs(5), Duration::from_secs(5)));
        let (second, _) = outbox.take(start).expect("again");
        assert!(
            second > first,
            "a resent batch needs a new number, so that a late acknowledgement matches only the original"
        );
        outbox.session_ended();
        assert_eq!(statuses(outbox.take(start)), ["RUNNING"]);
    }

    #[test]
    fn batches_are_bounded_in_size_and_number() {
        let outbox = Outbox::default();
        for task in 0..20_000 {
            outbox.put(TaskId(task), report(TaskStatus::Running));
        }
        let sizes: Vec<usize> =
            std::iter::from_fn(|| outbox.take(Instant::now())).map(|(_, reports)| reports.len()).collect();
        assert_eq!(sizes, [BATCH_MAX; IN_FLIGHT_BATCHES_MAX]);
    }

    #[test]
    fn large_reports_are_spread_over_batches() {
        let outbox = Outbox::default();
        for task in 0..1000 {
            outbox
                .put(TaskId(task), TaskReport { reason: "x".repeat(30_000), ..report(TaskStatus::Stopped) });
        }
        let mut ended = 0;
        while let Some((number, reports)) = outbox.take(Instant::now()) {
            assert!(reports.iter().map(batch::element_bytes).sum::<usize>() < 2 * BATCH_BYTES_MAX);
            ended += outbox.acknowledge(number).len();
        }
        assert_eq!(ended, 1000);
    }
}
