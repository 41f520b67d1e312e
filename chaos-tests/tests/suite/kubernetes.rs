//! Tests of EKS with upstream Kubernetes, the AWS CLI and kubectl.

use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::{Installation, Options, Runtime, binary, need, python, report};
use std::time::Duration;

const SCRIPT_TIMEOUT: Duration = Duration::from_secs(60 * 60);

/// Starts an installation that allows nodes, or returns `None` if a prerequisite is missing.
async fn start() -> Option<Installation> {
    if !(need::root() && need::python() && need::kubernetes()) {
        return None;
    }
    Some(Installation::start(Options { allows_kubernetes_nodes: true, ..Options::new(Runtime::Oci) }).await)
}

/// Runs a script with the path of `dev.json`, a scratch directory and a free port as its arguments.
fn script(installation: &Installation, name: &str) {
    let file = installation.file();
    let output = python::command(&file, &file.aws)
        .env("BARQUE", binary::path())
        .env("BARQUE_ENDPOINT", file.grpc.join(","))
        .arg(format!("{}/python/{name}", env!("CARGO_MANIFEST_DIR")))
        .arg(installation.file_path())
        .arg(installation.scratch_dir())
        .arg(installation.ports().extra(0).to_string())
        .output_within(SCRIPT_TIMEOUT)
        .unwrap();
    String::from_utf8_lossy(&output.stdout).lines().for_each(report::print);
    assert!(output.status.success(), "{name} failed:\n{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn cluster_serves_through_a_lost_zone_and_an_upgrade() {
    if let Some(installation) = start().await {
        script(&installation, "eks_lifecycle.py");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn users_and_roles_log_in_with_their_access_entries() {
    if let Some(installation) = start().await {
        script(&installation, "eks_logins.py");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn terraform_creates_updates_and_destroys_a_cluster() {
    if need::terraform().is_some()
        && let Some(installation) = start().await
    {
        script(&installation, "eks_terraform.py");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn control_plane_is_repaired_restored_and_upgraded() {
    if need::root() && need::python() && need::kubernetes() {
        let installation = Installation::start(Options { agents: 4, ..Options::new(Runtime::Oci) }).await;
        script(&installation, "eks_control_plane.py");
    }
}
