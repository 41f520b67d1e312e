//! What tests run: task definitions of the test image, services, and waiting for them.

use crate::api::Api;
use crate::wait::{self, PATIENCE};
use crate::{Installation, Runtime, command_line, image};
use anyhow::{Context, anyhow};
use barque_proto::control::v1::{
    CreateServiceRequest, RegisterTaskDefinitionRequest, StartTaskRequest, TaskView, UpdateServiceRequest,
};
use barque_proto::types::v1::{ContainerDefinition, PlacementStrategy, PortMapping, TaskDefinitionSpec};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// Port of the web server inside its container.
pub const PORT: u32 = 80;

/// Puts the test image onto all instances.
pub fn load_image(installation: &Installation) {
    if installation.runtime() != Runtime::Sim {
        let archive = image::archive(installation.scratch_dir());
        let loaded = command_line::text(installation, &["image", "load", &archive.display().to_string()]);
        assert!(loaded.contains(&installation.image()), "{loaded}");
    }
}

/// A task definition of the test image with one container `main` and one dynamic port.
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
            essential: true,
            command: command.iter().map(|word| (*word).to_owned()).collect(),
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

/// Registers the web server as `family`.
///
/// # Panics
/// If it is refused.
pub async fn register_web(installation: &Installation, family: &str, version: &str) {
    let api = Api::first(installation);
    let spec = Some(definition(&installation.image(), family, &["serve", &PORT.to_string(), version]));
    api.task_definitions()
        .register_task_definition(RegisterTaskDefinitionRequest { spec })
        .await
        .expect("it is valid");
}

/// Creates a service of web servers, spread over zones.
///
/// # Panics
/// If it is refused.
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
    api.services().create_service(request).await.expect("it is valid");
}

/// Changes how many tasks a service should have.
///
/// # Panics
/// If it is refused.
pub async fn scale(api: &Api, name: &str, count: u32) {
    let request = UpdateServiceRequest {
        service: name.into(),
        desired_count: Some(count),
        ..UpdateServiceRequest::default()
    };
    api.services().update_service(request).await.expect("it is valid");
}

/// Starts a task on one machine; gives its id.
///
/// # Errors
/// Why there is none.
pub async fn start_on(api: &Api, family: &str, machine: &str) -> anyhow::Result<String> {
    let request = StartTaskRequest {
        task_definition: family.into(),
        instances: vec![machine.into()],
        ..StartTaskRequest::default()
    };
    let answer = api.tasks().start_task(request).await?.into_inner();
    answer.tasks.first().map(id).with_context(|| format!("{:?}", answer.failures))
}

/// Waits until a service has exactly so many tasks, all RUNNING, of one deployment; gives them. Tasks of a machine that is
/// silent do not count: nobody knows how they are, and others stand in for them.
pub async fn steady(api: &Api, name: &str, count: u32) -> Vec<TaskView> {
    steady_within(api, name, count, PATIENCE).await
}

/// The same with another patience.
pub async fn steady_within(api: &Api, name: &str, count: u32, patience: Duration) -> Vec<TaskView> {
    wait::until(&format!("the service {name} runs {count} tasks"), patience, async || {
        let view = api.service(name).await?;
        let service = view.service.unwrap_or_default();
        let words = service.events.first().map(|event| event.message.clone()).unwrap_or_default();
        let mut tasks = api.tasks_of(name, "RUNNING").await?;
        tasks.retain(|task| task.connected);
        let running = tasks.iter().filter(|task| last_status(task) == "RUNNING").count();
        if service.deployments.len() == 1 && tasks.len() == running && running == count as usize {
            return Ok(tasks);
        }
        let tasks: Vec<String> =
            tasks.iter().map(|task| format!("{} {}", id(task), last_status(task))).collect();
        Err(anyhow!("{} deployments, {words:?}, {tasks:?}", service.deployments.len()))
    })
    .await
}

/// Waits until a task has this status; gives it.
pub async fn task_is(api: &Api, id: &str, status: &str) -> TaskView {
    wait::until(&format!("task {id} is {status}"), PATIENCE, async || {
        let view = api.task(id).await?;
        if last_status(&view) == status { Ok(view) } else { Err(anyhow!("{:?}", view.task)) }
    })
    .await
}

/// Id of a task.
#[must_use]
pub fn id(view: &TaskView) -> String {
    view.task.as_ref().map(|task| task.id.clone()).unwrap_or_default()
}

/// Where a task is.
#[must_use]
pub fn last_status(view: &TaskView) -> &str {
    view.task.as_ref().map(|task| task.last_status.as_str()).unwrap_or_default()
}

/// The host port of a task's web server.
#[must_use]
pub fn host_port(view: &TaskView) -> Option<u16> {
    let container = view.task.as_ref()?.containers.first()?;
    u16::try_from(container.network_bindings.first()?.host_port).ok()
}

/// What a task finds for a name: addresses, or words.
#[must_use]
pub fn lookup(installation: &Installation, task: &str, name: &str) -> Vec<String> {
    let asked = command_line::run(installation, &["exec", task, "--", image::PROGRAM, "lookup", name]);
    String::from_utf8_lossy(&asked.stdout).lines().map(str::to_owned).collect()
}

/// Gets the page of a task through its host port.
///
/// # Errors
/// What the network says.
pub fn page(port: u16) -> anyhow::Result<String> {
    let get = || -> std::io::Result<String> {
        let mut stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_read_timeout(Some(Duration::from_secs(5)))?;
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        Ok(answer)
    };
    let answer = get()?;
    match answer.split_once("\r\n\r\n") {
        Some((head, page)) if head.contains("200 OK") => Ok(page.to_owned()),
        _ => Err(anyhow!("no page: {answer:?}")),
    }
}
