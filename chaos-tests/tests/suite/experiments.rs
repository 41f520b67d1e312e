//! Tests the faults of FIS and of the task metadata endpoint in real containers.

use chaos_tests::need::{Need, require};
use chaos_tests::{Installation, Options, Runtime, command_line, python};

async fn check_faults(runtime: Runtime, network_mode: &str) {
    let installation = &Installation::start(Options { masters: 1, agents: 1, ..Options::new(runtime) }).await;
    let archive = installation.scratch_dir().join("shell.tar");
    let archive = archive.to_str().unwrap();

    python::script(&installation.file(), "shell_image.py", &[archive, "shell:faults"]);
    command_line::text(installation, &["image", "load", archive]);
    python::script(&installation.file(), "experiments.py", &["shell:faults", network_mode]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root, BusyBox and the AWS clients"]
async fn faults_reach_a_task_with_its_own_interface() {
    require(&[Need::Root, Need::AwsClients, Need::Programs(&["busybox"])]);
    check_faults(Runtime::Oci, "awsvpc").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn faults_reach_a_docker_container_on_the_bridge() {
    require(&[Need::Root, Need::Docker, Need::AwsClients, Need::Programs(&["busybox"])]);
    check_faults(Runtime::Docker, "bridge").await;
}
