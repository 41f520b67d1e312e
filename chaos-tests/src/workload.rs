//! Test workloads: task definitions for the test image, services, and helpers that wait for them.

use crate::api::Api;
use crate::wait::{self, TIMEOUT};
use crate::{Installation, Runtime, command_line, image};
use anyhow::{Context, anyhow};
use barque_proto::control::v1::resource_service_client::ResourceServiceClient;
use barque_proto::control::v1::{
    CreateServiceRequest, InvokeRequest, RegisterTaskDefinitionRequest, StartTaskRequest, TaskView,
    UpdateServiceRequest,
};
use barque_proto::types::v1::{ContainerDefinition, PlacementStrategy, PortMapping, TaskDefinitionSpec};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// Container port of the web server.
pub const PORT: u32 = 80;

/// Loads the test image on all instances.
pub fn load_image(installation: &Installation) {
    if installation.runtime() != Runtime::Sim {
        let archive = image::archive(installation.scratch_dir());
        let loaded = command_line::text(installation, &["image", "load", &archive.display().to_string()]);
        assert!(loaded.contains(&installation.image()), "{loaded}");
    }
}

/// Returns a task definition with one container, `main`, and one dynamic port.
#[must_use]
pub fn definition(image: &str, family: &str, command: &[&str]) -> TaskDefinitionSpec {
    TaskDefinitionSpec {
        family: family.into(),
        network_mode: "bridge".into(),
        containers: vec![ContainerDefinition {
            name: "main".into(),
            image: image.into(),
            memory_mib: Some(32),
            cpu_units: 16,
            essential: Some(true),
            command: command.iter().map(|arg| (*arg).to_owned()).collect(),
            port_mappings: vec![PortMapping {
                container_port: PORT,
                host_port: 0,
                protocol: "tcp".into(),
                ..PortMapping::default()
            }],
            stop_timeout_s: Some(5),
            ..ContainerDefinition::default()
        }],
        ..TaskDefinitionSpec::default()
    }
}

/// Runs an AWS operation such as `ssm:PutParameter` and returns its output.
///
/// # Panics
///
/// Panics if the operation fails.
pub async fn invoke(api: &Api, action: &str, input: Value) -> Value {
    let request = InvokeRequest { action: action.into(), input_json: input.to_string() };
    let response = ResourceServiceClient::new(api.channel()).invoke(request).await;
    let response = response.unwrap_or_else(|status| panic!("{action}: {status}"));
    serde_json::from_str(&response.get_ref().output_json).expect("the output should be JSON")
}

/// Creates a role that tasks may assume, and that allows `actions` on every resource.
pub async fn create_role(api: &Api, name: &str, actions: &[&str]) {
    let policy = |statement: Value| json!({"Version": "2012-10-17", "Statement": [statement]}).to_string();
    let principal = json!({"Service": "ecs-tasks.amazonaws.com"});
    let trust = policy(json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": principal}));
    invoke(api, "iam:CreateRole", json!({"RoleName": name, "AssumeRolePolicyDocument": trust})).await;
    if !actions.is_empty() {
        let document = policy(json!({"Effect": "Allow", "Action": actions, "Resource": "*"}));
        let input = json!({"RoleName": name, "PolicyName": name, "PolicyDocument": document});
        invoke(api, "iam:PutRolePolicy", input).await;
    }
}

/// Registers the web server as `family`.
///
/// # Panics
///
/// Panics if the request is rejected.
pub async fn register_web(installation: &Installation, family: &str, version: &str) {
    let api = Api::first(installation);
    let spec = Some(definition(&installation.image(), family, &["serve", &PORT.to_string(), version]));
    api.task_definitions()
        .register_task_definition(RegisterTaskDefinitionRequest { spec, ..Default::default() })
        .await
        .expect("the task definition should be accepted");
}

/// Creates a service whose tasks are spread across zones.
///
/// # Panics
///
/// Panics if the request is rejected.
pub async fn create_service(api: &Api, name: &str, family: &str, count: u32) {
    let spread =
        PlacementStrategy { r#type: "spread".into(), field: "attribute:ecs.availability-zone".into() };
    let request = CreateServiceRequest {
        name: name.into(),
        task_definition: family.into(),
        desired_count: count,
        placement_strategy: vec![spread],
        ..CreateServiceRequest::default()
    };
    api.services().create_service(request).await.expect("the service should be created");
}

/// Sets the desired count of a service.
///
/// # Panics
///
/// Panics if the request is rejected.
pub async fn scale(api: &Api, name: &str, count: u32) {
    let request = UpdateServiceRequest {
        service: name.into(),
        desired_count: Some(count),
        ..UpdateServiceRequest::default()
    };
    api.services().update_service(request).await.expect("the service should be updated");
}

/// Starts a task on the given instance and returns its ID.
///
/// # Errors
///
/// Returns the RPC error or the placement failures.
pub async fn start_on(api: &Api, family: &str, instance: &str) -> anyhow::Result<String> {
    let request = StartTaskRequest {
        task_definition: family.into(),
        instances: vec![instance.into()],
        ..StartTaskRequest::default()
    };
    let response = api.tasks().start_task(request).await?.into_inner();
    response.tasks.first().map(id).with_context(|| format!("{:?}", response.failures))
}

/// Waits until a service has one deployment and exactly `count` tasks, all RUNNING, and returns them. Tasks
/// on disconnected instances are ignored, because their state is unknown and they are replaced.
pub async fn steady(api: &Api, name: &str, count: u32) -> Vec<TaskView> {
    steady_within(api, name, count, TIMEOUT).await
}

/// Like [`steady`], with a custom timeout.
pub async fn steady_within(api: &Api, name: &str, count: u32, timeout: Duration) -> Vec<TaskView> {
    wait::until(&format!("the service {name} runs {count} tasks"), timeout, async || {
        let view = api.service(name).await?;
        let service = view.service.unwrap_or_default();
        let last_event = service.events.first().map(|event| event.message.clone()).unwrap_or_default();
        let mut tasks = api.tasks_of(name, "RUNNING").await?;
        tasks.retain(|task| task.connected);
        let running = tasks.iter().filter(|task| last_status(task) == "RUNNING").count();
        if service.deployments.len() == 1 && tasks.len() == running && running == count as usize {
            return Ok(tasks);
        }
        let tasks: Vec<String> =
            tasks.iter().map(|task| format!("{} {}", id(task), last_status(task))).collect();
        Err(anyhow!("{} deployments, {last_event:?}, {tasks:?}", service.deployments.len()))
    })
    .await
}

/// Waits until a task has `status` and returns it.
pub async fn wait_for_status(api: &Api, id: &str, status: &str) -> TaskView {
    wait::until(&format!("task {id} is {status}"), TIMEOUT, async || {
        let view = api.task(id).await?;
        if last_status(&view) == status { Ok(view) } else { Err(anyhow!("{:?}", view.task)) }
    })
    .await
}

/// Returns the ID of a task.
#[must_use]
pub fn id(view: &TaskView) -> String {
    view.task.as_ref().map(|task| task.id.clone()).unwrap_or_default()
}

/// Returns the last known status of a task.
#[must_use]
pub fn last_status(view: &TaskView) -> &str {
    view.task.as_ref().map(|task| task.last_status.as_str()).unwrap_or_default()
}

/// Returns the host port of a task's web server.
#[must_use]
pub fn host_port(view: &TaskView) -> Option<u16> {
    let container = view.task.as_ref()?.containers.first()?;
    u16::try_from(container.network_bindings.first()?.host_port).ok()
}

/// Resolves `name` from inside a task and returns the output lines: addresses or an error message.
#[must_use]
pub fn lookup(installation: &Installation, task: &str, name: &str) -> Vec<String> {
    let output = command_line::run(installation, &["exec", task, "--", image::PROGRAM, "lookup", name]);
    String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect()
}

/// Fetches a task's web page through its host port.
///
/// # Errors
///
/// Returns the network error, or the response if its status is not 200.
pub fn page(port: u16) -> anyhow::Result<String> {
    let get = || -> std::io::Result<String> {
        let mut stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_read_timeout(Some(Duration::from_secs(5)))?;
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        Ok(response)
    };
    let response = get()?;
    match response.split_once("\r\n\r\n") {
        Some((head, page)) if head.contains("200 OK") => Ok(page.to_owned()),
        _ => Err(anyhow!("unexpected response: {response:?}")),
    }
}
