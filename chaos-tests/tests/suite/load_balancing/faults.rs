//! Load balancers without masters, and with a dead machine.

use super::site::{self, Site, fetch};
use chaos_tests::agent::Agent;
use chaos_tests::load::{self, Outcome};
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Options, Runtime, processes, report};
use nix::sys::signal::Signal;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn serves_while_all_masters_are_down() {
    require(&[Need::Root, site::CLIENTS]);

    let site = Site::start(Options::new(Runtime::Oci).no_restart(), "awsvpc", &["--count", "3"]).await;
    let load = site.load().await;
    let proxies = site.proxies("agent-1");
    site.installation.file().masters.iter().for_each(|master| processes::kill_now(master.pid));
    load.flows().await;
    processes::kill_now(site.installation.agent("agent-1").pid);
    load.flows().await;
    let _agent = Agent::restart(&site.installation, "agent-1");
    load.finish().await.assert_no_failures("the loss of all masters, and a restart of the agent");

    assert_eq!(proxies.len(), 1);
    proxies.iter().for_each(|proxy| proxy.signal(Signal::SIGKILL));
    wait::until("a new proxy serves from the stored configuration", TIMEOUT, async || {
        anyhow::ensure!(proxies.iter().all(|proxy| !proxy.is_running()), "the old proxy still runs");
        fetch(&site.url)
    })
    .await;
    site.load().await.finish().await.assert_no_failures("a proxy that started without masters");
}

/// The machine's processes die, so their peers see closed and refused connections at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn recovers_from_a_crashed_machine() {
    lose_machine("a crashed machine", Signal::SIGKILL).await;
}

/// The machine's processes freeze, so requests to them get no answer, as after a loss of power.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn recovers_from_a_silent_machine() {
    lose_machine("a silent machine", Signal::SIGSTOP).await;
}

async fn lose_machine(scenario: &str, signal: Signal) {
    require(&[Need::Root, site::CLIENTS]);

    let site = Site::start(Options::new(Runtime::Oci).no_restart(), "awsvpc", &["--count", "3"]).await;
    let load = site.load().await;
    let agent = site.installation.agent("agent-2");
    let containers = processes::oci_containers(&agent.data_dir);
    assert_eq!(containers.len(), 1);
    let children = |pid: i32| std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap();
    let mut victims = vec![processes::Process::find(agent.pid.cast_signed()).unwrap()];
    victims.extend(processes::mentioning(&agent.data_dir).into_iter().chain(containers.values().copied()));
    let lost_at_ms = load::now_ms();
    victims.iter().for_each(|process| process.signal(signal));
    if signal == Signal::SIGSTOP {
        let workers = containers.values().map(|container| children(container.pid)).collect::<String>();
        let workers =
            workers.split_whitespace().filter_map(|pid| processes::Process::find(pid.parse().ok()?));
        workers.for_each(|worker| worker.signal(signal));
    }
    wait::until("the task is replaced", TIMEOUT, async || {
        let is_replaced = site.steady().await.iter().all(|task| task.instance_name != "agent-2");
        is_replaced.then_some(()).ok_or("the instance is still connected")
    })
    .await;

    let recovered_at_ms = load::now_ms();
    site.load().await.finish().await.assert_no_failures("new clients after the replacement");

    let outcome = load.finish().await;
    report_failures(scenario, &outcome, lost_at_ms);
    assert_eq!(outcome.socket_errors, 0);

    // A request that a frozen task had already received fails only once its health checks have failed.
    let in_flight = if signal == Signal::SIGSTOP { load::CONNECTIONS } else { 0 };
    let late = outcome.failures().iter().filter(|failure| failure.at_ms > recovered_at_ms).count();
    assert!(late <= in_flight, "{late} requests failed after the replacement");
}

fn report_failures(scenario: &str, outcome: &Outcome, lost_at_ms: u64) {
    let failures = outcome.failures();
    let total = outcome.responses.len();
    let latency_ms = outcome.latency_max_ms;
    let last_ms = failures.last().map_or(0, |last| last.at_ms.saturating_sub(lost_at_ms));
    report::print(&format!(
        "{scenario}: {} of {total} requests failed, the last after {last_ms} ms; the slowest took {latency_ms} ms",
        failures.len()
    ));
}
