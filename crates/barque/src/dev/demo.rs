//! `--demo`: deploys a web service of three tasks from an image built from this binary. Nothing is
//! downloaded.

use super::layout::Layout;
use super::options::RuntimeName;
use super::{demo_image, ready};
use crate::error::Error;
use barque_proto::control::v1::instances_client::InstancesClient;
use barque_proto::control::v1::services_client::ServicesClient;
use barque_proto::control::v1::task_definitions_client::TaskDefinitionsClient;
use barque_proto::control::v1::tasks_client::TasksClient;
use barque_proto::control::v1::{
    CreateServiceRequest, GetServiceRequest, ListInstancesRequest, ListTasksRequest, LoadImageRequest,
    RegisterTaskDefinitionRequest, UpdateServiceRequest,
};
use barque_proto::types::v1::{ContainerDefinition, PortMapping, TaskDefinitionSpec};
use bytes::Bytes;
use std::time::Duration;
use tonic::transport::Channel;

/// Name of the service and of its task definition family.
const SERVICE: &str = "demo";
/// Container port of the web server.
const PORT: u32 = 8080;
/// Desired task count, one per zone.
const DESIRED_COUNT: u32 = 3;
/// Chunk size for uploading the image.
const CHUNK_BYTES: usize = 256 * 1024;
/// Timeout for uploading the image to one agent, and for the tasks to start. Generous, because the host may
/// still be busy after a build.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The deployed demo service.
#[derive(Debug)]
pub(super) struct Demo {
    pub(super) service: &'static str,
    pub(super) addresses: Vec<String>,
    pub(super) is_simulated: bool,
}

/// Loads the image, registers the task definition, creates or updates the service and waits until its tasks
/// are running.
pub(super) async fn deploy(layout: &Layout) -> Result<Demo, Error> {
    let channel = ready::channels(layout, TIMEOUT)?.into_iter().next().ok_or("no master is configured")?;
    if layout.runtime != RuntimeName::Sim {
        load_image(channel.clone()).await?;
    }
    let definition = RegisterTaskDefinitionRequest { spec: Some(definition()) };
    TaskDefinitionsClient::new(channel.clone())
        .register_task_definition(definition)
        .await
        .map_err(status_error)?;
    create_or_update(channel.clone()).await?;
    let addresses = tokio::time::timeout(TIMEOUT, wait_until_running(channel))
        .await
        .map_err(|_| "the demo tasks did not start: run `barque service show demo` for details")??;
    Ok(Demo { service: SERVICE, addresses, is_simulated: layout.runtime == RuntimeName::Sim })
}

fn definition() -> TaskDefinitionSpec {
    TaskDefinitionSpec {
        family: SERVICE.into(),
        network_mode: "bridge".into(),
        containers: vec![ContainerDefinition {
            name: "web".into(),
            image: demo_image::NAME.into(),
            memory_mib: Some(64),
            cpu_units: 64,
            essential: true,
            port_mappings: vec![PortMapping {
                container_port: PORT,
                host_port: 0,
                protocol: "tcp".into(),
                ..PortMapping::default()
            }],
            ..ContainerDefinition::default()
        }],
        ..TaskDefinitionSpec::default()
    }
}

async fn load_image(channel: Channel) -> Result<(), Error> {
    let archive = tokio::task::spawn_blocking(|| demo_image::archive(PORT)).await??;
    let archive = Bytes::from(archive);
    let mut client = InstancesClient::new(channel);
    let listed =
        client.list_instances(ListInstancesRequest::default()).await.map_err(status_error)?.into_inner();
    for view in listed.instances {
        let instance = view.instance.unwrap_or_default().id;
        let header = LoadImageRequest { cluster: String::new(), instance, chunk: Bytes::new() };
        let chunks: Vec<LoadImageRequest> = (0..archive.len())
            .step_by(CHUNK_BYTES)
            .map(|offset| archive.slice(offset..(offset + CHUNK_BYTES).min(archive.len())))
            .map(|chunk| LoadImageRequest { chunk, ..LoadImageRequest::default() })
            .collect();
        client
            .load_image(tokio_stream::iter(std::iter::once(header).chain(chunks)))
            .await
            .map_err(status_error)?;
    }
    Ok(())
}

async fn create_or_update(channel: Channel) -> Result<(), Error> {
    let mut client = ServicesClient::new(channel);
    let request = GetServiceRequest { service: SERVICE.into(), ..GetServiceRequest::default() };
    let exists = match client.get_service(request).await {
        Ok(response) => {
            response.into_inner().service.and_then(|view| view.service).is_some_and(|s| s.status == "ACTIVE")
        }
        Err(_) => false,
    };
    if exists {
        let update = UpdateServiceRequest {
            service: SERVICE.into(),
            task_definition: Some(SERVICE.into()),
            desired_count: Some(DESIRED_COUNT),
            ..UpdateServiceRequest::default()
        };
        client.update_service(update).await.map_err(status_error)?;
    } else {
        let create = CreateServiceRequest {
            name: SERVICE.into(),
            task_definition: SERVICE.into(),
            desired_count: DESIRED_COUNT,
            ..CreateServiceRequest::default()
        };
        client.create_service(create).await.map_err(status_error)?;
    }
    Ok(())
}

/// Waits until all tasks of the latest deployment are running and returns their URLs.
async fn wait_until_running(channel: Channel) -> Result<Vec<String>, Error> {
    let mut services = ServicesClient::new(channel.clone());
    let mut tasks = TasksClient::new(channel);
    loop {
        let request = GetServiceRequest { service: SERVICE.into(), ..GetServiceRequest::default() };
        let view = services
            .get_service(request)
            .await
            .map_err(status_error)?
            .into_inner()
            .service
            .unwrap_or_default();
        let settled =
            view.running_count == DESIRED_COUNT && view.service.is_some_and(|s| s.deployments.len() == 1);
        if settled {
            let request = ListTasksRequest { service: SERVICE.into(), ..ListTasksRequest::default() };
            let listed = tasks.list_tasks(request).await.map_err(status_error)?.into_inner();
            let bindings =
                listed.tasks.into_iter().filter_map(|view| view.task).flat_map(|task| task.containers);
            let ports =
                bindings.flat_map(|container| container.network_bindings).map(|binding| binding.host_port);
            return Ok(ports.map(|port| format!("http://127.0.0.1:{port}/")).collect());
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

fn status_error(status: tonic::Status) -> Error {
    status.message().to_owned().into()
}
