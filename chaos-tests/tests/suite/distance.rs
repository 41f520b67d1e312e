//! Tests long round trips, one-way connectivity and slow DNS on real processes.

use crate::partitions::hold_for;
use barque_proto::control::v1::CreateClusterRequest;
use chaos_tests::agent::{Agent, Settings};
use chaos_tests::api::{self, Api};
use chaos_tests::fault::Faults;
use chaos_tests::master::Master;
use chaos_tests::switch::Link;
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, processes, report};
use std::ffi::OsString;
use std::fs;
use std::time::{Duration, Instant};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

const MASTERS: [&str; 3] = ["master-1", "master-2", "master-3"];

fn delay(one_way_ms: u64) -> Link {
    Link { delay_ms: (one_way_ms, one_way_ms), ..Link::default() }
}

fn api_of(installation: &Installation, master: &str) -> Api {
    Api::all(installation).swap_remove(MASTERS.iter().position(|name| *name == master).unwrap())
}

async fn create_cluster(api: &Api, name: String) -> Result<(), String> {
    let mut clusters = api.clusters();
    let call = clusters.create_cluster(CreateClusterRequest { name, tags: Vec::new(), ..Default::default() });
    let result = tokio::time::timeout(Duration::from_secs(3), call).await;
    result.map_err(|_| "timed out".to_owned())?.map(drop).map_err(|status| status.to_string())
}

/// Waits until consecutive writes through all of `masters` succeed.
async fn until_writable(installation: &Installation, masters: &[&str]) {
    wait::until("every master acknowledges a write", TIMEOUT, async || {
        for master in masters {
            create_cluster(&api_of(installation, master), format!("c{}", rand::random::<u64>())).await?;
        }
        Ok::<_, String>(())
    })
    .await;
}

async fn until_health(installation: &Installation, master: &str, expected: ServingStatus) {
    let mut health = HealthClient::new(api_of(installation, master).channel());
    wait::until(&format!("{master} is {expected:?}"), TIMEOUT, async || {
        for service in ["", "barque.writes"] {
            let result = health.check(HealthCheckRequest { service: service.into() }).await;
            let status = result.map_err(|status| status.to_string())?.get_ref().status();
            if status != expected {
                return Err(format!("{service:?} is {status:?}"));
            }
        }
        Ok(())
    })
    .await;
}

/// Kills all masters and starts them with an edited configuration.
fn restart_masters(
    installation: &Installation,
    environment: &[(&'static str, OsString)],
    edit: impl Fn(String) -> String,
) -> [Master; 3] {
    MASTERS.iter().for_each(|name| processes::kill_now(installation.master(name).pid));
    MASTERS.map(|name| {
        let config = Master::config_of(installation, name);
        fs::write(&config, edit(fs::read_to_string(&config).unwrap())).unwrap();
        Master::restart_with_env(installation, name, environment.to_vec())
    })
}

/// Checks that writes succeed with this round trip on all links, before and after the leader is lost.
async fn serves_at(installation: &Installation, round_trip_ms: u64) {
    installation.switch().set_links(&MASTERS, &MASTERS, delay(round_trip_ms / 2));
    // Long enough for the leader lease of an idle leader to expire if its heartbeats time out.
    hold_for(Duration::from_secs(3)).await;
    until_writable(installation, &MASTERS).await;
    let leader = api::leader(installation).await;
    let others: Vec<&str> = MASTERS.into_iter().filter(|name| *name != leader).collect();
    let started = Instant::now();
    installation.switch().partition(&[&leader], &others);
    until_writable(installation, &others[..1]).await;
    report::figure(&format!("failover at a round trip of {round_trip_ms} ms"), started.elapsed());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn default_timing_tolerates_150_ms_round_trip() {
    let installation = Installation::start(Options::without_agents().with_tls().with_switch()).await;
    serves_at(&installation, 150).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn wan_timing_tolerates_400_ms_round_trip() {
    let options = Options::without_agents().with_tls().with_switch().no_restart();
    let installation = Installation::start(options).await;
    installation.switch().set_links(&MASTERS, &MASTERS, delay(200));
    let _masters = restart_masters(&installation, &[], |config| format!("timing = \"wan\"\n{config}"));
    serves_at(&installation, 400).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn badly_connected_leader_is_replaced_and_reports_unready() {
    let installation = Installation::start(Options::without_agents().with_switch()).await;
    let blocked = Link { blocks_connections: true, ..Link::default() };
    for (fault, link, is_inbound) in [
        ("cut inbound", Link::CUT, true),
        ("delayed 2 s inbound", delay(2000), true),
        ("delayed 2 s outbound", delay(2000), false),
        ("closed to inbound connections", blocked, true),
        ("unable to open connections", blocked, false),
    ] {
        for master in MASTERS {
            until_health(&installation, master, ServingStatus::Serving).await;
        }
        let leader = api::leader(&installation).await;
        let leader = [leader.as_str()];
        let started = Instant::now();
        let others: Vec<&str> = MASTERS.into_iter().filter(|name| *name != leader[0]).collect();
        let (from, to) = if is_inbound { (&others[..], &leader[..]) } else { (&leader[..], &others[..]) };
        installation.switch().set_links(from, to, link);
        until_health(&installation, leader[0], ServingStatus::NotServing).await;
        report::figure(&format!("leader {fault} to NOT_SERVING"), started.elapsed());
        until_writable(&installation, &others).await;
        report::figure(&format!("leader {fault} to writes on both others"), started.elapsed());
        installation.switch().heal();
    }
}

/// Waits until an agent is connected and returns its connection time.
async fn until_connected(api: &Api, agent: &str) -> u64 {
    wait::until("the agent is connected", TIMEOUT, async || {
        let instances = api.connected_since().await.map_err(|status| status.to_string())?;
        let since = instances.get(agent).filter(|(is_connected, _)| *is_connected).map(|(_, since)| *since);
        since.ok_or_else(|| format!("{instances:?}"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn agent_joins_and_stays_connected_at_600_ms_round_trip() {
    let options = Options { agents: 1, ..Options::new(Runtime::Sim) };
    let installation = Installation::start(options.with_tls().with_switch()).await;
    installation.switch().set_links(&["agent-far"], &MASTERS, delay(300));
    installation.switch().set_links(&MASTERS, &["agent-far"], delay(300));
    let api = Api::first(&installation);
    let _agent = Agent::join(&installation, "agent-far");
    let since = until_connected(&api, "agent-far").await;
    // Longer than the heartbeat timeout.
    hold_for(Duration::from_secs(10)).await;
    assert_eq!(api.connected_since().await.unwrap()["agent-far"], (true, since));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn tolerates_name_server_with_6_s_latency() {
    let options = Options { agents: 1, ..Options::new(Runtime::Sim) };
    let installation = Installation::start(options.with_tls().no_restart()).await;
    let faults =
        Faults::new(installation.scratch_dir(), "resolver", &installation.scratch_dir().join("none"));
    faults.delay_lookups(Duration::from_secs(6));
    processes::kill_now(installation.agent("agent-1").pid);
    let by_name = |config: String| config.replace("\"127.0.0.1:", "\"localhost:");
    // Addresses are part of the membership, so the masters bootstrap a new cluster in new directories.
    let _masters = restart_masters(&installation, &faults.environment(), |config| {
        let moved = |line: &str| match line.strip_prefix("data_dir = ") {
            Some(dir) => format!("data_dir = {}-by-name\"\n", dir.trim_end_matches('"')),
            None => format!("{line}\n"),
        };
        by_name(config.lines().map(moved).collect())
    });
    until_writable(&installation, &MASTERS).await;
    let api = Api::first(&installation);
    create_cluster(&api, "default".into()).await.unwrap();

    let template = installation.data_dir().join("agents").join("agent-1.toml");
    fs::write(&template, by_name(fs::read_to_string(&template).unwrap())).unwrap();
    let settings = Settings { environment: faults.environment(), ..Settings::default() };
    let _agent = Agent::join_with(&installation, "agent-new", &settings);
    until_connected(&api, "agent-new").await;
}
