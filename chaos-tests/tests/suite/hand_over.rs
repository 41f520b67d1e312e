//! Tests graceful shutdown of the leader, as during a restart or upgrade.

use crate::leader_kill::{FAILOVER_TIMEOUT, wait_for_recovery};
use barque_proto::control::v1::CreateClusterRequest;
use chaos_tests::api::{self, Api};
use chaos_tests::installation::MasterEntry;
use chaos_tests::processes::Process;
use chaos_tests::{Installation, Options, report, wait};
use nix::sys::signal::Signal;
use std::time::{Duration, Instant};

const ROUNDS: usize = 4;

/// Sends `SIGTERM` to the leader and writes through the other masters until one of them leads. Returns the
/// longest write latency.
async fn stop(installation: &Installation, leader: &MasterEntry, round: usize) -> Duration {
    let masters = installation.file().masters;
    let others = masters.iter().filter(|master| master.name != leader.name);
    let others: Vec<Api> = others.map(|master| Api::new(&master.grpc)).collect();
    let mut attempt = 0;
    let mut first_attempt = None;
    let mut longest = Duration::ZERO;
    Process::find(i32::try_from(leader.pid).unwrap()).unwrap().signal(Signal::SIGTERM);
    wait::until("another master is leader and accepts writes", FAILOVER_TIMEOUT, async || {
        attempt += 1;
        let api = &others[attempt % others.len()];
        let current_leader = api.status().await.map_err(|status| status.to_string())?.leader;
        // The latency of a retried write counts from its first attempt.
        let started = *first_attempt.get_or_insert_with(Instant::now);
        let request = CreateClusterRequest {
            name: format!("write-{round}-{attempt}"),
            tags: Vec::new(),
            ..Default::default()
        };
        api.clusters().create_cluster(request).await.map_err(|status| status.to_string())?;
        longest = longest.max(started.elapsed());
        first_attempt = None;
        if current_leader.is_empty() || current_leader == leader.name {
            Err(format!("the leader is {current_leader:?}"))
        } else {
            Ok(())
        }
    })
    .await;
    longest
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_hands_over_on_sigterm() {
    let installation = Installation::start(Options::without_agents()).await;
    let mut latencies = Vec::new();
    for round in 0..ROUNDS {
        let leader = installation.master(&api::leader(&installation).await);
        latencies.push(stop(&installation, &leader, round).await);
        wait_for_recovery(&installation, leader.pid).await;
    }
    report::distribution("longest write latency during graceful leader shutdown", &latencies);
}
