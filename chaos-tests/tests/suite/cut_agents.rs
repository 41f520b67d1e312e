//! Tests agents that keep running their containers while partitioned from all masters.

use barque_proto::control::v1::CreateServiceRequest;
use barque_proto::types::v1::{PlacementStrategy, Tag};
use chaos_tests::api::Api;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, report, workload};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::partitions::hold_for;

const MASTERS: [&str; 3] = ["master-1", "master-2", "master-3"];
const AGENTS: [&str; 3] = ["agent-1", "agent-2", "agent-3"];
/// Task count of the service `web`, two per instance.
const TASKS: u32 = 6;
/// Task count of the service `single`, one per instance.
const FENCED_TASKS: u32 = 3;

async fn start_with_web_service(runtime: Runtime) -> (Installation, Api) {
    let installation = Installation::start(Options::new(runtime).with_switch()).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    workload::register_web(&installation, "web", "1").await;
    workload::create_service(&api, "web", "web", TASKS).await;
    (installation, api)
}

/// Creates a fenced service, whose tasks must never run twice. A disconnected agent stops them after ten
/// seconds, and the masters wait half a minute before replacing them.
async fn create_fenced_service(api: &Api) {
    let spread = |field: &str| PlacementStrategy { r#type: "spread".into(), field: field.into() };
    let request = CreateServiceRequest {
        name: "single".into(),
        task_definition: "web".into(),
        desired_count: FENCED_TASKS,
        placement_strategy: vec![spread("attribute:ecs.availability-zone")],
        tags: vec![Tag { key: "barque:on-disconnect".into(), value: "fence:10".into() }],
        ..CreateServiceRequest::default()
    };
    api.services().create_service(request).await.unwrap();
}

/// Counts the running containers of the service `single`, including those on partitioned instances.
async fn count_fenced_containers(installation: &Installation, api: &Api) -> Result<usize, String> {
    // List the containers first, so that the task list includes all of them.
    let containers = installation.containers();
    let tasks = api.tasks_of("single", "ALL").await.map_err(|status| status.to_string())?;
    Ok(tasks.iter().filter(|task| containers.contains_key(&workload::id(task))).count())
}

async fn count_running_elsewhere(api: &Api, service: &str) -> Result<usize, String> {
    let tasks = api.tasks_of(service, "RUNNING").await.map_err(|status| status.to_string())?;
    let elsewhere = tasks.iter().filter(|task| task.connected && task.instance_name != "agent-1");
    Ok(elsewhere.filter(|task| workload::last_status(task) == "RUNNING").count())
}

/// Waits until exactly `count` containers are running and they match the services' tasks.
async fn wait_until_converged(installation: &Installation, api: &Api, services: &[&str], count: u32) {
    wait::until("the running containers match the services' tasks", TIMEOUT, async || {
        let mut reported = BTreeSet::new();
        for service in services {
            let tasks = api.tasks_of(service, "RUNNING").await.map_err(|status| status.to_string())?;
            reported.extend(tasks.iter().filter(|task| task.connected).map(workload::id));
        }
        let running: BTreeSet<String> = installation.containers().into_keys().collect();
        let is_converged = running.len() == count as usize && running == reported;
        if is_converged { Ok(()) } else { Err(format!("reported: {reported:?}, running: {running:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn partitioned_agent_stops_only_fenced_tasks() {
    require(&[Need::Oci]);

    let (installation, api) = start_with_web_service(Runtime::Oci).await;
    create_fenced_service(&api).await;
    workload::steady(&api, "web", TASKS).await;
    workload::steady(&api, "single", FENCED_TASKS).await;
    let before = installation.containers();

    installation.switch().partition(&["agent-1"], &MASTERS);
    let started = Instant::now();
    wait::until("the partitioned agent's tasks run elsewhere", 2 * TIMEOUT, async || {
        let count = count_fenced_containers(&installation, &api).await?;
        assert!(count <= FENCED_TASKS as usize, "{count} tasks of the fenced service are running at once");
        let counts =
            (count_running_elsewhere(&api, "web").await?, count_running_elsewhere(&api, "single").await?);
        if counts == (TASKS as usize, FENCED_TASKS as usize) { Ok(()) } else { Err(format!("{counts:?}")) }
    })
    .await;
    report::figure("agent partitioned to its fenced task RUNNING elsewhere", started.elapsed());
    let after = installation.containers();
    let kept = before.iter().filter(|(task, process)| after.get(*task) == Some(process)).count();
    assert_eq!(kept, before.len() - 1, "only the fenced task was stopped");

    installation.switch().heal();
    wait_until_converged(&installation, &api, &["web", "single"], TASKS + FENCED_TASKS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn agents_keep_tasks_when_all_are_partitioned() {
    require(&[Need::Oci]);

    let (installation, api) = start_with_web_service(Runtime::Oci).await;
    workload::steady(&api, "web", TASKS).await;
    let before = installation.containers();

    installation.switch().partition(&AGENTS, &MASTERS);
    wait::until("all instances are marked disconnected", TIMEOUT, async || {
        let connected = api.connected_since().await.map_err(|status| status.to_string())?;
        if connected.values().any(|(connected, _)| *connected) {
            Err(format!("{connected:?}"))
        } else {
            Ok(())
        }
    })
    .await;
    hold_for(Duration::from_secs(5)).await;
    assert_eq!(installation.containers(), before, "all containers keep running");
    let started = Instant::now();
    installation.switch().heal();
    wait_until_converged(&installation, &api, &["web"], TASKS).await;
    report::figure("partition healed to service recovered", started.elapsed());
    let after = installation.containers();
    let kept = before.iter().filter(|(task, process)| after.get(*task) == Some(process)).count();
    // The first instance to expire briefly looks like an isolated failure, so its tasks may be replaced.
    assert!(kept >= TASKS as usize - 2, "only {kept} of {TASKS} containers were kept");
}
