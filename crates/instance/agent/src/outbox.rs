//! Reports on their way to the masters: the latest of each task, kept until a master has committed it.
//!
//! A report says all that earlier ones of its task said, so the latest replaces them and nothing is lost.

use barque_buggify::buggify;
use barque_model::{TaskId, TaskStatus};
use barque_model_codec::batch;
use barque_proto::log::v1::TaskReport;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Reports in one batch.
const BATCH_MAX: usize = 1000;
/// A batch is closed when it has reached this size.
const BATCH_BYTES_MAX: usize = 256 * 1024;
/// Batches that may be on their way. What changes while they are gathers here, and the latest report of a task is enough. A master cuts
/// off agents that send many more.
const BATCHES_MAX: usize = 4;

/// Reports of all tasks of an agent.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    inner: Mutex<Inner>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct Inner {
    reports: BTreeMap<TaskId, Entry>,
    /// Tasks with something to send.
    ready: BTreeSet<TaskId>,
    batches: BTreeMap<u64, Batch>,
    last_batch: u64,
    last_version: u64,
}

#[derive(Debug)]
struct Entry {
    report: TaskReport,
    /// No other report of any task has had it: the answer to an earlier one may come late.
    version: u64,
}

#[derive(Debug)]
struct Batch {
    sent_at: Instant,
    /// Which version of which report.
    versions: Vec<(TaskId, u64)>,
}

impl Outbox {
    /// Puts the latest report of a task.
    pub(crate) fn put(&self, task: TaskId, report: TaskReport) {
        self.put_quietly(task, report);
        self.changed.notify_one();
    }

    /// The same for one that nobody acts on. It goes with the next other report or heartbeat, and mostly a later one has replaced it by
    /// then: a task that starts or stops quickly is one entry of the log, not three.
    pub(crate) fn put_quietly(&self, task: TaskId, report: TaskReport) {
        let mut inner = self.inner.lock();
        inner.last_version += 1;
        let version = inner.last_version;
        inner.reports.insert(task, Entry { report, version });
        inner.ready.insert(task);
    }

    /// Waits until there may be something to send.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Takes the next batch; `None` if there is nothing to send or enough is on its way.
    pub(crate) fn take(&self, now: Instant) -> Option<(u64, Vec<TaskReport>)> {
        let mut guard = self.inner.lock();
        let inner = &mut *guard;
        if inner.batches.len() >= BATCHES_MAX {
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

    /// A batch is committed. Answers with the tasks whose end is committed by it.
    pub(crate) fn acknowledged(&self, number: u64) -> Vec<TaskId> {
        let mut ended = Vec::new();
        let mut guard = self.inner.lock();
        let inner = &mut *guard;
        if inner.batches.len() >= BATCHES_MAX {
            // There will be room for the next batch.
            self.changed.notify_one();
        }
        let Some(batch) = inner.batches.remove(&number) else { return ended };
        for (task, version) in batch.versions {
            if inner.reports.get(&task).is_none_or(|entry| entry.version != version) {
                continue;
            }
            if let Some(entry) = inner.reports.remove(&task)
                && entry.report.last_status == TaskStatus::Stopped.as_str()
            {
                ended.push(task);
            }
            inner.ready.remove(&task);
        }
        ended
    }

    /// The session ended: nothing is on its way any more.
    pub(crate) fn session_ended(&self) {
        self.take_back(|_| true);
    }

    /// Sends again what was not acknowledged within `timeout`. Says whether there was such.
    pub(crate) fn expire(&self, now: Instant, timeout: Duration) -> bool {
        self.take_back(|batch| now.saturating_duration_since(batch.sent_at) >= timeout)
    }

    /// When the oldest batch will have waited for `timeout`.
    pub(crate) fn expires_at(&self, timeout: Duration) -> Option<Instant> {
        self.inner.lock().batches.values().map(|batch| batch.sent_at + timeout).min()
    }

    fn take_back(&self, is_over: impl Fn(&Batch) -> bool) -> bool {
        let any = {
            let mut guard = self.inner.lock();
            let inner = &mut *guard;
            let over: Vec<u64> =
                inner.batches.iter().filter(|(_, batch)| is_over(batch)).map(|(number, _)| *number).collect();
            for number in &over {
                let versions = inner.batches.remove(number).map(|batch| batch.versions).unwrap_or_default();
                inner.ready.extend(
                    versions
                        .into_iter()
                        .map(|(task, _)| task)
                        .filter(|task| inner.reports.contains_key(task)),
                );
            }
            !over.is_empty()
        };
        self.changed.notify_one();
        any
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
    fn a_late_answer_takes_no_later_report_along() {
        let outbox = Outbox::default();
        let sent = |status| {
            outbox.put(TaskId(1), report(status));
            outbox.take(Instant::now()).expect("something to send").0
        };
        let (first, second) = (sent(TaskStatus::Pending), sent(TaskStatus::Running));
        outbox.acknowledged(second);
        outbox.put(TaskId(1), report(TaskStatus::Stopped));
        assert!(outbox.acknowledged(first).is_empty());
        assert_eq!(statuses(outbox.take(Instant::now())), ["STOPPED"]);
    }

    #[test]
    fn a_quiet_report_wakes_nobody_and_goes_with_the_next() {
        let outbox = Outbox::default();
        outbox.put_quietly(TaskId(1), report(TaskStatus::Pending));
        assert_eq!(outbox.changed().now_or_never(), None);
        outbox.put(TaskId(2), report(TaskStatus::Running));
        assert_eq!(outbox.changed().now_or_never(), Some(()));
        assert_eq!(statuses(outbox.take(Instant::now())), ["PENDING", "RUNNING"]);
    }

    #[test]
    fn the_latest_report_replaces_the_earlier_ones() {
        let outbox = Outbox::default();
        outbox.put(TaskId(1), report(TaskStatus::Pending));
        outbox.put(TaskId(1), report(TaskStatus::Running));
        assert_eq!(statuses(outbox.take(Instant::now())), ["RUNNING"]);
        assert_eq!(outbox.take(Instant::now()), None, "on its way");
    }

    #[test]
    fn an_acknowledgement_of_an_older_report_does_not_lose_the_newer() {
        let outbox = Outbox::default();
        outbox.put(TaskId(1), report(TaskStatus::Running));
        let (number, _) = outbox.take(Instant::now()).expect("a batch");
        outbox.put(TaskId(1), report(TaskStatus::Stopped));
        assert!(outbox.acknowledged(number).is_empty());
        let (number, reports) = outbox.take(Instant::now()).expect("the newer one");
        assert_eq!(reports[0].last_status, "STOPPED");
        assert_eq!(outbox.acknowledged(number), [TaskId(1)]);
        assert_eq!(outbox.take(Instant::now()), None);
    }

    #[test]
    fn what_is_not_acknowledged_is_sent_again() {
        let outbox = Outbox::default();
        outbox.put(TaskId(1), report(TaskStatus::Running));
        let start = Instant::now();
        let (first, _) = outbox.take(start).expect("a batch");
        assert!(!outbox.expire(start, Duration::from_secs(5)));
        assert!(outbox.expire(start + Duration::from_secs(5), Duration::from_secs(5)));
        let (second, _) = outbox.take(start).expect("again");
        assert!(second > first, "an acknowledgement that comes late means the first batch");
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
        assert_eq!(sizes, [BATCH_MAX; BATCHES_MAX]);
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
            ended += outbox.acknowledged(number).len();
        }
        assert_eq!(ended, 1000);
    }
}
