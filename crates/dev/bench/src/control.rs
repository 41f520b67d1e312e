//! What several suites ask of masters over the public gRPC API.

use anyhow::anyhow;
use barque_proto::control::v1::masters_client::MastersClient;
use barque_proto::control::v1::services_client::ServicesClient;
use barque_proto::control::v1::task_definitions_client::TaskDefinitionsClient;
use barque_proto::control::v1::tasks_client::TasksClient;
use barque_proto::control::v1::{
    CreateServiceRequest, GetServiceRequest, GetStatusRequest, GetStatusResponse, ListTasksRequest,
    RegisterTaskDefinitionRequest, ServiceView, TaskView, UpdateServiceRequest,
};
use barque_proto::types::v1::{ContainerDefinition, TaskDefinitionSpec};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};

/// Tasks of a page at the most.
const PAGE: u32 = 1000;
/// A page of tasks with all that is known of them takes some megabytes.
const MESSAGE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A connection to a master.
#[derive(Debug, Clone)]
pub(crate) struct Control {
    pub(crate) channel: Channel,
}

impl Control {
    /// To the first of these that answers.
    pub(crate) async fn connect(addresses: &[String]) -> anyhow::Result<Self> {
        let mut why = "there is no master".to_owned();
        for address in addresses {
            let endpoint = Endpoint::from_shared(address.clone())?;
            match endpoint.tcp_nodelay(true).connect().await {
                Ok(channel) => return Ok(Self { channel }),
                Err(error) => why = format!("{address}: {error}"),
            }
        }
        Err(anyhow!(why))
    }

    pub(crate) async fn status(&self) -> Result<GetStatusResponse, Status> {
        let asked = MastersClient::new(self.channel.clone()).get_status(GetStatusRequest::default()).await;
        asked.map(tonic::Response::into_inner)
    }

    /// Registers a definition with one container.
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
        let register = RegisterTaskDefinitionRequest { spec: Some(spec) };
        let mut definitions = TaskDefinitionsClient::new(self.channel.clone());
        definitions.register_task_definition(register).await.map(drop).map_err(said)
    }

    pub(crate) async fn create_service(&self, request: CreateServiceRequest) -> anyhow::Result<()> {
        ServicesClient::new(self.channel.clone()).create_service(request).await.map(drop).map_err(said)
    }

    /// Begins to replace all tasks of a service.
    pub(crate) async fn redeploy(&self, service: &str) -> anyhow::Result<()> {
        let update = UpdateServiceRequest {
            service: service.to_owned(),
            force_new_deployment: true,
            ..UpdateServiceRequest::default()
        };
        ServicesClient::new(self.channel.clone()).update_service(update).await.map(drop).map_err(said)
    }

    pub(crate) async fn service(&self, name: &str) -> Result<ServiceView, Status> {
        let wanted = GetServiceRequest { service: name.to_owned(), ..GetServiceRequest::default() };
        let said = ServicesClient::new(self.channel.clone()).get_service(wanted).await?.into_inner();
        said.service.ok_or_else(|| Status::not_found(name))
    }

    /// All tasks of a service that should run, as this master has them; or those that should not.
    pub(crate) async fn tasks(&self, service: &str, desired: &str) -> Result<Vec<TaskView>, Status> {
        let client = TasksClient::new(self.channel.clone());
        let mut client = client.max_decoding_message_size(MESSAGE_BYTES_MAX);
        let (mut tasks, mut page_token) = (Vec::new(), String::new());
        loop {
            let wanted = ListTasksRequest {
                service: service.to_owned(),
                desired_status: desired.to_owned(),
                page_size: PAGE,
                page_token,
                stale: true,
                ..ListTasksRequest::default()
            };
            let page = client.list_tasks(wanted).await?.into_inner();
            tasks.extend(page.tasks);
            page_token = page.next_page_token;
            if page_token.is_empty() {
                return Ok(tasks);
            }
        }
    }
}

/// A container that takes next to nothing.
pub(crate) fn small(image: &str) -> ContainerDefinition {
    ContainerDefinition {
        name: "main".to_owned(),
        image: image.to_owned(),
        memory_mib: Some(8),
        essential: true,
        ..ContainerDefinition::default()
    }
}

/// Looks each `interval` until something holds, and says how long that took. Whoever is asked has other things to do; and while there is
/// no leader, nothing is known to hold.
pub(crate) async fn until(
    what: &str,
    (patience, interval): (Duration, Duration),
    mut holds: impl AsyncFnMut() -> Result<bool, Status>,
) -> anyhow::Result<Duration> {
    let begun = Instant::now();
    let looks = async {
        loop {
            match holds().await {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(status) if status.code() == Code::Unavailable => {}
                Err(status) => return Err(status),
            }
            sleep(interval).await;
        }
    };
    let held = timeout(patience, looks).await.map_err(|_| anyhow!("not within {patience:?}: {what}"))?;
    held.map(|()| begun.elapsed()).map_err(said)
}

#[expect(clippy::needless_pass_by_value, reason = "it goes to map_err")]
pub(crate) fn said(status: Status) -> anyhow::Error {
    anyhow!("{}", status.message())
}

/// How long anything may take to be ready.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
