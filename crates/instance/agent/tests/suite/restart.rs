//! Tests of agent restarts.

use crate::fixture::{Fixture, MACHINE, assignment, stop};
use barque_agent::{MemoryCheckpoint, StateLocation};
use barque_model::TaskId;
use barque_runtime::{ContainerId, TaskKey};
use std::sync::atomic::Ordering;

const TASK: TaskId = TaskId(1);

fn app() -> ContainerId {
    ContainerId { task: TaskKey(TASK.to_string()), name: "app".into() }
}

#[tokio::test]
async fn restart_never_starts_task_twice() {
    let fixture = Fixture::new(1);
    let agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    agent.stop().await.expect("agent stops cleanly");
    for round in 0..3_u128 {
        let agent = fixture.start();
        // A new task running shows that the agent has processed its assignments.
        let other = TaskId(10 + round);
        fixture.control.assign(assignment(other, "serve"));
        fixture.running(other).await;
        agent.kill().await;
    }
    fixture.assert_started_once(&[TASK, TaskId(10), TaskId(11), TaskId(12)]);
}

#[tokio::test]
async fn adopts_containers_after_losing_checkpoint() {
    let mut fixture = Fixture::new(1);
    let agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    agent.kill().await;
    fixture.config.state = StateLocation::Memory(MemoryCheckpoint::default());
    let _agent = fixture.start();
    fixture.control.assign(assignment(TaskId(2), "serve"));
    fixture.running(TaskId(2)).await;
    fixture.assert_started_once(&[TASK, TaskId(2)]);
    let starts = fixture
        .control
        .read(|state| state.reports.iter().filter(|report| report.task == TASK.to_string()).count());
    assert!(starts >= 2, "the agent that adopted the task reports it again");
}

#[tokio::test]
async fn reports_exit_that_occurred_while_agent_was_down() {
    let fixture = Fixture::new(1);
    let agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    agent.kill().await;
    assert!(fixture.world.kill(MACHINE, &app(), 42));
    let _agent = fixture.start();
    fixture.stopped(TASK).await;
    let report = fixture.control.read(|state| state.report(TASK).cloned()).expect("task has a report");
    assert_eq!(
        (report.containers[0].exit_code, report.stop_code.as_str()),
        (Some(42), "EssentialContainerExited")
    );
}

#[tokio::test]
async fn resends_uncommitted_reports_after_restart() {
    let fixture = Fixture::new(1);
    let agent = fixture.start();
    let web = assignment(TASK, "serve");
    fixture.control.assign(web.clone());
    fixture.running(TASK).await;
    fixture.control.change(|state| state.commits = false);
    let before = fixture.control.read(|state| state.batches);
    fixture.control.assign(stop(web));
    fixture.control.until("the report is resent repeatedly", |state| state.batches >= before + 3).await;
    assert_eq!(fixture.control.read(|state| state.status(TASK).to_owned()), "RUNNING");
    agent.kill().await;
    fixture.control.change(|state| state.commits = true);
    let _agent = fixture.start();
    fixture.stopped(TASK).await;
    let report = fixture.control.read(|state| state.report(TASK).cloned()).expect("task has a report");
    assert_eq!(report.containers[0].exit_code, Some(143));
}

#[tokio::test]
async fn keeps_unknown_containers_until_master_responds() {
    let mut fixture = Fixture::new(1);
    let agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    agent.kill().await;

    // Start an agent with an empty checkpoint and unreachable masters.
    let masters = std::mem::replace(&mut fixture.config.masters, vec!["127.0.0.1:1".into()]);
    fixture.config.state = StateLocation::Memory(MemoryCheckpoint::default());
    fixture.control.change(|state| state.tasks.clear());
    let agent = fixture.start();
    let lists = fixture.lists.load(Ordering::SeqCst);
    fixture
        .wait_for_host("the agent has listed containers three more times", |_| {
            fixture.lists.load(Ordering::SeqCst) >= lists + 4
        })
        .await;
    agent.stop().await.expect("agent stops cleanly");
    assert_eq!(fixture.world.containers(MACHINE).len(), 1, "the container is kept until a master responds");

    fixture.config.masters = masters;
    let _agent = fixture.start();
    fixture
        .wait_for_host("the orphaned container is removed", |world| world.containers(MACHINE).is_empty())
        .await;
}

#[tokio::test]
async fn checkpoint_persists_identity_tasks_and_session_number() {
    let dir = tempfile::tempdir().expect("temporary directory is created");
    let mut fixture = Fixture::new(1);
    fixture.config.state = StateLocation::Directory(dir.path().join("agent"));
    let agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    agent.kill().await;
    let agent = fixture.start();
    fixture.control.assign(assignment(TaskId(2), "serve"));
    fixture.running(TaskId(2)).await;
    fixture.assert_started_once(&[TASK, TaskId(2)]);
    agent.stop().await.expect("agent stops cleanly");
    fixture.control.read(|state| {
        let instances: Vec<_> = state.hellos.iter().map(|(_, hello)| hello.instance.as_str()).collect();
        assert_eq!(instances[0].len(), 32, "the first session has an instance ID: {instances:?}");
        assert!(instances.iter().all(|id| *id == instances[0]), "{instances:?}");
        let numbers: Vec<_> = state.hellos.iter().map(|(_, hello)| hello.session_number).collect();
        assert!(numbers.windows(2).all(|pair| pair[0] < pair[1]), "{numbers:?}");
    });
}

#[tokio::test]
async fn adopts_container_when_deferred_assignment_arrives() {
    let mut fixture = Fixture::new(1);
    let agent = fixture.start();
    let mut web = assignment(TASK, "serve");
    fixture.control.assign(web.clone());
    fixture.running(TASK).await;
    agent.kill().await;
    fixture.config.state = StateLocation::Memory(MemoryCheckpoint::default());
    fixture.control.change(|state| {
        state.reports.clear();
        state.tasks.get_mut(&TASK).expect("task is assigned").definition = None;
    });
    let _agent = fixture.start();
    fixture.control.assign(assignment(TaskId(2), "serve"));
    fixture.running(TaskId(2)).await;
    web.task.as_mut().expect("assignment has a task").started_at_ms = 5;
    fixture.control.assign(web);
    fixture.running(TASK).await;
    fixture.assert_started_once(&[TASK, TaskId(2)]);
}

#[tokio::test]
async fn host_shutdown_stops_tasks_without_a_master() {
    let mut fixture = Fixture::new(1);
    fixture.config.stop_timeout = std::time::Duration::from_millis(100);
    let agent = fixture.start();
    fixture.control.assign(assignment(TaskId(1), "stubborn"));
    fixture.running(TaskId(1)).await;

    fixture.masters[0].kill();
    fixture.config.host_shutdown.cancel();

    agent.wait_for_exit().await.unwrap();
    assert_eq!(fixture.world.running_count(), 0);
}
