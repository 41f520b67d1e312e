//! Tests a simultaneous power loss of all masters, agents and containers.

use crate::linearizable::assert_linearizable;
use chaos_tests::api::Api;
use chaos_tests::history::Clients;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, processes, report, workload};
use std::collections::BTreeSet;
use std::time::Instant;

const TASKS: u32 = 6;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn service_recovers_without_duplicates_after_total_power_loss() {
    require(&[Need::Oci]);

    let installation = Installation::start(Options::new(Runtime::Oci)).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    workload::register_web(&installation, "web", "1").await;
    workload::create_service(&api, "web", "web", TASKS).await;
    let tasks = workload::steady(&api, "web", TASKS).await;
    let before: BTreeSet<String> = tasks.iter().map(workload::id).collect();
    let start_index = api.status().await.unwrap().applied_index;
    let clients = Clients::start(&Api::all(&installation));
    clients.wait_for_progress(60).await;

    let file = installation.file();
    for master in &file.masters {
        processes::kill_now(master.pid);
    }
    for agent in &file.agents {
        processes::power_off(agent.pid, &agent.data_dir);
    }
    let started = Instant::now();
    clients.wait_for_progress(1).await;
    report::figure("power loss to first acknowledged write", started.elapsed());
    wait::until("the service has recovered and no other containers run", TIMEOUT, async || {
        let tasks = api.tasks_of("web", "RUNNING").await.map_err(|status| status.to_string())?;
        let running = tasks.iter().filter(|task| task.connected && workload::last_status(task) == "RUNNING");
        let reported: BTreeSet<String> = running.map(workload::id).collect();
        let containers: BTreeSet<String> = installation.containers().into_keys().collect();
        let is_recovered = reported.len() == TASKS as usize && reported == containers;
        if is_recovered { Ok(()) } else { Err(format!("reported: {reported:?}, running: {containers:?}")) }
    })
    .await;
    report::figure("power loss to service recovery", started.elapsed());
    let restarted = installation.containers().into_keys().filter(|task| before.contains(task)).count();
    assert_eq!(restarted, 0, "tasks from before the power loss must not restart");
    clients.wait_for_progress(60).await;
    assert_linearizable(clients, &Api::all(&installation), start_index).await;
}
