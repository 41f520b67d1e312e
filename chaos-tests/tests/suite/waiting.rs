//! Tests that the exit code of `--wait` is the result of the deployment.

use crate::health::until_output;
use chaos_tests::command_line::{self, failure, text};
use chaos_tests::need::{Need, require};
use chaos_tests::{Installation, Options, Runtime, processes, workload};
use serde_json::json;

async fn start() -> Installation {
    require(&[Need::Root]);

    let installation =
        Installation::start(Options { masters: 1, agents: 1, ..Options::new(Runtime::Oci) }).await;
    workload::load_image(&installation);
    installation
}

/// Registers a revision of `web` that maps port 80.
fn register(installation: &Installation, command: &[&str]) {
    let container = json!({ "name": "main", "image": installation.image(), "memory": 32, "command": command,
        "portMappings": [{ "containerPort": 80 }] });
    register_container(installation, &container);
}

fn register_container(installation: &Installation, container: &serde_json::Value) {
    let definition = json!({ "family": "web", "containerDefinitions": [container] });

    let path = installation.scratch_dir().join("web.json");
    std::fs::write(&path, definition.to_string()).unwrap();
    text(installation, &["taskdef", "register", path.to_str().unwrap()]);
}

fn words(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn rollback_is_reported_with_the_log_of_a_failed_task() {
    let installation = &start().await;
    register(installation, &["serve", "80"]);
    text(installation, &words("service create web --taskdef web --wait"));

    register(installation, &["say", "no database"]);
    let output =
        failure(installation, &words("service update web --taskdef web --on-failure rollback --wait"));
    for expected in ["rolled back", "of web:2 failed", "Essential container", "exit code 0", "no database"] {
        assert!(output.contains(expected), "{output}");
    }

    let shown = text(installation, &words("service show web"));
    assert!(shown.lines().next().unwrap().contains("the deployment was rolled back"), "{shown}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn tasks_that_start_and_crash_are_reported_without_a_circuit_breaker() {
    let installation = &start().await;
    register(installation, &["serve", "80"]);
    text(installation, &words("service create web --taskdef web --healthy-after 0 --wait"));

    register(installation, &["lines", "2", ",", "sleep", "1", ",", "exit", "3"]);
    let waited = failure(
        installation,
        &words("service update web --taskdef web --healthy-after 60 --wait --timeout 90"),
    );
    assert!(waited.contains("barque service rollback web"), "{waited}");

    for output in [waited, text(installation, &words("service show web"))] {
        for expected in ["tasks of web:2 failed", "exit code 3", "main | "] {
            assert!(output.contains(expected), "{output}");
        }
    }

    let listed = command_line::run(installation, &words("service ls"));
    assert!(String::from_utf8_lossy(&listed.stderr).contains("exit code 3"), "{listed:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn new_service_that_crashes_is_no_success_with_the_defaults_of_dev() {
    require(&[Need::Root]);

    let options = Options { masters: 1, agents: 1, demo: true, ..Options::new(Runtime::Oci) };
    let installation = &Installation::start(options).await;
    workload::load_image(installation);

    register(installation, &["sleep", "1", ",", "exit", "3"]);
    let output = failure(installation, &words("service create web --taskdef web --wait"));
    assert!(output.contains("exit code 3"), "{output}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn running_task_that_fails_its_health_check_is_no_success() {
    let installation = &start().await;
    register(installation, &["serve", "81"]);

    let port = installation.ports().extra(0);
    text(installation, &words(&format!("service create web --taskdef web --publish {port}:80")));
    until_output(installation, &words("logs --service web"), 0, &["serving on 81"]).await;

    let output = failure(installation, &words("service update web --count 1 --wait --timeout 3"));
    assert!(output.contains("0 of 1 healthy") && output.contains("serving on 81"), "{output}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn load_balancer_that_cannot_listen_is_no_success() {
    let installation = &start().await;
    register(installation, &["serve", "80"]);

    let port = installation.ports().extra(0);
    let other_program = std::net::TcpListener::bind(("0.0.0.0", port)).unwrap();

    let output = failure(
        installation,
        &words(&format!("service create web --taskdef web --publish {port}:80 --wait")),
    );
    assert!(output.contains("load balancer is not active"), "{output}");
    until_output(installation, &words("status"), 3, &["load balancer web is impaired"]).await;

    drop(other_program);
    until_output(installation, &words("status"), 0, &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn run_waits_for_the_health_check() {
    let installation = &start().await;
    let register_check = |exit_code: &str| {
        let check = json!({ "command": ["CMD", "/guest", "exit", exit_code], "interval": 5, "retries": 1 });
        let container = json!({ "name": "main", "image": installation.image(), "memory": 32,
            "command": ["serve", "81"], "healthCheck": check });
        register_container(installation, &container);
    };

    register_check("1");
    let output = failure(installation, &words("run web --wait"));
    assert!(output.contains("is unhealthy") && output.contains("serving on 81"), "{output}");

    register_check("0");
    text(installation, &words("run web --wait"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wait_outlasts_a_restart_of_its_master() {
    let installation =
        &Installation::start(Options { masters: 1, agents: 1, ..Options::new(Runtime::Sim) }).await;
    register(installation, &["serve"]);
    text(installation, &words("instance drain agent-1"));

    let create = words("service create web --taskdef web --wait --timeout 120");
    let mut waiting = command_line::command(installation).args(create).spawn().unwrap();
    until_output(installation, &words("service show web"), 0, &["unable to place"]).await;

    processes::kill_now(installation.master("master-1").pid);
    until_output(installation, &words("instance activate agent-1"), 0, &[]).await;
    assert!(waiting.wait().unwrap().success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compose_follows_only_its_own_deployment() {
    let installation =
        &Installation::start(Options { masters: 1, agents: 1, ..Options::new(Runtime::Sim) }).await;
    text(installation, &words("instance drain agent-1"));

    let file = installation.scratch_dir().join("compose.yaml");
    std::fs::write(&file, "services: {web: {image: web, command: serve}}").unwrap();

    let mut up = command_line::command(installation);
    up.args(words("compose -p shop -f")).arg(&file).arg("up");
    let waiting = up.stderr(std::process::Stdio::piped()).spawn().unwrap();

    // The revision stays the same, as it does when a change of the service's settings is rolled back.
    until_output(installation, &words("service update shop-web --force"), 0, &[]).await;
    text(installation, &words("instance activate agent-1"));

    let output = waiting.wait_with_output().unwrap();
    assert!(!output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("rolled back or replaced"), "{output:?}");
}
