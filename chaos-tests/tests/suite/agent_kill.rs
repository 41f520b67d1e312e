//! Tests `SIGKILL` of an agent and of a container.

use barque_proto::control::v1::TaskView;
use chaos_tests::api::Api;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, processes, report, workload};
use nix::sys::signal::Signal;
use std::collections::BTreeMap;
use std::time::Instant;

const TASKS: u32 = 6;

async fn start_service(installation: &Installation, api: &Api) -> Vec<TaskView> {
    workload::load_image(installation);
    workload::register_web(installation, "web", "1").await;
    workload::create_service(api, "web", "web", TASKS).await;
    workload::steady(api, "web", TASKS).await
}

/// Returns the start time of each task by ID, so that restarts can be detected.
fn start_times(tasks: &[TaskView]) -> BTreeMap<String, u64> {
    tasks
        .iter()
        .filter_map(|view| view.task.as_ref())
        .map(|task| (task.id.clone(), task.started_at_ms))
        .collect()
}

/// Kills an agent and waits until `barque dev` has restarted it and it has reconnected.
async fn kill_and_await_restart(installation: &Installation, name: &str) {
    let killed = installation.agent(name);
    processes::kill_now(killed.pid);
    wait::until("the agent has restarted and has a session", TIMEOUT, async || {
        let agent = installation.agent(name);
        let has_restarted =
            agent.pid != 0 && agent.pid != killed.pid && !processes::connections(agent.pid).is_empty();
        if has_restarted { Ok(()) } else { Err(format!("{agent:?}")) }
    })
    .await;
}

async fn assert_containers_are_adopted(runtime: Runtime) {
    let installation = Installation::start(Options::new(runtime)).await;
    let api = Api::first(&installation);
    let tasks = start_service(&installation, &api).await;
    let before = start_times(&tasks);
    let containers = installation.containers();
    assert_eq!(containers.len(), TASKS as usize, "{containers:?}");
    // A container is running slightly before its program listens.
    for port in tasks.iter().filter_map(workload::host_port) {
        wait::until("the containers serve", TIMEOUT, async || workload::page(port)).await;
    }

    for round in 0..3 {
        let agent = format!("agent-{}", round + 1);
        let killed = installation.agent(&agent);
        processes::kill_now(killed.pid);
        let ports: Vec<u16> = tasks.iter().filter_map(workload::host_port).collect();
        assert_eq!(ports.len(), TASKS as usize);
        for port in ports {
            workload::page(port).expect("containers should keep serving while their agent is down");
        }
        assert_eq!(installation.containers(), containers, "the containers keep running");
        wait::until("the agent has restarted", TIMEOUT, async || {
            let agent = installation.agent(&agent);
            if agent.pid != 0 && agent.pid != killed.pid { Ok(()) } else { Err(format!("{agent:?}")) }
        })
        .await;
    }
    // A restarted agent must detect exits of adopted containers. Kill one container on each agent.
    for agent in ["agent-1", "agent-2", "agent-3"] {
        let victim = tasks.iter().find(|task| task.instance_name == agent).expect("each agent has tasks");
        let started = Instant::now();
        containers[&workload::id(victim)].signal(Signal::SIGKILL);
        let stopped = workload::wait_for_status(&api, &workload::id(victim), "STOPPED").await.task.unwrap();
        assert_eq!(stopped.stop_code, "EssentialContainerExited", "{stopped:?}");
        assert_eq!(stopped.containers[0].exit_code, Some(137), "{stopped:?}");
        workload::steady(&api, "web", TASKS).await;
        report::figure(&format!("container of {agent} killed to its replacement RUNNING"), started.elapsed());
    }
    let after = workload::steady(&api, "web", TASKS).await;
    let kept = start_times(&after).iter().filter(|(id, start)| before.get(*id) == Some(start)).count();
    assert_eq!(kept, TASKS as usize - 3, "three tasks were replaced and the others are unchanged");
    assert_eq!(
        api.tasks_of("web", "ALL").await.unwrap().len(),
        TASKS as usize + 3,
        "no task was started twice"
    );
    let running = installation.containers();
    assert_eq!(running.len(), TASKS as usize, "{running:?}");
    assert_eq!(running.keys().collect::<Vec<_>>(), start_times(&after).keys().collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn restarted_agent_adopts_containers() {
    require(&[Need::Oci]);

    assert_containers_are_adopted(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn restarted_agent_adopts_docker_containers() {
    require(&[Need::Docker]);

    assert_containers_are_adopted(Runtime::Docker).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn reports_exit_that_occurred_while_agent_was_down() {
    require(&[Need::Oci]);

    let installation = Installation::start(Options::new(Runtime::Oci)).await;
    let api = Api::first(&installation);
    let tasks = start_service(&installation, &api).await;
    let containers = installation.containers();
    let victims: Vec<String> =
        tasks.iter().filter(|task| task.instance_name == "agent-2").map(workload::id).collect();
    assert_eq!(victims.len(), 2);

    let killed = installation.agent("agent-2");
    processes::kill_now(killed.pid);
    containers[&victims[0]].signal(Signal::SIGKILL);
    wait::until("the container has exited", TIMEOUT, async || {
        let is_running = containers[&victims[0]].is_running();
        if is_running { Err("still running") } else { Ok(()) }
    })
    .await;
    let stopped = workload::wait_for_status(&api, &victims[0], "STOPPED").await.task.unwrap();
    assert_eq!(stopped.containers[0].exit_code, Some(137), "{stopped:?}");
    assert_eq!(stopped.stop_code, "EssentialContainerExited", "{stopped:?}");
    // A task that is stopped while the agent is down stops after it restarts.
    kill_and_await_restart(&installation, "agent-2").await;
    let after = workload::steady(&api, "web", TASKS).await;
    assert!(after.iter().any(|task| workload::id(task) == victims[1]), "the other task keeps running");
    assert!(containers[&victims[1]].is_running());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn applies_stop_requested_while_agent_was_down() {
    require(&[Need::Oci]);

    let installation = Installation::start(Options::new(Runtime::Oci)).await;
    let api = Api::first(&installation);
    let tasks = start_service(&installation, &api).await;
    let containers = installation.containers();
    let victim = tasks.iter().find(|task| task.instance_name == "agent-3").map(workload::id).unwrap();
    processes::kill_now(installation.agent("agent-3").pid);
    let request = barque_proto::control::v1::StopTaskRequest {
        task: victim.clone(),
        reason: "while the agent is down".into(),
        ..Default::default()
    };
    api.tasks().stop_task(request).await.unwrap();
    let stopped = workload::wait_for_status(&api, &victim, "STOPPED").await.task.unwrap();
    assert_eq!(
        (stopped.stop_code.as_str(), stopped.stopped_reason.as_str()),
        ("UserInitiated", "while the agent is down")
    );
    // The guest program exits cleanly on SIGTERM.
    assert_eq!(stopped.containers[0].exit_code, Some(0), "{stopped:?}");
    assert!(!containers[&victim].is_running());
    workload::steady(&api, "web", TASKS).await;
}
