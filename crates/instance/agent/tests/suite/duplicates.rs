//! Copies of an agent's data directory, and clones of its machine.

use crate::fixture::{Bench, assignment};
use barque_agent::{AgentConfig, AgentError, Host, StateLocation};
use barque_model::TaskId;
use std::path::Path;
use std::process::Command;

const TASK: TaskId = TaskId(1);

/// An agent that has run one task from `dir` and has exited.
async fn used(dir: &Path) -> Bench {
    let mut bench = Bench::new(1);
    bench.config.state = StateLocation::Directory(dir.to_owned());
    bench.config.host = Host { boot_id: "boot-1".into(), hardware_id: "board-1".into() };
    let agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    agent.stop().await.expect("ends well");
    bench
}

async fn assert_refused(bench: &Bench, config: AgentConfig) {
    let ended = bench.start_with(config).end().await;
    assert!(matches!(ended, Err(AgentError::Duplicate { .. })), "{ended:?}");
    bench.each_started_once(&[TASK]);
}

fn last_hello_reported_a_copy(bench: &Bench) -> bool {
    bench.control.look(|state| state.hellos.last().is_some_and(|(_, hello)| hello.is_copy))
}

#[tokio::test]
async fn a_copied_directory_is_refused_even_while_the_original_is_down() {
    let dir = tempfile::tempdir().expect("a directory");
    let (original, copy) = (dir.path().join("original"), dir.path().join("copy"));
    let bench = used(&original).await;
    assert!(Command::new("cp").arg("-a").args([&original, &copy]).status().expect("cp runs").success());
    let state = StateLocation::Directory(copy);
    assert_refused(&bench, AgentConfig { name: "i-2".into(), state, ..bench.config.clone() }).await;
    assert!(last_hello_reported_a_copy(&bench));
}

#[tokio::test]
async fn the_same_disk_on_other_hardware_is_refused_until_the_origin_file_is_deleted() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut bench = used(dir.path()).await;
    bench.config.host = Host { boot_id: "boot-2".into(), hardware_id: "board-2".into() };
    assert_refused(&bench, bench.config.clone()).await;
    std::fs::remove_file(dir.path().join("origin")).expect("it exists");
    let _agent = bench.start();
    bench.control.assign(assignment(TaskId(2), "serve"));
    bench.running(TaskId(2)).await;
}

#[tokio::test]
async fn a_refusal_by_the_masters_outlasts_a_restart() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut bench = used(dir.path()).await;
    bench.config.host.boot_id = "boot-2".into();
    bench.control.change(|state| state.refuses_as_duplicate = true);
    assert_refused(&bench, bench.config.clone()).await;
    assert!(!last_hello_reported_a_copy(&bench), "a reboot looks the same");
    bench.control.change(|state| state.refuses_as_duplicate = false);
    assert_refused(&bench, bench.config.clone()).await;
    assert!(last_hello_reported_a_copy(&bench));
}

#[tokio::test]
async fn after_a_reboot_remembered_tasks_wait_until_a_master_accepts_the_agent() {
    let bench = Bench::new(1);
    let agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    agent.stop().await.expect("ends well");

    // An unadmitted worker would find no container, and record that the task has ended.
    let host = Host { boot_id: "boot-2".into(), ..Host::default() };
    bench.control.change(|state| state.lost_welcomes = usize::MAX);
    let rebooted = bench.start_with(AgentConfig { name: "i-2".into(), host, ..bench.config.clone() });
    let hellos = bench.control.look(|state| state.hellos.len());
    bench.control.until("it has retried", |state| state.hellos.len() >= hellos + 2).await;
    rebooted.stop().await.expect("ends well");

    bench.control.change(|state| (state.lost_welcomes, state.reports) = (0, Vec::new()));
    let _agent = bench.start();
    bench.control.until("the task is reported", |state| state.report(TASK).is_some()).await;
    bench.each_started_once(&[TASK]);
}

#[tokio::test]
async fn a_task_that_has_run_is_not_started_again_by_an_agent_without_a_trace_of_it() {
    let bench = Bench::new(1);
    let mut started = assignment(TASK, "serve");
    started.task.as_mut().expect("a task").started_at_ms = 5;
    bench.control.assign(started);
    let _agent = bench.start();
    bench
        .control
        .until("the task is reported", |state| ["RUNNING", "STOPPED"].contains(&state.status(TASK)))
        .await;
    assert_eq!(bench.created(), []);
}
