//! Tests of copied data directories and cloned hosts.

use crate::fixture::{Fixture, assignment};
use barque_agent::{AgentConfig, AgentError, Host, StateLocation};
use barque_model::TaskId;
use std::path::Path;
use std::process::Command;

const TASK: TaskId = TaskId(1);

/// Runs one task with an agent whose state is in `dir`, then stops the agent.
async fn with_used_state(dir: &Path) -> Fixture {
    let mut fixture = Fixture::new(1);
    fixture.config.state = StateLocation::Directory(dir.to_owned());
    fixture.config.host = Host { boot_id: "boot-1".into(), hardware_id: "board-1".into() };
    let agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    agent.stop().await.expect("agent stops cleanly");
    fixture
}

async fn assert_rejected(fixture: &Fixture, config: AgentConfig) {
    let result = fixture.start_with(config).wait_for_exit().await;
    assert!(matches!(result, Err(AgentError::Duplicate { .. })), "{result:?}");
    fixture.assert_started_once(&[TASK]);
}

fn last_hello_reported_a_copy(fixture: &Fixture) -> bool {
    fixture.control.read(|state| state.hellos.last().is_some_and(|(_, hello)| hello.is_copy))
}

#[tokio::test]
async fn rejects_copied_directory_while_original_is_down() {
    let dir = tempfile::tempdir().expect("temporary directory is created");
    let original = dir.path().join("original");
    let copy = dir.path().join("copy");
    let fixture = with_used_state(&original).await;
    assert!(Command::new("cp").arg("-a").args([&original, &copy]).status().expect("cp runs").success());
    let state = StateLocation::Directory(copy);
    assert_rejected(&fixture, AgentConfig { name: "i-2".into(), state, ..fixture.config.clone() }).await;
    assert!(last_hello_reported_a_copy(&fixture));
}

#[tokio::test]
async fn rejects_disk_on_other_hardware_until_origin_file_is_deleted() {
    let dir = tempfile::tempdir().expect("temporary directory is created");
    let mut fixture = with_used_state(dir.path()).await;
    fixture.config.host = Host { boot_id: "boot-2".into(), hardware_id: "board-2".into() };
    assert_rejected(&fixture, fixture.config.clone()).await;
    std::fs::remove_file(dir.path().join("origin")).expect("origin file exists");
    let _agent = fixture.start();
    fixture.control.assign(assignment(TaskId(2), "serve"));
    fixture.running(TaskId(2)).await;
}

#[tokio::test]
async fn duplicate_rejection_persists_across_restart() {
    let dir = tempfile::tempdir().expect("temporary directory is created");
    let mut fixture = with_used_state(dir.path()).await;
    fixture.config.host.boot_id = "boot-2".into();
    fixture.control.change(|state| state.rejects_as_duplicate = true);
    assert_rejected(&fixture, fixture.config.clone()).await;
    assert!(!last_hello_reported_a_copy(&fixture), "a clone is indistinguishable from a rebooted host");
    fixture.control.change(|state| state.rejects_as_duplicate = false);
    assert_rejected(&fixture, fixture.config.clone()).await;
    assert!(last_hello_reported_a_copy(&fixture));
}

#[tokio::test]
async fn checkpointed_tasks_wait_for_admission_after_reboot() {
    let fixture = Fixture::new(1);
    let agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    agent.stop().await.expect("agent stops cleanly");

    // A worker started before admission would find no container and record the task as stopped.
    let host = Host { boot_id: "boot-2".into(), ..Host::default() };
    fixture.control.change(|state| state.lost_welcomes = usize::MAX);
    let rebooted = fixture.start_with(AgentConfig { name: "i-2".into(), host, ..fixture.config.clone() });
    let hellos = fixture.control.read(|state| state.hellos.len());
    fixture.control.until("the agent has retried", |state| state.hellos.len() >= hellos + 2).await;
    rebooted.stop().await.expect("agent stops cleanly");

    fixture.control.change(|state| (state.lost_welcomes, state.reports) = (0, Vec::new()));
    let _agent = fixture.start();
    fixture.control.until("the task is reported", |state| state.report(TASK).is_some()).await;
    fixture.assert_started_once(&[TASK]);
}

#[tokio::test]
async fn does_not_restart_started_task_without_local_state() {
    let fixture = Fixture::new(1);
    let mut started = assignment(TASK, "serve");
    started.task.as_mut().expect("assignment has a task").started_at_ms = 5;
    fixture.control.assign(started);
    let _agent = fixture.start();
    fixture
        .control
        .until("the task is reported", |state| ["RUNNING", "STOPPED"].contains(&state.status(TASK)))
        .await;
    assert_eq!(fixture.created(), []);
}
