//! Messages within a session.

use crate::world::{A, World, hello, report};
use barque_model::{TaskId, TaskStatus};
use barque_proto::agent::v1::assignment_set::Kind;
use barque_proto::agent::v1::{AssignmentSet, Resync, StatusAck, agent_message, master_message};
use barque_proto::log::v1::TaskReport;
use barque_state::builder::{Builder, new_task, task_report};
use barque_state::command::{DeregisterInstance, NewTask, ReleaseDrain, ReportTasks, StartTasks};
use barque_state::{Command, State};
use barque_test_support::master::{accept, define, name, spec};
use barque_test_support::wait::{self, TIMEOUT};

/// Returns the tasks of a set with their desired status.
fn desired_statuses(set: &AssignmentSet) -> Vec<(TaskId, String)> {
    let tasks =
        set.assignments.iter().map(|assignment| assignment.task.as_ref().expect("the assignment has a task"));
    tasks.map(|task| (task.id.parse().expect("the task ID is valid"), task.desired_status.clone())).collect()
}

#[tokio::test]
async fn sends_assignments_for_started_and_stopped_tasks() {
    let world = World::one().await;
    let web = world.definition(0).await;
    let mut agent = world.agent(hello(1)).await;
    let first = world.start(1, &web, A).await;
    let set = agent.next_set().await;
    assert_eq!(set.kind(), Kind::Incremental);
    assert_eq!(desired_statuses(&set), [(first, "RUNNING".to_owned())]);
    let known = world.replica().with_state(|state| state.task(first).cloned()).unwrap();
    assert_eq!((set.assignments[0].generation, set.results_in), (known.generation, known.generation));

    world.stop(first).await;
    let stopping = agent.next_set().await;
    assert_eq!(stopping.applies_to, set.results_in);
    assert_eq!(desired_statuses(&stopping), [(first, "STOPPED".to_owned())]);

    // A new session, as after an agent crash, starts with a COMPLETE set.
    let mut again = world.connect(1, hello(2)).await.unwrap();
    again.welcome().await;
    let complete = again.next_set().await;
    assert_eq!(complete.kind(), Kind::Complete);
    assert_eq!(desired_statuses(&complete), [(first, "STOPPED".to_owned())]);
}

#[tokio::test]
async fn sends_the_stop_when_the_drain_ends() {
    let world = World::one().await;
    let replica = world.replica();
    let server = define(replica, spec("server", 10, 64, &[80])).await;
    let mut agent = world.agent(hello(1)).await;
    let service = Builder::new("default").new_service("site", &server, 1);
    let new =
        NewTask { service: Some((service.key.name.clone(), service.deployment)), ..new_task(1, &server, A) };
    let task = new.id;
    accept(replica, Command::CreateService(service)).await;
    accept(
        replica,
        Command::StartTasks(StartTasks { cluster: name("default"), tasks: vec![new], token: None }),
    )
    .await;
    agent.next_set().await;
    let reports = vec![task_report(task, TaskStatus::Running)];
    accept(replica, Command::ReportTasks(ReportTasks { instance: A, reports })).await;
    world.stop(task).await;

    let drain = replica.with_state(|state| state.task(task)?.drain).expect("the task is draining");
    wait::until_some("the drain is due", || (replica.now() >= drain.deadline()).then_some(())).await;
    accept(replica, Command::ReleaseDrain(ReleaseDrain { tasks: vec![task] })).await;
    let set = agent.next_set().await;
    assert_eq!(desired_statuses(&set), [(task, "STOPPED".to_owned())]);
    assert!(set.assignments[0].generation > drain.index);
}

#[tokio::test]
async fn acknowledges_reports_after_commit() {
    let world = World::one().await;
    let web = world.definition(0).await;
    let mut agent = world.agent(hello(1)).await;
    let task = world.start(1, &web, A).await;
    agent.next_set().await;
    for (number, status, committed) in [
        (1, "RUNNING", TaskStatus::Running),
        (2, "PENDING", TaskStatus::Running),
        (3, "STOPPED", TaskStatus::Stopped),
    ] {
        agent.report(number, vec![report(task, status)]).await;
        let acknowledged = loop {
            // Assignment sets may arrive in between.
            let message = agent.next().await.expect("the session stays open");
            if let master_message::Message::StatusAck(ack) = message {
                break ack.number;
            }
        };
        assert_eq!(acknowledged, number);
        let known = world.replica().with_state(|state| state.task(task).cloned()).unwrap();
        assert_eq!(known.last_status, committed);
    }
}

#[tokio::test]
async fn uncommittable_report_does_not_block_others() {
    let world = World::one().await;
    let web = world.definition(0).await;
    let mut agent = world.agent(hello(1)).await;
    let task = world.start(1, &web, A).await;
    agent.next_set().await;
    let unknown_task = TaskReport { reason: "x".repeat(1000), ..report(TaskId(99), "RUNNING") };
    let too_large = TaskReport { reason: "x".repeat(2 << 20), ..report(TaskId(99), "RUNNING") };
    // The batch is three times the entry size limit. It includes one report that exceeds the limit alone and
    // one with an unknown status.
    let reports = (1000..4000).map(|id| TaskReport { task: TaskId(id).to_string(), ..unknown_task.clone() });
    let mut reports: Vec<_> = reports.collect();
    reports.extend([too_large, report(task, "ASLEEP"), report(task, "RUNNING")]);
    agent.report(7, reports).await;
    let ack = agent.next().await.expect("the session stays open");
    assert_eq!(ack, master_message::Message::StatusAck(StatusAck { number: 7 }));
    let known = world.replica().with_state(|state| state.task(task).cloned()).unwrap();
    assert_eq!(known.last_status, TaskStatus::Running);
}

#[tokio::test]
async fn reports_wait_for_quorum_and_commit_together() {
    const BATCHES: u64 = 20;
    // The long interval keeps the session alive without heartbeats.
    let mut world = World::with_config(3, |config| config.heartbeat_interval = TIMEOUT).await;
    let web = world.definition(0).await;
    let master = world.masters.followers().await[0];
    let mut agent = world.agent_at(master, hello(1)).await;
    let task = world.start(1, &web, A).await;
    agent.next_set().await;
    let others: Vec<u64> = [1, 2, 3].into_iter().filter(|id| *id != master).collect();
    for id in &others {
        world.dispatchers.remove(id).unwrap().shutdown().await;
        world.masters.stop(*id).await;
    }
    let before = world.masters.running[&master].with_state(State::last_applied);
    for number in 1..=BATCHES {
        agent.report(number, vec![report(task, "RUNNING")]).await;
    }
    for id in &others {
        world.masters.start(*id).await;
    }
    // Each batch is acknowledged without being resent.
    for number in 1..=BATCHES {
        let ack = agent.next().await.expect("the session stays open");
        assert_eq!(ack, master_message::Message::StatusAck(StatusAck { number }));
    }
    let state = |state: &State| (state.last_applied(), state.task(task).unwrap().last_status);
    let (after, status) = world.masters.running[&master].with_state(state);
    assert_eq!(status, TaskStatus::Running);
    assert!(after - before < BATCHES, "{} entries for {BATCHES} batches", after - before);
}

#[tokio::test]
async fn drops_uncommitted_reports_after_agent_leaves() {
    let mut world = World::three().await;
    let web = world.definition(0).await;
    let master = world.masters.followers().await[0];
    let mut agent = world.agent_at(master, hello(1)).await;
    let task = world.start(1, &web, A).await;
    agent.next_set().await;
    for id in [1, 2, 3].into_iter().filter(|id| *id != master) {
        world.dispatchers.remove(&id).unwrap().shutdown().await;
        world.masters.stop(id).await;
    }
    agent.report(1, vec![report(task, "RUNNING")]).await;
    // The connection stays open, as after a network failure, but no heartbeat arrives.
    while agent.next().await.is_some() {}
}

#[tokio::test]
async fn heartbeats_are_acknowledged_by_number() {
    let world = World::one().await;
    let mut agent = world.agent(hello(1)).await;
    for number in [1, 2, 77] {
        agent.heartbeat(number).await;
        match agent.next().await {
            Some(master_message::Message::HeartbeatAck(ack)) => assert_eq!(ack.number, number),
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn resync_returns_the_task_network() {
    let world = World::one().await;
    let mut agent = world.agent(hello(1)).await;

    // The master also announces the network at most twice by itself.
    for _ in 0..4 {
        agent.send(agent_message::Message::Resync(Resync {})).await;
        agent.skip_to_task_network().await;
    }
}

#[tokio::test]
async fn resync_returns_complete_set() {
    let world = World::one().await;
    let web = world.definition(0).await;
    let mut agent = world.agent(hello(1)).await;
    let task = world.start(1, &web, A).await;
    let first_set = agent.next_set().await;
    agent.send(agent_message::Message::Resync(Resync {})).await;
    let complete = agent.next_set().await;
    assert_eq!((complete.kind(), complete.applies_to), (Kind::Complete, 0));
    assert_eq!(desired_statuses(&complete), [(task, "RUNNING".to_owned())]);
    assert!(complete.results_in >= first_set.results_in);
    let other = world.start(2, &web, A).await;
    let next = agent.next_set().await;
    assert_eq!((next.kind(), next.applies_to), (Kind::Incremental, complete.results_in));
    assert_eq!(desired_statuses(&next), [(other, "RUNNING".to_owned())]);
}

#[tokio::test]
async fn deregistered_instance_gets_final_goodbye() {
    let world = World::one().await;
    let mut agent = world.agent(hello(1)).await;
    let deregister = DeregisterInstance { cluster: name("default"), instance: A, force: false };
    accept(world.replica(), Command::DeregisterInstance(deregister)).await;
    assert_eq!(agent.goodbye().await, (false, "the instance was deregistered".to_owned()));
    assert_eq!(agent.next().await, None);
}

#[tokio::test]
async fn second_session_replaces_first() {
    let world = World::one().await;
    let web = world.definition(0).await;
    // This also holds if the agent reuses a session number.
    for (number, task) in [(2, 1), (2, 2), (3, 3)] {
        let mut first = world.agent(hello(2)).await;
        let mut second = world.agent(hello(number)).await;
        assert_eq!(first.goodbye().await, (false, "another session took over".to_owned()));
        assert_eq!(first.next().await, None);
        let task = world.start(task, &web, A).await;
        assert_eq!(desired_statuses(&second.next_set().await), [(task, "RUNNING".to_owned())]);
        if number == 3 {
            let rejected = world.connect(1, hello(2)).await;
            assert_eq!(rejected.err().map(|status| status.code()), Some(tonic::Code::AlreadyExists));
        }
    }
}

#[tokio::test]
async fn disconnects_agent_that_does_not_read() {
    let world = World::one().await;
    let web = world.definition(50_000).await;
    let mut agent = world.agent(hello(1)).await;
    world.start(1, &web, A).await;
    // Each response nearly fills the agent's flow control window.
    let mut requests = 0;
    for _ in 0..1000 {
        let resync = barque_proto::agent::v1::AgentMessage {
            message: Some(agent_message::Message::Resync(Resync {})),
        };
        if agent.outbound.send(resync).await.is_err() {
            break;
        }
        requests += 1;
    }
    let mut responses = 0;
    while let Some(message) = agent.next().await {
        assert!(matches!(message, master_message::Message::Assignments(_)), "{message:?}");
        responses += 1;
    }
    assert!(responses < requests, "{responses} of {requests}");
}

#[tokio::test]
async fn protocol_violation_ends_session() {
    let world = World::one().await;
    let mut agent = world.agent(hello(1)).await;
    agent.send(agent_message::Message::Hello(hello(1))).await;
    assert_eq!(agent.next().await, None);
    let mut agent = world.agent(hello(2)).await;
    agent.report(1, vec![report(TaskId(1), "RUNNING"); 10_001]).await;
    assert_eq!(agent.next().await, None);
}

#[tokio::test]
async fn shutdown_redirects_agents() {
    let world = World::one().await;
    let mut agent = world.agent(hello(1)).await;
    world.dispatchers[&1].shutdown().await;
    assert_eq!(agent.goodbye().await, (true, "this master is shutting down".to_owned()));
    assert_eq!(agent.next().await, None);
}

#[tokio::test]
async fn large_assignments_arrive_in_parts() {
    const TASKS: u128 = 300;
    let world = World::one().await;
    let web = world.definition(60_000).await;
    let resources = Some(barque_proto::types::v1::Resources { cpu_units: 1 << 20, memory_mib: 1 << 20 });
    let large = |number| barque_proto::agent::v1::Hello { resources, ..hello(number) };
    drop(world.agent(large(1)).await);
    let tasks = (1..=TASKS).map(|number| new_task(number, &web, A)).collect();
    let start = StartTasks { cluster: name("default"), tasks, token: None };
    accept(world.replica(), Command::StartTasks(start)).await;

    let mut agent = world.connect(1, large(2)).await.unwrap();
    agent.welcome().await;
    let mut set = agent.next_set().await;
    assert_eq!(
        (set.kind(), set.assignments.len() as u128),
        (Kind::Complete, TASKS),
        "the COMPLETE set should name every task"
    );
    let mut received = std::collections::BTreeSet::new();
    loop {
        set.assignments.retain(|assignment| assignment.definition.is_some());
        received.extend(desired_statuses(&set));
        if received.len() as u128 == TASKS {
            break;
        }
        let next = agent.next_set().await;
        assert_eq!((next.kind(), next.applies_to), (Kind::Incremental, set.results_in));
        set = next;
    }
    world.stop(TaskId(1)).await;
    assert_eq!(desired_statuses(&agent.next_set().await), [(TaskId(1), "STOPPED".to_owned())]);
}
