//! Sessions that break, masters that lag, orders that are old.

use crate::fixture::{Bench, assignment, stop};
use crate::master::{State, goodbye};
use barque_agent::{MemoryCheckpoint, StateLocation};
use barque_model::TaskId;
use barque_proto::agent::v1::{AssignmentSet, assignment_set::Kind, master_message};
use barque_proto::log::v1::TaskReport;
use std::time::Instant;

const TASK: TaskId = TaskId(1);

#[tokio::test]
async fn the_agents_of_a_dead_master_go_to_another() {
    let mut bench = Bench::new(3);
    let _agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    let holder = bench.control.look(|state| state.holder().map(str::to_owned)).expect("a session");
    let sessions = bench.control.look(|state| state.hellos.len());
    bench.masters.iter_mut().find(|master| master.address == holder).expect("it is one of them").kill();
    let killed = Instant::now();
    bench.control.until("another master has it", |state| state.hellos.len() > sessions).await;
    println!("a killed master was left after {:?}", killed.elapsed());
    assert_ne!(bench.control.look(|state| state.holder().map(str::to_owned)), Some(holder));
    bench.control.assign(assignment(TaskId(2), "serve"));
    bench.running(TaskId(2)).await;
    bench.each_started_once(&[TASK, TaskId(2)]);
}

#[tokio::test]
async fn a_master_that_does_not_answer_is_left() {
    let mut bench = Bench::new(2);
    // Only a keepalive notices it.
    bench.config.timing.missed_acks_max = u32::MAX;
    let _agent = bench.start();
    bench.control.until("a session", |state| state.heartbeats > 0).await;
    let holder = bench.control.look(|state| state.holder().map(str::to_owned)).expect("a session");
    let _frozen = bench.masters.iter().find(|master| master.address == holder).expect("one of them").freeze();
    let frozen = Instant::now();
    bench.control.until("another has it", |state| state.holder() != Some(&holder)).await;
    println!("a frozen master was left after {:?}", frozen.elapsed());
}

#[tokio::test]
async fn a_master_that_is_not_configured_is_learnt() {
    let mut bench = Bench::new(2);
    bench.config.masters.truncate(1);
    let _agent = bench.start();
    bench.control.until("a session", |state| !state.hellos.is_empty()).await;
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    bench.masters[0].kill();
    let second = bench.masters[1].address.clone();
    bench.control.until("the learnt one has it", |state| state.holder() == Some(&second)).await;
}

#[tokio::test]
async fn a_master_that_knows_no_leader_is_left() {
    let bench = Bench::new(2);
    let _agent = bench.start();
    bench.control.until("a session", |state| state.heartbeats > 0).await;
    let holder = bench.control.look(|state| state.holder().map(str::to_owned)).expect("a session");
    bench.control.change(|state| state.leaderless.push(holder.clone()));
    bench.control.until("another has it", |state| state.holder() != Some(&holder)).await;
}

#[tokio::test]
async fn a_fenced_task_stops_when_no_master_is_heard_and_no_other_does() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    let fenced = |id: TaskId| {
        let mut assignment = assignment(id, "serve");
        assignment.task.as_mut().expect("it has one").fence_after_s = Some(1);
        assignment
    };
    bench.control.assign(fenced(TASK));
    bench.control.assign(assignment(TaskId(2), "serve"));
    bench.running(TASK).await;
    bench.running(TaskId(2)).await;
    // It still listens, but can vouch for nobody.
    bench.control.change(|state| state.leaderless.push(bench.masters[0].address.clone()));
    bench.stopped(TASK).await;
    let code = bench.control.look(|state| state.report(TASK).map(|report| report.stop_code.clone()));
    assert_eq!(code.as_deref(), Some("TerminationNotice"));
    assert_eq!(bench.world.running_count(), 1, "the other runs on");
    // One that comes now has its own time.
    bench.control.assign(fenced(TaskId(3)));
    let has_run = |state: &State| {
        let is =
            |report: &TaskReport| report.task == TaskId(3).to_string() && report.last_status == "RUNNING";
        state.reports.iter().any(is)
    };
    bench.control.until("it ran for a while", has_run).await;
}

#[tokio::test]
async fn a_set_that_leaves_a_gap_is_not_followed() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    let set = AssignmentSet {
        kind: Kind::Incremental.into(),
        applies_to: 1_000_000,
        results_in: 1_000_001,
        assignments: Vec::new(),
        removed: vec![TASK.to_string()],
    };
    bench.control.tell(master_message::Message::Assignments(set));
    bench.control.until("a complete set is asked for", |state| state.resyncs == 1).await;
    bench.control.assign(assignment(TaskId(2), "serve"));
    bench.running(TaskId(2)).await;
    bench.each_started_once(&[TASK, TaskId(2)]);
}

#[tokio::test]
async fn an_older_order_is_refused() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    let web = assignment(TASK, "serve");
    bench.control.assign(web.clone());
    bench.running(TASK).await;
    let mut stale = stop(web);
    stale.generation = 1;
    bench.control.assign(stale);
    bench.control.assign(assignment(TaskId(2), "serve"));
    bench.running(TaskId(2)).await;
    bench.each_started_once(&[TASK, TaskId(2)]);
}

#[tokio::test]
async fn a_master_that_lags_brings_nothing_back() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    // A master whose state knows nothing of the task yet.
    let set = AssignmentSet { kind: Kind::Complete.into(), results_in: 5, ..AssignmentSet::default() };
    bench.control.tell(master_message::Message::Assignments(set));
    bench.control.until("a complete set is asked for", |state| state.resyncs == 1).await;
    bench.control.assign(assignment(TaskId(2), "serve"));
    bench.running(TaskId(2)).await;
    bench.each_started_once(&[TASK, TaskId(2)]);
}

#[tokio::test]
async fn a_fleet_lives_in_one_process() {
    const AGENTS: usize = 100;
    let bench = Bench::new(3);
    let fleet: Vec<_> = (0..AGENTS)
        .map(|nth| {
            let mut config = bench.config.clone();
            config.name = format!("i-{nth}");
            config.state = StateLocation::Memory(MemoryCheckpoint::default());
            bench.start_with(config)
        })
        .collect();
    bench.control.until("all are in session", |state| state.hellos.len() >= AGENTS).await;
    bench.control.assign(assignment(TASK, "serve"));
    bench.machine("each runs the task", |world| world.running_count() == AGENTS).await;
    for agent in fleet {
        agent.stop().await.expect("ends well");
    }
    assert_eq!(bench.world.running_count(), AGENTS, "containers outlive their agents");
}

#[tokio::test]
async fn who_is_told_to_come_back_does() {
    let bench = Bench::new(1);
    let agent = bench.start();
    bench.control.until("a session", |state| state.hellos.len() == 1).await;
    bench.control.tell(goodbye(true));
    bench.control.until("another session", |state| state.hellos.len() == 2).await;
    agent.stop().await.expect("ends well");
}
