//! A machine loses power: its agent and its containers are gone, and nobody says so.

use chaos_tests::agent::Agent;
use chaos_tests::api::Api;
use chaos_tests::wait::{self, PATIENCE};
use chaos_tests::{Installation, Options, Runtime, need, processes, report, workload};
use std::collections::BTreeSet;
use std::time::Instant;

const TASKS: u32 = 6;

async fn connected(api: &Api, name: &str) -> bool {
    let instances = api.list_instances().await.unwrap();
    instances
        .into_iter()
        .filter_map(|view| view.instance)
        .any(|instance| instance.name == name && instance.connected)
}

async fn tasks_move(runtime: Runtime) {
    let installation = Installation::start(Options::new(runtime).no_restart()).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    workload::register_web(&installation, "web", "1").await;
    workload::create_service(&api, "web", "web", TASKS).await;
    let before = workload::steady(&api, "web", TASKS).await;
    let lost: BTreeSet<String> =
        before.iter().filter(|task| task.instance_name == "agent-1").map(workload::id).collect();
    assert_eq!(lost.len(), 2);

    let agent = installation.agent("agent-1");
    let begun = Instant::now();
    processes::power_off(agent.pid, &agent.data_dir);
    wait::until("its tasks run elsewhere", PATIENCE, async || {
        let tasks = api.tasks_of("web", "RUNNING").await.map_err(|status| status.to_string())?;
        let elsewhere = tasks
            .iter()
            .filter(|task| workload::last_status(task) == "RUNNING" && task.instance_name != "agent-1")
            .count();
        if elsewhere == TASKS as usize { Ok(()) } else { Err(format!("{elsewhere} of {TASKS}")) }
    })
    .await;
    report::figure(
        &format!("machine gone to its tasks RUNNING elsewhere ({})", runtime.name()),
        begun.elapsed(),
    );
    assert!(!connected(&api, "agent-1").await);
    let moved = workload::steady(&api, "web", TASKS).await;
    let kept =
        moved.iter().filter(|task| before.iter().any(|old| workload::id(old) == workload::id(task))).count();
    assert_eq!(kept, TASKS as usize - lost.len(), "what was not lost was not touched");
    for task in &moved {
        workload::page(workload::host_port(task).unwrap()).unwrap();
    }

    // The machine comes back: its old tasks are not started again, and new ones go there.
    let _agent = Agent::again(&installation, "agent-1");
    wait::until("the agent is back", PATIENCE, async || {
        if connected(&api, "agent-1").await { Ok(()) } else { Err("it is not") }
    })
    .await;
    for id in &lost {
        workload::task_is(&api, id, "STOPPED").await;
    }
    workload::scale(&api, "web", TASKS + 3).await;
    let scaled = workload::steady(&api, "web", TASKS + 3).await;
    let back = scaled.iter().filter(|task| task.instance_name == "agent-1").map(workload::id);
    let back: BTreeSet<String> = back.collect();
    assert_eq!(
        (back.len(), back.intersection(&lost).count()),
        (3, 0),
        "spread over zones, and none of the old ones"
    );
    let containers = installation.containers();
    assert_eq!(containers.len(), TASKS as usize + 3, "no container is left over: {containers:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_of_a_machine_that_is_gone_run_elsewhere() {
    if need::oci() {
        tasks_move(Runtime::Oci).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn docker_tasks_of_a_machine_that_is_gone_run_elsewhere() {
    if need::docker() {
        tasks_move(Runtime::Docker).await;
    }
}
