//! Tests repeated `SIGKILL` of the leader while a service of six tasks is running.

use barque_proto::control::v1::CreateClusterRequest;
use chaos_tests::api::{self, Api};
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, processes, report, workload};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// Failover timeout. Far above the duration of an election even under load, so it catches only a stuck
/// cluster.
pub(crate) const FAILOVER_TIMEOUT: Duration = Duration::from_secs(30);

/// Each agent's established connections to masters, by agent name.
type Sessions = BTreeMap<String, BTreeSet<processes::Connection>>;

fn sessions(installation: &Installation) -> Sessions {
    let file = installation.file();
    let ports: Vec<u16> = file.masters.iter().map(|master| processes::port_of(&master.grpc)).collect();
    let connections_of = |pid: u32| {
        let mut connections = processes::connections(pid);
        connections.retain(|connection| ports.contains(&connection.remote_port));
        connections
    };
    file.agents.iter().map(|agent| (agent.name.clone(), connections_of(agent.pid))).collect()
}

/// Kills the leader. Returns the time until another master acknowledged a write, and the time until the
/// leader's agents, if any, had reconnected.
async fn kill_leader(installation: &Installation, number: usize) -> (Duration, Option<Duration>) {
    let leader = installation.master(&api::leader(installation).await);
    let masters = installation.file().masters;
    let others: Vec<Api> = masters
        .iter()
        .filter(|master| master.name != leader.name)
        .map(|master| Api::new(&master.grpc))
        .collect();
    let before = sessions(installation);
    let dead_port = processes::port_of(&leader.grpc);
    let started_at = Instant::now();
    processes::kill_now(leader.pid);
    let write_latency = async {
        let mut attempt = 0;
        wait::until("a write succeeds again", FAILOVER_TIMEOUT, async || {
            attempt += 1;
            let request = CreateClusterRequest {
                name: format!("after-kill-{number}"),
                tags: Vec::new(),
                ..Default::default()
            };
            let result = others[attempt % others.len()].clusters().create_cluster(request).await;
            result.map(|_| ()).map_err(|status| status.to_string())
        })
        .await;
        started_at.elapsed()
    };
    let reconnect_latency = async {
        let used_leader = |connections: &BTreeSet<processes::Connection>| {
            connections.iter().any(|connection| connection.remote_port == dead_port)
        };
        let orphans: Vec<&String> = before
            .iter()
            .filter(|(_, connections)| used_leader(connections))
            .map(|(agent, _)| agent)
            .collect();
        wait::until("the leader's agents have reconnected", FAILOVER_TIMEOUT, async || {
            let current = sessions(installation);
            let is_moved = |agent: &&String| {
                current[*agent].iter().any(|connection| connection.remote_port != dead_port)
            };
            if orphans.iter().all(is_moved) { Ok(()) } else { Err(format!("{current:?}")) }
        })
        .await;
        (!orphans.is_empty()).then(|| started_at.elapsed())
    };
    let latencies = tokio::join!(write_latency, reconnect_latency);
    assert_sessions_kept(installation, &before, dead_port);
    latencies
}

/// Asserts that agents that were not connected to the killed master still have the same connections.
fn assert_sessions_kept(installation: &Installation, before: &Sessions, dead_port: u16) {
    let after = sessions(installation);
    for (agent, connections) in before {
        if connections.iter().all(|connection| connection.remote_port != dead_port) {
            assert!(!connections.is_empty(), "{agent} has no session");
            assert!(
                connections.is_subset(&after[agent]),
                "{agent}: {connections:?} became {:?}",
                after[agent]
            );
        }
    }
}

/// Waits until the killed master has restarted and every agent has a session.
pub(crate) async fn wait_for_recovery(installation: &Installation, killed: u32) {
    wait::until("all masters are running", TIMEOUT, async || {
        let masters = installation.file().masters;
        let is_restarted = masters.iter().all(|master| master.pid != 0 && master.pid != killed);
        if is_restarted { Ok(()) } else { Err(format!("{masters:?}")) }
    })
    .await;
    api::leader(installation).await;
    let api = Api::first(installation);
    let agents = installation.file().agents.len();
    wait::until("every agent has a session", TIMEOUT, async || {
        let sessions = sessions(installation);
        let status = api.status().await.map_err(|status| status.to_string())?;
        let all_connected = sessions.values().all(|connections| !connections.is_empty());
        if all_connected && status.connected_instance_count as usize == agents {
            Ok(())
        } else {
            Err(format!("{sessions:?} {status:?}"))
        }
    })
    .await;
}

async fn assert_containers_unaffected(runtime: Runtime, kills: usize) {
    let installation = Installation::start(Options::new(runtime)).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    workload::register_web(&installation, "web", "1").await;
    workload::create_service(&api, "web", "web", 6).await;
    let tasks = workload::steady(&api, "web", 6).await;
    let mut by_zone = BTreeMap::new();
    for task in &tasks {
        *by_zone.entry(task.zone.clone()).or_insert(0) += 1;
    }
    assert_eq!(by_zone.values().copied().collect::<Vec<u32>>(), [2, 2, 2], "{by_zone:?}");
    let containers = installation.containers();
    let connected = api.connected_since().await.unwrap();
    let started = |tasks: &[barque_proto::control::v1::TaskView]| -> BTreeMap<String, (u64, String)> {
        let identity = |task: &barque_proto::types::v1::Task| {
            (task.started_at_ms, task.containers[0].runtime_id.clone())
        };
        tasks
            .iter()
            .filter_map(|view| view.task.as_ref())
            .map(|task| (task.id.clone(), identity(task)))
            .collect()
    };
    assert!(!installation.runtime().is_real() || containers.len() == 6, "{containers:?}");
    assert!(connected.values().all(|(connected, _)| *connected), "{connected:?}");

    let mut write_latency = Vec::new();
    let mut reconnect_latency = Vec::new();
    for number in 0..kills {
        let leader = installation.master(&api::leader(&installation).await);
        let latencies = kill_leader(&installation, number).await;
        write_latency.push(latencies.0);
        reconnect_latency.extend(latencies.1);
        assert_eq!(installation.containers(), containers, "containers after kill {number}");
        wait_for_recovery(&installation, leader.pid).await;
    }
    report::distribution("leader killed to first acknowledged write", &write_latency);
    report::distribution("leader killed to its agents reconnected", &reconnect_latency);

    assert_eq!(installation.containers(), containers, "no container was restarted");
    assert_eq!(api.connected_since().await.unwrap(), connected, "no instance was declared lost");
    assert_eq!(
        started(&workload::steady(&api, "web", 6).await),
        started(&tasks),
        "the same tasks are running"
    );
    workload::scale(&api, "web", 9).await;
    let scaled = started(&workload::steady(&api, "web", 9).await);
    assert!(
        started(&tasks).iter().all(|(id, start)| scaled.get(id) == Some(start)),
        "scaling out does not restart tasks"
    );
    workload::scale(&api, "web", 3).await;
    workload::steady(&api, "web", 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_kill_does_not_affect_simulated_tasks() {
    assert_containers_unaffected(Runtime::Sim, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn leader_kill_does_not_affect_containers() {
    require(&[Need::Oci]);

    assert_containers_unaffected(Runtime::Oci, 10).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn leader_kill_does_not_affect_docker_containers() {
    require(&[Need::Docker]);

    assert_containers_unaffected(Runtime::Docker, 2).await;
}
