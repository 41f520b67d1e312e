//! Tests of the console's resource pages and actions, in Chromium.

use chaos_tests::need::{Need, require};
use chaos_tests::{Installation, Options, Runtime, binary, python};

async fn run(scenario: &str, runtime: Runtime) {
    run_script("console_pages.py", scenario, runtime).await;
}

async fn run_script(script: &str, scenario: &str, runtime: Runtime) {
    require(&[Need::Browser]);

    let options = Options { masters: 1, has_backups: runtime == Runtime::Oci, ..Options::new(runtime) };
    let installation = Installation::start_alone(options).await;
    let port = installation.ports().extra(0).to_string();
    let binary = binary::path().to_string_lossy();
    let file = installation.file_path();
    python::script(&installation.file(), script, &[scenario, &port, &binary, &file.to_string_lossy()]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn every_page_shows_its_data() {
    run("every_page", Runtime::Sim).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn lists_are_filtered_and_paged() {
    run("lists", Runtime::Sim).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs a browser"]
async fn services_are_scaled_redeployed_and_rolled_back() {
    run("service_actions", Runtime::Sim).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn actions_on_capacity_are_confirmed_and_authorized() {
    run("capacity_actions", Runtime::Sim).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn hostile_names_tags_and_log_lines_are_text() {
    run("hostile_input", Runtime::Sim).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn waiting_task_shows_the_reason_per_instance() {
    run("waiting_task", Runtime::Sim).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn canary_weights_and_live_logs_of_real_containers() {
    require(&[Need::Root, Need::Programs(&["busybox"])]);

    run("real_containers", Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn services_are_created_edited_and_deleted_after_a_review() {
    run_script("console_workflows.py", "editor", Runtime::Sim).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn crashing_deployment_shows_its_count_cause_and_log() {
    run_script("console_workflows.py", "failing_deployment", Runtime::Sim).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn usage_volumes_certificates_and_drills_of_real_containers() {
    require(&[Need::Root, Need::Programs(&["busybox", "openssl"])]);

    run_script("console_workflows.py", "real_containers", Runtime::Oci).await;
}
