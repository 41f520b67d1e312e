//! Tests that a secret reaches its container and nothing else (CVE-2025-1296).

use barque_proto::control::v1::RegisterTaskDefinitionRequest;
use barque_proto::types::v1::{HealthCheck, LogConfiguration, Secret};
use chaos_tests::api::Api;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, command_line, image, processes, workload};
use serde_json::json;
use std::path::Path;
use std::process::Command;

const MARKER: &str = "m4rker-7f3a";
const PEM: &str = "-----BEGIN KEY-----\n$HOME m4rker-7f3a\n-----END KEY-----\n";

/// Returns the names of the files below `dir` that contain the marker.
fn files_with_marker(dir: &Path) -> String {
    let found = Command::new("grep").args(["-rlF", "--devices=skip", MARKER]).arg(dir).output().unwrap();
    String::from_utf8_lossy(&found.stdout).into_owned()
}

async fn register(installation: &Installation, api: &Api) {
    workload::create_role(api, "execution", &["ssm:GetParameters"]).await;
    // Log delivery fails with errors that would quote this address.
    for (name, value) in [("key", PEM), ("address", &format!("tcp://127.0.0.1:1/{MARKER}"))] {
        workload::invoke(
            api,
            "ssm:PutParameter",
            json!({"Name": name, "Type": "SecureString", "Value": value}),
        )
        .await;
    }
    let secret = |name: &str, from: &str| vec![Secret { name: name.into(), value_from: from.into() }];
    let mut spec = workload::definition(&installation.image(), "web", &["count"]);
    spec.execution_role_arn = "execution".into();
    let main = &mut spec.containers[0];
    main.secrets = secret("KEY", "key");
    let secret_options = secret("syslog-address", "address");
    main.log_configuration =
        Some(LogConfiguration { driver: "syslog".into(), secret_options, ..Default::default() });
    let command = ["CMD", image::PROGRAM, "say", "healthy"].map(str::to_owned).to_vec();
    main.health_check =
        Some(HealthCheck { command, interval_s: 5, timeout_s: 5, retries: 3, start_period_s: None });
    api.task_definitions()
        .register_task_definition(RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() })
        .await
        .unwrap();
}

async fn assert_secret_stays_in_memory(options: Options, has_metadata: bool) {
    let installation = Installation::start(Options { masters: 1, agents: 1, ..options }).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    register(&installation, &api).await;
    workload::create_service(&api, "web", "web", 1).await;
    let task = workload::id(&workload::steady(&api, "web", 1).await[0]);

    processes::kill_now(installation.agent("agent-1").pid);
    let delivered = wait::until("the restarted agent runs a command", TIMEOUT, async || {
        let output =
            command_line::run(&installation, &["exec", &task, "--", image::PROGRAM, "variable", "KEY"]);
        if output.status.success() { Ok(output.stdout) } else { Err(format!("{output:?}")) }
    })
    .await;
    assert_eq!(String::from_utf8(delivered).unwrap(), format!("{PEM}\n"));
    wait::until("the agent has logged a redacted error", TIMEOUT, async || {
        let dir = installation.data_dir();
        let found =
            Command::new("grep").args(["-rqF", "--devices=skip", "[secret]"]).arg(dir).status().unwrap();
        if found.success() { Ok(()) } else { Err("no such line") }
    })
    .await;

    let audit = command_line::text(&installation, &["audit", "export"]);
    assert!(audit.contains(&format!("assumed-role/execution/{task}")), "{audit}");
    let ask = ["exec", &task, "--", image::PROGRAM, "ask", "ECS_CONTAINER_METADATA_URI_V4/task"];
    let commands = [&["task", "show", &task][..], &["service", "show", "web"], &["events"]];
    for command in commands.into_iter().chain(has_metadata.then_some(&ask[..])) {
        let text = command_line::text(&installation, command);
        assert!(text.contains(&task[..8]) && !text.contains(MARKER), "{command:?}: {text}");
    }
    assert!(!audit.contains(MARKER), "{audit}");
    assert!(!installation.output().contains(MARKER));
    assert_eq!(files_with_marker(&installation.data_dir()), "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn secret_reaches_no_disk_or_record() {
    require(&[Need::Oci, Need::UserNamespaces]);

    assert_secret_stays_in_memory(Options::new(Runtime::Oci).with_tls(), true).await;
    assert_secret_stays_in_memory(Options::new(Runtime::Oci).as_unprivileged_user(), false).await;
}
