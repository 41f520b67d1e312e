//! The result of a drill.

use super::probe::Sample;
use crate::output::{key_values, short, table};
use serde::Serialize;
use std::time::Duration;

/// The report, whose fields are the keys of the JSON output.
#[derive(Debug, Default, Serialize)]
pub(super) struct Report {
    pub(super) drill: &'static str,
    pub(super) target: String,
    pub(super) masters: Vec<String>,
    pub(super) instances: Vec<String>,
    pub(super) passed: bool,
    pub(super) fault_ms: u128,
    /// Why the fault ended early, if it did.
    pub(super) aborted: Option<String>,
    pub(super) leader_before: String,
    pub(super) leader_after: String,
    pub(super) probe_interval_ms: u128,
    pub(super) write_downtime_ms: u128,
    pub(super) read_downtime_ms: u128,
    pub(super) acknowledged_writes: usize,
    pub(super) failed_writes: usize,
    pub(super) lost_writes: usize,
    /// The masters on which the acknowledged writes were verified.
    pub(super) verified_on: Vec<String>,
    pub(super) reads: usize,
    pub(super) failed_reads: usize,
    pub(super) stale_reads: usize,
    pub(super) running_tasks_before: usize,
    /// Number of tasks that services started during the drill.
    pub(super) restarted_tasks: usize,
    pub(super) started_tasks: Vec<TaskSummary>,
    /// Tasks that ran before the fault and were stopped.
    pub(super) stopped_tasks: Vec<TaskSummary>,
    /// Time from the end of the fault until all masters, agents and services had recovered.
    pub(super) recovery_ms: Option<u128>,
    /// What did not recover, or could not be checked or cleaned up.
    pub(super) problems: Vec<String>,
}

/// A task that was started or stopped during the drill.
#[derive(Debug, Clone, Serialize)]
pub(super) struct TaskSummary {
    pub(super) id: String,
    pub(super) cluster: String,
    pub(super) service: Option<String>,
    pub(super) instance: String,
    pub(super) stopped_reason: String,
}

impl Report {
    /// Sets `passed` from the other fields.
    pub(super) fn evaluate(self) -> Self {
        Self { passed: !self.has_failed() && self.aborted.is_none(), ..self }
    }

    fn has_failed(&self) -> bool {
        self.lost_writes > 0
            || self.stale_reads > 0
            || self.verified_on.is_empty()
            || !self.problems.is_empty()
    }

    pub(super) fn to_text(&self) -> String {
        let masters = self.masters.iter().map(|name| format!("master {name}"));
        let agents = self.instances.iter().map(|name| format!("agent {name}"));
        let affected = masters.chain(agents).collect::<Vec<_>>().join(", ");
        let ending =
            self.aborted.as_ref().map(|reason| format!(", ended early: {reason}")).unwrap_or_default();
        let mut facts = vec![
            ("drill", self.drill.to_owned()),
            ("fault", format!("{affected} for {}{ending}", seconds(self.fault_ms))),
            ("leader", format!("{} before, {} after", self.leader_before, self.leader_after)),
            ("write downtime", seconds(self.write_downtime_ms)),
            ("read downtime", seconds(self.read_downtime_ms)),
            ("writes", format!("{} acknowledged, {} failed", self.acknowledged_writes, self.failed_writes)),
            ("lost writes", format!("{} (verified on {} masters)", self.lost_writes, self.verified_on.len())),
            ("reads", format!("{} served, {} failed", self.reads, self.failed_reads)),
            ("stale reads", self.stale_reads.to_string()),
            ("restarted tasks", self.restarted_tasks.to_string()),
            ("stopped tasks", format!("{} of {}", self.stopped_tasks.len(), self.running_tasks_before)),
            ("recovery", self.recovery_ms.map_or("incomplete".into(), |ms| seconds(ms) + " after the fault")),
        ];
        facts.extend(self.problems.iter().map(|problem| ("problem", problem.clone())));
        let result = match (self.passed, self.has_failed()) {
            (true, _) => "passed",
            (false, true) => "FAILED",
            (false, false) => "incomplete",
        };
        facts.push(("result", result.to_owned()));
        let mut text = key_values(&facts);
        for (heading, tasks) in [("started task", &self.started_tasks), ("stopped task", &self.stopped_tasks)]
        {
            let rows = tasks.iter().map(|task| {
                let service = task.service.clone().unwrap_or_else(|| "-".into());
                vec![short(&task.id), service, task.instance.clone(), task.stopped_reason.clone()]
            });
            if !tasks.is_empty() {
                text = format!("{text}\n{}\n", table(&[heading, "service", "instance", "stop reason"], rows));
            }
        }
        text
    }
}

fn seconds(ms: u128) -> String {
    format!("{}.{:03} s", ms / 1000, ms % 1000)
}

/// Returns the longest time for which requests to the unaffected masters were attempted and none succeeded.
/// Without an outage, this is the latency of the slowest request. `samples` are in order of completion.
pub(super) fn downtime(samples: &[Sample]) -> Duration {
    let mut longest = Duration::ZERO;
    let mut last_success = None;
    let mut waiting_since = None;
    for sample in samples.iter().filter(|sample| !sample.is_affected) {
        let sent_at = last_success.map_or(sample.sent_at, |at| sample.sent_at.max(at));
        let since = waiting_since.map_or(sent_at, |since| sent_at.min(since));
        longest = longest.max(sample.ended_at.saturating_duration_since(since));
        (last_success, waiting_since) =
            if sample.is_ok { (Some(sample.ended_at), None) } else { (last_success, Some(since)) };
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::Instant;

    fn downtime_ms(samples: &[(u64, u64, bool)]) -> u128 {
        let start = Instant::now();
        let sample = |&(sent_ms, ended_ms, is_ok)| Sample {
            sent_at: start + Duration::from_millis(sent_ms),
            ended_at: start + Duration::from_millis(ended_ms),
            is_ok,
            is_affected: false,
        };
        downtime(&samples.iter().map(sample).collect::<Vec<_>>()).as_millis()
    }

    #[test]
    fn downtime_spans_failed_and_delayed_requests() {
        assert_eq!(downtime_ms(&[(0, 5, true), (1000, 1004, true)]), 5, "idle time is not downtime");
        assert_eq!(downtime_ms(&[(0, 5, true), (100, 900, true)]), 800);
        assert_eq!(downtime_ms(&[(0, 5, true), (100, 101, false), (200, 201, false), (300, 310, true)]), 210);
        assert_eq!(downtime_ms(&[(0, 5, true), (100, 2100, false)]), 2000, "an outage that never ends");
        assert_eq!(downtime_ms(&[(0, 5, true), (1900, 1905, true), (0, 2000, false)]), 95);
    }

    #[test]
    fn loss_staleness_or_missing_verification_fails_the_drill() {
        let good = || Report { verified_on: vec!["master-1".into()], ..Report::default() };
        assert!(good().evaluate().passed);
        for report in
            [Report { lost_writes: 1, ..good() }, Report { stale_reads: 1, ..good() }, Report::default()]
        {
            assert!(!report.evaluate().passed);
        }
    }
}
