//! The result of a drill.

use super::outage::ProbeReport;
use super::probe::Sample;
use super::timeline::{self, Event, seconds};
use crate::output::{key_values, short};
use serde::Serialize;
use std::ops::Range;
use std::time::Duration;
use tokio::time::Instant;

const NOT_CHECKED: &str = "the application was not checked; pass --probe URL or --alarm NAME";

/// The report, whose fields are the keys of the JSON output.
#[derive(Debug, Default, Serialize)]
pub(super) struct Report {
    pub(super) drill: &'static str,
    pub(super) target: String,
    pub(super) masters: Vec<String>,
    pub(super) instances: Vec<String>,
    /// IDs of the tasks that a drill on tasks has selected.
    pub(super) tasks: Vec<String>,
    pub(super) without_redundancy: Vec<String>,
    pub(super) passed: bool,
    /// The parts of the verdict.
    pub(super) checks: Vec<Check>,
    /// What each probe of the application has observed.
    pub(super) probes: Vec<ProbeReport>,
    pub(super) timeline: Vec<Event>,
    /// The duration of the whole drill, from whose start all `at_ms` count.
    pub(super) duration_ms: u128,
    pub(super) fault_started_at_ms: u128,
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
    /// When the task was created or asked to stop, on the masters' clock.
    #[serde(skip)]
    pub(super) changed_at_ms: u64,
}

/// One part of the verdict.
#[derive(Debug, Serialize)]
pub(super) struct Check {
    pub(super) name: String,
    pub(super) verdict: Verdict,
    /// Why the check has failed or was skipped.
    pub(super) message: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Verdict {
    Passed,
    Failed,
    Skipped,
}

impl Check {
    pub(super) fn new(name: &str, failure: Option<String>) -> Self {
        let verdict = if failure.is_some() { Verdict::Failed } else { Verdict::Passed };
        Self { name: name.to_owned(), verdict, message: failure.unwrap_or_default() }
    }
}

impl Report {
    /// Completes the timeline, and derives the checks and `passed` from the other fields.
    pub(super) fn evaluate(mut self) -> Self {
        self.timeline.extend(timeline::derive(&self));
        self.timeline.sort_by_key(|event| event.at_ms);

        let lost =
            (self.lost_writes > 0).then(|| format!("{} acknowledged writes were lost", self.lost_writes));
        let unverified = self.verified_on.is_empty().then(|| "no master has confirmed the writes".to_owned());
        let stale = (self.stale_reads > 0).then(|| format!("{} reads were stale", self.stale_reads));
        let problems = Some(self.problems.join("; ")).filter(|problems| !problems.is_empty());
        let ended_early = self.aborted.as_ref().map(|reason| format!("the fault ended early: {reason}"));

        let mut checks: Vec<Check> = self.probes.iter().map(ProbeReport::to_check).collect();
        if checks.is_empty() {
            let message = NOT_CHECKED.to_owned();
            checks.push(Check { name: "application".to_owned(), verdict: Verdict::Skipped, message });
        }
        checks.extend([
            Check::new("writes", lost.or(unverified)),
            Check::new("reads", stale),
            Check::new("recovery", problems),
            Check::new("fault", ended_early),
        ]);

        Self { passed: checks.iter().all(|check| check.verdict != Verdict::Failed), checks, ..self }
    }

    pub(super) fn to_text(&self) -> String {
        let masters = self.masters.iter().map(|name| format!("master {name}"));
        let agents = self.instances.iter().map(|name| format!("agent {name}"));
        let tasks = self.tasks.iter().map(|id| format!("task {}", short(id)));
        let affected = masters.chain(agents).chain(tasks).collect::<Vec<_>>().join(", ");
        let affected = if affected.is_empty() { &self.target } else { &affected };

        let mut facts = vec![
            ("drill", self.drill.to_owned()),
            ("fault", format!("{affected} for {}", seconds(self.fault_ms))),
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
        facts.extend(self.probes.iter().map(|probe| ("application", probe.to_text())));

        let failed: Vec<&Check> =
            self.checks.iter().filter(|check| check.verdict == Verdict::Failed).collect();
        let causes = failed.iter().filter(|check| check.name != "fault" || failed.len() == 1);
        facts.extend(causes.map(|check| ("problem", check.message.clone())));

        let result = match failed[..] {
            [] if self.probes.is_empty() => format!("passed, but {NOT_CHECKED}"),
            [] => "passed".to_owned(),
            [only] if only.name == "fault" => "incomplete".to_owned(),
            _ => "FAILED".to_owned(),
        };
        facts.push(("result", result));
        format!(
            "{}
{}",
            timeline::to_text(self),
            key_values(&facts)
        )
    }
}

impl ProbeReport {
    fn to_check(&self) -> Check {
        let failure = self.failure.as_ref().map(|failure| format!("{} {failure}", self.name));
        Check::new(&format!("application: {}", self.name), failure)
    }

    fn to_text(&self) -> String {
        let recovery = self
            .time_to_recover_ms
            .map_or("did not recover".into(), |ms| format!("recovered in {}", seconds(ms)));
        let requests = format!("{} of {} requests failed", self.failed_requests, self.requests);

        match (self.kind, self.outages.is_empty()) {
            ("url", true) => {
                format!("{}: {requests}, the slowest took {}", self.name, seconds(self.slowest_request_ms))
            }
            ("url", false) => format!("{}: {requests}, {recovery}", self.name),
            (_, true) => format!("{} did not enter the state ALARM", self.name),
            (_, false) => format!("{} entered the state ALARM, and {recovery}", self.name),
        }
    }
}

/// Returns the longest time for which requests to the unaffected masters were attempted and none succeeded.
/// Without an outage, this is the latency of the slowest request. `samples` are in order of completion.
pub(super) fn downtime(samples: &[Sample]) -> Duration {
    longest_gap(samples).map_or(Duration::ZERO, |gap| gap.end - gap.start)
}

/// Returns when the [`downtime`] began and ended.
pub(super) fn longest_gap(samples: &[Sample]) -> Option<Range<Instant>> {
    let mut longest: Option<Range<Instant>> = None;
    let mut last_success = None;
    let mut waiting_since = None;
    for sample in samples.iter().filter(|sample| !sample.is_affected) {
        let sent_at = last_success.map_or(sample.sent_at, |at| sample.sent_at.max(at));
        let since = waiting_since.map_or(sent_at, |since| sent_at.min(since));
        if longest.as_ref().is_none_or(|gap| sample.ended_at - since > gap.end - gap.start) {
            longest = Some(since..sample.ended_at);
        }
        (last_success, waiting_since) =
            if sample.is_ok { (Some(sample.ended_at), None) } else { (last_success, Some(since)) };
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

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
