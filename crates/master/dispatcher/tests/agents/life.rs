//! Agent liveness and the heartbeat timeout.

use crate::world::{A, Agent, World, hello};
use barque_test_support::wait::{self, TIMEOUT};
use std::time::Duration;

/// Starts masters with a short heartbeat timeout. Test agents send no heartbeats on their own, so they time
/// out quickly.
async fn with_short_timeout(count: usize) -> World {
    World::with_config(count, |config| config.heartbeat_timeout = Duration::from_millis(300)).await
}

async fn wait_for_connected(world: &World, expected: bool) {
    let description = format!("connected = {expected}");
    wait::until_some(&description, || (world.instance(A)?.connected == expected).then_some(())).await;
}

/// Sends heartbeats until the masters mark the instance as connected.
async fn heartbeat_until_connected(world: &World, agent: &Agent) {
    let beats = async {
        let mut pace = tokio::time::interval(Duration::from_millis(50));
        for number in 1.. {
            pace.tick().await;
            agent.heartbeat(number).await;
        }
    };
    tokio::select! {
        () = wait_for_connected(world, true) => {}
        () = beats => {}
    }
}

#[tokio::test]
async fn silent_agent_is_lost_and_reconnects_on_heartbeat() {
    for count in [1, 3] {
        let world = with_short_timeout(count).await;
        let follower = if count == 1 { 1 } else { world.masters.followers().await[0] };
        let agent = world.agent_at(follower, hello(1)).await;
        wait_for_connected(&world, false).await;
        heartbeat_until_connected(&world, &agent).await;
        wait_for_connected(&world, false).await;
        drop(agent);
        let agent = world.agent_at(follower, hello(2)).await;
        heartbeat_until_connected(&world, &agent).await;
    }
}

#[tokio::test]
async fn overloaded_master_loses_no_agents() {
    const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(2);
    let world = World::with_config(3, |config| config.heartbeat_timeout = HEARTBEAT_TIMEOUT).await;
    let _agent = world.agent_at(world.masters.followers().await[0], hello(1)).await;
    wait_for_connected(&world, true).await;
    // Block the thread that serves sessions. Consensus and the failure detector have their own threads.
    let since = std::time::Instant::now();
    while since.elapsed() < HEARTBEAT_TIMEOUT * 2 {
        assert!(world.instance(A).unwrap().connected);
        std::thread::yield_now();
    }
    // With the master responsive again, the agent's silence counts.
    wait_for_connected(&world, false).await;
}

#[tokio::test]
async fn active_agent_survives_leader_change() {
    let mut world = World::with_config(3, |config| config.heartbeat_timeout = TIMEOUT).await;
    let leader = world.masters.leader().await;
    let follower = world.other_than(leader);
    let mut agent = world.agent_at(follower, hello(1)).await;
    let version = world.instance(A).unwrap().version;
    world.dispatchers.remove(&leader).unwrap().shutdown().await;
    world.masters.stop(leader).await;
    world.masters.leader().await;
    // An acknowledgement shows that the new leader is receiving liveness reports.
    agent.heartbeat_until_acknowledged(1).await;
    let instance = world.masters.running[&follower].with_state(|state| state.instance(A).cloned()).unwrap();
    assert!(instance.connected);
    assert_eq!(instance.version, version, "the instance should never have been lost");
}

#[tokio::test]
async fn partitioned_master_stops_acknowledging_heartbeats() {
    let mut world = World::three().await;
    let leader = world.masters.leader().await;
    let alone = world.other_than(leader);
    let mut agent = world.agent_at(alone, hello(1)).await;
    for id in [1, 2, 3].into_iter().filter(|id| *id != alone) {
        world.dispatchers.remove(&id).unwrap().shutdown().await;
        world.masters.stop(id).await;
    }
    // Heartbeats are acknowledged until the last liveness report is too old.
    wait::until_true("acknowledgements stop", async || {
        agent.heartbeat(1).await;
        tokio::time::timeout(Duration::from_millis(300), agent.next()).await.is_err()
    })
    .await;
}
