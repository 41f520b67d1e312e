//! Tests the environment that code written for ECS expects inside a task: metadata, credentials and service
//! discovery.

use barque_proto::control::v1::{RegisterTaskDefinitionRequest, RunTaskRequest};
use barque_proto::types::v1::{MountPoint, TaskDefinitionSpec, Volume, volume};
use chaos_tests::api::Api;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, command_line, image, processes, python, workload};
use serde_json::{Value, json};
use std::net::Ipv4Addr;

const METADATA: &str = "ECS_CONTAINER_METADATA_URI_V4";
const CREDENTIALS: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
const ROLE: &str = "arn:aws:iam::000000000000:role/web";

/// Runs one task of the test image and returns its ID.
async fn run(installation: &Installation, api: &Api, family: &str, role: &str) -> String {
    let mut spec = workload::definition(&installation.image(), family, &["serve", "80"]);
    role.clone_into(&mut spec.task_role_arn);
    run_spec(api, spec).await
}

async fn run_spec(api: &Api, spec: TaskDefinitionSpec) -> String {
    let family = spec.family.clone();
    let register = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
    api.task_definitions().register_task_definition(register).await.unwrap();
    let request = RunTaskRequest { task_definition: family, count: 1, ..RunTaskRequest::default() };
    let launched = api.tasks().run_task(request).await.unwrap().into_inner();
    let id = workload::id(&launched.tasks[0]);
    workload::wait_for_status(api, &id, "RUNNING").await;
    id
}

/// Fetches each address from inside a task and returns one line per response.
fn fetch(installation: &Installation, task: &str, addresses: &[&str]) -> Vec<String> {
    let arguments = [&["exec", task, "--", image::PROGRAM, "ask"], addresses].concat();
    let output = command_line::text(installation, &arguments);
    output.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect()
}

fn document(line: &str) -> Value {
    serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"))
}

async fn assert_task_environment(runtime: Runtime) {
    require(&[Need::AwsClients]);

    let options = Options { mounts_python: true, ..Options::new(runtime) };
    let installation = Installation::start(options).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    workload::create_role(&api, "web", &["ecs:ListTasks"]).await;
    let task = run(&installation, &api, "web", ROLE).await;

    let task_path = format!("{METADATA}/task");
    let stats_path = format!("{METADATA}/stats");
    let unknown_url = "http://169.254.170.2/v4/0123";
    let responses =
        fetch(&installation, &task, &[METADATA, &task_path, &stats_path, CREDENTIALS, unknown_url]);
    let [container, task_metadata, stats, credentials, rejected] = responses.as_slice() else {
        panic!("{responses:?}")
    };

    let container = document(container);
    assert_eq!((&container["Name"], &container["KnownStatus"]), (&json!("main"), &json!("RUNNING")));
    assert_eq!(container["Ports"][0]["ContainerPort"], 80, "{container}");
    assert!(container["Networks"][0]["IPv4Addresses"][0].is_string(), "{container}");
    let task_metadata = document(task_metadata);
    assert!(task_metadata["TaskARN"].as_str().unwrap().ends_with(&task), "{task_metadata}");
    assert_eq!((&task_metadata["Family"], &task_metadata["Revision"]), (&json!("web"), &json!("1")));
    let stats = document(stats);
    assert!(stats["memory_stats"]["usage"].as_u64().unwrap() > 0, "{stats}");
    assert!(stats["networks"]["eth0"]["rx_packets"].is_u64(), "{stats}");
    let credentials = document(credentials);
    assert_eq!(credentials["RoleArn"], ROLE);
    assert!(credentials["AccessKeyId"].as_str().unwrap().starts_with("ASIA"), "{credentials}");
    assert!(rejected.contains("unable to get docker ID"), "{rejected}");

    // A task without a role has no credentials URI.
    let plain = run(&installation, &api, "plain", "").await;
    let args = [&["exec", &plain, "--", image::PROGRAM, "ask"][..], &[CREDENTIALS]].concat();
    let rejected = command_line::run(&installation, &args);
    assert!(String::from_utf8_lossy(&rejected.stdout).contains("no address"), "{rejected:?}");
    check_task_isolation(&installation, &plain, &task);

    check_service_discovery(&installation, &api, &task).await;
    check_boto3_defaults(&installation, &api).await;

    // Agents report usage every ten seconds.
    wait::until("the masters report the task's resource usage", TIMEOUT, async || {
        let top = command_line::json(&installation, &["top"]);
        let tasks = top["tasks"].as_array().cloned().unwrap_or_default();
        let usage = tasks.into_iter().find(|usage| usage["task"] == task.as_str());
        match usage.as_ref().and_then(|usage| usage["memory_bytes"].as_u64()) {
            Some(1..) => Ok(()),
            _ => Err(format!("{usage:?}")),
        }
    })
    .await;

    // A restarted agent reopens the metadata listeners of running containers.
    let instance = api.task(&task).await.unwrap().instance_name;
    let killed = installation.agent(&instance);
    processes::kill_now(killed.pid);
    wait::until("the metadata endpoint responds again", TIMEOUT, async || {
        let args = [&["exec", &task, "--", image::PROGRAM, "ask"][..], &[METADATA]].concat();
        let result = command_line::run(&installation, &args);
        let output = String::from_utf8_lossy(&result.stdout).into_owned();
        if output.contains("\"main\"") { Ok(()) } else { Err(format!("{output}{:?}", result.stderr)) }
    })
    .await;
}

/// Checks that a task cannot read another task's metadata or credentials, even with that task's paths.
fn check_task_isolation(installation: &Installation, task: &str, other: &str) {
    for (name, error) in [(METADATA, "unable to get docker ID"), (CREDENTIALS, "Credentials not found")] {
        let variable = [&["exec", other, "--", image::PROGRAM, "variable"][..], &[name]].concat();
        let uri = command_line::text(installation, &variable);
        let path = uri.trim().trim_start_matches("http://169.254.170.2");
        let rejected = fetch(installation, task, &[&format!("http://169.254.170.2{path}")]);
        assert!(rejected.concat().contains(error), "{name}: {rejected:?}");
    }
}

/// Checks that boto3 finds credentials, region and endpoint without configuration, in a container that itself
/// listens on port 80.
async fn check_boto3_defaults(installation: &Installation, api: &Api) {
    let (program, directories) = python::for_containers();
    let mut spec = workload::definition(&installation.image(), "python", &["serve", "80"]);
    ROLE.clone_into(&mut spec.task_role_arn);
    let main = &mut spec.containers[0];
    main.memory_mib = Some(512);
    for (number, (path, container_path)) in directories.into_iter().enumerate() {
        let name = format!("python-{number}");
        main.mount_points.push(MountPoint {
            source_volume: name.clone(),
            container_path,
            read_only: Some(true),
        });
        spec.volumes.push(Volume { name, source: Some(volume::Source::HostPath(path)) });
    }
    let task = run_spec(api, spec).await;
    let script = "import boto3; print(boto3.client('ecs').list_tasks(family='python')['taskArns'])";
    let output = command_line::text(installation, &["exec", &task, "--", &program, "-c", script]);
    assert!(output.contains(&task), "{output}");
}

/// Checks that a task can resolve a service's name and reach its task through the host port.
async fn check_service_discovery(installation: &Installation, api: &Api, task: &str) {
    workload::create_service(api, "site", "web", 1).await;
    let tasks = workload::steady(api, "site", 1).await;
    let binding = tasks[0].task.as_ref().unwrap().containers[0].network_bindings[0].clone();
    wait::until("the service name resolves", TIMEOUT, async || {
        let found = workload::lookup(installation, task, "site.default.barque.internal");
        if found.len() == 1 && found[0].parse::<Ipv4Addr>().is_ok() {
            Ok(())
        } else {
            Err(format!("{found:?}"))
        }
    })
    .await;
    // The Docker daemon may be configured to publish ports only on loopback.
    if binding.bind_ip == "0.0.0.0" {
        let address = &workload::lookup(installation, task, "site.default.barque.internal")[0];
        let page = fetch(installation, task, &[&format!("http://{address}:{}/", binding.host_port)]);
        assert!(page.concat().contains("hello from"), "{page:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root and the AWS clients"]
async fn task_gets_metadata_and_credentials() {
    require(&[Need::Root]);

    assert_task_environment(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn docker_task_gets_metadata_and_credentials() {
    require(&[Need::Docker, Need::Root]);

    assert_task_environment(Runtime::Docker).await;
}
