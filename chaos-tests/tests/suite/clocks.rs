//! Tests wall clock jumps of ten years in either direction on running masters.

use chaos_tests::api::{self, Api};
use chaos_tests::command_line::{self, json, text};
use chaos_tests::fault::Machine;
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, workload};
use std::collections::BTreeSet;
use std::time::Duration;

const TEN_YEARS_S: i64 = 10 * 365 * 24 * 3600;
const TASKS: u32 = 4;
/// How long a clock stays wrong, covering several rounds of the periodic checks that use it.
const SKEW_DURATION: Duration = Duration::from_secs(3);

/// Creates a cluster through each master. Returns the first error output, if any.
fn write_through_each_master(installation: &Installation, name: &str) -> Result<(), String> {
    let file = installation.file();
    file.masters.iter().zip(&file.grpc).try_for_each(|(master, url)| {
        let name = format!("{name}-{}", master.name);
        let result = command_line::run(installation, &["cluster", "create", &name, "--endpoint", url]);
        let output = String::from_utf8_lossy(&result.stderr).into_owned();
        if result.status.success() { Ok(()) } else { Err(format!("{}: {output}", master.name)) }
    })
}

/// Returns the event history of each master.
fn history(installation: &Installation) -> Vec<String> {
    let urls = installation.file().grpc;
    urls.iter().map(|url| text(installation, &["events", "--endpoint", url])).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn clock_jumps_lose_no_instances_tasks_or_history() {
    let options = Options { agents: 2, ..Options::new(Runtime::Sim).no_restart() };
    let installation = Installation::start(options).await;
    let machines = Machine::take_over(&installation, None);
    let leader = api::leader(&installation).await;
    let api = Api::first(&installation);
    workload::register_web(&installation, "web", "1").await;
    workload::create_service(&api, "web", "web", TASKS).await;
    let before = workload::steady(&api, "web", TASKS).await;
    let run = json(&installation, &["run", "--image", "x", "--wait", "--", "x"]);
    let stopped = run["tasks"][0]["task"]["id"].as_str().unwrap();
    text(&installation, &["task", "stop", stopped]);
    workload::wait_for_status(&api, stopped, "STOPPED").await;
    let connected = api.connected_since().await.unwrap();

    let jumps = [(true, TEN_YEARS_S), (true, -TEN_YEARS_S), (false, TEN_YEARS_S), (false, -TEN_YEARS_S)];
    for (number, (only_leader, ahead_s)) in jumps.into_iter().enumerate() {
        let affected = || machines.iter().filter(|machine| !only_leader || machine.name == leader);
        affected().for_each(|machine| machine.faults.shift_clock(ahead_s));
        write_through_each_master(&installation, &format!("leap-{number}")).unwrap();
        // Any deadline based on the wall clock has now passed, and masters check deadlines every second.
        assert!(!wait::blocking(SKEW_DURATION, || !machines.iter().all(Machine::is_running)));
        assert_eq!(api.connected_since().await.unwrap(), connected);
        affected().for_each(|machine| machine.faults.shift_clock(0));
        write_through_each_master(&installation, &format!("back-{number}")).unwrap();
    }
    let ids = |tasks: &[_]| tasks.iter().map(workload::id).collect::<BTreeSet<_>>();
    assert_eq!(ids(&workload::steady(&api, "web", TASKS).await), ids(&before));
    workload::wait_for_status(&api, stopped, "STOPPED").await;
    let year = jiff::Zoned::now().year();
    for events in history(&installation) {
        assert!(events.contains("cluster default was created"), "history is retained: {events}");
        let is_current = |line: &str| [year, year + 1].iter().any(|year| line.starts_with(&year.to_string()));
        assert!(events.lines().all(is_current), "no event has a timestamp from the shifted clock: {events}");
    }
    assert!(machines.iter().all(Machine::is_running));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn tls_master_recovers_after_clock_is_corrected() {
    let options = Options { agents: 2, ..Options::new(Runtime::Sim).no_restart().with_tls() };
    let installation = Installation::start(options).await;
    let mut machines = Machine::take_over(&installation, None);
    // Connectivity timestamps, which reveal even a brief disconnect.
    let connected = || {
        let instances = json(&installation, &["instance", "ls"])["instances"].as_array().unwrap().clone();
        let since = instances.iter().map(|view| &view["instance"]);
        let since = since.map(|instance| (&instance["connected"], &instance["connectivity_changed_at_ms"]));
        format!("{:?}", since.collect::<Vec<_>>())
    };
    wait::until("the restarted masters serve", TIMEOUT, async || {
        write_through_each_master(&installation, "restarted")
    })
    .await;
    let before = connected();
    let assert_recovered = async |name: &str| {
        wait::until("every master accepts writes", TIMEOUT, async || {
            write_through_each_master(&installation, name)
        })
        .await;
        assert_eq!(connected(), before);
    };
    assert_recovered("before").await;
    for (number, ahead_s) in [TEN_YEARS_S, -TEN_YEARS_S].into_iter().enumerate() {
        // Existing connections are unaffected, because certificates are validated only during the handshake.
        machines.iter().for_each(|machine| machine.faults.shift_clock(ahead_s));
        assert!(!wait::blocking(SKEW_DURATION, || !machines.iter().all(Machine::is_running)));
        machines.iter().for_each(|machine| machine.faults.shift_clock(0));
        assert_recovered(&format!("all-{number}")).await;

        // A master that starts with a wrong clock fails all handshakes in both directions, and logs the
        // cause.
        let skewed = &mut machines[number];
        skewed.faults.shift_clock(ahead_s);
        skewed.start();
        wait::until("the master logs a certificate error", TIMEOUT, async || {
            let output = skewed.log_tail();
            if output.to_lowercase().contains("certificate") { Ok(()) } else { Err(output) }
        })
        .await;
        skewed.faults.shift_clock(0);
        assert_recovered(&format!("one-{number}")).await;
        assert!(skewed.is_running(), "the master needed no restart");
    }
}
