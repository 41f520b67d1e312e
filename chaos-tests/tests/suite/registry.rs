//! Tests the image registry with unmodified clients.

use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::{Installation, Options, command_line, python};

async fn push_and_pull(options: Options) {
    require(&[Need::AwsClients, Need::Docker, Need::Programs(&["crane", "skopeo", "docker-registry"])]);

    let installation = Installation::start(options).await;
    command_line::allow_loopback(&installation);

    let file = installation.file();
    let barque = command_line::command(&installation);
    let output = python::command(&file, &file.aws)
        .envs(barque.get_envs().filter_map(|(name, value)| Some((name, value?))))
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/python/registry.py"))
        .arg(barque.get_program())
        .arg(installation.scratch_dir())
        .arg(installation.ports().extra(0).to_string())
        .output_with_timeout()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs Docker and other registry clients"]
async fn clients_push_and_pull_over_tls() {
    push_and_pull(Options::without_agents().with_tls()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn clients_push_and_pull_without_tls() {
    push_and_pull(Options { masters: 1, ..Options::without_agents() }).await;
}
