//! Tests SSM Run Command with real clients, and across the loss of a leader and of an agent.

use chaos_tests::need::{Need, require};
use chaos_tests::python::{script, user_data};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::wire::Wire;
use chaos_tests::{Installation, Options, Runtime, api, processes};
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn boto3_runs_cancels_and_rate_controls_commands() {
    require(&[Need::AwsClients]);

    let installation = Installation::start(Options::new(Runtime::Sim)).await;
    let file = installation.file();
    let dir = installation.scratch_dir().display().to_string();
    let endpoints = file.masters.iter().map(|master| master.aws.as_str());
    script(&file, "run_command.py", &[dir.as_str()].into_iter().chain(endpoints).collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn aws_cli_waits_for_command_over_tls() {
    require(&[Need::AwsClients]);

    let installation = Installation::start(Options::new(Runtime::Sim).with_tls()).await;
    let commands = r#"
        id=$(aws ssm send-command --document-name AWS-RunShellScript --instance-ids agent-1 \
          --parameters 'commands=["df -h .","pwd"],workingDirectory=/var,executionTimeout=60' \
          --query Command.CommandId --output text)
        aws ssm wait command-executed --command-id "$id" --instance-id agent-1
        aws ssm get-command-invocation --command-id "$id" --instance-id agent-1"#;
    let output = user_data(&installation.file(), commands);
    assert!(output.contains(r"\n/var\n"), "{output}");
}

/// Waits until an invocation has this status, and returns it.
async fn wait_for_status(ssm: &Wire, id: &Value, instance: &str, status: &str) -> Value {
    let input = json!({"CommandId": id, "InstanceId": instance}).to_string();
    wait::until(&format!("the invocation on {instance} is {status}"), TIMEOUT, async || {
        let body = ssm.call("GetCommandInvocation", input.as_bytes()).await.body;
        if body["Status"] == status { Ok(body) } else { Err(body) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn scripts_run_once_although_leader_and_agent_are_killed() {
    let installation = Installation::start(Options::new(Runtime::Sim)).await;
    let file = installation.file();
    let dir = installation.scratch_dir();
    let leader = installation.master(&api::leader(&installation).await);
    let follower = file.masters.iter().find(|master| master.name != leader.name).unwrap();
    let ssm = Wire::new(&file, &follower.aws).with_service("ssm", "AmazonSSM");
    // The scripts run until the test removes the file.
    let commands = ["echo run >> runs", "while [ -e runs ]; do sleep 0.05; done", "echo done"];
    let input = json!({
        "DocumentName": "AWS-RunShellScript",
        "InstanceIds": ["agent-1", "agent-2", "agent-3"],
        "Parameters": {"commands": commands, "workingDirectory": [dir]},
    });
    let id = ssm.call("SendCommand", input.to_string().as_bytes()).await.body["Command"]["CommandId"].take();
    let runs = || std::fs::read_to_string(dir.join("runs")).unwrap_or_default().lines().count();
    wait::until("all scripts start", TIMEOUT, async || if runs() == 3 { Ok(()) } else { Err(runs()) }).await;

    processes::kill_now(leader.pid);
    processes::kill_now(installation.agent("agent-2").pid);
    let interrupted = wait_for_status(&ssm, &id, "agent-2", "Failed").await;
    assert!(interrupted["StandardErrorContent"].to_string().contains("will not run again"), "{interrupted}");
    assert_eq!(runs(), 3);
    std::fs::remove_file(dir.join("runs")).unwrap();
    for instance in ["agent-1", "agent-3"] {
        assert_eq!(wait_for_status(&ssm, &id, instance, "Success").await["StandardOutputContent"], "done\n");
    }
    assert_eq!(runs(), 0);
}
