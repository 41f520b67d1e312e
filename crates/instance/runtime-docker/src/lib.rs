//! The `docker` runtime, which runs containers on a Docker Engine.
//!
//! **Invariants**
//! - A container's task, name and owner are stored in its labels, so a restarted agent needs no other state.
//! - A container's name is derived from its ID, so the Docker Engine itself rejects duplicates.
//! - Every call has a timeout, after which it fails with ECS's `DockerTimeoutError`.
//! - No container exit is missed: an interrupted event stream resumes from the last event.
//!
//! **Not here**: the task lifecycle (`barque-task-engine`); `awsvpc` networking and security groups
//! (`oci::network`, shared by both runtimes).
//!
//! | module | responsibility |
//! |---|---|
//! | `config` | socket, owner, timeouts |
//! | `task_cgroup`, `slice` | the task-level cgroup, created directly or through systemd |
//! | `engine` | connection, container IDs |
//! | `naming`, `create`, `linux`, `observe` | conversion to and from Docker API types |
//! | `pause` | namespaces shared by the containers of a task |
//! | `mounts` | host paths, protected against symlink swaps |
//! | `images`, `image_usage`, `endpoints`, `plugins`, `ports`, `volumes`, `logs`, `retained_log`, `exec`, `access`, `events`, `oom` | one concern each |
//! | `failure` | mapping of Docker errors to ECS errors |

mod access;
mod config;
mod create;
mod endpoints;
mod engine;
mod error;
mod events;
mod exec;
mod failure;
mod freezer;
mod image_usage;
mod images;
mod link_local;
mod linux;
mod logs;
mod mounts;
mod naming;
mod observe;
mod oom;
mod pause;
mod plugins;
mod ports;
mod retained_log;
pub mod sleeper;
mod slice;
mod task_cgroup;
mod volumes;

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use barque_files::{Archive, FileStat, FilesError};
use bollard::query_parameters::{CreateContainerOptionsBuilder, KillContainerOptionsBuilder};
use bollard::query_parameters::{RemoveContainerOptions, RemoveContainerOptionsBuilder};
use bytes::Bytes;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

pub use config::{DockerConfig, Timeouts};
pub use error::ProbeError;

use barque_host::cgroup::CgroupLayout;
use barque_host::privileges::is_rootless;
use barque_host::stats;
use barque_runtime::capability;
use barque_runtime::{
    ContainerId, ContainerSpec, ContainerState, ContainerStats, Disk, ExecSession, ExecSpec, ImageInfo,
    LogLine, LogQuery, MetadataListener, NetworkMode, ObservedContainer, PortStream, PullBehavior,
    PulledImage, RegistryCredentials, Runtime, RuntimeError, RuntimeErrorKind, RuntimeEvent, SandboxSpec,
    SecurityGroups, StartedContainer, TaskKey, TaskNetwork, Volume, WireGuardKey,
};
use engine::{ContainerFilter, Engine};
use failure::{failure, status, with_timeout};
use mounts::Mounts;
use pause::PauseContainers;
use task_cgroup::TaskCgroups;

/// Oldest Docker API version for which ECS defines an attribute.
const API_MINOR_MIN: usize = 17;
/// Number and interval of polls for published ports after a container starts.
const PORT_POLLS_MAX: u32 = 100;
const PORT_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A [`Runtime`] that drives a Docker Engine over its socket. Dropping it leaves the containers running.
pub struct DockerRuntime {
    engine: Arc<Engine>,
    pause_containers: PauseContainers,
    task_cgroups: TaskCgroups,
    mounts: Mounts,
    /// Whether privileged containers receive every Linux capability.
    has_all_linux_capabilities: bool,
    _events: AbortOnDropHandle<()>,
}

/// Version information of a reachable Docker Engine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DockerProbe {
    /// Docker Engine version, such as `20.10.24`.
    pub engine_version: String,
    /// Negotiated API version, such as `1.41`.
    pub api_version: String,
}

impl DockerRuntime {
    /// Connects to the Docker Engine and subscribes to its events.
    ///
    /// # Errors
    ///
    /// Fails if the Docker Engine is unreachable, times out, or cannot list its containers and volumes.
    pub async fn connect(config: DockerConfig) -> Result<Self, RuntimeError> {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
        let engine = Engine::connect(config).await?;
        let since = i64::try_from(since).unwrap_or(i64::MAX);
        let reader = events::run(Arc::downgrade(&engine), engine.cancel.clone(), since);
        let events = AbortOnDropHandle::new(tokio::spawn(reader));
        let pause_containers = PauseContainers::open(&engine, engine.config.bridge.clone()).await?;
        let task_cgroups = TaskCgroups::detect(&engine).await;
        let mounts = Mounts::open(&engine).await?;
        let has_all_linux_capabilities = engine.has_all_linux_capabilities().await;
        Ok(Self {
            engine,
            pause_containers,
            task_cgroups,
            mounts,
            has_all_linux_capabilities,
            _events: events,
        })
    }

    /// Checks whether a Docker Engine is reachable and returns its versions.
    ///
    /// # Errors
    ///
    /// Returns a human-readable reason if the socket is missing or the Docker Engine does not respond.
    pub async fn probe(config: &DockerConfig) -> Result<DockerProbe, ProbeError> {
        if !config.socket.exists() {
            return Err(ProbeError::MissingSocket(config.socket.clone()));
        }
        let engine = Engine::connect(config.clone()).await?;
        let version = with_timeout(config.timeouts.inspect, "connected", engine.client.version()).await;
        let version = version?.map_err(|error| ProbeError::Version(error.into()))?;
        let api = engine.client.client_version();
        Ok(DockerProbe {
            engine_version: version.version.unwrap_or_default(),
            api_version: format!("{}.{}", api.major_version, api.minor_version),
        })
    }

    /// Returns the [owners](DockerConfig::owner) of all containers, including stopped ones.
    ///
    /// # Errors
    ///
    /// Fails if the Docker Engine is unavailable or times out.
    pub async fn owners(config: &DockerConfig) -> Result<BTreeSet<String>, RuntimeError> {
        let engine = Engine::connect(config.clone()).await?;
        let containers = engine.list_labelled(vec![naming::LABEL_OWNER.to_owned()]).await?;

        Ok(containers
            .into_iter()
            .filter_map(|container| container.labels?.remove(naming::LABEL_OWNER))
            .collect())
    }

    /// Loads the images in a `docker save` archive and returns their names (or `sha256:` IDs).
    ///
    /// # Errors
    ///
    /// Fails if the archive cannot be read, or if the Docker Engine rejects it or times out.
    pub async fn load_image(&self, archive: &Path) -> Result<Vec<String>, RuntimeError> {
        images::load(&self.engine, archive).await
    }

    /// Returns the size in bytes of every tagged image of the Docker Engine, by its reference.
    ///
    /// # Errors
    ///
    /// Fails if the Docker Engine is unavailable or times out.
    pub async fn list_images(&self) -> Result<Vec<(String, u64)>, RuntimeError> {
        images::list(&self.engine).await
    }

    /// Imports a root file system tar as an image. `changes` are Dockerfile instructions such as `ENV`,
    /// `CMD`, `ENTRYPOINT`, `EXPOSE`, `USER` and `WORKDIR`.
    ///
    /// # Errors
    ///
    /// Fails if the Docker Engine rejects the import or times out.
    pub async fn import_image(
        &self,
        reference: &str,
        rootfs_tar: Bytes,
        changes: &[String],
    ) -> Result<ImageInfo, RuntimeError> {
        images::import(&self.engine, reference, rootfs_tar, changes).await
    }

    /// Waits until all requested ports are published or the container has exited, and returns the result of
    /// the start.
    async fn wait_for_ports(
        &self,
        id: &ContainerId,
        expected_ports: usize,
    ) -> Result<StartedContainer, RuntimeError> {
        for _ in 0..PORT_POLLS_MAX {
            let container = self.engine.inspect(id).await?;
            let running = matches!(observe::state(&container), ContainerState::Running { .. });
            let started = observe::started(&container);
            let published: usize = started.ports.iter().map(|port| usize::from(port.port_count)).sum();
            if !running || published >= expected_ports {
                return Ok(started);
            }
            tokio::time::sleep(PORT_POLL_INTERVAL).await;
        }
        let message = format!("the Docker Engine started {id} but did not publish its ports");
        Err(RuntimeError::new(RuntimeErrorKind::CannotStartContainer, message))
    }

    /// Starts a container if `should_start` accepts its current state.
    async fn start(
        &self,
        id: &ContainerId,
        should_start: impl FnOnce(&ContainerState) -> bool + Send,
    ) -> Result<StartedContainer, RuntimeError> {
        let engine = &self.engine;
        let container = engine.inspect(id).await?;
        let sandbox = container.config.as_ref().and_then(|config| naming::sandbox(config.labels.as_ref()?));
        let is_bridged = sandbox.as_ref().is_some_and(|sandbox| sandbox.network_mode == NetworkMode::Bridge);
        let blocks_link_local = is_bridged && engine.config.bridge.blocks_link_local;

        if should_start(&observe::state(&container)) {
            self.mounts.refresh(engine, id, &container).await?;
            if blocks_link_local {
                link_local::block_before_start(engine).await?;
            }
            if let Some(sandbox) = sandbox
                && let Some(holder) = self.pause_containers.ensure(engine, &sandbox).await?
                && endpoints::joins_other_network(&container)
            {
                endpoints::open_shared_listener(engine, id, &sandbox, &holder).await;
            }
            let runtime_id = engine.runtime_id(id).await?;
            let _reserved_ports = engine.claims.hand_over(id);
            let call = engine.client.start_container(&runtime_id, None);
            if let Err(error) = with_timeout(engine.config.timeouts.start, "started", call).await? {
                return Err(failure(RuntimeErrorKind::CannotStartContainer, &error));
            }
        }
        let host = container.host_config.unwrap_or_default();
        let expected_ports = host.port_bindings.unwrap_or_default().values().flatten().map(Vec::len).sum();
        let started = self.wait_for_ports(id, expected_ports).await?;
        engine.claims.release(id);
        // The Docker Engine creates the network namespace only at start, so the container briefly runs
        // without a metadata listener.
        endpoints::open_listener(engine, id, started.pid).await;
        if blocks_link_local {
            link_local::block_after_start(id, started.pid).await;
        }
        Ok(started)
    }

    /// Sends a signal, given by number or name. Succeeds if the container is not running.
    async fn kill(&self, id: &ContainerId, signal: &str) -> Result<(), RuntimeError> {
        let engine = &self.engine;
        let runtime_id = engine.runtime_id(id).await?;
        let options = KillContainerOptionsBuilder::new().signal(signal).build();
        let call = engine.client.kill_container(&runtime_id, Some(options));
        match with_timeout(engine.config.timeouts.signal, "stopped", call).await? {
            Ok(()) => Ok(()),
            Err(error) if status(&error) == Some(404) => {
                engine.release_id(id);
                Err(engine::not_found(id))
            }
            Err(error) if status(&error) == Some(409) || error.to_string().contains("is not running") => {
                Ok(())
            }
            Err(error) => Err(failure(RuntimeErrorKind::CannotStopContainer, &error)),
        }
    }

    async fn remove(&self, runtime_id: &str, options: RemoveContainerOptions) -> Result<(), RuntimeError> {
        let call = self.engine.client.remove_container(runtime_id, Some(options));
        match with_timeout(self.engine.config.timeouts.remove, "removed", call).await? {
            Ok(()) => Ok(()),
            Err(error) if status(&error) == Some(404) => Ok(()),
            // A concurrent call is removing the container.
            Err(error) if error.to_string().contains("already in progress") => Ok(()),
            Err(error) => Err(failure(RuntimeErrorKind::CannotStopContainer, &error)),
        }
    }
}

impl Drop for DockerRuntime {
    fn drop(&mut self) {
        self.engine.cancel.cancel();
    }
}

#[async_trait::async_trait]
impl Runtime for DockerRuntime {
    fn name(&self) -> &'static str {
        "docker"
    }

    fn capabilities(&self) -> Vec<String> {
        let newest = self.engine.client.client_version().minor_version;
        let mut capabilities = capability::common_capabilities(API_MINOR_MIN..=newest);
        capabilities.push(capability::SHARED_NAMESPACES.to_owned());
        capabilities.push(capability::barque("task-namespaces"));
        capabilities.push(capability::barque("volume-options"));
        capabilities.extend(self.engine.capabilities());
        let (has_networks, is_filtering) = self.pause_containers.capabilities();

        let optional = [
            (self.has_all_linux_capabilities, capability::PRIVILEGED.to_owned()),
            (has_networks, capability::TASK_INTERFACE.to_owned()),
            (is_filtering, capability::barque("security-groups")),
            (is_filtering, capability::barque(capability::VPCS)),
        ];
        capabilities
            .extend(optional.into_iter().filter(|(is_supported, _)| *is_supported).map(|(_, name)| name));
        capabilities
    }

    async fn pull(
        &self,
        image: &str,
        behavior: PullBehavior,
        credentials: Option<&RegistryCredentials>,
    ) -> Result<ImageInfo, RuntimeError> {
        let pulled = images::pull(&self.engine, image, behavior, credentials).await?;
        image_usage::record(&self.engine.config.image_dir, image).await;
        Ok(pulled)
    }

    async fn images(&self) -> Result<Vec<PulledImage>, RuntimeError> {
        image_usage::list(&self.engine).await
    }

    async fn image_volumes(&self, reference: &str) -> Result<Vec<String>, RuntimeError> {
        images::volumes(&self.engine, reference).await
    }

    async fn remove_image(&self, reference: &str) -> Result<(), RuntimeError> {
        images::remove(&self.engine, reference).await
    }

    async fn disks(&self) -> Result<Vec<Disk>, RuntimeError> {
        let engine = &self.engine;
        let disks = [
            engine.root_dir().and_then(|path| Disk::containing(path, true)),
            Disk::containing(&engine.config.log_dir, false),
        ];
        Ok(disks.into_iter().flatten().collect())
    }

    async fn written_bytes(&self, containers: &[ContainerId]) -> Result<u64, RuntimeError> {
        let mut total_bytes = 0;
        for id in containers {
            total_bytes += self.engine.written_bytes(id).await.unwrap_or_default();
        }
        Ok(total_bytes)
    }

    async fn writable_mounts(&self, id: &ContainerId) -> Result<Vec<std::path::PathBuf>, RuntimeError> {
        let container = self.engine.inspect_id(&self.engine.runtime_id(id).await?).await?;
        let mounts = container.and_then(|container| container.mounts).into_iter().flatten();

        Ok(mounts
            .filter(|mount| mount.rw == Some(true))
            .filter_map(|mount| Some(mount.source?.into()))
            .collect())
    }

    async fn create_sandbox(&self, sandbox: &SandboxSpec) -> Result<(), RuntimeError> {
        self.engine.cache_sandbox(sandbox);
        self.pause_containers.ensure(&self.engine, sandbox).await.map(drop)
    }

    async fn disconnect(&self, task: &TaskKey) -> Result<(), RuntimeError> {
        self.pause_containers.disconnect(task).await?;
        self.pause_containers.remove(&self.engine, task).await
    }

    fn wireguard_key(&self) -> Option<WireGuardKey> {
        self.pause_containers.wireguard_key()
    }

    async fn join_network(&self, network: &TaskNetwork) -> Result<(), RuntimeError> {
        self.pause_containers.join_network(network).await
    }

    async fn apply_security_groups(&self, groups: Arc<SecurityGroups>) -> Result<(), RuntimeError> {
        self.pause_containers.apply_security_groups(groups).await
    }

    fn interface_namespace(&self, id: &str) -> Option<std::path::PathBuf> {
        self.pause_containers.interface_namespace(id)
    }

    async fn create_container(&self, container: &ContainerSpec) -> Result<(), RuntimeError> {
        let engine = &self.engine;
        let sandbox = engine.sandbox(&container.id.task).await?;
        let name = naming::container_name(&sandbox, &container.id.name);
        let options = CreateContainerOptionsBuilder::new().name(&name).build();
        let mut container = container.clone();
        let paths = self.mounts.stage(engine, &mut container).await?;
        volumes::create(engine, &sandbox, &container).await?;
        if sandbox.network_mode == NetworkMode::Bridge && !container.disable_networking {
            ports::allocate(&engine.claims, engine.config.dynamic_ports, &mut container)?;
        }
        let mut body = create::request_body(&engine.config.owner, &sandbox, &container)?;
        naming::set_host_paths(body.labels.get_or_insert_default(), &paths);
        let host = body.host_config.get_or_insert_default();
        host.cgroup_parent = self.task_cgroups.ensure(&sandbox).await?;
        let call = engine.client.create_container(Some(options), body);
        match with_timeout(engine.config.timeouts.create, "created", call).await? {
            Ok(created) => {
                engine.cache_id(&container.id, created.id);
                Ok(())
            }
            // The name is derived from the container ID, so a conflict means that this container already
            // exists.
            Err(error) if status(&error) == Some(409) => engine.runtime_id(&container.id).await.map(drop),
            Err(error) => {
                engine.claims.release(&container.id);
                Err(failure(RuntimeErrorKind::CannotCreateContainer, &error))
            }
        }
    }

    async fn start_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError> {
        // The Docker Engine would rerun an exited container, but starting must be idempotent.
        self.start(id, |state| *state == ContainerState::Created).await
    }

    async fn restart_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError> {
        self.start(id, |state| !matches!(state, ContainerState::Running { .. })).await
    }

    async fn signal_container(&self, id: &ContainerId, signal: i32) -> Result<(), RuntimeError> {
        self.kill(id, &signal.to_string()).await
    }

    async fn stop_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        let config = self.engine.inspect(id).await?.config.unwrap_or_default();
        // The Docker Engine copies the stop signal from the image.
        let signal = config.stop_signal.filter(|signal| !signal.is_empty());
        self.kill(id, signal.as_deref().unwrap_or("SIGTERM")).await
    }

    async fn pause_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        freezer::pause(&self.engine, id).await
    }

    async fn resume_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        freezer::resume(&self.engine, id).await
    }

    async fn remove_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        let container = match self.engine.inspect(id).await {
            Ok(container) => container,
            Err(error) if error.kind == RuntimeErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(error),
        };
        if matches!(observe::state(&container), ContainerState::Running { .. }) {
            let message = format!("container {id} is still running: stop it first");
            return Err(RuntimeError::new(RuntimeErrorKind::CannotStopContainer, message));
        }
        let runtime_id = container.id.unwrap_or_default();
        logs::retain(&self.engine, id, &runtime_id).await?;
        self.remove(&runtime_id, RemoveContainerOptionsBuilder::new().v(true).build()).await?;
        self.engine.release_id(id);
        Ok(())
    }

    async fn shared_volumes(&self) -> Result<Vec<Volume>, RuntimeError> {
        volumes::shared(&self.engine).await
    }

    async fn create_shared_volume(&self, name: &str) -> Result<(), RuntimeError> {
        volumes::create_shared(&self.engine, name).await
    }

    async fn shared_volume_directory(&self, name: &str) -> Result<std::path::PathBuf, RuntimeError> {
        volumes::directory(&self.engine, name).await
    }

    async fn remove_shared_volume(&self, name: &str) -> Result<bool, RuntimeError> {
        let is_removed = volumes::remove_shared(&self.engine, name).await?;
        if is_removed {
            self.mounts.remove_volume(name).await?;
        }
        Ok(is_removed)
    }

    async fn remove_sandbox(&self, task: &TaskKey) -> Result<(), RuntimeError> {
        self.pause_containers.disconnect(task).await?;
        for runtime_id in self.engine.list_ids(ContainerFilter::Task(task)).await? {
            self.remove(&runtime_id, RemoveContainerOptionsBuilder::new().v(true).force(true).build())
                .await?;
        }
        self.task_cgroups.remove(task).await;
        volumes::remove(&self.engine, task).await?;
        self.mounts.remove(task).await?;
        self.engine.release_sandbox(task);
        retained_log::remove(&self.engine.config.log_dir, task).await.map_err(|error| {
            let message = format!("failed to remove the logs of task {}: {error}", task.0);
            RuntimeError::new(RuntimeErrorKind::Unavailable, message)
        })
    }

    async fn list(&self) -> Result<Vec<ObservedContainer>, RuntimeError> {
        let mut containers = Vec::new();
        for container in self.engine.inspect_all(ContainerFilter::All).await? {
            if let Some(observed) = observe::observed(&container) {
                containers.push(ObservedContainer { state: oom::state(&container).await, ..observed });
            }
        }
        Ok(containers)
    }

    fn events(&self) -> mpsc::Receiver<RuntimeEvent> {
        self.engine.hub.subscribe()
    }

    /// Only root on the Docker Engine's host can enter its containers' network namespaces.
    fn metadata_listeners(&self) -> Option<mpsc::Receiver<MetadataListener>> {
        if is_rootless() {
            return None;
        }
        let listeners = self.engine.metadata_listeners.subscribe();
        let engine = Arc::clone(&self.engine);
        self.engine.tasks.spawn(async move {
            let open = async {
                let containers = engine.inspect_all(ContainerFilter::All).await.unwrap_or_default();
                for container in containers.iter().filter_map(observe::observed) {
                    if let ContainerState::Running { pid, .. } = container.state {
                        endpoints::open_listener(&engine, &container.id, pid).await;
                    }
                }
            };
            engine.cancel.run_until_cancelled(open).await;
        });
        Some(listeners)
    }

    async fn stats(&self, id: &ContainerId) -> Result<ContainerStats, RuntimeError> {
        let container = self.engine.inspect(id).await?;
        let setup = CgroupLayout::detect()
            .map_err(|error| RuntimeError::new(RuntimeErrorKind::Unavailable, error.to_string()))?;
        stats::for_process(&setup, observe::started(&container).pid).ok_or_else(|| engine::not_found(id))
    }

    async fn logs(&self, id: &ContainerId, query: LogQuery) -> Result<mpsc::Receiver<LogLine>, RuntimeError> {
        logs::open(&self.engine, id, query).await
    }

    async fn exec(&self, id: &ContainerId, exec: ExecSpec) -> Result<ExecSession, RuntimeError> {
        exec::exec(&self.engine, id, exec).await
    }

    async fn stat_file(&self, id: &ContainerId, path: &str) -> Result<Option<FileStat>, FilesError> {
        access::stat(&self.engine, id, path).await
    }

    async fn read_files(&self, id: &ContainerId, path: &str) -> Result<Archive, FilesError> {
        access::read(&self.engine, id, path).await
    }

    async fn write_files(
        &self,
        id: &ContainerId,
        directory: &str,
        archive: Archive,
    ) -> Result<(), FilesError> {
        access::write(&self.engine, id, directory, archive).await
    }

    async fn process_id(&self, id: &ContainerId) -> io::Result<u32> {
        access::process_id(&self.engine, id).await
    }

    async fn connect(&self, id: &ContainerId, port: u16) -> io::Result<PortStream> {
        Ok(Box::new(access::connect(&self.engine, id, port).await?))
    }
}
