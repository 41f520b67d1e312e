//! Finds the outages in a probe's observations, and decides whether the application has passed. Pure.

use super::timeline::{offset_ms, seconds};
use serde::Serialize;
use std::ops::Range;
use std::time::Duration;
use tokio::time::Instant;

/// A request that has waited for less than this at the end of the fault says nothing about the fault.
const STALL_MIN: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    Pending,
    Served,
    /// The application has failed, for this cause.
    Failed(String),
    /// The probe itself has failed.
    Unknown,
}

/// One request to a URL, or one reading of an alarm.
#[derive(Debug, Clone)]
pub(super) struct Observation {
    pub(super) sent_at: Instant,
    pub(super) ended_at: Instant,
    pub(super) outcome: Outcome,
}

pub(super) struct Limits {
    /// The number of consecutive successes that end an outage.
    pub(super) streak: usize,
    /// The longest outage that passes.
    pub(super) recovery: Option<Duration>,
    /// The largest number of failures that passes.
    pub(super) failures: Option<usize>,
}

/// A series of failures without a streak of successes between them.
struct Outage {
    cause: String,
    failure_count: usize,
    /// When the first and the last failed request were sent.
    first_at: Instant,
    last_at: Instant,
    /// When the first and the last response of the streak that followed arrived.
    recovery: Option<Range<Instant>>,
}

/// What a probe has observed. The fields are the keys of the JSON output, and times count from the start of the drill.
#[derive(Debug, Default, Serialize)]
pub(super) struct ProbeReport {
    pub(super) name: String,
    /// `url` or `alarm`.
    pub(super) kind: &'static str,
    /// Why the application has not passed, if it has not.
    pub(super) failure: Option<String>,
    pub(super) requests: usize,
    pub(super) failed_requests: usize,
    pub(super) slowest_request_ms: u128,
    /// The length of the longest outage, or `None` if one has not ended.
    pub(super) time_to_recover_ms: Option<u128>,
    pub(super) outages: Vec<OutageReport>,
}

#[derive(Debug, Serialize)]
pub(super) struct OutageReport {
    pub(super) started_at_ms: u128,
    pub(super) recovered_at_ms: Option<u128>,
    pub(super) failed_requests: usize,
    /// The cause of the first failure.
    pub(super) cause: String,
}

fn outages(observations: &[Observation], streak_length: usize) -> Vec<Outage> {
    let mut outages: Vec<Outage> = Vec::new();
    let mut streak: Vec<&Observation> = Vec::new();

    for observation in observations {
        let open = outages.last_mut().filter(|outage| outage.recovery.is_none());

        match (&observation.outcome, open) {
            (Outcome::Failed(_), Some(outage)) => {
                outage.failure_count += 1;
                outage.last_at = observation.sent_at;
                streak.clear();
            }
            (Outcome::Failed(cause), None) => {
                let sent_at = observation.sent_at;
                outages.push(Outage {
                    cause: cause.clone(),
                    failure_count: 1,
                    first_at: sent_at,
                    last_at: sent_at,
                    recovery: None,
                });
                streak.clear();
            }
            (Outcome::Served, Some(outage)) => {
                streak.push(observation);
                let completed_at = streak.iter().map(|served| served.ended_at).max();
                let completed_at = completed_at.filter(|_| streak.len() >= streak_length);
                outage.recovery = completed_at.map(|completed_at| streak[0].ended_at..completed_at);
            }
            (Outcome::Pending, _) => streak.clear(),
            (Outcome::Served | Outcome::Unknown, _) => {}
        }
    }
    outages
}

/// Returns how the observations so far exceed the limits, as the rest of a sentence about the probe.
pub(super) fn violation(observations: &[Observation], limits: &Limits) -> Option<String> {
    let outages = outages(observations, limits.streak);
    let first_cause = &outages.first()?.cause;
    let failure_count: usize = outages.iter().map(|outage| outage.failure_count).sum();

    let too_long =
        limits.recovery.filter(|max| outages.iter().any(|outage| outage.last_at - outage.first_at > *max));
    match (too_long, limits.failures.filter(|max| failure_count > *max)) {
        (Some(max), _) => {
            Some(format!("kept failing for more than {} s (--max-recovery): {first_cause}", max.as_secs()))
        }
        (None, Some(0)) => Some(format!("failed: {first_cause}")),
        (None, Some(max)) => Some(format!("failed more than {max} requests: {first_cause}")),
        (None, None) => None,
    }
}

/// Returns whether every outage has ended, and every request from before `fault_end` has its outcome.
pub(super) fn has_recovered(observations: &[Observation], limits: &Limits, fault_end: Instant) -> bool {
    let is_awaited = |it: &Observation| it.outcome == Outcome::Pending && it.sent_at < fault_end;
    let is_served_again = |it: &Observation| it.outcome == Outcome::Served && it.sent_at >= fault_end;

    !observations.iter().any(is_awaited)
        && observations.iter().any(is_served_again)
        && outages(observations, limits.streak).iter().all(|outage| outage.recovery.is_some())
}

/// Counts as failed the requests that only the end of the fault has released. After a real loss they would time out.
fn without_rescues(observations: &[Observation], fault: &Range<Instant>) -> Vec<Observation> {
    let within =
        observations.iter().filter(|it| it.outcome == Outcome::Served && fault.contains(&it.ended_at));
    let slowest = within.map(|it| it.ended_at - it.sent_at).max().unwrap_or_default();
    let stall = STALL_MIN.max(slowest * 3 / 2);

    let check = |it: &Observation| {
        let is_rescued =
            it.outcome == Outcome::Served && it.ended_at >= fault.end && it.sent_at + stall < fault.end;
        let outcome = if is_rescued { Outcome::Failed("no response".to_owned()) } else { it.outcome.clone() };
        Observation { outcome, ..*it }
    };
    observations.iter().map(check).collect()
}

/// Returns how the application has failed to cope with one fault while it lasted.
fn failure_during(
    fault: &Range<Instant>,
    observations: &[Observation],
    outages: &[Outage],
) -> Option<String> {
    // A single failure near the end leaves no time for a streak, but is no sign of a lasting outage.
    let lasts_to_the_end = |outage: &&Outage| {
        outage.failure_count > 1
            && outage.first_at < fault.end
            && outage.recovery.as_ref().is_none_or(|it| it.end > fault.end)
    };
    if let Some(outage) = outages.iter().find(lasts_to_the_end) {
        if outage.recovery.as_ref().is_some_and(|recovery| recovery.start < fault.end) {
            return Some(
                "recovered too near the end of the fault to confirm it; try a longer duration".to_owned(),
            );
        }

        let length = seconds((fault.end - outage.first_at).as_millis());
        return Some(format!(
            "did not recover while the fault lasted, after failing for {length}: {}",
            outage.cause
        ));
    }

    let is_within = |it: &Observation| {
        it.outcome == Outcome::Served && fault.contains(&it.sent_at) && fault.contains(&it.ended_at)
    };
    (!observations.iter().any(is_within)).then(|| "did not respond during the fault".to_owned())
}

/// Evaluates the observations against the periods in which `faults` were in effect.
pub(super) fn evaluate(
    observations: &[Observation],
    limits: &Limits,
    origin: Instant,
    faults: &[Range<Instant>],
) -> ProbeReport {
    // An alarm has no time limit, and a slow reading of it is not the application's failure.
    let timed = faults.iter().filter(|_| limits.recovery.is_some());
    let observations =
        timed.fold(observations.to_vec(), |observations, fault| without_rescues(&observations, fault));

    let outages = outages(&observations, limits.streak);
    let served = || observations.iter().filter(|it| it.outcome == Outcome::Served);
    let unrecovered = faults.iter().find_map(|fault| failure_during(fault, &observations, &outages));

    let lengths =
        outages.iter().map(|outage| Some((outage.recovery.as_ref()?.start - outage.first_at).as_millis()));
    let failed_requests = outages.iter().map(|outage| outage.failure_count).sum();

    ProbeReport {
        failure: violation(&observations, limits).or(unrecovered),
        requests: served().count() + failed_requests,
        failed_requests,
        slowest_request_ms: served()
            .map(|it| (it.ended_at - it.sent_at).as_millis())
            .max()
            .unwrap_or_default(),
        time_to_recover_ms: lengths.into_iter().try_fold(0, |longest, length| Some(length?.max(longest))),
        outages: outages.iter().map(|outage| outage.to_report(origin)).collect(),
        ..ProbeReport::default()
    }
}

impl Outage {
    fn to_report(&self, origin: Instant) -> OutageReport {
        OutageReport {
            started_at_ms: offset_ms(origin, self.first_at),
            recovered_at_ms: self.recovery.as_ref().map(|recovery| offset_ms(origin, recovery.start)),
            failed_requests: self.failure_count,
            cause: self.cause.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Evaluates one request per second, with a fault from second 1 to second 11. `.` is served at once, `x` fails,
    /// `s` takes two seconds, and `h` hangs until after the fault.
    fn evaluate_text(requests: &str, failures: Option<usize>) -> ProbeReport {
        let origin = Instant::now();
        let at = |ms: u64| origin + Duration::from_millis(ms);

        let observation = |(kind, second): (char, u64)| Observation {
            sent_at: at(second * 1000),
            ended_at: at(match kind {
                'h' => 11_500,
                's' => second * 1000 + 2000,
                _ => second * 1000 + 5,
            }),
            outcome: if kind == 'x' { Outcome::Failed("502".to_owned()) } else { Outcome::Served },
        };
        let observations: Vec<_> = requests.chars().zip(0..).map(observation).collect();

        let limits = Limits { streak: 2, recovery: Some(Duration::from_secs(4)), failures };
        evaluate(&observations, &limits, origin, std::slice::from_ref(&(at(1000)..at(11_000))))
    }

    #[test]
    fn application_passes_if_it_recovers_while_the_fault_lasts() {
        for (requests, failed_requests, time_to_recover_ms) in [
            ("..............", 0, 0),
            (".xxx..........", 3, 3005),
            (".x.x..x.......", 3, 3005),
            (".........x....", 1, 1005),
            (".ssssssssss...", 0, 0),
        ] {
            let report = evaluate_text(requests, None);
            assert_eq!(report.failure, None, "{requests}");
            assert_eq!(
                (report.failed_requests, report.time_to_recover_ms),
                (failed_requests, Some(time_to_recover_ms))
            );
        }
    }

    #[test]
    fn application_fails_if_only_the_end_of_the_fault_restores_it() {
        for (requests, expected) in [
            (".......xxxx...", "did not recover while the fault lasted"),
            (".......x.x....", "recovered too near the end"),
            (".......hhhh...", "did not recover while the fault lasted"),
            (".hhhhhhhhhh...", "kept failing for more than 4 s"),
            (".x.x.x.x......", "kept failing for more than 4 s"),
        ] {
            let failure = evaluate_text(requests, None).failure.unwrap_or_default();
            assert!(failure.starts_with(expected), "{requests}: {failure}");
        }
        assert_eq!(evaluate_text(".........xxxx", None).time_to_recover_ms, None);
    }

    #[test]
    fn failed_requests_can_be_limited() {
        assert_eq!(evaluate_text(".xx...........", Some(2)).failure, None);
        assert!(evaluate_text(".xx...x.......", Some(2)).failure.is_some());
    }
}
