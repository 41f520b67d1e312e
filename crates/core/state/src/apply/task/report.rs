//! What agents say of their tasks. Reports may come twice, late and out of order: status only rises, and what is said
//! once of exit codes, reasons and times stays. Health goes both ways, so a report that is behind does not touch it.

use super::transition::{set_stopped, want_stopped};
use crate::apply::change::{Change, clipped, task_ref};
use crate::apply::service;
use crate::command::ReportTasks;
use crate::entry::Output;
use crate::event::Event;
use alloc::borrow::ToOwned;
use alloc::string::String;
use barque_model::task::FAILED_HEALTH_CHECKS_REASON;
use barque_model::{
    ContainerReport, ContainerState, DesiredStatus, HealthStatus, StopCode, Task, TaskReport, TaskStatus,
    Timestamp, limits,
};

/// ECS's words, for an agent that gives none.
const EXITED_REASON: &str = "Essential container in task exited";
const FAILED_REASON: &str = "Task failed to start";

pub(in crate::apply) fn report(change: &mut Change<'_>, command: &ReportTasks) -> Output {
    let (now, index) = (change.now(), change.index);
    for report in &command.reports {
        let known =
            change.state.tasks.get(report.task).filter(|task| task.instance == Some(command.instance));
        let Some(before) = known.filter(|task| !task.is_stopped()).map(|task| Before::of(task)) else {
            continue;
        };
        let merged = change.state.tasks.change(report.task, |task| {
            let changed = merge(task, report, now, index);
            task.version += u64::from(changed);
            changed
        });
        if merged == Some(true) {
            tell(change, report, before);
        }
    }
    Output::Done
}

/// What of a task decides about its events.
struct Before {
    had_run: bool,
    health: HealthStatus,
}

impl Before {
    fn of(task: &Task) -> Self {
        Self { had_run: task.times.started_at.is_some(), health: task.health }
    }
}

fn tell(change: &mut Change<'_>, report: &TaskReport, before: Before) {
    let Some(task) = change.state.tasks.get(report.task).cloned() else { return };
    let reference = task_ref(&task);
    let came_to_run = task.times.started_at.is_some() && !before.had_run;
    service::images_were_pulled(change, &task, report);
    change.tell(if task.is_stopped() {
        Event::TaskStopped(reference)
    } else if came_to_run {
        Event::TaskCameToRun(reference)
    } else {
        Event::TaskUpdated(reference)
    });
    if came_to_run {
        service::task_came_to_run(change, &task);
    }
    if task.health == HealthStatus::Healthy && before.health != HealthStatus::Healthy {
        service::task_became_healthy(change, &task);
    }
    if task.is_stopped() && stopped_by_itself(&task) {
        service::task_ended(change, &task);
    } else if task.is_stopped() && task.stopped_reason == FAILED_HEALTH_CHECKS_REASON {
        service::task_was_unhealthy(change, &task);
    }
}

/// Whether the task ended without having been told to.
fn stopped_by_itself(task: &Task) -> bool {
    match task.stop_code {
        Some(StopCode::TaskFailedToStart | StopCode::EssentialContainerExited) => true,
        Some(StopCode::UserInitiated | StopCode::ServiceSchedulerInitiated | StopCode::TerminationNotice)
        | None => false,
    }
}

/// Brings a task that is not STOPPED up to a report. Says whether anything changed.
fn merge(task: &mut Task, report: &TaskReport, now: Timestamp, index: u64) -> bool {
    let is_late = report.last_status < task.last_status;
    let mut changed = false;
    for container in &report.containers {
        if let Some(known) = task.containers.iter_mut().find(|known| known.name == container.name) {
            changed |= merge_container(known, container);
        }
    }
    let times = &mut task.times;
    changed |= set_once(&mut times.pull_started_at, report.pull_started_at);
    changed |= set_once(&mut times.pull_stopped_at, report.pull_stopped_at);
    let has_run = report.last_status >= TaskStatus::Running;
    changed |= set_once(&mut times.started_at, report.started_at.filter(|_| has_run));
    changed |= set_once(&mut times.execution_stopped_at, report.execution_stopped_at);
    if !is_late && task.health != report.health {
        task.health = report.health;
        task.health_changed_at = now;
        changed = true;
    }
    if report.last_status > task.last_status {
        rise(task, report, now, index);
        changed = true;
    }
    changed
}

/// The report says that the task has come further.
fn rise(task: &mut Task, report: &TaskReport, now: Timestamp, index: u64) {
    if report.last_status == TaskStatus::Running && task.times.started_at.is_none() {
        task.times.started_at = Some(now);
    }
    if report.last_status > TaskStatus::Running && task.desired_status == DesiredStatus::Running {
        let (code, words) = if task.times.started_at.is_some() {
            (StopCode::EssentialContainerExited, EXITED_REASON)
        } else {
            (StopCode::TaskFailedToStart, FAILED_REASON)
        };
        let reason = if report.reason.is_empty() { words } else { &report.reason };
        want_stopped(task, now, index, report.stop_code.unwrap_or(code), reason);
    }
    if report.last_status == TaskStatus::Stopped {
        set_stopped(task, now);
        // Its agent says so only once nothing of it is left. A task that is lost keeps its address until it is forgotten:
        // its machine may be cut off and run it still.
        if let Some(interface) = &mut task.interface {
            interface.is_released = true;
        }
    } else {
        task.last_status = report.last_status;
    }
}

fn merge_container(known: &mut ContainerState, report: &ContainerReport) -> bool {
    let mut changed = false;
    if report.exit_code.is_some() && known.exit_code.is_none() {
        known.exit_code = report.exit_code;
        changed = true;
    }
    if known.reason.is_empty() && !report.reason.is_empty() {
        known.reason = clipped(&report.reason);
        changed = true;
    }
    if report.restart_count > known.restart_count {
        known.restart_count = report.restart_count;
        changed = true;
    }
    if report.last_status < known.last_status {
        return changed;
    }
    changed |= replace_text(&mut known.runtime_id, &report.runtime_id);
    changed |= replace_text(&mut known.image_digest, &report.image_digest);
    if known.health != report.health {
        known.health = report.health;
        changed = true;
    }
    let bindings =
        report.network_bindings.get(..limits::PORT_MAPPINGS_MAX).unwrap_or(&report.network_bindings);
    if !bindings.is_empty() && known.network_bindings != bindings {
        known.network_bindings = bindings.to_vec();
        changed = true;
    }
    if report.last_status > known.last_status {
        known.last_status = report.last_status;
        changed = true;
    }
    changed
}

fn set_once(time: &mut Option<Timestamp>, reported: Option<Timestamp>) -> bool {
    if time.is_some() || reported.is_none() {
        return false;
    }
    *time = reported;
    true
}

/// What is not known yet (empty) replaces nothing.
fn replace_text(known: &mut String, reported: &str) -> bool {
    let reported =
        reported.get(..reported.floor_char_boundary(limits::REASON_LENGTH_MAX)).unwrap_or_default();
    if reported.is_empty() || known == reported {
        return false;
    }
    reported.clone_into(known);
    true
}
