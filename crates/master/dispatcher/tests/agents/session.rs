//! What a session carries.

use crate::fixture::{PATIENCE, accept, name};
use crate::world::{A, World, hello, report};
use barque_model::{TaskId, TaskStatus};
use barque_proto::agent::v1::assignment_set::Kind;
use barque_proto::agent::v1::{AssignmentSet, Resync, StatusAck, agent_message, master_message};
use barque_proto::log::v1::TaskReport;
use barque_state::command::DeregisterInstance;
use barque_state::{Command, State};

/// Tasks of a set with what is wanted of them.
fn wanted(set: &AssignmentSet) -> Vec<(TaskId, String)> {
    let tasks = set.assignments.iter().map(|assignment| assignment.task.as_ref().expect("its task"));
    tasks.map(|task| (task.id.parse().expect("an id"), task.desired_status.clone())).collect()
}

#[tokio::test]
async fn an_agent_is_told_what_is_placed_and_what_is_stopped() {
    let world = World::one().await;
    let web = world.definition(0).await;
    let mut agent = world.agent(hello(1)).await;
    let first = world.start(1, &web, A).await;
    let set = agent.set().await;
    assert_eq!(set.kind(), Kind::Incremental);
    assert_eq!(wanted(&set), [(first, "RUNNING".to_owned())]);
    let known = world.replica().with_state(|state| state.task(first).cloned()).unwrap();
    assert_eq!((set.assignments[0].generation, set.results_in), (known.generation, known.generation));

    world.stop(first).await;
    let stopping = agent.set().await;
    assert_eq!(stopping.applies_to, set.results_in);
    assert_eq!(wanted(&stopping), [(first, "STOPPED".to_owned())]);

    // A new session, here after the agent crashed, begins with everything.
    let mut again = world.connect(1, hello(2)).await.unwrap();
    again.welcome().await;
    let complete = again.set().await;
    assert_eq!(complete.kind(), Kind::Complete);
    assert_eq!(wanted(&complete), [(first, "STOPPED".to_owned())]);
}

#[tokio::test]
async fn reports_are_acknowledged_once_they_are_committed() {
    let world = World::one().await;
    let web = world.definition(0).await;
    let mut agent = world.agent(hello(1)).await;
    let task = world.start(1, &web, A).await;
    agent.set().await;
    for (number, status, committed) in [
        (1, "RUNNING", TaskStatus::Running),
        (2, "PENDING", TaskStatus::Running),
        (3, "STOPPED", TaskStatus::Stopped),
    ] {
        agent.report(number, vec![report(task, status)]).await;
        let acknowledged = loop {
            // Sets of assignments come in between.
            let message = agent.next().await.expect("the session goes on");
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
async fn a_report_that_can_never_be_committed_does_not_hold_up_the_others() {
    let world = World::one().await;
    let web = world.definition(0).await;
    let mut agent = world.agent(hello(1)).await;
    let task = world.start(1, &web, A).await;
    agent.set().await;
    let of_nobody = TaskReport { reason: "x".repeat(1000), ..report(TaskId(99), "RUNNING") };
    let too_large = TaskReport { reason: "x".repeat(2 << 20), ..report(TaskId(99), "RUNNING") };
    // Three times as large as an entry may be, with one in it that is larger alone, and one of no known status.
    let reports = (1000..4000).map(|id| TaskReport { task: TaskId(id).to_string(), ..of_nobody.clone() });
    let mut reports: Vec<_> = reports.collect();
    reports.extend([too_large, report(task, "ASLEEP"), report(task, "RUNNING")]);
    agent.report(7, reports).await;
    let ack = agent.next().await.expect("the session goes on");
    assert_eq!(ack, master_message::Message::StatusAck(StatusAck { number: 7 }));
    let known = world.replica().with_state(|state| state.task(task).cloned()).unwrap();
    assert_eq!(known.last_status, TaskStatus::Running);
}

#[tokio::test]
async fn reports_wait_for_a_majority_and_are_committed_together() {
    const BATCHES: u64 = 20;
    // This agent does not beat, and counts as here all the same.
    let mut world = World::of(3, |config| config.heartbeat_interval = PATIENCE).await;
    let web = world.definition(0).await;
    let here = world.masters.followers().await[0];
    let mut agent = world.agent_at(here, hello(1)).await;
    let task = world.start(1, &web, A).await;
    agent.set().await;
    let others: Vec<u64> = [1, 2, 3].into_iter().filter(|id| *id != here).collect();
    for id in &others {
        world.dispatchers.remove(id).unwrap().shutdown().await;
        world.masters.stop(*id).await;
    }
    let before = world.masters.running[&here].with_state(State::last_applied);
    for number in 1..=BATCHES {
        agent.report(number, vec![report(task, "RUNNING")]).await;
    }
    for id in &others {
        world.masters.start(*id).await;
    }
    // Said once, they are acknowledged all the same.
    for number in 1..=BATCHES {
        let ack = agent.next().await.expect("the session goes on");
        assert_eq!(ack, master_message::Message::StatusAck(StatusAck { number }));
    }
    let state = |state: &State| (state.last_applied(), state.task(task).unwrap().last_status);
    let (after, status) = world.masters.running[&here].with_state(state);
    assert_eq!(status, TaskStatus::Running);
    assert!(after - before < BATCHES, "{} entries for {BATCHES} batches", after - before);
}

#[tokio::test]
async fn what_an_agent_said_before_it_left_is_not_committed_later() {
    let mut world = World::three().await;
    let web = world.definition(0).await;
    let here = world.masters.followers().await[0];
    let mut agent = world.agent_at(here, hello(1)).await;
    let task = world.start(1, &web, A).await;
    agent.set().await;
    for id in [1, 2, 3].into_iter().filter(|id| *id != here) {
        world.dispatchers.remove(&id).unwrap().shutdown().await;
        world.masters.stop(id).await;
    }
    agent.report(1, vec![report(task, "RUNNING")]).await;
    // Its connection stays open, as if the network had lost its end; but no heartbeat comes.
    while agent.next().await.is_some() {}
}

#[tokio::test]
async fn heartbeats_are_acknowledged_by_number() {
    let world = World::one().await;
    let mut agent = world.agent(hello(1)).await;
    for number in [1, 2, 77] {
        agent.beat(number).await;
        match agent.next().await {
            Some(master_message::Message::HeartbeatAck(ack)) => assert_eq!(ack.number, number),
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn a_resync_is_answered_with_everything() {
    let world = World::one().await;
    let web = world.definition(0).await;
    let mut agent = world.agent(hello(1)).await;
    let task = world.start(1, &web, A).await;
    let told = agent.set().await;
    agent.say(agent_message::Message::Resync(Resync {})).await;
    let complete = agent.set().await;
    assert_eq!((complete.kind(), complete.applies_to), (Kind::Complete, 0));
    assert_eq!(wanted(&complete), [(task, "RUNNING".to_owned())]);
    assert!(complete.results_in >= told.results_in);
    let other = world.start(2, &web, A).await;
    let next = agent.set().await;
    assert_eq!((next.kind(), next.applies_to), (Kind::Incremental, complete.results_in));
    assert_eq!(wanted(&next), [(other, "RUNNING".to_owned())]);
}

#[tokio::test]
async fn a_deregistered_instance_is_sent_away_for_good() {
    let world = World::one().await;
    let mut agent = world.agent(hello(1)).await;
    let deregister = DeregisterInstance { cluster: name("default"), instance: A, force: false };
    accept(world.replica(), Command::DeregisterInstance(deregister)).await;
    assert_eq!(agent.goodbye().await, (false, "the instance was deregistered".to_owned()));
    assert_eq!(agent.next().await, None);
}

#[tokio::test]
async fn of_two_sessions_the_second_lives() {
    let world = World::one().await;
    let web = world.definition(0).await;
    // Also where the agent lost count.
    for (number, task) in [(2, 1), (2, 2), (3, 3)] {
        let mut first = world.agent(hello(2)).await;
        let mut second = world.agent(hello(number)).await;
        assert_eq!(first.goodbye().await, (false, "another session took over".to_owned()));
        assert_eq!(first.next().await, None);
        let task = world.start(task, &web, A).await;
        assert_eq!(wanted(&second.set().await), [(task, "RUNNING".to_owned())]);
        if number == 3 {
            let refused = world.connect(1, hello(2)).await;
            assert_eq!(refused.err().map(|status| status.code()), Some(tonic::Code::AlreadyExists));
        }
    }
}

#[tokio::test]
async fn an_agent_that_does_not_read_is_cut_off() {
    let world = World::one().await;
    let web = world.definition(50_000).await;
    let mut agent = world.agent(hello(1)).await;
    world.start(1, &web, A).await;
    // Each answer nearly fills the agent's window.
    let mut asked = 0;
    for _ in 0..1000 {
        let resync = barque_proto::agent::v1::AgentMessage {
            message: Some(agent_message::Message::Resync(Resync {})),
        };
        if agent.up.send(resync).await.is_err() {
            break;
        }
        asked += 1;
    }
    let mut answered = 0;
    while let Some(message) = agent.next().await {
        assert!(matches!(message, master_message::Message::Assignments(_)), "{message:?}");
        answered += 1;
    }
    assert!(answered < asked, "{answered} of {asked}");
}

#[tokio::test]
async fn what_no_agent_says_ends_the_session() {
    let world = World::one().await;
    let mut agent = world.agent(hello(1)).await;
    agent.say(agent_message::Message::Hello(hello(1))).await;
    assert_eq!(agent.next().await, None);
    let mut agent = world.agent(hello(2)).await;
    agent.report(1, vec![report(TaskId(1), "RUNNING"); 10_001]).await;
    assert_eq!(agent.next().await, None);
}

#[tokio::test]
async fn a_master_that_stops_sends_its_agents_elsewhere() {
    let world = World::one().await;
    let mut agent = world.agent(hello(1)).await;
    world.dispatchers[&1].shutdown().await;
    assert_eq!(agent.goodbye().await, (true, "this master stops".to_owned()));
    assert_eq!(agent.next().await, None);
}

#[tokio::test]
async fn assignments_beyond_the_message_limit_arrive_in_parts() {
    const TASKS: u128 = 300;
    let world = World::one().await;
    let web = world.definition(60_000).await;
    let resources = Some(barque_proto::types::v1::Resources { cpu_units: 1 << 20, memory_mib: 1 << 20 });
    let large = |number| barque_proto::agent::v1::Hello { resources, ..hello(number) };
    drop(world.agent(large(1)).await);
    let tasks = (1..=TASKS).map(|number| barque_state::builder::new_task(number, &web, A)).collect();
    let start = barque_state::command::StartTasks { cluster: name("default"), tasks, token: None };
    accept(world.replica(), Command::StartTasks(start)).await;

    let mut agent = world.connect(1, large(2)).await.unwrap();
    agent.welcome().await;
    let mut set = agent.set().await;
    assert_eq!((set.kind(), set.assignments.len() as u128), (Kind::Complete, TASKS), "every task is named");
    let mut received = std::collections::BTreeSet::new();
    loop {
        set.assignments.retain(|assignment| assignment.definition.is_some());
        received.extend(wanted(&set));
        if received.len() as u128 == TASKS {
            break;
        }
        let next = agent.set().await;
        assert_eq!((next.kind(), next.applies_to), (Kind::Incremental, set.results_in));
        set = next;
    }
    world.stop(TaskId(1)).await;
    assert_eq!(wanted(&agent.set().await), [(TaskId(1), "STOPPED".to_owned())]);
}
