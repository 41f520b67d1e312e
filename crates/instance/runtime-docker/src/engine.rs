//! The Docker Engine connection and the mapping from container IDs to Docker IDs.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;
use std::sync::Arc;

use barque_host::metadata_listener::MetadataListeners;
use barque_host::privileges::{has_all_capabilities, is_rootless};
use barque_runtime::{
    ContainerId, EventHub, RuntimeError, RuntimeErrorKind, SandboxSpec, TaskKey, capability,
};
use bollard::Docker;
use bollard::models::{
    ContainerInspectResponse, SystemInfo, SystemInfoCgroupDriverEnum, SystemInfoCgroupVersionEnum,
};
use bollard::query_parameters::ListContainersOptionsBuilder;
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use tokio::net::UnixStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::config::DockerConfig;
use super::failure::{failure, status, with_timeout};
use super::ports::PortReservations;
use super::{images, naming, plugins};

/// The client's timeout for the first byte of a response. It exceeds every per-call timeout except the pull
/// timeout, and a pull starts responding immediately.
const CLIENT_TIMEOUT_S: u64 = 600;
/// Docker log drivers that ECS supports, other than `json-file`. `awslogs` is excluded because only the agent
/// knows which credentials to use.
const LOG_DRIVERS: [&str; 5] = ["fluentd", "gelf", "journald", "splunk", "syslog"];
/// The NVIDIA container runtime, which exposes the GPUs named in an environment variable along with their
/// driver libraries.
pub(super) const GPU_RUNTIME: &str = "nvidia";
/// The header that carries registry credentials.
const REGISTRY_AUTH_HEADER: &str = "x-registry-auth";
/// Maximum number of concurrent inspect calls while listing containers.
const INSPECT_CONCURRENCY: usize = 8;

/// State shared by the runtime and its background tasks.
pub(super) struct Engine {
    pub(super) client: Docker,
    pub(super) config: DockerConfig,
    pub(super) hub: EventHub,
    pub(super) metadata_listeners: MetadataListeners,
    pub(super) claims: PortReservations,
    /// System information that the Docker Engine reported on connect.
    info: SystemInfo,
    /// Managed volume plugins.
    volume_plugins: Vec<String>,
    /// Stops the background tasks when the runtime is dropped.
    pub(super) cancel: CancellationToken,
    pub(super) tasks: TaskTracker,
    sandboxes: Mutex<BTreeMap<TaskKey, SandboxSpec>>,
    /// Cache of Docker IDs by container ID. Container labels are the source of truth.
    ids: Mutex<HashMap<ContainerId, String>>,
}

/// Selects among the containers that this agent owns.
pub(super) enum ContainerFilter<'a> {
    All,
    /// All pause containers.
    PauseContainers,
    PauseContainer(&'a TaskKey),
    Task(&'a TaskKey),
    Container(&'a ContainerId),
}

impl Engine {
    /// Connects to the Docker Engine and negotiates an API version.
    pub(super) async fn connect(config: DockerConfig) -> Result<Arc<Self>, RuntimeError> {
        let socket = config.socket.display().to_string();
        let client = Docker::connect_with_unix(&socket, CLIENT_TIMEOUT_S, bollard::API_DEFAULT_VERSION);
        let unavailable = |error: &bollard::errors::Error| {
            let cause = failure(RuntimeErrorKind::Unavailable, error).message;
            RuntimeError::new(
                RuntimeErrorKind::Unavailable,
                format!("failed to connect to the Docker Engine at {socket}: {cause}"),
            )
        };
        let client = client.map_err(|error| unavailable(&error))?.with_request_modifier(|mut request| {
            if let Some(credentials) = request.headers_mut().get_mut(REGISTRY_AUTH_HEADER) {
                images::convert_to_url_safe_base64(credentials);
            }
            request
        });
        let negotiated =
            with_timeout(config.timeouts.inspect, "connected", client.negotiate_version()).await?;
        let client = negotiated.map_err(|error| unavailable(&error))?;
        let volume_plugins = plugins::managed(&client, config.timeouts.inspect).await;
        let info = with_timeout(config.timeouts.inspect, "connected", client.info()).await?;
        Ok(Arc::new(Self {
            info: info.map_err(|error| unavailable(&error))?,
            volume_plugins,
            client,
            config,
            hub: EventHub::default(),
            metadata_listeners: MetadataListeners::default(),
            claims: PortReservations::default(),
            cancel: CancellationToken::new(),
            tasks: TaskTracker::new(),
            sandboxes: Mutex::default(),
            ids: Mutex::default(),
        }))
    }

    /// Returns the capability attributes that depend on this Docker Engine's configuration.
    pub(super) fn capabilities(&self) -> Vec<String> {
        let info = &self.info;
        let mut abilities: Vec<String> =
            plugins::capabilities(info, &self.volume_plugins).into_iter().collect();
        let logs = info.plugins.as_ref().and_then(|plugins| plugins.log.as_ref());
        let is_supported = |driver: &&String| LOG_DRIVERS.contains(&driver.as_str());
        abilities.extend(
            logs.into_iter()
                .flatten()
                .filter(is_supported)
                .map(|driver| format!("com.amazonaws.ecs.capability.logging-driver.{driver}")),
        );
        let security = info.security_options.as_deref().unwrap_or_default();
        for module in ["apparmor", "selinux"] {
            if security.iter().any(|option| option.split(',').any(|part| part == format!("name={module}"))) {
                abilities.push(format!("com.amazonaws.ecs.capability.{module}"));
            }
        }
        if info.runtimes.as_ref().is_some_and(|runtimes| runtimes.contains_key(GPU_RUNTIME)) {
            abilities.push(capability::barque(capability::GPU));
        }
        if info.swap_limit == Some(true) {
            abilities.push(capability::barque("swap"));
        }
        if info.cgroup_version == Some(SystemInfoCgroupVersionEnum::_1) {
            abilities.push(capability::barque("swappiness"));
        }
        abilities
    }

    /// Returns the Docker Engine's cgroup driver.
    pub(super) fn cgroup_driver(&self) -> Option<SystemInfoCgroupDriverEnum> {
        self.info.cgroup_driver
    }

    /// Returns whether this process can manage the containers' processes directly. It cannot if it is
    /// rootless, if the Docker Engine runs in a virtual machine, or if the agent runs in a container.
    pub(super) async fn can_access_containers(&self) -> bool {
        !is_rootless() && self.daemon_pid().await.is_some()
    }

    /// Returns whether the Docker Engine shares this process's mount namespace.
    pub(super) async fn shares_mount_namespace(&self) -> bool {
        let Some(pid) = self.daemon_pid().await else { return false };
        let mount_namespace = |pid: &str| std::fs::read_link(format!("/proc/{pid}/ns/mnt")).ok();
        mount_namespace("self")
            .is_some_and(|own_namespace| mount_namespace(&pid.to_string()) == Some(own_namespace))
    }

    /// Returns whether the Docker Engine can grant every Linux capability to privileged containers. Assumed
    /// to be true if its process is not visible.
    pub(super) async fn has_all_linux_capabilities(&self) -> bool {
        let pid = self.daemon_pid().await;
        pid.is_none_or(|pid| has_all_capabilities(&pid.to_string()))
    }

    /// Returns the PID of the Docker Engine if it runs on this host.
    async fn daemon_pid(&self) -> Option<i32> {
        let kernel = rustix::system::uname();
        let has_same_kernel =
            self.info.kernel_version.as_deref().map(str::as_bytes) == Some(kernel.release().to_bytes());
        let peer = UnixStream::connect(&self.config.socket).await.and_then(|socket| socket.peer_cred());
        // The kernel reports PID 0 for a peer outside this PID namespace.
        peer.ok().and_then(|peer| peer.pid()).filter(|pid| *pid > 0 && has_same_kernel)
    }

    /// Returns the directory where the Docker Engine stores images and containers.
    pub(super) fn root_dir(&self) -> Option<&Path> {
        self.info.docker_root_dir.as_deref().map(Path::new)
    }

    /// Returns the IDs of the images used by any container, regardless of owner.
    pub(super) async fn images_in_use(&self) -> Result<BTreeSet<String>, RuntimeError> {
        let options = ListContainersOptionsBuilder::new().all(true).build();
        let call = self.client.list_containers(Some(options));
        let listed = with_timeout(self.config.timeouts.inspect, "listed", call).await?;
        let listed = listed.map_err(|error| failure(RuntimeErrorKind::Unavailable, &error))?;
        Ok(listed.into_iter().filter_map(|container| container.image_id).collect())
    }

    pub(super) fn cache_sandbox(&self, sandbox: &SandboxSpec) {
        self.sandboxes.lock().insert(sandbox.task.clone(), sandbox.clone());
    }

    pub(super) fn release_sandbox(&self, task: &TaskKey) {
        self.sandboxes.lock().remove(task);
        self.ids.lock().retain(|id, _| id.task != *task);
        self.claims.release_all(task);
    }

    /// Returns the sandbox of a task from the cache or, after a restart, from the labels of its containers.
    pub(super) async fn sandbox(&self, task: &TaskKey) -> Result<SandboxSpec, RuntimeError> {
        let cached = self.sandboxes.lock().get(task).cloned();
        if let Some(sandbox) = cached {
            return Ok(sandbox);
        }
        let containers = self.inspect_all(ContainerFilter::Task(task)).await?;
        let labels = containers.iter().filter_map(|container| container.config.as_ref()?.labels.as_ref());
        let found = labels.filter_map(naming::sandbox).next();
        found.ok_or_else(|| {
            let message = format!("task {} has no sandbox: create it first", task.0);
            RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
        })
    }

    pub(super) fn cache_id(&self, id: &ContainerId, runtime_id: String) {
        self.ids.lock().insert(id.clone(), runtime_id);
    }

    pub(super) fn release_id(&self, id: &ContainerId) {
        self.ids.lock().remove(id);
        self.claims.release(id);
    }

    /// Returns the Docker ID of a container.
    pub(super) async fn runtime_id(&self, id: &ContainerId) -> Result<String, RuntimeError> {
        let cached = self.ids.lock().get(id).cloned();
        if let Some(cached) = cached {
            return Ok(cached);
        }
        let found = self.list_ids(ContainerFilter::Container(id)).await?.into_iter().next();
        let found = found.ok_or_else(|| not_found(id))?;
        self.cache_id(id, found.clone());
        Ok(found)
    }

    /// Inspects a container.
    pub(super) async fn inspect(&self, id: &ContainerId) -> Result<ContainerInspectResponse, RuntimeError> {
        let runtime_id = self.runtime_id(id).await?;
        match self.inspect_id(&runtime_id).await? {
            Some(container) => Ok(container),
            None => {
                self.release_id(id);
                Err(not_found(id))
            }
        }
    }

    /// Inspects a container by Docker ID. Returns `None` if it does not exist.
    pub(super) async fn inspect_id(
        &self,
        runtime_id: &str,
    ) -> Result<Option<ContainerInspectResponse>, RuntimeError> {
        let call = self.client.inspect_container(runtime_id, None);
        match with_timeout(self.config.timeouts.inspect, "inspected", call).await? {
            Ok(container) => Ok(Some(container)),
            Err(error) if status(&error) == Some(404) => Ok(None),
            Err(error) => Err(failure(RuntimeErrorKind::Unavailable, &error)),
        }
    }

    /// Returns the size of a container's writable layer, or `None` if it cannot be inspected.
    pub(super) async fn written_bytes(&self, id: &ContainerId) -> Option<u64> {
        let runtime_id = self.runtime_id(id).await.ok()?;
        let options = bollard::query_parameters::InspectContainerOptions { size: true };

        let container = self.client.inspect_container(&runtime_id, Some(options)).await.ok()?;
        container.size_rw?.try_into().ok()
    }

    /// Inspects all matching containers, skipping any that are removed in the meantime.
    pub(super) async fn inspect_all(
        &self,
        filter: ContainerFilter<'_>,
    ) -> Result<Vec<ContainerInspectResponse>, RuntimeError> {
        let ids = self.list_ids(filter).await?;
        let inspections = futures::stream::iter(ids).map(|id| async move { self.inspect_id(&id).await });
        inspections
            .buffered(INSPECT_CONCURRENCY)
            .try_filter_map(|found| async { Ok(found) })
            .try_collect()
            .await
    }

    /// Returns the Docker IDs of all matching containers.
    pub(super) async fn list_ids(&self, filter: ContainerFilter<'_>) -> Result<Vec<String>, RuntimeError> {
        let label_equals = |label: &str, value: &str| format!("{label}={value}");
        let mut labels = vec![label_equals(naming::LABEL_OWNER, &self.config.owner)];
        match filter {
            ContainerFilter::All => {}
            ContainerFilter::PauseContainers => labels.push(naming::LABEL_PAUSE.to_owned()),
            ContainerFilter::PauseContainer(task) => {
                labels.extend([label_equals(naming::LABEL_TASK, &task.0), naming::LABEL_PAUSE.to_owned()]);
            }
            ContainerFilter::Task(task) => labels.push(label_equals(naming::LABEL_TASK, &task.0)),
            ContainerFilter::Container(id) => {
                labels.push(label_equals(naming::LABEL_TASK, &id.task.0));
                labels.push(label_equals(naming::LABEL_CONTAINER, &id.name));
            }
        }
        Ok(self.list_labelled(labels).await?.into_iter().filter_map(|container| container.id).collect())
    }

    /// Returns the containers that have all `labels`, each of which is `KEY` or `KEY=VALUE`.
    pub(super) async fn list_labelled(
        &self,
        labels: Vec<String>,
    ) -> Result<Vec<bollard::models::ContainerSummary>, RuntimeError> {
        let filters = HashMap::from([("label", labels)]);
        let options = ListContainersOptionsBuilder::new().all(true).filters(&filters).build();
        let call = self.client.list_containers(Some(options));
        let listed = with_timeout(self.config.timeouts.inspect, "listed", call).await?;
        listed.map_err(|error| failure(RuntimeErrorKind::Unavailable, &error))
    }
}

/// Returns the error for an unknown container.
pub(super) fn not_found(id: &ContainerId) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::NotFound, format!("container {id} not found"))
}
