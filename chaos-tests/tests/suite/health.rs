//! Tests what operators see of failures: health endpoints, `barque status`, events, `barque doctor` and logs.

use crate::partitions::hold_for;
use chaos_tests::api::{self, Api};
use chaos_tests::command_line::{DEGRADED, run, text};
use chaos_tests::installation::MasterEntry;
use chaos_tests::master::Master;
use chaos_tests::switch::Link;
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, processes, report};
use futures::future::join_all;
use serde_json::Value;
use std::fs;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

/// Sends `request` (method and path) over plain HTTP to the host of `url`, and returns the status code.
async fn http(url: &str, request: &str) -> anyhow::Result<u16> {
    let mut stream = TcpStream::connect(url.split_once("://").unwrap().1).await?;
    stream.write_all(format!("{request} HTTP/1.0\r\n\r\n").as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response.split(' ').nth(1).unwrap_or_default().parse()?)
}

async fn until_http(url: &str, request: &str, expected: u16) {
    wait::until(&format!("{request} at {url} returns {expected}"), TIMEOUT, async || {
        let status = http(url, request).await?;
        anyhow::ensure!(status == expected, "{status}");
        Ok(())
    })
    .await;
}

/// Waits until `barque ARGUMENTS` exits with `code` and prints all of `expected`. Returns its output.
pub(crate) async fn until_output(
    installation: &Installation,
    arguments: &[&str],
    code: i32,
    expected: &[&str],
) -> String {
    wait::until(
        &format!("barque {arguments:?} exits with {code} and prints {expected:?}"),
        TIMEOUT,
        async || {
            let output = run(installation, arguments);
            let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            let matches =
                output.status.code() == Some(code) && expected.iter().all(|part| text.contains(part));
            if matches { Ok(text) } else { Err(format!("{}: {text}", output.status)) }
        },
    )
    .await
}

async fn until_status(installation: &Installation, master: &MasterEntry, code: i32, expected: &[&str]) {
    until_output(installation, &["status", "--endpoint", &master.grpc], code, expected).await;
}

/// Returns the masters, the leader first.
async fn leader_first(installation: &Installation) -> Vec<MasterEntry> {
    let leader = api::leader(installation).await;
    let mut masters = installation.file().masters;
    masters.sort_by_key(|master| master.name != leader);
    masters
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_masters_are_visible_at_every_master() {
    let options = Options { agents: 1, ..Options::new(Runtime::Sim).with_tls().no_restart() };
    let installation = &Installation::start(options).await;
    let masters = leader_first(installation).await;
    let [leader, follower, stopped] = &masters[..] else { panic!("there should be three masters") };
    for url in [&follower.aws, &installation.agent("agent-1").monitoring] {
        for request in ["GET /livez", "GET /readyz", "HEAD /readyz"] {
            until_http(url, request, 200).await;
        }
    }
    until_status(installation, follower, 0, &["ok, tolerates 1 more master failure"]).await;
    until_output(installation, &["events"], 0, &["is the new leader"]).await;

    let loops = ["status", "--loops", "--endpoint", &follower.grpc];
    until_output(installation, &loops, 0, &["ecs-services", "event-deliveries"]).await;

    processes::kill_now(stopped.pid);
    let alarm = format!("ALARM: master {} is unreachable", stopped.name);
    text(installation, &["cluster", "create", "missed"]);
    for master in [leader, follower] {
        until_status(installation, master, DEGRADED, &[&alarm, "tolerates 0 more"]).await;
        wait::until("only the stopped master is unreachable, and it lags", TIMEOUT, async || {
            let status = text(installation, &["status", "-o", "json", "--endpoint", &master.grpc]);
            let json: Value = serde_json::from_str(&status).unwrap();
            let is_correct = json["masters"].as_array().unwrap().iter().all(|master| {
                let is_stopped = master["name"] == *stopped.name;
                master["reachable"] != is_stopped && (master["lag_entries"] != 0) == is_stopped
            });
            if is_correct && json["degraded"] == true { Ok(()) } else { Err(status) }
        })
        .await;
    }
    until_output(installation, &["events", &stopped.name], 0, &[&alarm]).await;

    let mut restarted = Master::restart(installation, &stopped.name);
    until_status(installation, follower, 0, &["tolerates 1 more"]).await;
    until_output(installation, &["events", &stopped.name], 0, &["is reachable again"]).await;

    restarted.kill();
    processes::kill_now(leader.pid);
    until_http(&follower.aws, "GET /readyz", 503).await;
    until_http(&follower.aws, "GET /livez", 200).await;
    until_status(installation, follower, DEGRADED, &[&alarm, "degraded, no quorum"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn agent_readiness_and_logs_follow_its_session() {
    let options = Options { masters: 1, agents: 1, ..Options::new(Runtime::Sim).no_restart() };
    let installation = &Installation::start(options).await;
    let master = installation.master("master-1");
    let agent = installation.agent("agent-1");
    processes::kill_now(master.pid);
    until_http(&agent.monitoring, "GET /readyz", 503).await;
    until_http(&agent.monitoring, "GET /livez", 200).await;
    hold_for(Duration::from_secs(5)).await;
    let log = fs::read_to_string(installation.data_dir().join("logs/agent-1.log")).unwrap();
    let (_, outage) = log.rsplit_once("session established").unwrap();
    assert_eq!(outage.matches("Connection refused").count(), 1, "{log}");

    let _master = Master::restart(installation, "master-1");
    until_http(&agent.monitoring, "GET /readyz", 200).await;
    processes::kill_now(agent.pid);
    until_status(installation, &master, DEGRADED, &["the agent of instance agent-1 is disconnected"]).await;
    text(installation, &["instance", "drain", "agent-1"]);
    until_status(installation, &master, 0, &[]).await;
}

/// Waits until `/readyz` and gRPC health both report `is_ready`, and returns how long that took.
async fn until_ready(master: &MasterEntry, is_ready: bool) -> Duration {
    let started = Instant::now();
    let mut client = HealthClient::new(Api::new(&master.grpc).channel());
    let mut statuses = client.watch(HealthCheckRequest::default()).await.unwrap().into_inner();
    wait::until(&format!("the readiness of {} is {is_ready}", master.name), TIMEOUT, async || {
        let status = statuses.message().await.unwrap().unwrap().status();
        if (status == ServingStatus::Serving) == is_ready { Ok(()) } else { Err(status.as_str_name()) }
    })
    .await;
    until_http(&master.aws, "GET /readyz", if is_ready { 200 } else { 503 }).await;
    started.elapsed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn minority_is_not_ready_in_any_partition() {
    let options = Options { masters: 5, ..Options::without_agents().with_switch() };
    let installation = &Installation::start(options).await;
    for (label, minority) in [("leader", 0..1), ("follower", 1..2), ("leader and follower", 0..2)] {
        for direction in ["both ways", "outbound", "inbound"] {
            let mut others = leader_first(installation).await;
            join_all(others.iter().map(|master| until_ready(master, true))).await;
            let minority: Vec<MasterEntry> = others.drain(minority.clone()).collect();
            let [inside, outside] = [&minority, &others]
                .map(|masters| masters.iter().map(|master| master.name.clone()).collect::<Vec<_>>());
            if direction != "inbound" {
                installation.switch().set_links(&inside, &outside, Link::CUT);
            }
            if direction != "outbound" {
                installation.switch().set_links(&outside, &inside, Link::CUT);
            }
            let times = join_all(minority.iter().map(|master| until_ready(master, false))).await;
            report::figure(
                &format!("{label} cut {direction} to not ready"),
                times.into_iter().max().unwrap(),
            );
            installation.switch().heal();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn failed_backup_raises_an_alarm_at_every_master() {
    let installation = &Installation::start(Options::without_agents().with_tls().no_restart()).await;
    let store = installation.scratch_dir().join("backups");
    let key = installation.scratch_dir().join("key");
    fs::write(&key, "a passphrase for this test").unwrap();
    let masters = installation.file().masters;
    let restart = |master: &MasterEntry| {
        let path = Master::config_of(installation, &master.name);
        let backup = format!("\n[backup]\nto = {store:?}\nkey_file = {key:?}\nevery_s = 2\n");
        fs::write(&path, fs::read_to_string(&path).unwrap() + &backup).unwrap();
        processes::kill_now(master.pid);
        Master::restart(installation, &master.name)
    };
    let _restarted: Vec<Master> = masters.iter().map(restart).collect();
    for master in &masters {
        until_status(installation, master, 0, &[]).await;
    }
    until_output(installation, &["backup", "ls"], 0, &[".backup"]).await;

    // Permissions would not stop root. A backup in progress can create the directory again.
    wait::until("a file replaces the store", TIMEOUT, async || {
        fs::remove_dir_all(&store).and_then(|()| fs::write(&store, ""))
    })
    .await;
    let alarm = "the last backup on master";
    for master in &masters {
        until_status(installation, master, DEGRADED, &[alarm]).await;
        let config = Master::config_of(installation, &master.name);
        until_output(installation, &["doctor", "--config", config.to_str().unwrap()], 1, &[alarm]).await;
    }
    until_output(installation, &["events"], 0, &[alarm]).await;

    fs::remove_file(&store).unwrap();
    fs::create_dir_all(&store).unwrap();
    for master in &masters {
        until_status(installation, master, 0, &[]).await;
    }
    until_output(installation, &["events"], 0, &["the failed backup alarm of master"]).await;
}
