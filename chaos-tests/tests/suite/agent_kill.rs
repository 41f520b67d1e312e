//! `kill -9` of an agent, and of a container.

use barque_proto::control::v1::TaskView;
use chaos_tests::api::Api;
use chaos_tests::wait::{self, PATIENCE};
use chaos_tests::{Installation, Options, Runtime, need, processes, report, workload};
use nix::sys::signal::Signal;
use std::collections::BTreeMap;
use std::time::Instant;

const TASKS: u32 = 6;

async fn service(installation: &Installation, api: &Api) -> Vec<TaskView> {
    workload::load_image(installation);
    workload::register_web(installation, "web", "1").await;
    workload::create_service(api, "web", "web", TASKS).await;
    workload::steady(api, "web", TASKS).await
}

/// Start times of tasks by their ids: another start has another time.
fn starts(tasks: &[TaskView]) -> BTreeMap<String, u64> {
    tasks
        .iter()
        .filter_map(|view| view.task.as_ref())
        .map(|task| (task.id.clone(), task.started_at_ms))
        .collect()
}

/// Kills an agent and waits until `barque dev` has started it again and it has the machine's containers in its hands.
async fn agent_dies_and_comes_back(installation: &Installation, name: &str) {
    let killed = installation.agent(name);
    processes::kill_now(killed.pid);
    wait::until("the agent runs again and has a session", PATIENCE, async || {
        let agent = installation.agent(name);
        let back = agent.pid != 0 && agent.pid != killed.pid && !processes::connections(agent.pid).is_empty();
        if back { Ok(()) } else { Err(format!("{agent:?}")) }
    })
    .await;
}

async fn containers_outlive_their_agent(runtime: Runtime) {
    let installation = Installation::start(Options::new(runtime)).await;
    let api = Api::first(&installation);
    let tasks = service(&installation, &api).await;
    let (before, containers) = (starts(&tasks), installation.containers());
    assert_eq!(containers.len(), TASKS as usize, "{containers:?}");
    // A container runs a moment before its program listens.
    for port in tasks.iter().filter_map(workload::host_port) {
        wait::until("the containers serve", PATIENCE, async || workload::page(port)).await;
    }

    for round in 0..3 {
        let agent = format!("agent-{}", round + 1);
        let killed = installation.agent(&agent);
        processes::kill_now(killed.pid);
        let ports: Vec<u16> = tasks.iter().filter_map(workload::host_port).collect();
        assert_eq!(ports.len(), TASKS as usize);
        for port in ports {
            workload::page(port).expect("the containers serve while their agent is dead");
        }
        assert_eq!(installation.containers(), containers, "the containers run on");
        wait::until("the agent runs again", PATIENCE, async || {
            let agent = installation.agent(&agent);
            if agent.pid != 0 && agent.pid != killed.pid { Ok(()) } else { Err(format!("{agent:?}")) }
        })
        .await;
    }
    // Whoever found its containers again hears of their ends: each agent in turn loses one.
    for agent in ["agent-1", "agent-2", "agent-3"] {
        let victim = tasks.iter().find(|task| task.instance_name == agent).expect("each agent has tasks");
        let begun = Instant::now();
        containers[&workload::id(victim)].signal(Signal::SIGKILL);
        let stopped = workload::task_is(&api, &workload::id(victim), "STOPPED").await.task.unwrap();
        assert_eq!(stopped.stop_code, "EssentialContainerExited", "{stopped:?}");
        assert_eq!(stopped.containers[0].exit_code, Some(137), "{stopped:?}");
        workload::steady(&api, "web", TASKS).await;
        report::figure(&format!("container of {agent} killed to its replacement RUNNING"), begun.elapsed());
    }
    let after = workload::steady(&api, "web", TASKS).await;
    let kept = starts(&after).iter().filter(|(id, start)| before.get(*id) == Some(start)).count();
    assert_eq!(kept, TASKS as usize - 3, "three tasks were replaced, the others are the same");
    assert_eq!(
        api.tasks_of("web", "ALL").await.unwrap().len(),
        TASKS as usize + 3,
        "nothing was started twice"
    );
    let running = installation.containers();
    assert_eq!(running.len(), TASKS as usize, "{running:?}");
    assert_eq!(running.keys().collect::<Vec<_>>(), starts(&after).keys().collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn containers_outlive_their_agent_which_finds_them_again() {
    if need::oci() {
        containers_outlive_their_agent(Runtime::Oci).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn containers_of_docker_outlive_their_agent_which_finds_them_again() {
    if need::docker() {
        containers_outlive_their_agent(Runtime::Docker).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_happens_while_the_agent_is_dead_is_told_when_it_is_back() {
    if !need::oci() {
        return;
    }
    let installation = Installation::start(Options::new(Runtime::Oci)).await;
    let api = Api::first(&installation);
    let tasks = service(&installation, &api).await;
    let containers = installation.containers();
    let victims: Vec<String> =
        tasks.iter().filter(|task| task.instance_name == "agent-2").map(workload::id).collect();
    assert_eq!(victims.len(), 2);

    let killed = installation.agent("agent-2");
    processes::kill_now(killed.pid);
    containers[&victims[0]].signal(Signal::SIGKILL);
    wait::until("the container has ended", PATIENCE, async || {
        let lives = containers[&victims[0]].lives();
        if lives { Err("it lives") } else { Ok(()) }
    })
    .await;
    let stopped = workload::task_is(&api, &victims[0], "STOPPED").await.task.unwrap();
    assert_eq!(stopped.containers[0].exit_code, Some(137), "{stopped:?}");
    assert_eq!(stopped.stop_code, "EssentialContainerExited", "{stopped:?}");
    // A task that is stopped while the agent is dead stops when it is back.
    agent_dies_and_comes_back(&installation, "agent-2").await;
    let after = workload::steady(&api, "web", TASKS).await;
    assert!(after.iter().any(|task| workload::id(task) == victims[1]), "the other one runs on");
    assert!(containers[&victims[1]].lives());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_that_is_stopped_while_its_agent_is_dead_stops_once_it_is_back() {
    if !need::oci() {
        return;
    }
    let installation = Installation::start(Options::new(Runtime::Oci)).await;
    let api = Api::first(&installation);
    let tasks = service(&installation, &api).await;
    let containers = installation.containers();
    let victim = tasks.iter().find(|task| task.instance_name == "agent-3").map(workload::id).unwrap();
    processes::kill_now(installation.agent("agent-3").pid);
    let request = barque_proto::control::v1::StopTaskRequest {
        task: victim.clone(),
        reason: "while nobody listens".into(),
        ..Default::default()
    };
    api.tasks().stop_task(request).await.unwrap();
    let stopped = workload::task_is(&api, &victim, "STOPPED").await.task.unwrap();
    assert_eq!(
        (stopped.stop_code.as_str(), stopped.stopped_reason.as_str()),
        ("UserInitiated", "while nobody listens")
    );
    // The guest ends by itself on SIGTERM.
    assert_eq!(stopped.containers[0].exit_code, Some(0), "{stopped:?}");
    assert!(!containers[&victim].lives());
    workload::steady(&api, "web", TASKS).await;
}
