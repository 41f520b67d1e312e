//! Tests unmodified Terraform with the AWS provider, which reports every difference between its configuration
//! and the described resources as a change.

mod production;

use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{self, Need, require};
use chaos_tests::{Installation, Options};
use nix::sys::signal::Signal;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// The provider has fixed waits of up to a minute per resource.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(9 * 60);

/// Runs Terraform in the installation's scratch directory, asserts that it exits with 0, and returns its output.
fn terraform(installation: &Installation, arguments: &[&str]) -> String {
    let file = installation.file();
    let output = Command::new(need::terraform_dir().join("bin/terraform"))
        .args(arguments)
        .arg("-no-color")
        .current_dir(installation.scratch_dir())
        .env_clear()
        .env("HOME", installation.scratch_dir())
        .env("AWS_ENDPOINT_URL", &file.aws)
        .env("AWS_ACCESS_KEY_ID", &file.access_key_id)
        .env("AWS_SECRET_ACCESS_KEY", &file.secret_access_key)
        .env("AWS_REGION", &file.region)
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .env("CHECKPOINT_DISABLE", "1")
        .output_within(COMMAND_TIMEOUT)
        .unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "terraform {arguments:?}: {}\n{stdout}{stderr}", output.status);
    stdout.into_owned()
}

/// Copies the configuration in a directory, relative to `chaos-tests`, to the scratch directory and initializes it.
fn initialize(installation: &Installation, directory: &str) {
    for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(directory)).unwrap() {
        let entry = entry.unwrap();
        if entry.path().extension().is_some_and(|extension| extension == "tf") {
            fs::copy(entry.path(), installation.scratch_dir().join(entry.file_name())).unwrap();
        }
    }
    terraform(
        installation,
        &["init", &format!("-plugin-dir={}", need::terraform_dir().join("plugins").display())],
    );
}

/// Applies two releases of the configuration in a directory of `chaos-tests`, restarts the masters and destroys it.
/// The plan must be empty after each step.
async fn assert_converges(directory: &str) {
    assert_converges_with(Options::without_agents(), directory, &[]).await;
}

/// Like [`assert_converges`], with `files` as pairs of a name and a content beside the configuration.
async fn assert_converges_with(options: Options, directory: &str, files: &[(String, String)]) {
    require(&[Need::Terraform]);

    let mut installation = Installation::start(options).await;
    for (name, content) in files {
        fs::write(installation.scratch_dir().join(name), content).unwrap();
    }
    initialize(&installation, directory);

    // With `-detailed-exitcode`, a plan that has changes exits with 2.
    for release in ["-var=release=1", "-var=release=2"] {
        terraform(&installation, &["apply", "-auto-approve", release]);
        terraform(&installation, &["plan", "-detailed-exitcode", release]);
    }
    installation.stop(Signal::SIGTERM).await;
    installation.restart().await;
    terraform(&installation, &["plan", "-detailed-exitcode", "-var=release=2"]);
    terraform(&installation, &["destroy", "-auto-approve", "-var=release=2"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn plan_is_empty_after_apply_and_restart() {
    assert_converges("terraform").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn default_resources_and_data_sources_of_a_vpc_converge() {
    assert_converges("terraform/vpc").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn load_balancers_of_all_types_converge() {
    let files = [1, 2].map(|release| {
        let issued = rcgen::generate_simple_self_signed(["www.example.com".to_owned()]).unwrap();
        let certificate = (format!("certificate-{release}.pem"), issued.cert.pem());
        [certificate, (format!("key-{release}.pem"), issued.signing_key.serialize_pem())]
    });
    // Terraform waits until the load balancers are active, which takes agents.
    let options = Options { agents: 2, ..Options::without_agents() };
    assert_converges_with(options, "terraform/load-balancers", files.as_flattened()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn auto_scaling_groups_converge() {
    assert_converges("terraform/groups").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn file_systems_converge() {
    assert_converges("terraform/file-systems").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn experiment_templates_converge() {
    assert_converges("terraform/experiments").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn functions_converge() {
    // Zip files that hold one empty file, which is named after the release.
    let files = [1, 2].map(|release| {
        let zeros = |count| "\0".repeat(count);
        let entry = format!("PK\x03\x04\n{}\x01\0\0\0{release}", zeros(21));
        let directory = format!("PK\x01\x02\n\0\n{}\x01{}{release}", zeros(21), zeros(17));
        let end = "PK\x05\x06\0\0\0\0\x01\0\x01\0/\0\0\0\x1f\0\0\0\0\0";
        (format!("code-{release}.zip"), format!("{entry}{directory}{end}"))
    });
    let options = Options { has_function_runtime: true, ..Options::without_agents() };
    assert_converges_with(options, "terraform/functions", &files).await;
}
