//! Applies agents' task status reports. Reports may be duplicated, delayed or reordered, so the status never
//! decreases and exit codes, reasons and times are set once. Health can change in both directions, so stale
//! reports do not update it.

use super::routing::record_registrations;
use super::transition::{request_stop, set_stopped};
use crate::apply::change::{Change, task_ref, truncate_reason};
use crate::apply::{service, volume};
use crate::command::ReportTasks;
use crate::entry::Output;
use crate::event::Event;
use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{
    ContainerReport, ContainerState, DesiredStatus, HealthStatus, StopCode, Task, TaskReport, TaskStatus,
    Timestamp, limits,
};

/// ECS's stop reasons, used if the agent reports none.
const EXITED_REASON: &str = "Essential container in task exited";
const FAILED_REASON: &str = "Task failed to start";

pub(in crate::apply) fn report(change: &mut Change<'_>, command: &ReportTasks) -> Output {
    let now = change.now();
    let index = change.index;
    let mut registrations = Vec::new();
    for report in &command.reports {
        let current =
            change.state.tasks.get(report.task).filter(|task| task.instance == Some(command.instance));
        let Some(before) = current.filter(|task| !task.is_stopped()).map(|task| PreviousState::of(task))
        else {
            continue;
        };
        let merged = change.state.tasks.change(report.task, |task| {
            let changed = merge(task, report, now, index);
            task.version += u64::from(changed);
            changed
        });
        if merged == Some(true) {
            let task = change.state.task(report.task).filter(|task| task.has_targets());
            registrations.extend(task.filter(|task| task.is_registered() != before.is_registered).cloned());
            emit_events(change, report, before);
        }
    }
    record_registrations(change, &registrations);
    Output::Done
}

/// The fields from before a report that determine which events are emitted.
struct PreviousState {
    had_run: bool,
    had_started_container: bool,
    was_terminating: bool,
    is_registered: bool,
    health: HealthStatus,
}

impl PreviousState {
    fn of(task: &Task) -> Self {
        Self {
            had_run: task.times.started_at.is_some(),
            had_started_container: has_started_container(task),
            was_terminating: task.is_terminating(),
            is_registered: task.is_registered(),
            health: task.health,
        }
    }
}

fn emit_events(change: &mut Change<'_>, report: &TaskReport, before: PreviousState) {
    let Some(task) = change.state.tasks.get(report.task).cloned() else { return };
    let reference = task_ref(&task);
    let reached_running = task.times.started_at.is_some() && !before.had_run;
    service::pin_image_digests(change, &task, report);
    change.emit(if task.is_stopped() {
        Event::TaskStopped(reference)
    } else if reached_running {
        Event::TaskReachedRunning(reference)
    } else {
        Event::TaskUpdated(reference)
    });
    if !before.had_started_container && has_started_container(&task) {
        volume::mark_provisioned(change, &task);
    }
    if reached_running {
        service::on_task_running(change, &task);
    }
    let has_healthy_targets = task.target_status().is_none_or(|status| status == HealthStatus::Healthy);
    if task.health == HealthStatus::Healthy && before.health != HealthStatus::Healthy && has_healthy_targets {
        service::on_task_healthy(change, &task);
    }
    if !before.was_terminating && task.stop_code == Some(StopCode::EssentialContainerExited) {
        service::on_essential_container_exited(change, &task);
    }
    if task.is_stopped() && stopped_unexpectedly(&task) {
        service::on_task_exited(change, &task);
    } else if task.is_stopped() && task.failed_health_checks() {
        service::on_unhealthy_task_stopped(change, &task);
    }
}

/// Returns whether a container of the task may have written to its volumes.
fn has_started_container(task: &Task) -> bool {
    let has_started = |it: &ContainerState| it.last_status == TaskStatus::Running || it.exit_code.is_some();
    task.times.started_at.is_some() || task.containers.iter().any(has_started)
}

/// Returns whether the task stopped without being asked to.
fn stopped_unexpectedly(task: &Task) -> bool {
    match task.stop_code {
        Some(StopCode::TaskFailedToStart | StopCode::EssentialContainerExited) => true,
        Some(StopCode::UserInitiated | StopCode::ServiceSchedulerInitiated | StopCode::TerminationNotice)
        | None => false,
    }
}

/// Merges a report into a task that is not STOPPED. Returns whether anything changed.
fn merge(task: &mut Task, report: &TaskReport, now: Timestamp, index: u64) -> bool {
    let is_stale = report.last_status < task.last_status;
    let mut changed = false;
    for container in &report.containers {
        if let Some(current) = task.containers.iter_mut().find(|current| current.name == container.name) {
            changed |= merge_container(current, container);
        }
    }
    let times = &mut task.times;
    changed |= set_once(&mut times.pull_started_at, report.pull_started_at);
    changed |= set_once(&mut times.pull_stopped_at, report.pull_stopped_at);
    let has_run = report.last_status >= TaskStatus::Running;
    changed |= set_once(&mut times.started_at, report.started_at.filter(|_| has_run));
    changed |= set_once(&mut times.execution_stopped_at, report.execution_stopped_at);
    if !is_stale && task.health != report.health {
        task.health = report.health;
        task.health_changed_at = now;
        changed = true;
    }
    if report.last_status > task.last_status {
        advance_status(task, report, now, index);
        changed = true;
    }
    changed
}

/// Advances the task to the reported, higher status.
fn advance_status(task: &mut Task, report: &TaskReport, now: Timestamp, index: u64) {
    if report.last_status == TaskStatus::Running && task.times.started_at.is_none() {
        task.times.started_at = Some(now);
    }
    if report.last_status > TaskStatus::Running && task.desired_status == DesiredStatus::Running {
        let (code, default_reason) = if task.times.started_at.is_some() {
            (StopCode::EssentialContainerExited, EXITED_REASON)
        } else {
            (StopCode::TaskFailedToStart, FAILED_REASON)
        };
        let reason = if report.reason.is_empty() { default_reason } else { &report.reason };
        request_stop(task, now, index, report.stop_code.unwrap_or(code), reason);
    }
    // A task that exits has nothing left to drain.
    if task.drain.take().is_some() {
        task.generation = index;
    }
    if report.last_status == TaskStatus::Stopped {
        set_stopped(task, now);
        // The agent reports STOPPED only after removing the task's resources. A lost task keeps its address
        // until it is purged, because a partitioned host may still be running it.
        if let Some(interface) = &mut task.interface {
            interface.is_released = true;
        }
    } else {
        task.last_status = report.last_status;
    }
}

fn merge_container(current: &mut ContainerState, report: &ContainerReport) -> bool {
    let mut changed = false;
    if report.exit_code.is_some() && current.exit_code.is_none() {
        current.exit_code = report.exit_code;
        changed = true;
    }
    if current.reason.is_empty() && !report.reason.is_empty() {
        current.reason = truncate_reason(&report.reason);
        changed = true;
    }
    if report.restart_count > current.restart_count {
        current.restart_count = report.restart_count;
        changed = true;
    }
    if report.last_status < current.last_status {
        return changed;
    }
    changed |= replace_text(&mut current.runtime_id, &report.runtime_id);
    changed |= replace_text(&mut current.image_digest, &report.image_digest);
    if current.health != report.health {
        current.health = report.health;
        changed = true;
    }
    let bindings =
        report.network_bindings.get(..limits::PORT_MAPPINGS_MAX).unwrap_or(&report.network_bindings);
    if !bindings.is_empty() && current.network_bindings != bindings {
        current.network_bindings = bindings.to_vec();
        changed = true;
    }
    if report.last_status > current.last_status {
        current.last_status = report.last_status;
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

/// Updates `current` unless the reported value is empty. Returns whether it changed.
fn replace_text(current: &mut String, reported: &str) -> bool {
    let reported =
        reported.get(..reported.floor_char_boundary(limits::REASON_LENGTH_MAX)).unwrap_or_default();
    if reported.is_empty() || current == reported {
        return false;
    }
    reported.clone_into(current);
    true
}
