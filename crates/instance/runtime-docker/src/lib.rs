//! Containers of a Docker Engine.
//!
//! **Invariants**
//! - What a container is (its task, its name, its owner) stands in its labels: a restarted agent needs nothing else.
//! - A container's name follows from its identity, so the Engine itself refuses to create one twice.
//! - Every call has a deadline, after which it fails as ECS's `DockerTimeoutError`.
//! - No end of a container is missed: an event stream that broke is read again from where it broke.
//!
//! **Not here**: the life of a task (`barque-task-engine`); how tasks with interfaces of their own are connected and guarded
//! (`oci::network`, the same for both runtimes).
//!
//! | module | what |
//! |---|---|
//! | `config` | socket, owner, deadlines |
//! | `bounds`, `slice` | the control group of a whole task: made by us, or by systemd |
//! | `engine` | connection, identities |
//! | `naming`, `create`, `linux`, `observe` | our words to the Engine's and back |
//! | `holder` | what containers of a task share |
//! | `mounts` | paths of the machine, safe from links |
//! | `images`, `kept_image`, `names`, `plugins`, `ports`, `volumes`, `logs`, `kept_log`, `exec`, `inside`, `events`, `oom` | one concern each |
//! | `failure` | the Engine's failures in ECS's words |

mod bounds;
mod config;
mod create;
mod engine;
mod error;
mod events;
mod exec;
mod failure;
mod holder;
mod images;
mod inside;
mod kept_image;
mod kept_log;
mod linux;
mod logs;
mod mounts;
mod names;
mod naming;
mod observe;
mod oom;
mod plugins;
mod ports;
pub mod sleeper;
mod slice;
mod volumes;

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

pub use config::{Deadlines, DockerConfig};
pub use error::ProbeError;

use barque_host::cgroup::Setup;
use barque_host::privileges::is_rootless;
use barque_host::stats;
use barque_runtime::ability;
use barque_runtime::{
    ContainerId, ContainerSpec, ContainerState, ContainerStats, Disk, Door, ExecSession, ExecSpec, ImageInfo,
    KeptImage, LogLine, LogQuery, NetworkMode, ObservedContainer, PortStream, PullBehavior,
    RegistryCredentials, Runtime, RuntimeError, RuntimeErrorKind, RuntimeEvent, SandboxSpec, SecurityGroups,
    StartedContainer, TaskKey, TaskNetwork,
};
use bounds::Bounds;
use engine::{Engine, Whose};
use failure::{failure, status, within};
use holder::Holders;
use mounts::Mounts;

/// Oldest Engine API version that ECS names in an attribute.
const API_MINOR_MIN: usize = 17;
/// How long published ports may take to appear after a start, and how often they are looked for.
const PORT_LOOKS: u32 = 100;
const PORT_LOOK_EVERY: Duration = Duration::from_millis(50);

/// A [`Runtime`] that drives a Docker Engine over its socket. Dropping it leaves the containers alone.
pub struct DockerRuntime {
    engine: Arc<Engine>,
    holders: Holders,
    bounds: Bounds,
    mounts: Mounts,
    /// Privileged containers are what their name says.
    gives_every_capability: bool,
    _events: AbortOnDropHandle<()>,
}

/// What answers on a socket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DockerProbe {
    /// Version of the Engine, `20.10.24`.
    pub engine_version: String,
    /// API version agreed on, `1.41`.
    pub api_version: String,
}

impl DockerRuntime {
    /// Connects to the Engine and starts to read its events.
    pub async fn connect(config: DockerConfig) -> Result<Self, RuntimeError> {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
        let engine = Engine::connect(config).await?;
        let since = i64::try_from(since).unwrap_or(i64::MAX);
        let reader = events::run(Arc::downgrade(&engine), engine.cancel.clone(), since);
        let events = AbortOnDropHandle::new(tokio::spawn(reader));
        let holders = Holders::open(&engine, engine.config.bridge.clone()).await?;
        let bounds = Bounds::find(&engine).await;
        let mounts = Mounts::open(&engine).await?;
        let gives_every_capability = engine.gives_every_capability().await;
        Ok(Self { engine, holders, bounds, mounts, gives_every_capability, _events: events })
    }

    /// Looks whether an Engine answers; the reason for people if not.
    pub async fn probe(config: &DockerConfig) -> Result<DockerProbe, ProbeError> {
        if !config.socket.exists() {
            return Err(ProbeError::MissingSocket(config.socket.clone()));
        }
        let engine = Engine::connect(config.clone()).await?;
        let version = within(config.deadlines.inspect, "connected", engine.client.version()).await;
        let version = version?.map_err(|error| ProbeError::Version(error.into()))?;
        let api = engine.client.client_version();
        Ok(DockerProbe {
            engine_version: version.version.unwrap_or_default(),
            api_version: format!("{}.{}", api.major_version, api.minor_version),
        })
    }

    /// Loads the images of a `docker save` archive; answers with their names (or `sha256:` ids).
    pub async fn load_image(&self, archive: &Path) -> Result<Vec<String>, RuntimeError> {
        images::load(&self.engine, archive).await
    }

    /// Makes an image from a tar of a root file system. `changes` are lines of a Dockerfile: `ENV`, `CMD`,
    /// `ENTRYPOINT`, `EXPOSE`, `USER`, `WORKDIR`, ...
    pub async fn import_image(
        &self,
        reference: &str,
        rootfs_tar: Bytes,
        changes: &[String],
    ) -> Result<ImageInfo, RuntimeError> {
        images::import(&self.engine, reference, rootfs_tar, changes).await
    }

    /// What starting gave, once every port that was asked for is bound or the container has ended.
    async fn settled(&self, id: &ContainerId, ports_wanted: usize) -> Result<StartedContainer, RuntimeError> {
        for _ in 0..PORT_LOOKS {
            let container = self.engine.inspect(id).await?;
            let running = matches!(observe::state(&container), ContainerState::Running { .. });
            let started = observe::started(&container);
            let published: usize = started.ports.iter().map(|port| usize::from(port.port_count)).sum();
            if !running || published >= ports_wanted {
                return Ok(started);
            }
            tokio::time::sleep(PORT_LOOK_EVERY).await;
        }
        let message = format!("the Docker Engine started {id} but did not publish its ports");
        Err(RuntimeError::new(RuntimeErrorKind::CannotStartContainer, message))
    }

    /// Starts a container if its state is one to start from.
    async fn start(
        &self,
        id: &ContainerId,
        is_due: impl FnOnce(&ContainerState) -> bool + Send,
    ) -> Result<StartedContainer, RuntimeError> {
        let engine = &self.engine;
        let container = engine.inspect(id).await?;
        if is_due(&observe::state(&container)) {
            self.mounts.refresh(engine, id, &container).await?;
            let labels = container.config.as_ref().and_then(|config| config.labels.as_ref());
            if let Some(sandbox) = labels.and_then(naming::sandbox)
                && let Some(holder) = self.holders.provide(engine, &sandbox).await?
                && names::is_joined(&container)
            {
                names::open_shared_door(engine, id, &sandbox, &holder).await;
            }
            let runtime_id = engine.runtime_id(id).await?;
            let call = engine.client.start_container(&runtime_id, None);
            if let Err(error) = within(engine.config.deadlines.start, "started", call).await? {
                return Err(failure(RuntimeErrorKind::CannotStartContainer, &error));
            }
        }
        let host = container.host_config.unwrap_or_default();
        let wanted = host.port_bindings.unwrap_or_default().values().flatten().map(Vec::len).sum();
        let started = self.settled(id, wanted).await?;
        engine.claims.release(id);
        // The Engine makes a network only as it starts the container, so its first moments are without a door.
        names::open_door(engine, id, started.pid).await;
        Ok(started)
    }

    /// Sends a signal, by number or name. A container that does not run is no error.
    async fn kill(&self, id: &ContainerId, signal: &str) -> Result<(), RuntimeError> {
        let engine = &self.engine;
        let runtime_id = engine.runtime_id(id).await?;
        let options = KillContainerOptionsBuilder::new().signal(signal).build();
        let call = engine.client.kill_container(&runtime_id, Some(options));
        match within(engine.config.deadlines.signal, "stopped", call).await? {
            Ok(()) => Ok(()),
            Err(error) if status(&error) == Some(404) => {
                engine.forget_id(id);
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
        match within(self.engine.config.deadlines.remove, "removed", call).await? {
            Ok(()) => Ok(()),
            Err(error) if status(&error) == Some(404) => Ok(()),
            // Another call removes it at this moment.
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
        let mut all = ability::everywhere(API_MINOR_MIN..=newest);
        all.push(ability::SHARED_NAMESPACES.to_owned());
        all.push(ability::barque("task-namespaces"));
        all.push(ability::barque("volume-options"));
        all.extend(self.engine.abilities());
        let (has_networks, is_filtering) = self.holders.abilities();

        let further = [
            (self.gives_every_capability, ability::PRIVILEGED.to_owned()),
            (has_networks, ability::TASK_INTERFACE.to_owned()),
            (is_filtering, ability::barque("security-groups")),
        ];
        all.extend(further.into_iter().filter(|(is_here, _)| *is_here).map(|(_, name)| name));
        all
    }

    async fn pull(
        &self,
        image: &str,
        behavior: PullBehavior,
        credentials: Option<&RegistryCredentials>,
    ) -> Result<ImageInfo, RuntimeError> {
        let pulled = images::pull(&self.engine, image, behavior, credentials).await?;
        kept_image::note(&self.engine.config.image_dir, image).await;
        Ok(pulled)
    }

    async fn images(&self) -> Result<Vec<KeptImage>, RuntimeError> {
        kept_image::all(&self.engine).await
    }

    async fn remove_image(&self, reference: &str) -> Result<(), RuntimeError> {
        images::remove(&self.engine, reference).await
    }

    async fn disks(&self) -> Result<Vec<Disk>, RuntimeError> {
        let engine = &self.engine;
        let disks = [
            engine.directory().and_then(|path| Disk::of(path, true)),
            Disk::of(&engine.config.log_dir, false),
        ];
        Ok(disks.into_iter().flatten().collect())
    }

    async fn create_sandbox(&self, sandbox: &SandboxSpec) -> Result<(), RuntimeError> {
        self.engine.remember_sandbox(sandbox);
        self.holders.provide(&self.engine, sandbox).await.map(drop)
    }

    async fn disconnect(&self, task: &TaskKey) -> Result<(), RuntimeError> {
        self.holders.disconnect(task).await?;
        self.holders.remove(&self.engine, task).await
    }

    async fn join(&self, network: &TaskNetwork) -> Result<(), RuntimeError> {
        self.holders.join(network).await
    }

    async fn secure(&self, groups: Arc<SecurityGroups>) -> Result<(), RuntimeError> {
        self.holders.secure(groups).await
    }

    async fn create_container(&self, container: &ContainerSpec) -> Result<(), RuntimeError> {
        let engine = &self.engine;
        let sandbox = engine.sandbox(&container.id.task).await?;
        let name = naming::container_name(&sandbox, &container.id.name);
        let options = CreateContainerOptionsBuilder::new().name(&name).build();
        let mut container = container.clone();
        let paths = self.mounts.stage(engine, &mut container).await?;
        volumes::make(engine, &sandbox, &container).await?;
        if sandbox.network_mode == NetworkMode::Bridge && !container.disable_networking {
            ports::choose(&engine.claims, engine.config.dynamic_ports, &mut container)?;
        }
        let mut body = create::body(&engine.config.owner, &sandbox, &container)?;
        naming::tell_paths(body.labels.get_or_insert_default(), &paths);
        let host = body.host_config.get_or_insert_default();
        host.cgroup_parent = self.bounds.provide(&sandbox).await?;
        let call = engine.client.create_container(Some(options), body);
        match within(engine.config.deadlines.create, "created", call).await? {
            Ok(created) => {
                engine.remember_id(&container.id, created.id);
                Ok(())
            }
            // The name is ours alone, so what bears it is this container.
            Err(error) if status(&error) == Some(409) => engine.runtime_id(&container.id).await.map(drop),
            Err(error) => Err(failure(RuntimeErrorKind::CannotCreateContainer, &error)),
        }
    }

    async fn start_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError> {
        // The Engine would run an ended container once more; here it has been started, and that is that.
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
        // The Engine has taken it over from the image.
        let signal = config.stop_signal.filter(|signal| !signal.is_empty());
        self.kill(id, signal.as_deref().unwrap_or("SIGTERM")).await
    }

    async fn remove_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        let container = match self.engine.inspect(id).await {
            Ok(container) => container,
            Err(error) if error.kind == RuntimeErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(error),
        };
        if matches!(observe::state(&container), ContainerState::Running { .. }) {
            let message = format!("container {id} still runs: stop it first");
            return Err(RuntimeError::new(RuntimeErrorKind::CannotStopContainer, message));
        }
        let runtime_id = container.id.unwrap_or_default();
        logs::keep(&self.engine, id, &runtime_id).await?;
        self.remove(&runtime_id, RemoveContainerOptionsBuilder::new().v(true).build()).await?;
        self.engine.forget_id(id);
        Ok(())
    }

    async fn remove_sandbox(&self, task: &TaskKey) -> Result<(), RuntimeError> {
        self.holders.disconnect(task).await?;
        for runtime_id in self.engine.ids_of(Whose::Task(task)).await? {
            self.remove(&runtime_id, RemoveContainerOptionsBuilder::new().v(true).force(true).build())
                .await?;
        }
        self.bounds.remove(task).await;
        volumes::remove(&self.engine, task).await?;
        self.mounts.remove(task).await?;
        self.engine.forget_sandbox(task);
        kept_log::remove(&self.engine.config.log_dir, task).await.map_err(|error| {
            let message = format!("cannot remove the logs of task {}: {error}", task.0);
            RuntimeError::new(RuntimeErrorKind::Unavailable, message)
        })
    }

    async fn list(&self) -> Result<Vec<ObservedContainer>, RuntimeError> {
        let mut all = Vec::new();
        for container in self.engine.inspect_all(Whose::All).await? {
            if let Some(observed) = observe::observed(&container) {
                all.push(ObservedContainer { state: oom::state(&container).await, ..observed });
            }
        }
        Ok(all)
    }

    fn events(&self) -> mpsc::Receiver<RuntimeEvent> {
        self.engine.hub.subscribe()
    }

    /// Only root may enter the networks of an Engine's containers, and only on the Engine's own machine.
    fn doors(&self) -> Option<mpsc::Receiver<Door>> {
        if is_rootless() {
            return None;
        }
        let doors = self.engine.doors.subscribe();
        let engine = Arc::clone(&self.engine);
        self.engine.tasks.spawn(async move {
            let open = async {
                let containers = engine.inspect_all(Whose::All).await.unwrap_or_default();
                for container in containers.iter().filter_map(observe::observed) {
                    if let ContainerState::Running { pid, .. } = container.state {
                        names::open_door(&engine, &container.id, pid).await;
                    }
                }
            };
            engine.cancel.run_until_cancelled(open).await;
        });
        Some(doors)
    }

    async fn stats(&self, id: &ContainerId) -> Result<ContainerStats, RuntimeError> {
        let container = self.engine.inspect(id).await?;
        let setup = Setup::detect()
            .map_err(|error| RuntimeError::new(RuntimeErrorKind::Unavailable, error.to_string()))?;
        stats::of_process(&setup, observe::started(&container).pid).ok_or_else(|| engine::not_found(id))
    }

    async fn logs(&self, id: &ContainerId, query: LogQuery) -> Result<mpsc::Receiver<LogLine>, RuntimeError> {
        logs::open(&self.engine, id, query).await
    }

    async fn exec(&self, id: &ContainerId, exec: ExecSpec) -> Result<ExecSession, RuntimeError> {
        exec::exec(&self.engine, id, exec).await
    }

    async fn stat_file(&self, id: &ContainerId, path: &str) -> Result<Option<FileStat>, FilesError> {
        inside::stat(&self.engine, id, path).await
    }

    async fn read_files(&self, id: &ContainerId, path: &str) -> Result<Archive, FilesError> {
        inside::read(&self.engine, id, path).await
    }

    async fn write_files(
        &self,
        id: &ContainerId,
        directory: &str,
        archive: Archive,
    ) -> Result<(), FilesError> {
        inside::write(&self.engine, id, directory, archive).await
    }

    async fn connect(&self, id: &ContainerId, port: u16) -> io::Result<PortStream> {
        Ok(Box::new(inside::connect(&self.engine, id, port).await?))
    }
}
