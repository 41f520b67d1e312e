//! Clients for the native gRPC API, sharing one connection to a master.

use crate::Installation;
use crate::wait::{self, TIMEOUT};
use barque_identity::{Credentials, Security};
use barque_proto::control::v1::cluster_service_client::ClusterServiceClient;
use barque_proto::control::v1::instance_service_client::InstanceServiceClient;
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::control::v1::task_definition_service_client::TaskDefinitionServiceClient;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::watch_service_client::WatchServiceClient;
use barque_proto::control::v1::{
    GetServiceRequest, GetStatusRequest, GetStatusResponse, GetTaskRequest, InstanceView,
    ListInstancesRequest, ListTasksRequest, ServiceView, TaskView,
};
use barque_proto::types::v1::ContainerInstance;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

/// RPC timeout, far above the latency of any call whose result a test depends on.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection to one master.
#[derive(Debug, Clone)]
pub struct Api {
    channel: Channel,
}

impl Api {
    /// Creates a lazy connection to the master at `url`.
    ///
    /// # Panics
    ///
    /// Panics if `url` is invalid.
    #[must_use]
    pub fn new(url: &str) -> Self {
        Self::with_timeout(url, CALL_TIMEOUT)
    }

    /// Like [`Self::new`], for calls that may take up to `timeout`.
    ///
    /// # Panics
    ///
    /// Panics if `url` is invalid.
    #[must_use]
    pub fn with_timeout(url: &str, timeout: Duration) -> Self {
        Self::connect(url, &Security::plain(), timeout)
    }

    fn connect(url: &str, security: &Security, timeout: Duration) -> Self {
        let address = url.split_once("://").map_or(url, |(_, address)| address);
        let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("the URL should be valid");
        let endpoint = endpoint.connect_timeout(Duration::from_secs(1)).timeout(timeout);
        Self { channel: security.connect_lazy(&endpoint.tcp_nodelay(true)) }
    }

    /// Returns a connection to each master, authenticated as the operator if the installation uses TLS.
    #[must_use]
    pub fn all(installation: &Installation) -> Vec<Self> {
        let file = installation.file();
        let security = file.identity.as_deref().map_or_else(Security::plain, operator_security);
        file.masters.iter().map(|master| Self::connect(&master.grpc, &security, CALL_TIMEOUT)).collect()
    }

    /// Returns a connection to the first master.
    ///
    /// # Panics
    ///
    /// Panics if the installation has no masters.
    #[must_use]
    pub fn first(installation: &Installation) -> Self {
        Self::all(installation).swap_remove(0)
    }

    /// Returns a client for clusters.
    #[must_use]
    pub fn clusters(&self) -> ClusterServiceClient<Channel> {
        ClusterServiceClient::new(self.channel.clone())
    }

    /// Returns a client for container instances.
    #[must_use]
    pub fn instances(&self) -> InstanceServiceClient<Channel> {
        InstanceServiceClient::new(self.channel.clone())
    }

    /// Returns a client for task definitions.
    #[must_use]
    pub fn task_definitions(&self) -> TaskDefinitionServiceClient<Channel> {
        TaskDefinitionServiceClient::new(self.channel.clone())
    }

    /// Returns a client for tasks.
    #[must_use]
    pub fn tasks(&self) -> TaskServiceClient<Channel> {
        TaskServiceClient::new(self.channel.clone())
    }

    /// Returns a client for services.
    #[must_use]
    pub fn services(&self) -> ServiceServiceClient<Channel> {
        ServiceServiceClient::new(self.channel.clone())
    }

    /// Returns a client for masters.
    #[must_use]
    pub fn masters(&self) -> MasterServiceClient<Channel> {
        MasterServiceClient::new(self.channel.clone())
    }

    /// Returns a client for watching state changes.
    #[must_use]
    pub fn watches(&self) -> WatchServiceClient<Channel> {
        WatchServiceClient::new(self.channel.clone())
    }

    /// Returns the underlying channel.
    #[must_use]
    pub fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// Returns the installation's status from this master's local state.
    ///
    /// # Errors
    ///
    /// Returns the status of a failed RPC.
    pub async fn status(&self) -> Result<GetStatusResponse, Status> {
        Ok(self.masters().get_status(GetStatusRequest { stale: true }).await?.into_inner())
    }

    /// Returns the task with the given ID.
    ///
    /// # Errors
    ///
    /// Returns the status of a failed RPC.
    pub async fn task(&self, id: &str) -> Result<TaskView, Status> {
        let request = GetTaskRequest { task: id.into(), ..GetTaskRequest::default() };
        Ok(self.tasks().get_task(request).await?.into_inner().task.unwrap_or_default())
    }

    /// Lists a service's tasks by desired status. An empty status means `RUNNING`, and `ALL` matches every
    /// task.
    ///
    /// # Errors
    ///
    /// Returns the status of a failed RPC.
    pub async fn tasks_of(&self, service: &str, desired_status: &str) -> Result<Vec<TaskView>, Status> {
        let request = ListTasksRequest {
            service: service.into(),
            desired_status: desired_status.into(),
            page_size: 100,
            ..ListTasksRequest::default()
        };
        Ok(self.tasks().list_tasks(request).await?.into_inner().tasks)
    }

    /// Returns the service with the given name.
    ///
    /// # Errors
    ///
    /// Returns the status of a failed RPC.
    pub async fn service(&self, name: &str) -> Result<ServiceView, Status> {
        let request = GetServiceRequest { service: name.into(), ..GetServiceRequest::default() };
        Ok(self.services().get_service(request).await?.into_inner().service.unwrap_or_default())
    }

    /// Lists all instances of the `default` cluster, following pagination.
    ///
    /// # Errors
    ///
    /// Returns the status of a failed RPC.
    pub async fn list_instances(&self) -> Result<Vec<InstanceView>, Status> {
        let mut instances = Vec::new();
        let mut request = ListInstancesRequest::default();
        loop {
            let page = self.instances().list_instances(request).await?.into_inner();
            instances.extend(page.instances);
            if page.next_page_token.is_empty() {
                return Ok(instances);
            }
            request = ListInstancesRequest { page_token: page.next_page_token, ..Default::default() };
        }
    }

    /// Returns each instance's connectivity and the time of its last change, which reveals a temporary
    /// disconnect.
    ///
    /// # Errors
    ///
    /// Returns the status of a failed RPC.
    pub async fn connected_since(&self) -> Result<BTreeMap<String, (bool, u64)>, Status> {
        let instances = self.list_instances().await?.into_iter().filter_map(|view| view.instance);
        let since = |instance: ContainerInstance| {
            (instance.name, (instance.connected, instance.connectivity_changed_at_ms))
        };
        Ok(instances.map(since).collect())
    }
}

/// Returns the transport security for the operator credentials in `file`.
fn operator_security(file: &Path) -> Security {
    let text = fs::read_to_string(file).expect("the identity file should exist");
    let credentials = Credentials::from_pem(&text).expect("the identity file should be valid");
    Security::from_credentials(&credentials).expect("the operator key should be usable")
}

/// Waits until all masters report the same leader and returns its name.
pub async fn leader(installation: &Installation) -> String {
    let masters = Api::all(installation);
    wait::until("all masters follow one leader", TIMEOUT, async || {
        let mut leaders = Vec::new();
        for master in &masters {
            leaders.push(master.status().await.map_err(|status| status.to_string())?.leader);
        }
        leaders.dedup();
        match leaders.as_slice() {
            [leader] if !leader.is_empty() => Ok(leader.clone()),
            several => Err(format!("{several:?}")),
        }
    })
    .await
}
