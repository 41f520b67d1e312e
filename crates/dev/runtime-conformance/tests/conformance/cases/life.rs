//! Creating, starting, stopping, removing.

use barque_runtime::{ContainerState, LogQuery, LogSource, NetworkMode, PullBehavior, RuntimeErrorKind};

use crate::backend::IMAGE;
use crate::bench::{Bench, ended, tcp, text, told_end};
use crate::case::cases;

cases! {
    "a created container is listed as created" => Life, created_is_listed;
    "a container without a sandbox is refused" => Life, needs_a_sandbox;
    "exit code 7 is listed and told" => Life, exit_code;
    "an exit is told to every listener" => Life, several_listeners;
    "creating a sandbox and a container twice changes nothing" => Life, create_twice;
    "starting twice answers the same and starts nothing twice" => Life, start_twice;
    "starting an ended container does not run it again" => Life, start_ended;
    "an ended container starts again, and a running one does not" => Life, restart;
    "a container that starts again has its files, its address and its log" => Process, restart_keeps;
    "an image decides which signal asks a container to end, or it is SIGTERM" => Life, stop;
    "starting at once from two sides starts it once" => Life, start_at_once;
    "starting what was never created is NotFound" => Life, start_unknown;
    "SIGTERM ends a container that heeds it" => Life, sigterm;
    "a handler of SIGTERM decides the exit code" => Life, sigterm_handled;
    "SIGKILL ends what ignores SIGTERM, with 137" => Life, sigkill;
    "signalling an ended container is no error" => Life, signal_ended;
    "signalling an unknown container is NotFound" => Life, signal_unknown;
    "a running container is not removed" => Life, remove_running;
    "removing twice is no error" => Life, remove_twice;
    "a created container can be removed" => Life, remove_created;
    "removing a sandbox kills and removes what is left, twice without error" => Life, remove_sandbox;
    "containers of a task are told apart" => Life, two_containers;
    "a program that does not exist is CannotStartContainerError" => Process, no_program;
}

async fn created_is_listed(bench: Bench) {
    bench.prepare().await;
    let spec = bench.spec("app", &["exit", "0"]);
    bench.runtime.create_container(&spec).await.expect("create");
    let observed = bench.observed(&spec.id).await.expect("listed");
    assert_eq!(observed.state, ContainerState::Created);
    assert_eq!(observed.generation, 42);
    assert_eq!(observed.image, IMAGE);
}

async fn needs_a_sandbox(bench: Bench) {
    bench.runtime.pull(IMAGE, PullBehavior::PreferCached, None).await.expect("pull");
    let spec = bench.spec("app", &["exit", "0"]);
    let error = bench.runtime.create_container(&spec).await.expect_err("no sandbox");
    assert_eq!(error.kind, RuntimeErrorKind::CannotCreateContainer, "{error}");
}

async fn exit_code(bench: Bench) {
    let mut events = bench.runtime.events();
    let id = bench.run_app(&["exit", "7"]).await;
    assert_eq!(told_end(&mut events, &id).await, ended(7));
    assert_eq!(bench.ended(&id).await, ended(7));
}

async fn several_listeners(bench: Bench) {
    let (mut first, mut second) = (bench.runtime.events(), bench.runtime.events());
    drop(bench.runtime.events());
    let id = bench.run_app(&["exit", "3"]).await;
    assert_eq!(told_end(&mut first, &id).await, ended(3));
    assert_eq!(told_end(&mut second, &id).await, ended(3));
}

async fn create_twice(bench: Bench) {
    bench.prepare().await;
    bench
        .runtime
        .create_sandbox(&bench.sandbox(NetworkMode::Bridge))
        .await
        .expect("create the sandbox again");
    let spec = bench.spec("app", &["exit", "0"]);
    bench.runtime.create_container(&spec).await.expect("create");
    let first = bench.observed(&spec.id).await.expect("listed");
    bench.runtime.create_container(&spec).await.expect("create again");
    let all = bench.runtime.list().await.expect("list");
    let ours: Vec<_> = all.iter().filter(|container| container.id == spec.id).collect();
    assert_eq!(ours, [&first]);
}

async fn start_twice(bench: Bench) {
    bench.prepare().await;
    let spec = bench.spec("app", &["trap", "0"]);
    let first = bench.run(&spec).await;
    assert!(!first.runtime_id.is_empty());
    let second = bench.runtime.start_container(&spec.id).await.expect("start again");
    assert_eq!(first, second);
    let state = ContainerState::Running { pid: first.pid, started_at_ms: first.started_at_ms };
    assert_eq!(bench.state(&spec.id).await, state);
}

async fn start_ended(bench: Bench) {
    let id = bench.run_app(&["exit", "9"]).await;
    assert_eq!(bench.ended(&id).await, ended(9));
    let before = bench.observed(&id).await;
    bench.runtime.start_container(&id).await.expect("it has been started already");
    assert_eq!(bench.observed(&id).await, before);
}

async fn restart(bench: Bench) {
    let mut events = bench.runtime.events();
    let id = bench.run_app(&["trap", "5"]).await;
    let first = bench.state(&id).await;
    bench.runtime.restart_container(&id).await.expect("it runs already");
    assert_eq!(bench.state(&id).await, first);
    bench.ready(&id).await;
    bench.runtime.signal_container(&id, 15).await.expect("signal");
    assert_eq!(told_end(&mut events, &id).await, ended(5));
    let started = bench.runtime.restart_container(&id).await.expect("start again");
    let state = ContainerState::Running { pid: started.pid, started_at_ms: started.started_at_ms };
    assert_eq!(bench.state(&id).await, state);
    bench.runtime.signal_container(&id, 9).await.expect("signal");
    assert_eq!(told_end(&mut events, &id).await, ended(137));
}

async fn restart_keeps(mut bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["again", "/srv/new"]);
    spec.port_mappings = vec![tcp(80, 0)];
    let mut events = bench.runtime.events();
    bench.run(&spec).await;
    assert_eq!(told_end(&mut events, &spec.id).await, ended(3));
    // What keeps the container may have ended with its agent.
    bench.reopen().await;
    let mut events = bench.runtime.events();
    let started = bench.runtime.restart_container(&spec.id).await.expect("start again");
    // It runs until it is told to end: a Docker Engine forgets the ports of a container that has ended.
    assert_eq!(started.ports.len(), 1);
    bench.wrote(&spec.id, "again").await;
    bench.runtime.signal_container(&spec.id, 15).await.expect("signal");
    assert_eq!(told_end(&mut events, &spec.id).await, ended(4));
    let lines = bench.lines(&spec.id, LogQuery::default()).await;
    assert_eq!(text(&lines, LogSource::Stdout), "first time\nagain");
}

async fn stop(bench: Bench) {
    let mut events = bench.runtime.events();
    let id = bench.run_app(&["trap", "6"]).await;
    bench.ready(&id).await;
    bench.runtime.stop_container(&id).await.expect("stop");
    assert_eq!(told_end(&mut events, &id).await, ended(6));
    bench.runtime.stop_container(&id).await.expect("it has ended");
}

async fn start_at_once(bench: Bench) {
    bench.prepare().await;
    let spec = bench.spec("app", &["trap", "0"]);
    bench.runtime.create_container(&spec).await.expect("create");
    let starts = (bench.runtime.start_container(&spec.id), bench.runtime.start_container(&spec.id));
    let (first, second) = tokio::join!(starts.0, starts.1);
    assert_eq!(first.expect("start"), second.expect("start from the other side"));
}

async fn start_unknown(bench: Bench) {
    bench.prepare().await;
    let error = bench.runtime.start_container(&bench.id("nobody")).await.expect_err("unknown");
    assert_eq!(error.kind, RuntimeErrorKind::NotFound, "{error}");
}

async fn sigterm(bench: Bench) {
    let mut events = bench.runtime.events();
    let id = bench.run_app(&["serve", "80"]).await;
    bench.ready(&id).await;
    bench.runtime.signal_container(&id, 15).await.expect("signal");
    assert_eq!(told_end(&mut events, &id).await, ended(143));
    assert_eq!(bench.ended(&id).await, ended(143));
}

async fn sigterm_handled(bench: Bench) {
    bench.prepare().await;
    let spec = bench.spec("app", &["trap", "5"]);
    bench.run(&spec).await;
    bench.ready(&spec.id).await;
    bench.runtime.signal_container(&spec.id, 15).await.expect("signal");
    assert_eq!(bench.ended(&spec.id).await, ended(5));
}

async fn sigkill(bench: Bench) {
    let mut events = bench.runtime.events();
    let id = bench.run_app(&["stubborn"]).await;
    bench.ready(&id).await;
    bench.runtime.signal_container(&id, 15).await.expect("SIGTERM");
    bench.runtime.signal_container(&id, 9).await.expect("SIGKILL");
    assert_eq!(told_end(&mut events, &id).await, ended(137));
    assert_eq!(bench.ended(&id).await, ended(137));
}

async fn signal_ended(bench: Bench) {
    let id = bench.run_app(&["exit", "0"]).await;
    bench.ended(&id).await;
    bench.runtime.signal_container(&id, 15).await.expect("no error");
    bench.runtime.signal_container(&id, 9).await.expect("no error");
    assert_eq!(bench.ended(&id).await, ended(0));
}

async fn signal_unknown(bench: Bench) {
    let error = bench.runtime.signal_container(&bench.id("nobody"), 15).await.expect_err("unknown");
    assert_eq!(error.kind, RuntimeErrorKind::NotFound, "{error}");
}

async fn remove_running(bench: Bench) {
    let id = bench.run_app(&["trap", "0"]).await;
    let error = bench.runtime.remove_container(&id).await.expect_err("it runs");
    assert_eq!(error.kind, RuntimeErrorKind::CannotStopContainer, "{error}");
    assert!(matches!(bench.state(&id).await, ContainerState::Running { .. }));
}

async fn remove_twice(bench: Bench) {
    let id = bench.run_app(&["exit", "0"]).await;
    bench.ended(&id).await;
    bench.runtime.remove_container(&id).await.expect("remove");
    assert_eq!(bench.observed(&id).await, None);
    bench.runtime.remove_container(&id).await.expect("remove again");
    bench.runtime.remove_container(&bench.id("nobody")).await.expect("remove what never was");
}

async fn remove_created(bench: Bench) {
    bench.prepare().await;
    let spec = bench.spec("app", &["exit", "0"]);
    bench.runtime.create_container(&spec).await.expect("create");
    bench.runtime.remove_container(&spec.id).await.expect("remove");
    assert_eq!(bench.observed(&spec.id).await, None);
    bench.run(&spec).await;
    assert_eq!(bench.ended(&spec.id).await, ended(0), "the name is free again");
}

async fn remove_sandbox(bench: Bench) {
    let running = bench.run_app(&["stubborn"]).await;
    let created = bench.spec("created", &["exit", "0"]);
    bench.runtime.create_container(&created).await.expect("create");
    bench.runtime.remove_sandbox(&bench.task).await.expect("remove the sandbox");
    let left = bench.runtime.list().await.expect("list");
    assert!(left.iter().all(|container| container.id.task != bench.task), "{left:?}");
    bench.runtime.remove_sandbox(&bench.task).await.expect("remove it again");
    let error = bench.runtime.start_container(&running).await.expect_err("it is gone");
    assert_eq!(error.kind, RuntimeErrorKind::NotFound, "{error}");
}

async fn two_containers(bench: Bench) {
    bench.prepare().await;
    let (first, second) = (bench.spec("first", &["exit", "1"]), bench.spec("second", &["exit", "2"]));
    tokio::join!(bench.run(&first), bench.run(&second));
    assert_eq!(bench.ended(&first.id).await, ended(1));
    assert_eq!(bench.ended(&second.id).await, ended(2));
}

async fn no_program(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &[]);
    spec.entry_point = vec!["/no/such/program".to_owned()];
    bench.runtime.create_container(&spec).await.expect("create");
    let error = bench.runtime.start_container(&spec.id).await.expect_err("there is no such program");
    assert_eq!(error.kind, RuntimeErrorKind::CannotStartContainer, "{error}");
    assert!(error.message.contains("/no/such/program"), "{error}");
}
