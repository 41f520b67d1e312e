//! The course of a drill, as a list of events and as a chart.

use super::report::Report;
use crate::output::{key_values, table};
use serde::Serialize;
use tokio::time::Instant;

/// The width of the chart, in characters.
const COLUMNS: u128 = 60;
/// Maximum number of events about single tasks in the terminal. JSON has all.
const TASK_EVENTS_MAX: usize = 20;

/// Something that happened during the drill.
#[derive(Debug, Serialize)]
pub(super) struct Event {
    /// The time since the start of the drill.
    pub(super) at_ms: u128,
    /// `fault`, `masters`, `tasks`, `application` or `recovery`.
    pub(super) source: &'static str,
    pub(super) message: String,
}

pub(super) fn offset_ms(origin: Instant, at: Instant) -> u128 {
    at.saturating_duration_since(origin).as_millis()
}

pub(super) fn seconds(ms: u128) -> String {
    format!("{}.{:03} s", ms / 1000, ms % 1000)
}

/// Returns the events that follow from the other fields of a report.
pub(super) fn derive(report: &Report) -> Vec<Event> {
    let event = |at_ms, source, message: String| Event { at_ms, source, message };
    let ended_at_ms = report.fault_started_at_ms + report.fault_ms;
    let ending = report.aborted.as_ref().map(|reason| format!(" early: {reason}")).unwrap_or_default();

    let mut events = vec![
        event(report.fault_started_at_ms, "fault", format!("{} began", report.drill)),
        event(ended_at_ms, "fault", format!("{} ended{ending}", report.drill)),
    ];
    events.extend(
        report.recovery_ms.map(|ms| event(ended_at_ms + ms, "recovery", "everything has recovered".into())),
    );

    for probe in &report.probes {
        for outage in &probe.outages {
            let name = &probe.name;
            events.push(event(
                outage.started_at_ms,
                "application",
                format!("{name} failed: {}", outage.cause),
            ));
            events.extend(
                outage.recovered_at_ms.map(|at_ms| event(at_ms, "application", format!("{name} recovered"))),
            );
        }
    }
    events
}

/// Renders a chart with a row for the fault and for each probe, and then the events.
pub(super) fn to_text(report: &Report) -> String {
    let column_ms = report.duration_ms.div_ceil(COLUMNS).max(1);
    let row = |spans: &[(u128, u128)], inside: char, outside: char| {
        let is_inside = |column: u128| {
            spans.iter().any(|(from, to)| (from / column_ms..=to / column_ms).contains(&column))
        };
        (0..COLUMNS).map(|column| if is_inside(column) { inside } else { outside }).collect::<String>()
    };

    let fault = (report.fault_started_at_ms, report.fault_started_at_ms + report.fault_ms);
    let mut rows =
        vec![("time", format!("0 s{:>57}", seconds(report.duration_ms))), ("fault", row(&[fault], '#', '-'))];
    for probe in &report.probes {
        let spans = probe
            .outages
            .iter()
            .map(|it| (it.started_at_ms, it.recovered_at_ms.unwrap_or(report.duration_ms)));
        rows.push((&probe.name, row(&Vec::from_iter(spans), 'x', '.')));
    }

    let mut task_event_count = 0;
    let shown = report.timeline.iter().filter(|event| {
        task_event_count += usize::from(event.source == "tasks");
        event.source != "tasks" || task_event_count <= TASK_EVENTS_MAX
    });
    let events =
        shown.map(|it| vec![format!("{:>9}", seconds(it.at_ms)), it.source.to_owned(), it.message.clone()]);
    format!("{}\n{}\n", key_values(&rows), table(&["time", "source", "event"], events))
}
