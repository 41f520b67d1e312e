//! Load tests with many simulated instances in one process.

use barque_proto::control::v1::GetClusterRequest;
use chaos_tests::agent::Agent;
use chaos_tests::api::{self, Api};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, processes, report};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

const INSTANCES: usize = 400;
/// Number of concurrent clients.
const CLIENTS: usize = 200;
/// Retry interval of a client.
const CLIENT_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// Longer than the eight-second heartbeat timeout that a new leader waits before it expires instances.
const EXPIRY_WAIT: Duration = Duration::from_secs(12);

/// Waits until a new leader would have expired any silent instances.
async fn wait_for_expiry() {
    let started = Instant::now();
    wait::until("the new leader's heartbeat timeout has elapsed", TIMEOUT, async || {
        if started.elapsed() > EXPIRY_WAIT { Ok(()) } else { Err("still waiting".to_owned()) }
    })
    .await;
}

async fn join(installation: &Installation) -> Agent {
    let api = Api::first(installation);
    let started = Instant::now();
    let fleet = Agent::fleet(installation, INSTANCES);
    wait::until("all instances have joined", TIMEOUT, async || {
        let count = api.status().await.map_err(|status| status.to_string())?.connected_instance_count;
        if count as usize == INSTANCES { Ok(()) } else { Err(format!("{count} have joined")) }
    })
    .await;
    report::figure(&format!("{INSTANCES} simulated instances joined"), started.elapsed());
    fleet
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn fleet_stays_connected_through_leader_change() {
    let installation = Installation::start(Options::without_agents()).await;
    let api = Api::first(&installation);
    let fleet = join(&installation).await;
    let connected = api.connected_since().await.unwrap();
    assert_eq!(connected.len(), INSTANCES);

    let leader = installation.master(&api::leader(&installation).await);
    let dead_port = processes::port_of(&leader.grpc);
    let mut kept = processes::connections(fleet.pid());
    kept.retain(|connection| connection.remote_port != dead_port);
    processes::kill_now(leader.pid);
    wait_for_expiry().await;
    let after = processes::connections(fleet.pid());
    assert!(kept.len() >= INSTANCES / 2, "{} sessions were with the other masters", kept.len());
    let broken = kept.difference(&after).count();
    assert_eq!(broken, 0, "broken sessions, of {} with surviving masters", kept.len());
    let survivor = installation.file().masters.into_iter().find(|master| master.name != leader.name).unwrap();
    assert_eq!(
        Api::new(&survivor.grpc).connected_since().await.unwrap(),
        connected,
        "no instance was marked disconnected"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn restarted_masters_survive_reconnect_storm() {
    let installation = Installation::start(Options::without_agents()).await;
    let fleet = join(&installation).await;
    let api = Api::first(&installation);
    let masters = installation.file().masters;
    let connected = api.connected_since().await.unwrap();
    let ports: BTreeSet<u16> = masters.iter().map(|master| processes::port_of(&master.grpc)).collect();
    let before = processes::connections(fleet.pid());
    for master in &masters {
        processes::kill_now(master.pid);
    }
    let killed = Instant::now();
    // Each client has its own connection and starts calling while all masters are down.
    let mut clients: JoinSet<Duration> = (0..CLIENTS)
        .map(|number| Api::new(&masters[number % masters.len()].grpc))
        .map(|api| async move {
            let mut ticker = tokio::time::interval(CLIENT_RETRY_INTERVAL);
            let request = GetClusterRequest { cluster: "default".into(), stale: false };
            while api.clusters().get_cluster(request.clone()).await.is_err() {
                ticker.tick().await;
            }
            killed.elapsed()
        })
        .collect();
    wait::until("every agent has a session again", TIMEOUT, async || {
        let sessions = processes::connections(fleet.pid());
        let new = sessions.difference(&before);
        let count = new.filter(|connection| ports.contains(&connection.remote_port)).count();
        if count >= INSTANCES { Ok(()) } else { Err(format!("{count} have a session")) }
    })
    .await;
    report::figure(&format!("all masters killed to {INSTANCES} agents with a session"), killed.elapsed());
    let mut slowest = Duration::ZERO;
    while let Some(latency) = clients.join_next().await {
        slowest = slowest.max(latency.unwrap());
    }
    report::figure(&format!("all masters killed to {CLIENTS} clients served"), slowest);
    wait_for_expiry().await;
    assert_eq!(api.connected_since().await.unwrap(), connected, "no instance was marked disconnected");
}
