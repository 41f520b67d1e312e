//! Helpers for the public gRPC API, shared by several suites.

use anyhow::anyhow;
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::control::v1::task_definition_service_client::TaskDefinitionServiceClient;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{
    CreateServiceRequest, GetServiceRequest, GetStatusRequest, GetStatusResponse, ListTasksRequest,
    RegisterTaskDefinitionRequest, ServiceView, TaskView, UpdateServiceRequest,
};
use barque_proto::types::v1::{ContainerDefinition, TaskDefinitionSpec};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};

/// Page size for listing tasks.
const PAGE_SIZE: u32 = 1000;
/// Decoding limit. A full page of tasks takes several megabytes.
const MESSAGE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A connection to a master.
#[derive(Debug, Clone)]
pub(crate) struct Control {
    pub(crate) channel: Channel,
}

impl Control {
    /// Connects to the first reachable address.
    pub(crate) async fn connect(addresses: &[String]) -> anyhow::Result<Self> {
        let mut last_error = "no master addresses were given".to_owned();
        for address in addresses {
            let endpoint = Endpoint::from_shared(address.clone())?;
            match endpoint.tcp_nodelay(true).connect().await {
                Ok(channel) => return Ok(Self { channel }),
                Err(error) => last_error = format!("{address}: {error}"),
            }
        }
        Err(anyhow!(last_error))
    }

    pub(crate) async fn status(&self) -> Result<GetStatusResponse, Status> {
        let response =
            MasterServiceClient::new(self.channel.clone()).get_status(GetStatusRequest::default()).await;
        response.map(tonic::Response::into_inner)
    }

    /// Registers a task definition with one container.
    pub(crate) async fn register(
        &self,
        family: &str,
        network_mode: &str,
        container: ContainerDefinition,
    ) -> anyhow::Result<()> {
        let spec = TaskDefinitionSpec {
            family: family.to_owned(),
            network_mode: network_mode.to_owned(),
            containers: vec![container],
            ..TaskDefinitionSpec::default()
        };
        let register = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
        let mut definitions = TaskDefinitionServiceClient::new(self.channel.clone());
        definitions.register_task_definition(register).await.map(drop).map_err(status_message)
    }

    pub(crate) async fn create_service(&self, request: CreateServiceRequest) -> anyhow::Result<()> {
        ServiceServiceClient::new(self.channel.clone())
            .create_service(request)
            .await
            .map(drop)
            .map_err(status_message)
    }

    /// Forces a new deployment of a service.
    pub(crate) async fn redeploy(&self, service: &str) -> anyhow::Result<()> {
        let update = UpdateServiceRequest {
            service: service.to_owned(),
            force_new_deployment: true,
            ..UpdateServiceRequest::default()
        };
        ServiceServiceClient::new(self.channel.clone())
            .update_service(update)
            .await
            .map(drop)
            .map_err(status_message)
    }

    pub(crate) async fn service(&self, name: &str) -> Result<ServiceView, Status> {
        let request = GetServiceRequest { service: name.to_owned(), ..GetServiceRequest::default() };
        let response =
            ServiceServiceClient::new(self.channel.clone()).get_service(request).await?.into_inner();
        response.service.ok_or_else(|| Status::not_found(name))
    }

    /// Lists all tasks of a service with the `desired` status, from this master's local state.
    pub(crate) async fn tasks(&self, service: &str, desired: &str) -> Result<Vec<TaskView>, Status> {
        let client = TaskServiceClient::new(self.channel.clone());
        let mut client = client.max_decoding_message_size(MESSAGE_BYTES_MAX);
        let mut tasks = Vec::new();
        let mut page_token = String::new();
        loop {
            let request = ListTasksRequest {
                service: service.to_owned(),
                desired_status: desired.to_owned(),
                page_size: PAGE_SIZE,
                page_token,
                stale: true,
                ..ListTasksRequest::default()
            };
            let page = client.list_tasks(request).await?.into_inner();
            tasks.extend(page.tasks);
            page_token = page.next_page_token;
            if page_token.is_empty() {
                return Ok(tasks);
            }
        }
    }
}

/// Returns a container definition with minimal resources.
pub(crate) fn small_container(image: &str) -> ContainerDefinition {
    ContainerDefinition {
        name: "main".to_owned(),
        image: image.to_owned(),
        memory_mib: Some(8),
        essential: Some(true),
        ..ContainerDefinition::default()
    }
}

/// Polls `condition` every `interval` until it holds, and returns the elapsed time. `Unavailable` errors, as
/// during an election, count as not holding.
pub(crate) async fn until(
    description: &str,
    (time_limit, interval): (Duration, Duration),
    mut condition: impl AsyncFnMut() -> Result<bool, Status>,
) -> anyhow::Result<Duration> {
    let started = Instant::now();
    let polling = async {
        loop {
            match condition().await {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(status) if status.code() == Code::Unavailable => {}
                Err(status) => return Err(status),
            }
            sleep(interval).await;
        }
    };
    let result = timeout(time_limit, polling)
        .await
        .map_err(|_| anyhow!("timed out after {time_limit:?} waiting until: {description}"))?;
    result.map(|()| started.elapsed()).map_err(status_message)
}

#[expect(clippy::needless_pass_by_value, reason = "passed to map_err")]
pub(crate) fn status_message(status: Status) -> anyhow::Error {
    anyhow!("{}", status.message())
}

/// Timeout for startup and shutdown.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
