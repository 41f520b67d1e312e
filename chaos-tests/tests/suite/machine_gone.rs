//! Tests the power loss of one instance, whose agent and containers disappear without notice.

use chaos_tests::agent::Agent;
use chaos_tests::api::Api;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, processes, report, workload};
use std::collections::BTreeSet;
use std::time::Instant;

const TASKS: u32 = 6;

async fn is_connected(api: &Api, name: &str) -> bool {
    let instances = api.list_instances().await.unwrap();
    instances
        .into_iter()
        .filter_map(|view| view.instance)
        .any(|instance| instance.name == name && instance.connected)
}

async fn assert_tasks_are_replaced(runtime: Runtime) {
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
    let started = Instant::now();
    processes::power_off(agent.pid, &agent.data_dir);
    wait::until("the lost tasks are replaced on other instances", TIMEOUT, async || {
        let tasks = api.tasks_of("web", "RUNNING").await.map_err(|status| status.to_string())?;
        let elsewhere = tasks
            .iter()
            .filter(|task| workload::last_status(task) == "RUNNING" && task.instance_name != "agent-1")
            .count();
        if elsewhere == TASKS as usize { Ok(()) } else { Err(format!("{elsewhere} of {TASKS}")) }
    })
    .await;
    report::figure(
        &format!("instance lost to its tasks RUNNING elsewhere ({})", runtime.name()),
        started.elapsed(),
    );
    assert!(!is_connected(&api, "agent-1").await);
    let moved = workload::steady(&api, "web", TASKS).await;
    let kept =
        moved.iter().filter(|task| before.iter().any(|old| workload::id(old) == workload::id(task))).count();
    assert_eq!(kept, TASKS as usize - lost.len(), "tasks on other instances are unaffected");
    for task in &moved {
        workload::page(workload::host_port(task).unwrap()).unwrap();
    }

    // When the instance returns, its old tasks are not restarted and new tasks are placed on it.
    let _agent = Agent::restart(&installation, "agent-1");
    wait::until("the agent has reconnected", TIMEOUT, async || {
        if is_connected(&api, "agent-1").await { Ok(()) } else { Err("still disconnected") }
    })
    .await;
    for id in &lost {
        workload::wait_for_status(&api, id, "STOPPED").await;
    }
    workload::scale(&api, "web", TASKS + 3).await;
    let scaled = workload::steady(&api, "web", TASKS + 3).await;
    let on_returned = scaled.iter().filter(|task| task.instance_name == "agent-1").map(workload::id);
    let on_returned: BTreeSet<String> = on_returned.collect();
    assert_eq!(
        (on_returned.len(), on_returned.intersection(&lost).count()),
        (3, 0),
        "the instance gets its share of tasks, all of them new"
    );
    // Tasks that rebalancing has replaced run until their DNS records have expired.
    wait::until("no container is leaked", TIMEOUT, async || {
        let containers = installation.containers();
        if containers.len() == TASKS as usize + 3 { Ok(()) } else { Err(format!("{containers:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn replaces_tasks_of_lost_instance() {
    require(&[Need::Oci]);

    assert_tasks_are_replaced(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn replaces_docker_tasks_of_lost_instance() {
    require(&[Need::Docker]);

    assert_tasks_are_replaced(Runtime::Docker).await;
}
