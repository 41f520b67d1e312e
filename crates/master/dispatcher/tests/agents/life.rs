//! Who is alive.

use crate::fixture::{PATIENCE, until};
use crate::world::{A, Agent, World, hello};
use std::time::Duration;

/// Nobody beats by himself here, so an agent is lost as soon as this has passed.
async fn hasty(count: usize) -> World {
    World::of(count, |config| config.lost_after = Duration::from_millis(300)).await
}

async fn connected(world: &World, expected: bool) {
    let what = format!("connected = {expected}");
    until(&what, || (world.instance(A)?.connected == expected).then_some(())).await;
}

/// The agent beats until the masters call it connected.
async fn back(world: &World, agent: &Agent) {
    let beats = async {
        let mut pace = tokio::time::interval(Duration::from_millis(50));
        for number in 1.. {
            pace.tick().await;
            agent.beat(number).await;
        }
    };
    tokio::select! {
        () = connected(world, true) => {}
        () = beats => {}
    }
}

#[tokio::test]
async fn a_silent_agent_is_lost_and_one_that_speaks_again_is_back() {
    for count in [1, 3] {
        let world = hasty(count).await;
        let follower = if count == 1 { 1 } else { world.masters.followers().await[0] };
        let agent = world.agent_at(follower, hello(1)).await;
        connected(&world, false).await;
        back(&world, &agent).await;
        connected(&world, false).await;
        drop(agent);
        let agent = world.agent_at(follower, hello(2)).await;
        back(&world, &agent).await;
    }
}

#[tokio::test]
async fn a_master_that_is_too_busy_to_listen_loses_nobody() {
    const LOST_AFTER: Duration = Duration::from_secs(2);
    let world = World::of(3, |config| config.lost_after = LOST_AFTER).await;
    let _agent = world.agent_at(world.masters.followers().await[0], hello(1)).await;
    connected(&world, true).await;
    // This thread serves the sessions and is kept from it; consensus and the judge have their own.
    let since = std::time::Instant::now();
    while since.elapsed() < LOST_AFTER * 2 {
        assert!(world.instance(A).unwrap().connected);
        std::thread::yield_now();
    }
    // Now the silence is the agent's.
    connected(&world, false).await;
}

#[tokio::test]
async fn an_agent_that_speaks_is_not_lost_when_the_leader_changes() {
    let mut world = World::of(3, |config| config.lost_after = PATIENCE).await;
    let leader = world.masters.leader().await;
    let follower = world.other_than(leader);
    let mut agent = world.agent_at(follower, hello(1)).await;
    let version = world.instance(A).unwrap().version;
    world.dispatchers.remove(&leader).unwrap().shutdown().await;
    world.masters.stop(leader).await;
    world.masters.leader().await;
    // Acknowledged again: the new leader has heard of it.
    agent.beat(1).await;
    let mut number = 1;
    while !matches!(
        tokio::time::timeout(Duration::from_millis(100), agent.next()).await,
        Ok(Some(barque_proto::agent::v1::master_message::Message::HeartbeatAck(_)))
    ) {
        number += 1;
        assert!(number < 200, "never acknowledged");
        agent.beat(number).await;
    }
    let instance = world.masters.running[&follower].with_state(|state| state.instance(A).cloned()).unwrap();
    assert!(instance.connected);
    assert_eq!(instance.version, version, "it never was lost");
}

#[tokio::test]
async fn a_master_that_is_cut_off_acknowledges_no_heartbeat() {
    let mut world = World::three().await;
    let leader = world.masters.leader().await;
    let alone = world.other_than(leader);
    let mut agent = world.agent_at(alone, hello(1)).await;
    for id in [1, 2, 3].into_iter().filter(|id| *id != alone) {
        world.dispatchers.remove(&id).unwrap().shutdown().await;
        world.masters.stop(id).await;
    }
    // It was heard of a moment ago; from some beat on it is not any more.
    let since = std::time::Instant::now();
    for number in 1.. {
        agent.beat(number).await;
        if tokio::time::timeout(Duration::from_millis(300), agent.next()).await.is_err() {
            return;
        }
        // polls: the condition above.
        tokio::time::sleep(Duration::from_millis(5)).await;
        assert!(since.elapsed() < PATIENCE, "still acknowledged");
    }
}
