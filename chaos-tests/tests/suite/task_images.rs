//! Tests that tasks pull from the built-in registry with their roles.

use barque_proto::control::v1::RegisterTaskDefinitionRequest;
use chaos_tests::api::Api;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, command_line, image, processes, workload};
use serde_json::json;

const PULL: [&str; 3] = ["ecr:GetAuthorizationToken", "ecr:BatchGetImage", "ecr:GetDownloadUrlForLayer"];

async fn register(api: &Api, family: &str, image: &str, role: &str) {
    let mut spec = workload::definition(image, family, &["serve", "80"]);
    spec.execution_role_arn = role.into();
    api.task_definitions()
        .register_task_definition(RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() })
        .await
        .unwrap();
}

/// Starts a task and returns its description once it has `status`.
async fn run(api: &Api, image: &str, role: &str, status: &str) -> String {
    register(api, "single", image, role).await;
    let task = workload::start_on(api, "single", "agent-1").await.unwrap();
    format!("{:?}", workload::wait_for_status(api, &task, status).await)
}

async fn assert_tasks_pull_with_roles(options: Options) {
    let installation = Installation::start(Options { masters: 1, agents: 1, ..options }).await;
    let api = Api::first(&installation);
    let archive = image::archive(installation.scratch_dir()).display().to_string();
    let push = ["image", "push", &installation.image(), "--archive", &archive, "--as", "team/web:1"];
    let uri = command_line::text(&installation, &push).trim().to_owned();
    let aws_name = format!("000000000000.dkr.ecr.{}.amazonaws.com/team/web:1", installation.file().region);
    workload::create_role(&api, "puller", &PULL).await;
    workload::create_role(&api, "token-only", &PULL[..1]).await;

    register(&api, "web", &aws_name, "puller").await;
    workload::create_service(&api, "web", "web", 1).await;
    let first = format!("{:?}", workload::steady(&api, "web", 1).await);
    assert!(first.contains("sha256:") && !first.contains("127.0.70.30"), "{first}");
    // The second task pulls by digest, through the relay of a new agent process.
    processes::kill_now(installation.agent("agent-1").pid);
    workload::scale(&api, "web", 2).await;
    for task in workload::steady(&api, "web", 2).await {
        let port = workload::host_port(&task).unwrap();
        wait::until("the task serves its page", TIMEOUT, async || workload::page(port)).await;
    }
    run(&api, &uri, "puller", "RUNNING").await;

    let denied = run(&api, &uri, "token-only", "STOPPED").await;
    assert!(denied.contains("403 Forbidden") && denied.contains("ecr:BatchGetImage"), "{denied}");
    let missing = run(&api, &format!("{uri}0"), "puller", "STOPPED").await;
    assert!(missing.contains("404 Not Found"), "{missing}");
    let without_role = run(&api, &uri, "", "STOPPED").await;
    assert!(without_role.contains("unable to retrieve ecr registry auth"), "{without_role}");

    let trust =
        json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "ec2.amazonaws.com"}});
    let trust = json!({"Version": "2012-10-17", "Statement": trust}).to_string();
    workload::invoke(
        &api,
        "iam:UpdateAssumeRolePolicy",
        json!({"RoleName": "puller", "PolicyDocument": trust}),
    )
    .await;
    workload::invoke(&api, "iam:CreateInstanceProfile", json!({"InstanceProfileName": "hosts"})).await;
    let input = json!({"InstanceProfileName": "hosts", "RoleName": "puller"});
    workload::invoke(&api, "iam:AddRoleToInstanceProfile", input).await;
    command_line::text(&installation, &["instance", "profile", "agent-1", "--set", "hosts"]);
    run(&api, &uri, "", "RUNNING").await;

    workload::scale(&api, "web", 3).await;
    wait::until("the service reports its role", TIMEOUT, async || {
        let events = format!("{:?}", api.service("web").await?.service.unwrap_or_default().events);
        anyhow::ensure!(events.contains("ECS was unable to assume the role"), "{events}");
        Ok(())
    })
    .await;

    // Pulled images would outlive the installation in the shared Docker Engine.
    let records = std::fs::read_dir(installation.agent("agent-1").data_dir.join("docker-images"));
    let records = records.into_iter().flatten().map(|entry| entry.unwrap().path());
    let pulled: Vec<String> = records.map(|path| std::fs::read_to_string(path).unwrap()).collect();
    drop(installation);
    for reference in pulled {
        let _ = processes::docker(None, &["rmi", &reference]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn oci_tasks_pull_with_roles() {
    require(&[Need::Oci]);

    assert_tasks_pull_with_roles(Options::new(Runtime::Oci).with_tls()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn docker_tasks_pull_with_roles() {
    require(&[Need::Docker]);

    assert_tasks_pull_with_roles(Options::new(Runtime::Docker)).await;
}
