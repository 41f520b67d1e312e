//! Tests specific to the simulated runtime: determinism, fault injection and scale.

use std::time::Duration;

use barque_runtime::{
    ContainerId, ContainerSpec, ContainerState, NetworkMode, PullBehavior, Runtime, RuntimeEvent,
    SandboxSpec, TaskKey,
};
use barque_runtime_sim::{LatencyRange, SimConfig, SimRuntime, SimWorld};

const IMAGE: &str = "registry.example/app:1";
const TIMEOUT: Duration = Duration::from_secs(60);

fn config(instance: &str) -> SimConfig {
    let quick = LatencyRange { min: 0, max: 2 };
    let instance = instance.to_owned();
    SimConfig { seed: 7, instance, pull_ms: quick, start_ms: quick, stop_ms: quick, ..SimConfig::default() }
}

fn spec(task: &str, command: &[&str]) -> ContainerSpec {
    ContainerSpec {
        id: ContainerId { task: TaskKey(task.to_owned()), name: "app".to_owned() },
        image: IMAGE.to_owned(),
        command: command.iter().map(|word| (*word).to_owned()).collect(),
        ..ContainerSpec::default()
    }
}

async fn create(runtime: &SimRuntime, spec: &ContainerSpec) {
    runtime.pull(IMAGE, PullBehavior::PreferCached, None).await.expect("pull");
    let sandbox = SandboxSpec {
        task: spec.id.task.clone(),
        cluster: "default".to_owned(),
        family: "sim".to_owned(),
        revision: 1,
        generation: 1,
        network_mode: NetworkMode::Bridge,
        ..SandboxSpec::default()
    };
    runtime.create_sandbox(&sandbox).await.expect("sandbox");
    runtime.create_container(spec).await.expect("create");
}

async fn run(runtime: &SimRuntime, spec: &ContainerSpec) {
    create(runtime, spec).await;
    runtime.start_container(&spec.id).await.expect("start");
}

fn code(world: &SimWorld, instance: &str, spec: &ContainerSpec) -> Option<i32> {
    let found = world.containers(instance).into_iter().find(|container| container.id == spec.id)?;
    if let ContainerState::Exited { exit_code, .. } = found.state { Some(exit_code) } else { None }
}

async fn next(events: &mut tokio::sync::mpsc::Receiver<RuntimeEvent>) -> RuntimeEvent {
    tokio::time::timeout(TIMEOUT, events.recv())
        .await
        .expect("an event arrives in time")
        .expect("the stream stays open")
}

/// Returns which of 200 starts fail when they are issued in the given order.
async fn failures(seed: u64, backwards: bool) -> Vec<usize> {
    let config = SimConfig { seed, start_failure_permille: 200, ..config("i-1") };
    let runtime = SimRuntime::new(config);
    let mut order: Vec<usize> = (0..200).collect();
    if backwards {
        order.reverse();
    }
    let mut failed = Vec::new();
    for number in order {
        let spec = spec(&format!("task-{number}"), &["serve"]);
        create(&runtime, &spec).await;
        if runtime.start_container(&spec.id).await.is_err() {
            failed.push(number);
        }
    }
    failed.sort_unstable();
    failed
}

#[tokio::test]
async fn failures_depend_on_seed_not_call_order() {
    let forwards = failures(1, false).await;
    assert!((20..60).contains(&forwards.len()), "{} of 200 at 200 permille", forwards.len());
    assert_eq!(forwards, failures(1, true).await);
    assert_ne!(forwards, failures(2, false).await);
}

#[tokio::test]
async fn injects_pull_failures_and_early_exits() {
    let runtime = SimRuntime::new(SimConfig { pull_failure_permille: 1000, ..config("i-1") });
    let error = runtime.pull(IMAGE, PullBehavior::Default, None).await.expect_err("every pull fails");
    assert!(error.to_string().starts_with("CannotPullContainerError: Error response from daemon"), "{error}");

    let runtime = SimRuntime::new(SimConfig { start_exit_permille: 1000, ..config("i-1") });
    let mut events = runtime.events();
    let app = spec("task", &["serve"]);
    run(&runtime, &app).await;
    assert!(matches!(next(&mut events).await, RuntimeEvent::Exited { exit_code: 1, .. }));
}

#[tokio::test]
async fn environment_overrides_command() {
    let runtime = SimRuntime::new(config("i-1"));
    let mut events = runtime.events();
    let mut app = spec("task", &["serve"]);
    app.environment.insert("BARQUE_SIM_LIFETIME_MS".to_owned(), "5".to_owned());
    app.environment.insert("BARQUE_SIM_EXIT_CODE".to_owned(), "33".to_owned());
    run(&runtime, &app).await;
    assert!(matches!(next(&mut events).await, RuntimeEvent::Exited { exit_code: 33, .. }));
}

#[tokio::test]
async fn external_kill_publishes_exit() {
    let runtime = SimRuntime::new(config("i-1"));
    let mut events = runtime.events();
    let app = spec("task", &["serve"]);
    run(&runtime, &app).await;
    assert!(runtime.world().kill("i-1", &app.id, 137));
    assert!(matches!(next(&mut events).await, RuntimeEvent::Exited { exit_code: 137, .. }));
    assert!(!runtime.world().kill("i-1", &app.id, 137), "the container has already exited");
}

#[tokio::test]
async fn lost_exits_appear_only_in_list() {
    let runtime = SimRuntime::new(config("i-1"));
    let mut events = runtime.events();
    let lost = spec("lost", &["serve"]);
    let reported = spec("reported", &["serve"]);
    run(&runtime, &lost).await;
    run(&runtime, &reported).await;
    runtime.world().lose_events("i-1", true);
    assert!(runtime.world().kill("i-1", &lost.id, 1));
    runtime.world().lose_events("i-1", false);
    assert!(runtime.world().kill("i-1", &reported.id, 2));
    assert!(matches!(next(&mut events).await, RuntimeEvent::Exited { exit_code: 2, .. }));
    assert_eq!(code(runtime.world(), "i-1", &lost), Some(1));
    runtime.world().lag("i-1");
    assert_eq!(next(&mut events).await, RuntimeEvent::Lagged);
}

#[tokio::test]
async fn signals_are_ignored_while_stops_hang() {
    let runtime = SimRuntime::new(config("i-1"));
    let app = spec("task", &["serve"]);
    run(&runtime, &app).await;
    runtime.world().hang_stops("i-1", true);
    for signal in [15, 9] {
        runtime.signal_container(&app.id, signal).await.expect("the signal is accepted but ignored");
    }
    assert_eq!(code(runtime.world(), "i-1", &app), None);
    runtime.world().hang_stops("i-1", false);
    runtime.signal_container(&app.id, 9).await.expect("signal");
    assert_eq!(code(runtime.world(), "i-1", &app), Some(137));
}

#[tokio::test]
async fn crash_clears_only_that_host() {
    let world = SimWorld::new();
    let hosts = ["i-1", "i-2"].map(|name| SimRuntime::in_world(config(name), &world));
    for host in &hosts {
        run(host, &spec("task", &["serve"])).await;
    }
    assert_eq!(world.running_count(), 2);
    world.crash("i-1");
    assert_eq!(hosts[0].list().await.expect("list"), []);
    assert_eq!(world.running_count(), 1);
}

/// An agent's process ends with its tokio runtime. The world persists, and the next agent's tokio runtime
/// drives it.
#[test]
fn world_outlives_tokio_runtime() {
    let world = SimWorld::new();
    let process = || tokio::runtime::Builder::new_current_thread().enable_all().build().expect("tokio");
    let short = spec("short", &["exit", "5"]);
    let long = spec("long", &["serve"]);
    let first = process();
    first.block_on(async {
        let runtime = SimRuntime::in_world(config("i-1"), &world);
        run(&runtime, &short).await;
        run(&runtime, &long).await;
    });
    drop(first);
    process().block_on(async {
        let runtime = SimRuntime::in_world(config("i-1"), &world);
        let mut events = runtime.events();
        assert_eq!(code(&world, "i-1", &short), Some(5));
        runtime.signal_container(&long.id, 15).await.expect("signal");
        assert!(matches!(next(&mut events).await, RuntimeEvent::Exited { exit_code: 143, .. }));
    });
}

/// Runs 3000 hosts with ten containers each, in one world on one thread.
#[tokio::test]
async fn thousands_of_hosts_need_one_task() {
    let world = SimWorld::new();
    let hosts: Vec<_> =
        (0..3_000).map(|number| SimRuntime::in_world(config(&format!("i-{number}")), &world)).collect();
    let starts = hosts.iter().map(|host| async move {
        for number in 0..10 {
            run(host, &spec(&format!("task-{number}"), &["serve"])).await;
        }
    });
    futures::future::join_all(starts).await;
    assert_eq!(world.running_count(), 30_000);
    let tasks = tokio::runtime::Handle::current().metrics().num_alive_tasks();
    assert_eq!(tasks, 1, "only the timer driver runs, with no task per host or container");
}
