//! Cases for creating, starting, stopping and removing containers.

use barque_runtime::{ContainerState, LogQuery, LogSource, NetworkMode, PullBehavior, RuntimeErrorKind};

use crate::backend::IMAGE;
use crate::case::cases;
use crate::fixture::{Fixture, exited, tcp, text, wait_for_exit_event};

cases! {
    "a created container is listed as created" => Life, created_is_listed;
    "creating a container without a sandbox fails" => Life, needs_a_sandbox;
    "the exit code is listed and published" => Life, exit_code;
    "an exit is published to every subscriber" => Life, several_subscribers;
    "creating a sandbox and a container is idempotent" => Life, create_twice;
    "starting a container is idempotent" => Life, start_twice;
    "starting an exited container does not run it again" => Life, start_exited;
    "restart reruns an exited container but not a running one" => Life, restart;
    "a restarted container keeps its files, address and log" => Process, restart_keeps_state;
    "stop sends the image's stop signal, or SIGTERM by default" => Life, stop;
    "concurrent starts start a container once" => Life, start_concurrently;
    "starting an unknown container is NotFound" => Life, start_unknown;
    "SIGTERM terminates a container that does not ignore it" => Life, sigterm;
    "a SIGTERM handler determines the exit code" => Life, sigterm_handled;
    "SIGKILL terminates a container that ignores SIGTERM, with 137" => Life, sigkill;
    "signalling an exited container succeeds" => Life, signal_exited;
    "signalling an unknown container is NotFound" => Life, signal_unknown;
    "removing a running container fails" => Life, remove_running;
    "removing a container is idempotent" => Life, remove_twice;
    "a created container can be removed" => Life, remove_created;
    "removing a sandbox kills and removes its containers, and is idempotent" => Life, remove_sandbox;
    "containers of one task have separate exit codes" => Life, two_containers;
    "a missing executable is CannotStartContainerError" => Process, missing_executable;
}

async fn created_is_listed(fixture: Fixture) {
    fixture.prepare().await;
    let spec = fixture.spec("app", &["exit", "0"]);
    fixture.runtime.create_container(&spec).await.expect("create");
    let observed = fixture.observed(&spec.id).await.expect("listed");
    assert_eq!(observed.state, ContainerState::Created);
    assert_eq!(observed.generation, 42);
    assert_eq!(observed.image, IMAGE);
}

async fn needs_a_sandbox(fixture: Fixture) {
    fixture.runtime.pull(IMAGE, PullBehavior::PreferCached, None).await.expect("pull");
    let spec = fixture.spec("app", &["exit", "0"]);
    let error = fixture.runtime.create_container(&spec).await.expect_err("the sandbox does not exist");
    assert_eq!(error.kind, RuntimeErrorKind::CannotCreateContainer, "{error}");
}

async fn exit_code(fixture: Fixture) {
    let mut events = fixture.runtime.events();
    let id = fixture.run_app(&["exit", "7"]).await;
    assert_eq!(wait_for_exit_event(&mut events, &id).await, exited(7));
    assert_eq!(fixture.wait_for_exit(&id).await, exited(7));
}

async fn several_subscribers(fixture: Fixture) {
    let mut first = fixture.runtime.events();
    let mut second = fixture.runtime.events();
    drop(fixture.runtime.events());
    let id = fixture.run_app(&["exit", "3"]).await;
    assert_eq!(wait_for_exit_event(&mut first, &id).await, exited(3));
    assert_eq!(wait_for_exit_event(&mut second, &id).await, exited(3));
}

async fn create_twice(fixture: Fixture) {
    fixture.prepare().await;
    fixture
        .runtime
        .create_sandbox(&fixture.sandbox(NetworkMode::Bridge))
        .await
        .expect("create the sandbox again");
    let spec = fixture.spec("app", &["exit", "0"]);
    fixture.runtime.create_container(&spec).await.expect("create");
    let first = fixture.observed(&spec.id).await.expect("listed");
    fixture.runtime.create_container(&spec).await.expect("create again");
    let all = fixture.runtime.list().await.expect("list");
    let matching: Vec<_> = all.iter().filter(|container| container.id == spec.id).collect();
    assert_eq!(matching, [&first]);
}

async fn start_twice(fixture: Fixture) {
    fixture.prepare().await;
    let spec = fixture.spec("app", &["trap", "0"]);
    let first = fixture.run(&spec).await;
    assert!(!first.runtime_id.is_empty());
    let second = fixture.runtime.start_container(&spec.id).await.expect("start again");
    assert_eq!(first, second);
    let state = ContainerState::Running { pid: first.pid, started_at_ms: first.started_at_ms };
    assert_eq!(fixture.state(&spec.id).await, state);
}

async fn start_exited(fixture: Fixture) {
    let id = fixture.run_app(&["exit", "9"]).await;
    assert_eq!(fixture.wait_for_exit(&id).await, exited(9));
    let before = fixture.observed(&id).await;
    fixture.runtime.start_container(&id).await.expect("starting an exited container succeeds");
    assert_eq!(fixture.observed(&id).await, before);
}

async fn restart(fixture: Fixture) {
    let mut events = fixture.runtime.events();
    let id = fixture.run_app(&["trap", "5"]).await;
    let first = fixture.state(&id).await;
    fixture.runtime.restart_container(&id).await.expect("restarting a running container succeeds");
    assert_eq!(fixture.state(&id).await, first);
    fixture.wait_until_ready(&id).await;
    fixture.runtime.signal_container(&id, 15).await.expect("signal");
    assert_eq!(wait_for_exit_event(&mut events, &id).await, exited(5));
    let started = fixture.runtime.restart_container(&id).await.expect("start again");
    let state = ContainerState::Running { pid: started.pid, started_at_ms: started.started_at_ms };
    assert_eq!(fixture.state(&id).await, state);
    fixture.runtime.signal_container(&id, 9).await.expect("signal");
    assert_eq!(wait_for_exit_event(&mut events, &id).await, exited(137));
}

async fn restart_keeps_state(mut fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["again", "/srv/new"]);
    spec.port_mappings = vec![tcp(80, 0)];
    let mut events = fixture.runtime.events();
    fixture.run(&spec).await;
    assert_eq!(wait_for_exit_event(&mut events, &spec.id).await, exited(3));
    // The shim may have exited with its agent.
    fixture.reopen().await;
    let mut events = fixture.runtime.events();
    let started = fixture.runtime.restart_container(&spec.id).await.expect("start again");
    // The container keeps running until signalled, because Docker does not report the ports of an exited
    // container.
    assert_eq!(started.ports.len(), 1);
    fixture.wait_for_line(&spec.id, "again").await;
    fixture.runtime.signal_container(&spec.id, 15).await.expect("signal");
    assert_eq!(wait_for_exit_event(&mut events, &spec.id).await, exited(4));
    let lines = fixture.lines(&spec.id, LogQuery::default()).await;
    assert_eq!(text(&lines, LogSource::Stdout), "first time\nagain");
}

async fn stop(fixture: Fixture) {
    let mut events = fixture.runtime.events();
    let id = fixture.run_app(&["trap", "6"]).await;
    fixture.wait_until_ready(&id).await;
    fixture.runtime.stop_container(&id).await.expect("stop");
    assert_eq!(wait_for_exit_event(&mut events, &id).await, exited(6));
    fixture.runtime.stop_container(&id).await.expect("stopping an exited container succeeds");
}

async fn start_concurrently(fixture: Fixture) {
    fixture.prepare().await;
    let spec = fixture.spec("app", &["trap", "0"]);
    fixture.runtime.create_container(&spec).await.expect("create");
    let starts = (fixture.runtime.start_container(&spec.id), fixture.runtime.start_container(&spec.id));
    let (first, second) = tokio::join!(starts.0, starts.1);
    assert_eq!(first.expect("start"), second.expect("start concurrently"));
}

async fn start_unknown(fixture: Fixture) {
    fixture.prepare().await;
    let error = fixture.runtime.start_container(&fixture.id("missing")).await.expect_err("unknown");
    assert_eq!(error.kind, RuntimeErrorKind::NotFound, "{error}");
}

async fn sigterm(fixture: Fixture) {
    let mut events = fixture.runtime.events();
    let id = fixture.run_app(&["serve", "80"]).await;
    fixture.wait_until_ready(&id).await;
    fixture.runtime.signal_container(&id, 15).await.expect("signal");
    assert_eq!(wait_for_exit_event(&mut events, &id).await, exited(143));
    assert_eq!(fixture.wait_for_exit(&id).await, exited(143));
}

async fn sigterm_handled(fixture: Fixture) {
    fixture.prepare().await;
    let spec = fixture.spec("app", &["trap", "5"]);
    fixture.run(&spec).await;
    fixture.wait_until_ready(&spec.id).await;
    fixture.runtime.signal_container(&spec.id, 15).await.expect("signal");
    assert_eq!(fixture.wait_for_exit(&spec.id).await, exited(5));
}

async fn sigkill(fixture: Fixture) {
    let mut events = fixture.runtime.events();
    let id = fixture.run_app(&["stubborn"]).await;
    fixture.wait_until_ready(&id).await;
    fixture.runtime.signal_container(&id, 15).await.expect("SIGTERM");
    fixture.runtime.signal_container(&id, 9).await.expect("SIGKILL");
    assert_eq!(wait_for_exit_event(&mut events, &id).await, exited(137));
    assert_eq!(fixture.wait_for_exit(&id).await, exited(137));
}

async fn signal_exited(fixture: Fixture) {
    let id = fixture.run_app(&["exit", "0"]).await;
    fixture.wait_for_exit(&id).await;
    fixture.runtime.signal_container(&id, 15).await.expect("SIGTERM to an exited container succeeds");
    fixture.runtime.signal_container(&id, 9).await.expect("SIGKILL to an exited container succeeds");
    assert_eq!(fixture.wait_for_exit(&id).await, exited(0));
}

async fn signal_unknown(fixture: Fixture) {
    let error = fixture.runtime.signal_container(&fixture.id("missing"), 15).await.expect_err("unknown");
    assert_eq!(error.kind, RuntimeErrorKind::NotFound, "{error}");
}

async fn remove_running(fixture: Fixture) {
    let id = fixture.run_app(&["trap", "0"]).await;
    let error = fixture.runtime.remove_container(&id).await.expect_err("the container is running");
    assert_eq!(error.kind, RuntimeErrorKind::CannotStopContainer, "{error}");
    assert!(matches!(fixture.state(&id).await, ContainerState::Running { .. }));
}

async fn remove_twice(fixture: Fixture) {
    let id = fixture.run_app(&["exit", "0"]).await;
    fixture.wait_for_exit(&id).await;
    fixture.runtime.remove_container(&id).await.expect("remove");
    assert_eq!(fixture.observed(&id).await, None);
    fixture.runtime.remove_container(&id).await.expect("remove again");
    fixture.runtime.remove_container(&fixture.id("missing")).await.expect("remove an unknown container");
}

async fn remove_created(fixture: Fixture) {
    fixture.prepare().await;
    let spec = fixture.spec("app", &["exit", "0"]);
    fixture.runtime.create_container(&spec).await.expect("create");
    fixture.runtime.remove_container(&spec.id).await.expect("remove");
    assert_eq!(fixture.observed(&spec.id).await, None);
    fixture.run(&spec).await;
    assert_eq!(fixture.wait_for_exit(&spec.id).await, exited(0), "the name can be reused");
}

async fn remove_sandbox(fixture: Fixture) {
    let running = fixture.run_app(&["stubborn"]).await;
    let created = fixture.spec("created", &["exit", "0"]);
    fixture.runtime.create_container(&created).await.expect("create");
    fixture.runtime.remove_sandbox(&fixture.task).await.expect("remove the sandbox");
    let remaining = fixture.runtime.list().await.expect("list");
    assert!(remaining.iter().all(|container| container.id.task != fixture.task), "{remaining:?}");
    fixture.runtime.remove_sandbox(&fixture.task).await.expect("remove it again");
    let error = fixture.runtime.start_container(&running).await.expect_err("the container has been removed");
    assert_eq!(error.kind, RuntimeErrorKind::NotFound, "{error}");
}

async fn two_containers(fixture: Fixture) {
    fixture.prepare().await;
    let first = fixture.spec("first", &["exit", "1"]);
    let second = fixture.spec("second", &["exit", "2"]);
    tokio::join!(fixture.run(&first), fixture.run(&second));
    assert_eq!(fixture.wait_for_exit(&first.id).await, exited(1));
    assert_eq!(fixture.wait_for_exit(&second.id).await, exited(2));
}

async fn missing_executable(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &[]);
    spec.entry_point = vec!["/no/such/program".to_owned()];
    fixture.runtime.create_container(&spec).await.expect("create");
    let error = fixture.runtime.start_container(&spec.id).await.expect_err("the executable does not exist");
    assert_eq!(error.kind, RuntimeErrorKind::CannotStartContainer, "{error}");
    assert!(error.message.contains("/no/such/program"), "{error}");
}
