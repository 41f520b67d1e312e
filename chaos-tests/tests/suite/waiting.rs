//! Tests that the exit code of `--wait` is the result of the deployment.

use chaos_tests::command_line::{failure, text};
use chaos_tests::need::{Need, require};
use chaos_tests::{Installation, Options, Runtime, workload};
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
    for expected in ["rolled back", "Essential container", "no database"] {
        assert!(output.contains(expected), "{output}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn running_task_that_fails_its_health_check_is_no_success() {
    let installation = &start().await;
    register(installation, &["serve", "81"]);

    let port = installation.ports().extra(0);
    text(installation, &words(&format!("service create web --taskdef web --publish {port}:80")));
    crate::health::until_output(installation, &words("logs --service web"), 0, &["serving on 81"]).await;

    let output = failure(installation, &words("service update web --count 1 --wait --timeout 3"));
    assert!(output.contains("0 of 1 healthy") && output.contains("serving on 81"), "{output}");
}
