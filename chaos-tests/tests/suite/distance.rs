//! Long round trips, one-way connections and a slow name server, on real processes.

use crate::partitions::lasts;
use barque_proto::control::v1::CreateClusterRequest;
use chaos_tests::agent::{Agent, Settings};
use chaos_tests::api::{self, Api};
use chaos_tests::fault::Faults;
use chaos_tests::master::Master;
use chaos_tests::switch::Line;
use chaos_tests::wait::{self, PATIENCE};
use chaos_tests::{Installation, Options, Runtime, processes, report};
use std::ffi::OsString;
use std::fs;
use std::time::{Duration, Instant};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

const MASTERS: [&str; 3] = ["master-1", "master-2", "master-3"];

fn delay(one_way_ms: u64) -> Line {
    Line { delay_ms: (one_way_ms, one_way_ms), ..Line::default() }
}

fn api_of(installation: &Installation, master: &str) -> Api {
    Api::all(installation).swap_remove(MASTERS.iter().position(|name| *name == master).unwrap())
}

async fn create_cluster(api: &Api, name: String) -> Result<(), String> {
    let mut clusters = api.clusters();
    let call = clusters.create_cluster(CreateClusterRequest { name, tags: Vec::new() });
    let answer = tokio::time::timeout(Duration::from_secs(3), call).await;
    answer.map_err(|_| "timed out".to_owned())?.map(drop).map_err(|status| status.to_string())
}

/// Waits until one write through each of these masters succeeds, all in a row.
async fn until_writable(installation: &Installation, masters: &[&str]) {
    wait::until("every master acknowledges a write", PATIENCE, async || {
        for master in masters {
            create_cluster(&api_of(installation, master), format!("c{}", rand::random::<u64>())).await?;
        }
        Ok::<_, String>(())
    })
    .await;
}

async fn until_health(installation: &Installation, master: &str, expected: ServingStatus) {
    let mut health = HealthClient::new(api_of(installation, master).channel());
    wait::until(&format!("{master} is {expected:?}"), PATIENCE, async || {
        for service in ["", "barque.writes"] {
            let answer = health.check(HealthCheckRequest { service: service.into() }).await;
            let status = answer.map_err(|status| status.to_string())?.get_ref().status();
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
        Master::again_under(installation, name, environment.to_vec())
    })
}

/// Checks writes with this round trip on all links, before and after the loss of the leader.
async fn serves_at(installation: &Installation, round_trip_ms: u64) {
    installation.switch().lay(&MASTERS, &MASTERS, delay(round_trip_ms / 2));
    // Long enough for an idle leader to lose its lease, if its heartbeats time out.
    lasts(Duration::from_secs(3)).await;
    until_writable(installation, &MASTERS).await;
    let leader = api::leader(installation).await;
    let others: Vec<&str> = MASTERS.into_iter().filter(|name| *name != leader).collect();
    let begun = Instant::now();
    installation.switch().part(&[&leader], &others);
    until_writable(installation, &others[..1]).await;
    report::figure(&format!("failover at a round trip of {round_trip_ms} ms"), begun.elapsed());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn default_timing_serves_at_a_round_trip_of_150_ms() {
    let installation = Installation::start(Options::without_agents().with_tls().through_a_switch()).await;
    serves_at(&installation, 150).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "half a minute: cargo xtask chaos scenarios wan_timing"]
async fn wan_timing_serves_at_a_round_trip_of_400_ms() {
    let options = Options::without_agents().with_tls().through_a_switch().no_restart();
    let installation = Installation::start(options).await;
    installation.switch().lay(&MASTERS, &MASTERS, delay(200));
    let _masters = restart_masters(&installation, &[], |config| format!("timing = \"wan\"\n{config}"));
    serves_at(&installation, 400).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "half a minute: cargo xtask chaos scenarios badly_connected"]
async fn a_badly_connected_leader_is_replaced_and_reports_itself_unready() {
    let installation = Installation::start(Options::without_agents().through_a_switch()).await;
    let blocked = Line { blocks_connections: true, ..Line::default() };
    for (what, line, is_inbound) in [
        ("cut inbound", Line::CUT, true),
        ("2 s late inbound", delay(2000), true),
        ("2 s late outbound", delay(2000), false),
        ("closed to inbound connections", blocked, true),
        ("unable to open connections", blocked, false),
    ] {
        for master in MASTERS {
            until_health(&installation, master, ServingStatus::Serving).await;
        }
        let leader = api::leader(&installation).await;
        let (leader, begun) = ([leader.as_str()], Instant::now());
        let others: Vec<&str> = MASTERS.into_iter().filter(|name| *name != leader[0]).collect();
        let (from, to) = if is_inbound { (&others[..], &leader[..]) } else { (&leader[..], &others[..]) };
        installation.switch().lay(from, to, line);
        until_health(&installation, leader[0], ServingStatus::NotServing).await;
        report::figure(&format!("leader {what} to NOT_SERVING"), begun.elapsed());
        until_writable(&installation, &others).await;
        report::figure(&format!("leader {what} to writes on both others"), begun.elapsed());
        installation.switch().heal();
    }
}

/// Waits until an agent is connected, and returns since when.
async fn until_connected(api: &Api, agent: &str) -> u64 {
    wait::until("the agent is connected", PATIENCE, async || {
        let instances = api.connected_since().await.map_err(|status| status.to_string())?;
        let since = instances.get(agent).filter(|(is_connected, _)| *is_connected).map(|(_, since)| *since);
        since.ok_or_else(|| format!("{instances:?}"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "half a minute: cargo xtask chaos scenarios agent_joins"]
async fn an_agent_joins_and_stays_at_a_round_trip_of_600_ms() {
    let options = Options { agents: 1, ..Options::new(Runtime::Sim) };
    let installation = Installation::start(options.with_tls().through_a_switch()).await;
    installation.switch().lay(&["agent-far"], &MASTERS, delay(300));
    installation.switch().lay(&MASTERS, &["agent-far"], delay(300));
    let (api, _agent) = (Api::first(&installation), Agent::join(&installation, "agent-far"));
    let since = until_connected(&api, "agent-far").await;
    // Longer than the silence after which an agent is lost.
    lasts(Duration::from_secs(10)).await;
    assert_eq!(api.connected_since().await.unwrap()["agent-far"], (true, since));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a minute: cargo xtask chaos scenarios name_server"]
async fn masters_elect_and_agents_join_with_a_name_server_that_takes_6_s() {
    let options = Options { agents: 1, ..Options::new(Runtime::Sim) };
    let installation = Installation::start(options.with_tls().no_restart()).await;
    let faults =
        Faults::new(installation.scratch_dir(), "resolver", &installation.scratch_dir().join("none"));
    faults.delay_lookups(Duration::from_secs(6));
    processes::kill_now(installation.agent("agent-1").pid);
    let by_name = |config: String| config.replace("\"127.0.0.1:", "\"localhost:");
    // Addresses are part of the membership, so the masters found a new cluster in new directories.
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

    let model = installation.data_dir().join("agents").join("agent-1.toml");
    fs::write(&model, by_name(fs::read_to_string(&model).unwrap())).unwrap();
    let settings = Settings { environment: faults.environment(), ..Settings::default() };
    let _agent = Agent::join_with(&installation, "agent-new", &settings);
    until_connected(&api, "agent-new").await;
}
