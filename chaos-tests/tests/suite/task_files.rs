//! Tests secrets that are delivered as files, and the deletion of shared volumes, on the real runtimes.

use chaos_tests::api::Api;
use chaos_tests::command_line::{self, failure, text};
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, image, processes, workload};
use serde_json::json;
use std::process::Command;

const MARKER: &str = "m4rker-91c2";
const FILE: &str = "/run/secrets/key";

/// Starts a task with a secret file and a shared volume, and returns its ID.
async fn start_task(installation: &Installation, api: &Api, volume: &str) -> String {
    workload::load_image(installation);
    workload::create_role(api, "execution", &["ssm:GetParameters"]).await;
    workload::invoke(
        api,
        "ssm:PutParameter",
        json!({"Name": "key", "Type": "SecureString", "Value": MARKER}),
    )
    .await;
    let container = json!({
        "name": "main", "image": installation.image(), "command": ["count"], "memory": 32, "stopTimeout": 2,
        "user": "1234", "readonlyRootFilesystem": true,
        "secrets": [{"name": FILE, "valueFrom": "key"}],
        "mountPoints": [{"sourceVolume": volume, "containerPath": "/data"}],
    });
    let volumes = json!([{"name": volume, "dockerVolumeConfiguration": {"scope": "shared"}}]);
    let definition = json!({"family": "web", "executionRoleArn": "execution", "containerDefinitions": [container],
        "volumes": volumes});
    let path = installation.scratch_dir().join("web.json");
    std::fs::write(&path, definition.to_string()).unwrap();
    text(installation, &["taskdef", "register", path.to_str().unwrap()]);
    text(installation, &["volume", "create", "agent-1", volume]);
    let task = workload::start_on(api, "web", "agent-1").await.unwrap();
    workload::wait_for_status(api, &task, "RUNNING").await;
    task
}

/// Returns whether a memory file system of the host has files of the task.
fn has_files(task: &str) -> bool {
    let found = Command::new("find")
        .args(["/run", "/dev", "-maxdepth", "4", "-path"])
        .arg(format!("*secrets-*/{task}"))
        .output();
    !found.unwrap().stdout.is_empty()
}

async fn assert_file_and_volume(options: Options) {
    let installation = &Installation::start(Options { masters: 1, agents: 1, ..options }).await;
    let api = Api::first(installation);
    let volume = format!("data-{}-{}", std::process::id(), installation.runtime() as u8);
    let task = start_task(installation, &api, &volume).await;
    processes::kill_now(installation.agent("agent-1").pid);
    let read = wait::until("the restarted agent runs a command", TIMEOUT, async || {
        let output = command_line::run(installation, &["exec", &task, "--", image::PROGRAM, "read", FILE]);
        if output.status.success() { Ok(output.stdout) } else { Err(format!("{output:?}")) }
    })
    .await;
    assert_eq!(String::from_utf8(read).unwrap().trim_end(), MARKER);
    let mount = text(installation, &["exec", &task, "--", image::PROGRAM, "mounted", FILE]);
    assert!(mount.contains("tmpfs ro"), "{mount}");
    let stored =
        Command::new("grep").args(["-rlF", "--devices=skip", MARKER]).arg(installation.data_dir()).output();
    assert_eq!(String::from_utf8_lossy(&stored.unwrap().stdout), "");
    assert!(has_files(&task));

    let listed = text(installation, &["volume", "ls"]);
    assert!(listed.lines().any(|line| line.contains(&volume) && line.contains(&task[..8])), "{listed}");
    assert!(failure(installation, &["volume", "rm", "agent-1", &volume]).contains(&task));
    text(installation, &["task", "stop", &task]);
    workload::wait_for_status(&api, &task, "STOPPED").await;
    text(installation, &["volume", "rm", "agent-1", &volume]);
    assert!(!text(installation, &["volume", "ls"]).contains(&volume));
    wait::until(
        "the files are removed",
        TIMEOUT,
        async || if has_files(&task) { Err("they exist") } else { Ok(()) },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn secret_file_stays_in_memory_and_volume_is_deleted_after_use() {
    require(&[Need::Oci, Need::UserNamespaces, Need::Docker]);

    assert_file_and_volume(Options::new(Runtime::Oci)).await;
    assert_file_and_volume(Options::new(Runtime::Oci).as_unprivileged_user()).await;
    assert_file_and_volume(Options::new(Runtime::Docker)).await;
}
