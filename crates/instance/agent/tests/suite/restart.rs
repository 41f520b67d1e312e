//! Agents that end and come back.

use crate::fixture::{Bench, MACHINE, assignment, stop};
use barque_agent::{MemoryCheckpoint, StateLocation};
use barque_model::TaskId;
use barque_runtime::{ContainerId, TaskKey};
use std::sync::atomic::Ordering;

const TASK: TaskId = TaskId(1);

fn app() -> ContainerId {
    ContainerId { task: TaskKey(TASK.to_string()), name: "app".into() }
}

#[tokio::test]
async fn nothing_is_started_twice_however_the_agent_ends() {
    let bench = Bench::new(1);
    let agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    agent.stop().await.expect("ends well");
    for round in 0..3_u128 {
        let agent = bench.start();
        // The next task shows that the orders were followed.
        let other = TaskId(10 + round);
        bench.control.assign(assignment(other, "serve"));
        bench.running(other).await;
        agent.kill().await;
    }
    bench.each_started_once(&[TASK, TaskId(10), TaskId(11), TaskId(12)]);
}

#[tokio::test]
async fn a_lost_memory_loses_no_container() {
    let mut bench = Bench::new(1);
    let agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    agent.kill().await;
    bench.config.state = StateLocation::Memory(MemoryCheckpoint::default());
    let _agent = bench.start();
    bench.control.assign(assignment(TaskId(2), "serve"));
    bench.running(TaskId(2)).await;
    bench.each_started_once(&[TASK, TaskId(2)]);
    let starts =
        bench.control.look(|state| state.reports.iter().filter(|it| it.task == TASK.to_string()).count());
    assert!(starts >= 2, "it is reported again by the agent that found it");
}

#[tokio::test]
async fn an_end_while_nobody_watched_is_reported_with_its_code() {
    let bench = Bench::new(1);
    let agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    agent.kill().await;
    assert!(bench.world.kill(MACHINE, &app(), 42));
    let _agent = bench.start();
    bench.stopped(TASK).await;
    let report = bench.control.look(|state| state.report(TASK).cloned()).expect("a report");
    assert_eq!(
        (report.containers[0].exit_code, report.stop_code.as_str()),
        (Some(42), "EssentialContainerExited")
    );
}

#[tokio::test]
async fn reports_are_sent_until_they_are_committed_even_by_the_next_agent() {
    let bench = Bench::new(1);
    let agent = bench.start();
    let web = assignment(TASK, "serve");
    bench.control.assign(web.clone());
    bench.running(TASK).await;
    bench.control.change(|state| state.commits = false);
    let before = bench.control.look(|state| state.batches);
    bench.control.assign(stop(web));
    bench.control.until("it is sent again and again", |state| state.batches >= before + 3).await;
    assert_eq!(bench.control.look(|state| state.status(TASK).to_owned()), "RUNNING");
    agent.kill().await;
    bench.control.change(|state| state.commits = true);
    let _agent = bench.start();
    bench.stopped(TASK).await;
    let report = bench.control.look(|state| state.report(TASK).cloned()).expect("a report");
    assert_eq!(report.containers[0].exit_code, Some(143));
}

#[tokio::test]
async fn what_nobody_knows_stays_until_the_masters_have_spoken() {
    let mut bench = Bench::new(1);
    let agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    agent.kill().await;

    // An agent that remembers nothing, and masters that cannot be reached.
    let masters = std::mem::replace(&mut bench.config.masters, vec!["127.0.0.1:1".into()]);
    bench.config.state = StateLocation::Memory(MemoryCheckpoint::default());
    bench.control.change(|state| state.tasks.clear());
    let agent = bench.start();
    let lists = bench.lists.load(Ordering::SeqCst);
    bench.machine("it has looked around thrice", |_| bench.lists.load(Ordering::SeqCst) >= lists + 4).await;
    agent.stop().await.expect("ends well");
    assert_eq!(bench.world.containers(MACHINE).len(), 1, "nobody has said that it is not ours");

    bench.config.masters = masters;
    let _agent = bench.start();
    bench.machine("the remains are gone", |world| world.containers(MACHINE).is_empty()).await;
}

#[tokio::test]
async fn a_disk_remembers_identity_tasks_and_numbers() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut bench = Bench::new(1);
    bench.config.state = StateLocation::Directory(dir.path().join("agent"));
    let agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    agent.kill().await;
    let agent = bench.start();
    bench.control.assign(assignment(TaskId(2), "serve"));
    bench.running(TaskId(2)).await;
    bench.each_started_once(&[TASK, TaskId(2)]);
    agent.stop().await.expect("ends well");
    bench.control.look(|state| {
        let instances: Vec<_> = state.hellos.iter().map(|(_, hello)| hello.instance.as_str()).collect();
        assert_eq!(instances[0].len(), 32, "the first session brings an id: {instances:?}");
        assert!(instances.iter().all(|id| *id == instances[0]), "{instances:?}");
        let numbers: Vec<_> = state.hellos.iter().map(|(_, hello)| hello.session_number).collect();
        assert!(numbers.windows(2).all(|pair| pair[0] < pair[1]), "{numbers:?}");
    });
}

#[tokio::test]
async fn a_container_whose_assignment_is_deferred_is_adopted_when_it_arrives() {
    let mut bench = Bench::new(1);
    let agent = bench.start();
    let mut web = assignment(TASK, "serve");
    bench.control.assign(web.clone());
    bench.running(TASK).await;
    agent.kill().await;
    bench.config.state = StateLocation::Memory(MemoryCheckpoint::default());
    bench.control.change(|state| {
        state.reports.clear();
        state.tasks.get_mut(&TASK).expect("it is assigned").definition = None;
    });
    let _agent = bench.start();
    bench.control.assign(assignment(TaskId(2), "serve"));
    bench.running(TaskId(2)).await;
    web.task.as_mut().expect("a task").started_at_ms = 5;
    bench.control.assign(web);
    bench.running(TASK).await;
    bench.each_started_once(&[TASK, TaskId(2)]);
}
