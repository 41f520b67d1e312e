//! The stages of a task's life.

use barque_proto::types::v1::Task;

use super::has_failed;
use crate::pages::widget::{Progress, Steps, lines};
use crate::ui::{Html, format};

pub(super) fn steps(task: &Task) -> Steps {
    let is_stopping = task.desired_status == "STOPPED";
    let mut stages = vec![
        ("Created", task.created_at_ms),
        ("Pulling images", task.pull_started_at_ms),
        ("Images ready", task.pull_stopped_at_ms),
        ("Running", task.started_at_ms),
        ("Draining", task.drain.as_ref().map_or(0, |drain| drain.started_at_ms)),
        ("Stopping", task.stopping_at_ms),
        ("Containers exited", task.execution_stopped_at_ms),
        ("Stopped", task.stopped_at_ms),
    ];
    stages.retain(|(_, at_ms)| *at_ms != 0);
    // Containers that exit by themselves do so before the task starts to stop.
    stages.sort_by_key(|(label, at_ms)| (*label != "Created", *label == "Stopped", *at_ms));
    let mut steps = Vec::new();
    let mut previous_ms = None;
    for (label, at_ms) in stages {
        let elapsed = previous_ms
            .replace(at_ms)
            .map(|previous| format!("+{}", format::duration(at_ms.saturating_sub(previous))));
        let time = format::timestamp(at_ms).split_once(' ').map(|(_, time)| Html::text(time));
        steps.push((
            Progress::Done,
            label,
            lines([time.into(), elapsed.map_or_else(|| Html::time(at_ms), Html::from)]),
        ));
    }
    if let Some((progress, ..)) = steps.last_mut() {
        *progress = match task.last_status.as_str() {
            "STOPPED" if has_failed(task) => Progress::Failed,
            "STOPPED" => Progress::Done,
            _ => Progress::Current,
        };
    }
    let upcoming = [
        ("Running", task.started_at_ms == 0 && !is_stopping),
        ("Stopped", task.stopped_at_ms == 0 && is_stopping),
    ];
    steps.extend(
        upcoming
            .into_iter()
            .filter(|(_, is_due)| *is_due)
            .map(|(label, _)| (Progress::Upcoming, label, Html::default())),
    );
    Steps(steps)
}
