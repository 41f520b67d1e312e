//! Tests of broken sessions, lagging masters and stale assignments.

use crate::fixture::{Fixture, assignment, stop};
use crate::master::{State, goodbye};
use barque_agent::{MemoryCheckpoint, StateLocation};
use barque_model::TaskId;
use barque_proto::agent::v1::{AssignmentSet, TaskNetwork, assignment_set::Kind, master_message};
use barque_proto::log::v1::TaskReport;
use std::time::Instant;

const TASK: TaskId = TaskId(1);

#[tokio::test]
async fn fails_over_from_dead_master() {
    let mut fixture = Fixture::new(3);
    let _agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    let current_master =
        fixture.control.read(|state| state.session_master().map(str::to_owned)).expect("a session exists");
    let sessions = fixture.control.read(|state| state.hellos.len());
    fixture
        .masters
        .iter_mut()
        .find(|master| master.address == current_master)
        .expect("the session's master is in the fixture")
        .kill();
    let killed = Instant::now();
    fixture
        .control
        .until("the agent connects to another master", |state| state.hellos.len() > sessions)
        .await;
    println!("failover from a killed master took {:?}", killed.elapsed());
    assert_ne!(fixture.control.read(|state| state.session_master().map(str::to_owned)), Some(current_master));
    fixture.control.assign(assignment(TaskId(2), "serve"));
    fixture.running(TaskId(2)).await;
    fixture.assert_started_once(&[TASK, TaskId(2)]);
}

#[tokio::test]
async fn fails_over_from_frozen_master() {
    let mut fixture = Fixture::new(2);
    // Only the keepalive can detect the failure.
    fixture.config.timing.missed_acks_max = u32::MAX;
    let _agent = fixture.start();
    fixture.control.until("a session is established", |state| state.heartbeats > 0).await;
    let current_master =
        fixture.control.read(|state| state.session_master().map(str::to_owned)).expect("a session exists");
    let _frozen = fixture
        .masters
        .iter()
        .find(|master| master.address == current_master)
        .expect("the session's master is in the fixture")
        .freeze();
    let frozen = Instant::now();
    fixture
        .control
        .until("the agent connects to another master", |state| {
            state.session_master() != Some(&current_master)
        })
        .await;
    println!("failover from a frozen master took {:?}", frozen.elapsed());
}

#[tokio::test]
async fn discovers_unconfigured_master() {
    let mut fixture = Fixture::new(2);
    fixture.config.masters.truncate(1);
    let _agent = fixture.start();
    fixture.control.until("a session is established", |state| !state.hellos.is_empty()).await;
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    fixture.masters[0].kill();
    let second = fixture.masters[1].address.clone();
    fixture
        .control
        .until("the agent connects to the discovered master", |state| state.session_master() == Some(&second))
        .await;
}

#[tokio::test]
async fn fails_over_from_leaderless_master() {
    let fixture = Fixture::new(2);
    let _agent = fixture.start();
    fixture.control.until("a session is established", |state| state.heartbeats > 0).await;
    let current_master =
        fixture.control.read(|state| state.session_master().map(str::to_owned)).expect("a session exists");
    fixture.control.change(|state| state.leaderless.push(current_master.clone()));
    fixture
        .control
        .until("the agent connects to another master", |state| {
            state.session_master() != Some(&current_master)
        })
        .await;
}

#[tokio::test]
async fn stops_only_fenced_tasks_without_heartbeat_acks() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    let fenced = |id: TaskId| {
        let mut assignment = assignment(id, "serve");
        assignment.task.as_mut().expect("assignment has a task").fence_after_s = Some(1);
        assignment
    };
    fixture.control.assign(fenced(TASK));
    fixture.control.assign(assignment(TaskId(2), "serve"));
    fixture.running(TASK).await;
    fixture.running(TaskId(2)).await;
    // The master stays connected but no longer acknowledges heartbeats.
    fixture.control.change(|state| state.leaderless.push(fixture.masters[0].address.clone()));
    fixture.stopped(TASK).await;
    let code = fixture.control.read(|state| state.report(TASK).map(|report| report.stop_code.clone()));
    assert_eq!(code.as_deref(), Some("TerminationNotice"));
    assert_eq!(fixture.world.running_count(), 1, "the unfenced task keeps running");
    // A task assigned now gets its own full fencing delay.
    fixture.control.assign(fenced(TaskId(3)));
    let has_run = |state: &State| {
        let is_running =
            |report: &TaskReport| report.task == TaskId(3).to_string() && report.last_status == "RUNNING";
        state.reports.iter().any(is_running)
    };
    fixture.control.until("the task has been RUNNING", has_run).await;
}

#[tokio::test]
async fn resyncs_on_gap_in_assignment_sets() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    let set = AssignmentSet {
        kind: Kind::Incremental.into(),
        applies_to: 1_000_000,
        results_in: 1_000_001,
        assignments: Vec::new(),
        removed: vec![TASK.to_string()],
    };
    fixture.control.broadcast(master_message::Message::Assignments(set));
    fixture.control.until("the agent requests a resync", |state| state.resyncs == 1).await;
    fixture.control.assign(assignment(TaskId(2), "serve"));
    fixture.running(TaskId(2)).await;
    fixture.assert_started_once(&[TASK, TaskId(2)]);
}

#[tokio::test]
async fn ignores_stale_assignment() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    let web = assignment(TASK, "serve");
    fixture.control.assign(web.clone());
    fixture.running(TASK).await;
    let mut stale = stop(web);
    stale.generation = 1;
    fixture.control.assign(stale);
    fixture.control.assign(assignment(TaskId(2), "serve"));
    fixture.running(TaskId(2)).await;
    fixture.assert_started_once(&[TASK, TaskId(2)]);
}

#[tokio::test]
async fn ignores_complete_set_from_lagging_master() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    // Simulate a lagging master that does not have the task yet.
    let set = AssignmentSet { kind: Kind::Complete.into(), results_in: 5, ..AssignmentSet::default() };
    fixture.control.broadcast(master_message::Message::Assignments(set));
    fixture.control.until("the agent requests a resync", |state| state.resyncs == 1).await;
    fixture.control.assign(assignment(TaskId(2), "serve"));
    fixture.running(TaskId(2)).await;
    fixture.assert_started_once(&[TASK, TaskId(2)]);
}

#[tokio::test]
async fn runs_many_agents_in_one_process() {
    const AGENTS: usize = 100;
    let fixture = Fixture::new(3);
    let fleet: Vec<_> = (0..AGENTS)
        .map(|nth| {
            let mut config = fixture.config.clone();
            config.name = format!("i-{nth}");
            config.state = StateLocation::Memory(MemoryCheckpoint::default());
            fixture.start_with(config)
        })
        .collect();
    fixture.control.until("all agents have sessions", |state| state.hellos.len() >= AGENTS).await;
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.wait_for_host("every agent runs the task", |world| world.running_count() == AGENTS).await;
    for agent in fleet {
        agent.stop().await.expect("agent stops cleanly");
    }
    assert_eq!(fixture.world.running_count(), AGENTS, "containers outlive their agents");
}

#[tokio::test]
async fn reconnects_after_goodbye_when_requested() {
    let fixture = Fixture::new(1);
    let agent = fixture.start();
    fixture.control.until("a session is established", |state| state.hellos.len() == 1).await;
    fixture.control.broadcast(goodbye(true));
    fixture.control.until("a second session is established", |state| state.hellos.len() == 2).await;
    agent.stop().await.expect("agent stops cleanly");
}

#[tokio::test]
async fn lagging_master_cannot_turn_encryption_off_even_after_a_restart() {
    let fixture = Fixture::new(1);
    // The prefix length identifies an update. A task that runs shows that the messages before it have been handled.
    let send = async |applied_index: u8, is_encrypted, task| {
        let range = format!("10.0.0.0/{applied_index}");
        let update = TaskNetwork {
            range,
            is_encrypted,
            applied_index: applied_index.into(),
            ..TaskNetwork::default()
        };
        fixture.control.broadcast(master_message::Message::TaskNetwork(update));
        fixture.control.assign(assignment(TaskId(task), "serve"));
        fixture.running(TaskId(task)).await;
    };
    let joined = || Vec::from_iter(fixture.networks.lock().iter().map(|network| network.prefix));

    let agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    send(16, true, 2).await;
    send(14, false, 3).await;
    agent.stop().await.expect("agent stops cleanly");

    let _agent = fixture.start();
    fixture.control.assign(assignment(TaskId(4), "serve"));
    fixture.running(TaskId(4)).await;
    send(15, false, 5).await;
    send(17, false, 6).await;

    barque_test_support::wait::until_true("encryption is off", async || joined().contains(&17)).await;
    assert!(joined().iter().all(|prefix| *prefix >= 16), "{:?}", joined());
}

#[tokio::test]
async fn agent_asks_again_after_an_outdated_task_network() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;

    for (applied_index, range) in [(10, "10.1.0.0/16"), (5, "10.2.0.0/16")] {
        let update =
            TaskNetwork { range: range.into(), is_encrypted: true, applied_index, ..TaskNetwork::default() };
        fixture.control.broadcast(master_message::Message::TaskNetwork(update));
    }

    fixture.control.until("the agent requests a resync", |state| state.resyncs == 1).await;
}

#[tokio::test]
async fn restarted_agent_restores_only_an_encrypted_task_network() {
    let fixture = Fixture::new(1);

    for (number, is_encrypted) in [(1_u8, true), (3, false), (5, true)] {
        let mut update = TaskNetwork { range: "10.0.0.0/16".into(), is_encrypted, ..TaskNetwork::default() };
        update.applied_index = number.into();
        let run_task = async |number: u8| {
            fixture.control.assign(assignment(TaskId(number.into()), "serve"));
            fixture.running(TaskId(number.into())).await;
        };
        let is_joined = |network: &barque_runtime::TaskNetwork| network.keys.is_some() == is_encrypted;

        let agent = fixture.start();
        run_task(number).await;
        fixture.control.broadcast(master_message::Message::TaskNetwork(update));
        let has_joined = async || fixture.networks.lock().last().is_some_and(is_joined);
        barque_test_support::wait::until_true("the agent has joined the network", has_joined).await;
        agent.stop().await.expect("agent stops cleanly");

        fixture.networks.lock().clear();
        let agent = fixture.start();
        run_task(number + 1).await;
        assert_eq!(fixture.networks.lock().is_empty(), !is_encrypted);
        agent.stop().await.expect("agent stops cleanly");
    }
}
