//! `--demo`: deploys a web service of three tasks from a built-in image, behind a load
//! balancer. Nothing is downloaded.

use super::demo_image::{self, PORT};
use super::layout::Layout;
use super::options::RuntimeName;
use super::ready;
use barque_daemon::error::Error;
use barque_proto::control::v1::instance_service_client::InstanceServiceClient;
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::control::v1::task_definition_service_client::TaskDefinitionServiceClient;
use barque_proto::control::v1::{
    CreateServiceRequest, GetServiceRequest, ListInstancesRequest, LoadImageRequest,
    RegisterTaskDefinitionRequest, UpdateServiceRequest,
};
use barque_proto::types::v1::{
    ContainerDefinition, LoadBalancers, LogConfiguration, PortMapping, RoutingChange, TaskDefinitionSpec,
};
use bytes::Bytes;
use std::time::Duration;
use tonic::transport::Channel;

/// Name of the service and of its task definition family.
const SERVICE: &str = "demo";
/// Offset of the load balancer's port from `--ports-from`, which makes it 7080 by default.
const LISTENER_PORT_OFFSET: u16 = 70;
/// Desired task count, one per zone.
const DESIRED_COUNT: u32 = 3;
/// Timeout of the whole deployment. Generous, because the host may still be busy after a build.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The deployed demo service.
#[derive(Debug)]
pub(super) struct Demo {
    pub(super) service: &'static str,
    /// The URL of the load balancer. Simulated containers have none, because they do not serve requests.
    pub(super) url: Option<String>,
}

/// Loads the image, registers the task definition, creates or updates the service and waits until its tasks
/// are running.
pub(super) async fn deploy(layout: &Layout, ports_from: u16) -> Result<Demo, Error> {
    tokio::time::timeout(TIMEOUT, deploy_without_timeout(layout, ports_from)).await.map_err(|_| {
        format!(
            "its tasks were not running after {} s. Run `barque service show {SERVICE}` for the cause. If the \
             host is overloaded, press Ctrl-C and repeat this command when it is less busy",
            TIMEOUT.as_secs()
        )
    })?
}

async fn deploy_without_timeout(layout: &Layout, ports_from: u16) -> Result<Demo, Error> {
    // The deployment's timeout must expire first, because a call's timeout does not say what to do.
    let channel =
        ready::channels(layout, 2 * TIMEOUT)?.into_iter().next().ok_or("no master is configured")?;
    if layout.runtime != RuntimeName::Sim {
        load_image(channel.clone()).await?;
    }
    let log = barque_cli::log_configuration(channel.clone().into(), SERVICE).await;
    let definition = RegisterTaskDefinitionRequest { spec: Some(definition(log)), ..Default::default() };
    TaskDefinitionServiceClient::new(channel.clone())
        .register_task_definition(definition)
        .await
        .map_err(status_error)?;
    let mut request = CreateServiceRequest {
        cluster: "default".into(),
        name: SERVICE.into(),
        task_definition: SERVICE.into(),
        desired_count: DESIRED_COUNT,
        ..CreateServiceRequest::default()
    };
    let url = if layout.runtime == RuntimeName::Sim {
        None
    } else {
        Some(
            barque_cli::publish(channel.clone(), &mut request, (ports_from + LISTENER_PORT_OFFSET, PORT))
                .await?,
        )
    };
    create_or_update(channel.clone(), request).await?;
    wait_until_running(channel).await?;
    Ok(Demo { service: SERVICE, url })
}

fn definition(log: LogConfiguration) -> TaskDefinitionSpec {
    TaskDefinitionSpec {
        family: SERVICE.into(),
        network_mode: "bridge".into(),
        containers: vec![ContainerDefinition {
            name: "web".into(),
            image: demo_image::NAME.into(),
            memory_mib: Some(64),
            cpu_units: 64,
            essential: Some(true),
            log_configuration: Some(log),
            port_mappings: vec![PortMapping {
                container_port: PORT.into(),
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
    let archive = Bytes::from(demo_image::archive()?);
    let mut client = InstanceServiceClient::new(channel);
    let listed =
        client.list_instances(ListInstancesRequest::default()).await.map_err(status_error)?.into_inner();
    for view in listed.instances {
        let instance = view.instance.unwrap_or_default().id;
        let header = LoadImageRequest { cluster: String::new(), instance, chunk: Bytes::new() };
        let contents = LoadImageRequest { chunk: archive.clone(), ..LoadImageRequest::default() };
        client.load_image(tokio_stream::iter([header, contents])).await.map_err(status_error)?;
    }
    Ok(())
}

async fn create_or_update(channel: Channel, create: CreateServiceRequest) -> Result<(), Error> {
    let mut client = ServiceServiceClient::new(channel);
    let request = GetServiceRequest { service: SERVICE.into(), ..GetServiceRequest::default() };
    let exists = match client.get_service(request).await {
        Ok(response) => {
            response.into_inner().service.and_then(|view| view.service).is_some_and(|s| s.status == "ACTIVE")
        }
        Err(_) => false,
    };
    if exists {
        let load_balancers = create.routing.map(|routing| LoadBalancers { items: routing.load_balancers });
        let update = UpdateServiceRequest {
            service: SERVICE.into(),
            task_definition: Some(SERVICE.into()),
            desired_count: Some(DESIRED_COUNT),
            routing: Some(RoutingChange { load_balancers, ..RoutingChange::default() }),
            settings: create.settings,
            ..UpdateServiceRequest::default()
        };
        client.update_service(update).await.map_err(status_error)?;
    } else {
        client.create_service(create).await.map_err(status_error)?;
    }
    Ok(())
}

/// Waits until all tasks of the latest deployment are running.
async fn wait_until_running(channel: Channel) -> Result<(), Error> {
    let mut services = ServiceServiceClient::new(channel);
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
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

fn status_error(status: tonic::Status) -> Error {
    status.message().to_owned().into()
}
