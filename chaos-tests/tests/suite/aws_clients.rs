//! Tests unmodified boto3 and the AWS CLI, configured only with an endpoint and an access key.

use chaos_tests::installation::DevFile;
use chaos_tests::need::{Need, require};
use chaos_tests::python::{aws_ecs, aws_raw, aws_terminal, script};
use chaos_tests::{Installation, Options, Runtime, command_line, image, workload};
use serde_json::{Value, json};

async fn boto3_scenario(runtime: Runtime) {
    require(&[Need::AwsClients]);

    let installation = Installation::start(Options::new(runtime)).await;
    workload::load_image(&installation);
    script(
        &installation.file(),
        "smoke.py",
        &[&installation.image(), if runtime.is_real() { "real" } else { "simulated" }],
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs containers and the AWS clients"]
async fn boto3_runs_task_and_deploys_service() {
    require(&[Need::Oci]);

    boto3_scenario(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn boto3_runs_docker_task_and_deploys_service() {
    require(&[Need::Docker]);

    boto3_scenario(Runtime::Docker).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn boto3_parses_errors_of_unsupported_operations() {
    require(&[Need::AwsClients]);

    let installation = Installation::start(Options::without_agents()).await;
    script(&installation.file(), "unsupported.py", &[]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn boto3_and_aws_cli_use_parameter_store() {
    require(&[Need::AwsClients]);

    let installation = Installation::start(Options::without_agents()).await;
    let file = installation.file();
    script(&file, "parameters.py", &[]);
    // Another master decrypts the value that the script stored.
    let other = file.masters.iter().find(|master| master.aws != file.aws).unwrap();
    let output =
        aws_raw(&file, &other.aws, &["ssm", "get-parameter", "--name", "/shop/db/key", "--with-decryption"]);
    assert!(String::from_utf8_lossy(&output.stdout).contains("BEGIN KEY"), "{output:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn boto3_and_aws_cli_assume_roles() {
    require(&[Need::AwsClients]);

    let installation = Installation::start(Options::without_agents()).await;
    command_line::allow_loopback(&installation);
    script(&installation.file(), "sts.py", &[]);
}

/// Returns the value at a JSON pointer in a response.
fn at(response: &Value, pointer: &str) -> Value {
    response.pointer(pointer).unwrap_or_else(|| panic!("no {pointer} in {response}")).clone()
}

fn string_at(response: &Value, pointer: &str) -> String {
    at(response, pointer).as_str().unwrap().to_owned()
}

/// Covers common AWS CLI workflows. `operations.py` covers every operation.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs containers and the AWS clients"]
async fn aws_cli_supports_common_workflows() {
    require(&[Need::Oci, Need::AwsClients]);

    let installation = Installation::start(Options::new(Runtime::Oci)).await;
    workload::load_image(&installation);
    let file = installation.file();
    clusters(&file);
    let instance = instances(&file);
    definitions(&file, &installation.image());
    tasks(&file, &instance);
    services(&file);
    every_master_accepts_writes(&file);
}

fn clusters(file: &DevFile) {
    let created =
        aws_ecs(file, &["create-cluster", "--cluster-name", "blue", "--tags", "key=team,value=sails"]);
    assert_eq!(at(&created, "/cluster/status"), "ACTIVE");
    let described = aws_ecs(file, &["describe-clusters", "--clusters", "blue", "nope", "--include", "TAGS"]);
    assert_eq!(at(&described, "/clusters/0/tags"), json!([{ "key": "team", "value": "sails" }]));
    assert_eq!(at(&described, "/failures/0/reason"), "MISSING");
    let listed = aws_ecs(file, &["list-clusters"]);
    assert_eq!(at(&listed, "/clusterArns").as_array().map(Vec::len), Some(2), "{listed}");
    let deleted = aws_ecs(file, &["delete-cluster", "--cluster", "blue"]);
    assert_eq!(at(&deleted, "/cluster/status"), "INACTIVE");
}

/// Tests the container instance commands and returns the ARN of `agent-1`.
fn instances(file: &DevFile) -> String {
    let filter = "attribute:ecs.availability-zone == us-east-1a";
    let listed = aws_ecs(file, &["list-container-instances", "--filter", filter]);
    let arn = string_at(&listed, "/containerInstanceArns/0");
    let described = aws_ecs(file, &["describe-container-instances", "--container-instances", &arn]);
    assert_eq!(at(&described, "/containerInstances/0/agentConnected"), true, "{described}");
    let names = at(&described, "/containerInstances/0/attributes");
    let zone = json!({ "name": "ecs.availability-zone", "value": "us-east-1a" });
    assert!(names.as_array().unwrap().contains(&zone), "{names}");
    for status in ["DRAINING", "ACTIVE"] {
        let update = ["update-container-instances-state", "--container-instances", &arn, "--status", status];
        let updated = aws_ecs(file, &update);
        assert_eq!(at(&updated, "/containerInstances/0/status"), status, "{updated}");
    }
    arn
}

fn definitions(file: &DevFile, image: &str) {
    let containers = json!([{
        "name": "main", "image": image, "memory": 32, "command": ["serve", "80"],
        "portMappings": [{ "containerPort": 80 }], "stopTimeout": 5,
    }]);
    for revision in 1..=2 {
        let register = ["register-task-definition", "--family", "web", "--container-definitions"];
        let created = aws_ecs(file, &[&register[..], &[&containers.to_string()]].concat());
        assert_eq!(at(&created, "/taskDefinition/revision"), revision);
    }
    let described = aws_ecs(file, &["describe-task-definition", "--task-definition", "web"]);
    assert_eq!(at(&described, "/taskDefinition/containerDefinitions/0/image"), image);
    let deleted = aws_ecs(file, &["deregister-task-definition", "--task-definition", "web:1"]);
    assert_eq!(at(&deleted, "/taskDefinition/status"), "INACTIVE");
    let listed = aws_ecs(file, &["list-task-definitions", "--family-prefix", "web"]);
    let arns = at(&listed, "/taskDefinitionArns");
    assert!(arns.as_array().unwrap().len() == 1 && arns[0].as_str().unwrap().ends_with("/web:2"), "{arns}");
}

fn tasks(file: &DevFile, instance: &str) {
    let run = ["run-task", "--task-definition", "web", "--count", "2", "--enable-execute-command"];
    let launched = aws_ecs(file, &run);
    let first = string_at(&launched, "/tasks/0/taskArn");
    let start = ["start-task", "--task-definition", "web:2", "--container-instances", instance];
    let started = aws_ecs(file, &start);
    let third = string_at(&started, "/tasks/0/taskArn");
    assert_eq!(at(&started, "/tasks/0/containerInstanceArn"), instance);
    aws_ecs(file, &["wait", "tasks-running", "--tasks", &first, &third]);
    let described = aws_ecs(file, &["describe-tasks", "--tasks", &first]);
    assert_eq!(at(&described, "/tasks/0/lastStatus"), "RUNNING");
    execute_command(file, &first);
    let listed = aws_ecs(file, &["list-tasks", "--family", "web"]);
    assert_eq!(at(&listed, "/taskArns").as_array().map(Vec::len), Some(3), "{listed}");
    let paged = aws_ecs(file, &["list-tasks", "--page-size", "1", "--max-items", "2"]);
    assert_eq!(at(&paged, "/taskArns").as_array().map(Vec::len), Some(2), "{paged}");
    for arn in at(&listed, "/taskArns").as_array().unwrap() {
        let stopped = aws_ecs(file, &["stop-task", "--task", arn.as_str().unwrap(), "--reason", "enough"]);
        assert_eq!(at(&stopped, "/task/desiredStatus"), "STOPPED");
    }
    aws_ecs(file, &["wait", "tasks-stopped", "--tasks", &first, &third]);
}

/// Tests `aws ecs execute-command` with the real CLI and AWS's Session Manager plugin.
fn execute_command(file: &DevFile, task: &str) {
    let run = |command: &str, typed: &str| {
        aws_terminal(file, &["--task", task, "--container", "main", "--command", command], typed)
    };
    let output = run(&format!("{} say one 'two words'", image::PROGRAM), "");
    assert!(output.contains("two words") && output.contains("Exiting session"), "{output}");
    // The input appears twice: the terminal echoes it and the program prints it. The last character is EOF.
    let output = run(&format!("{} cat", image::PROGRAM), "ahoy\r\u{4}");
    assert_eq!(output.matches("ahoy").count(), 2, "{output}");
    let output = run("/no/such/program", "");
    assert!(output.contains("/no/such/program"), "{output}");
}

fn services(file: &DevFile) {
    let create =
        ["create-service", "--service-name", "web", "--task-definition", "web", "--desired-count", "2"];
    let created =
        aws_ecs(file, &[&create[..], &["--placement-strategy", "type=spread,field=instanceId"]].concat());
    assert_eq!(at(&created, "/service/status"), "ACTIVE");
    let updated = aws_ecs(file, &["update-service", "--service", "web", "--desired-count", "1"]);
    assert_eq!(at(&updated, "/service/desiredCount"), 1);
    aws_ecs(file, &["wait", "services-stable", "--services", "web"]);
    let described = aws_ecs(file, &["describe-services", "--services", "web"]);
    assert_eq!(at(&described, "/services/0/runningCount"), 1, "{described}");
    let listed = aws_ecs(file, &["list-services"]);
    assert!(string_at(&listed, "/serviceArns/0").ends_with("/web"));
    let deleted = aws_ecs(file, &["delete-service", "--service", "web", "--force"]);
    assert_eq!(at(&deleted, "/service/status"), "DRAINING");
    aws_ecs(file, &["wait", "services-inactive", "--services", "web"]);
}

fn every_master_accepts_writes(file: &DevFile) {
    for master in &file.masters {
        let name = format!("through-{}", master.name);
        let endpoint = format!("http://{}", master.aws.trim_start_matches("http://"));
        let created = aws_raw(file, &endpoint, &["ecs", "create-cluster", "--cluster-name", &name]);
        assert!(created.status.success(), "{}", String::from_utf8_lossy(&created.stderr));
    }
    let rejected = aws_raw(file, &file.aws, &["ecs", "delete-cluster", "--cluster", "nope"]);
    let output = String::from_utf8_lossy(&rejected.stderr);
    assert!(!rejected.status.success() && output.contains("ClusterNotFoundException"), "{output}");
}
