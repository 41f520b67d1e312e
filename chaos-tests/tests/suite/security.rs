//! Tests of the boundaries between hosts, principals and teams, with real AWS clients and the CLI.

use chaos_tests::need::{Need, require};
use chaos_tests::{Installation, Options, Runtime, binary, python};

async fn run(script: &str, arguments: &[&str]) {
    require(&[Need::AwsClients]);

    let options = Options { masters: 1, agents: 1, ..Options::new(Runtime::Sim).with_tls() };
    let installation = Installation::start(options).await;
    let binary = binary::path().to_string_lossy();
    let file = installation.file_path();
    python::script(&installation.file(), script, &[&[&*binary, &file.to_string_lossy()], arguments].concat());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn boundaries_hold() {
    run("security.py", &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn large_requests_are_refused_cheaply() {
    run("request_sizes.py", &["1", "150"]).await;
}
