//! End-to-end ECS scenarios, each driven through boto3 by a script in `python/`. Containers are simulated,
//! because these tests target the control plane.

use chaos_tests::agent::Agent;
use chaos_tests::need::{Need, require};
use chaos_tests::python::script;
use chaos_tests::{Installation, Options, Runtime};

/// Directory of the proto files from which the native API client is generated.
const PROTO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../proto");

async fn run_script(name: &str) {
    require(&[Need::AwsClients]);

    let installation = Installation::start(Options::new(Runtime::Sim)).await;
    script(&installation.file(), name, &[]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn deployment_respects_bounds_and_rolls_back_on_failure() {
    run_script("deployments.py").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn draining_moves_only_service_tasks() {
    run_script("draining.py").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn custom_scheduler_works_with_lists() {
    run_script("scheduler.py").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn external_controller_deploys_with_task_sets() {
    run_script("task_sets.py").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn blue_green_deployment_rolls_back_then_succeeds() {
    run_script("blue_green.py").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn daemon_service_starts_on_new_instance() {
    require(&[Need::AwsClients]);

    let installation = Installation::start(Options::new(Runtime::Sim)).await;
    script(&installation.file(), "daemon.py", &["3"]);
    let _agent = Agent::join(&installation, "agent-4");
    script(&installation.file(), "daemon.py", &["4"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn supports_terraform_reads_and_waiters() {
    run_script("terraform.py").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn paginators_waiters_and_native_client_work() {
    require(&[Need::AwsClients]);

    let installation = Installation::start(Options::new(Runtime::Sim)).await;
    let file = installation.file();
    script(&file, "native.py", &[file.grpc[0].trim_start_matches("http://"), PROTO]);
    script(&file, "lists.py", &[]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn boto3_calls_every_supported_operation() {
    run_script("operations.py").await;
}
