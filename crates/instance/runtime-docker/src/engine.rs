//! The connection to an Engine, and the containers behind identities.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;
use std::sync::Arc;

use barque_host::door::Doors;
use barque_host::privileges::{holds_every_capability, is_rootless};
use barque_runtime::{ContainerId, EventHub, RuntimeError, RuntimeErrorKind, SandboxSpec, TaskKey, ability};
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
use super::failure::{failure, status, within};
use super::ports::Claims;
use super::{images, naming, plugins};

/// The client's own bound on the first byte of any answer. Above every deadline of ours except that of a pull,
/// whose answer begins at once.
const CLIENT_TIMEOUT_S: u64 = 600;
/// Log drivers of the Engine that ECS knows, beside files. `awslogs` is none of them: the agent knows whose credentials to use, and
/// an Engine does not.
const LOG_DRIVERS: [&str; 5] = ["fluentd", "gelf", "journald", "splunk", "syslog"];
/// NVIDIA's own runtime for containers: it gives them the GPUs that a variable names, with all that programs need.
pub(super) const GPU_RUNTIME: &str = "nvidia";
/// The header with a registry's user and password.
const CREDENTIALS: &str = "x-registry-auth";
/// Inspections under way at once while listing.
const INSPECTIONS_MAX: usize = 8;

/// What the runtime and its background tasks share.
pub(super) struct Engine {
    pub(super) client: Docker,
    pub(super) config: DockerConfig,
    pub(super) hub: EventHub,
    pub(super) doors: Doors,
    pub(super) claims: Claims,
    /// What it said of itself when we came.
    info: SystemInfo,
    /// Plugins of its own management that give volumes.
    volume_plugins: Vec<String>,
    /// Ends the background tasks with the runtime.
    pub(super) cancel: CancellationToken,
    pub(super) tasks: TaskTracker,
    sandboxes: Mutex<BTreeMap<TaskKey, SandboxSpec>>,
    /// Engine ids by identity; only a shortcut, labels are the truth.
    ids: Mutex<HashMap<ContainerId, String>>,
}

/// Which of our containers to look for.
pub(super) enum Whose<'a> {
    All,
    /// Those that hold what others share.
    Holders,
    HolderOf(&'a TaskKey),
    Task(&'a TaskKey),
    Container(&'a ContainerId),
}

impl Engine {
    /// Connects and agrees on an API version.
    pub(super) async fn connect(config: DockerConfig) -> Result<Arc<Self>, RuntimeError> {
        let socket = config.socket.display().to_string();
        let client = Docker::connect_with_unix(&socket, CLIENT_TIMEOUT_S, bollard::API_DEFAULT_VERSION);
        let unavailable = |error: &bollard::errors::Error| {
            let cause = failure(RuntimeErrorKind::Unavailable, error).message;
            RuntimeError::new(RuntimeErrorKind::Unavailable, format!("no Docker Engine at {socket}: {cause}"))
        };
        let client = client.map_err(|error| unavailable(&error))?.with_request_modifier(|mut request| {
            if let Some(credentials) = request.headers_mut().get_mut(CREDENTIALS) {
                images::in_alphabet_of_engines(credentials);
            }
            request
        });
        let negotiated = within(config.deadlines.inspect, "connected", client.negotiate_version()).await?;
        let client = negotiated.map_err(|error| unavailable(&error))?;
        let volume_plugins = plugins::managed(&client, config.deadlines.inspect).await;
        let info = within(config.deadlines.inspect, "connected", client.info()).await?;
        Ok(Arc::new(Self {
            info: info.map_err(|error| unavailable(&error))?,
            volume_plugins,
            client,
            config,
            hub: EventHub::default(),
            doors: Doors::default(),
            claims: Claims::default(),
            cancel: CancellationToken::new(),
            tasks: TaskTracker::new(),
            sandboxes: Mutex::default(),
            ids: Mutex::default(),
        }))
    }

    /// Attributes for what this Engine has and others may not.
    pub(super) fn abilities(&self) -> Vec<String> {
        let info = &self.info;
        let mut abilities: Vec<String> = plugins::abilities(info, &self.volume_plugins).into_iter().collect();
        let logs = info.plugins.as_ref().and_then(|plugins| plugins.log.as_ref());
        let known = |driver: &&String| LOG_DRIVERS.contains(&driver.as_str());
        abilities.extend(
            logs.into_iter()
                .flatten()
                .filter(known)
                .map(|driver| format!("com.amazonaws.ecs.capability.logging-driver.{driver}")),
        );
        let security = info.security_options.as_deref().unwrap_or_default();
        for module in ["apparmor", "selinux"] {
            if security.iter().any(|option| option.split(',').any(|part| part == format!("name={module}"))) {
                abilities.push(format!("com.amazonaws.ecs.capability.{module}"));
            }
        }
        if info.runtimes.as_ref().is_some_and(|runtimes| runtimes.contains_key(GPU_RUNTIME)) {
            abilities.push(ability::barque(ability::GPU));
        }
        if info.swap_limit == Some(true) {
            abilities.push(ability::barque("swap"));
        }
        if info.cgroup_version == Some(SystemInfoCgroupVersionEnum::_1) {
            abilities.push(ability::barque("swappiness"));
        }
        abilities
    }

    /// Who makes the control groups of its containers.
    pub(super) fn cgroup_driver(&self) -> Option<SystemInfoCgroupDriverEnum> {
        self.info.cgroup_driver
    }

    /// Whether its containers are processes that this one may look after: an Engine may be in a virtual machine, and an agent in a
    /// container.
    pub(super) async fn is_within_reach(&self) -> bool {
        !is_rootless() && self.process().await.is_some()
    }

    /// Whether what this process mounts is there for it, too.
    pub(super) async fn sees_our_mounts(&self) -> bool {
        let Some(process) = self.process().await else { return false };
        let mounts = |process: &str| std::fs::read_link(format!("/proc/{process}/ns/mnt")).ok();
        mounts("self").is_some_and(|ours| mounts(&process.to_string()) == Some(ours))
    }

    /// Whether its privileged containers can be what their name says. One that is elsewhere is believed.
    pub(super) async fn gives_every_capability(&self) -> bool {
        let process = self.process().await;
        process.is_none_or(|process| holds_every_capability(&process.to_string()))
    }

    /// Its process, if that is one of this machine.
    async fn process(&self) -> Option<i32> {
        let kernel = rustix::system::uname();
        let has_same_kernel =
            self.info.kernel_version.as_deref().map(str::as_bytes) == Some(kernel.release().to_bytes());
        let peer = UnixStream::connect(&self.config.socket).await.and_then(|socket| socket.peer_cred());
        // The kernel has no number for a process that is out of sight.
        peer.ok().and_then(|peer| peer.pid()).filter(|pid| *pid > 0 && has_same_kernel)
    }

    /// Where it keeps images and containers.
    pub(super) fn directory(&self) -> Option<&Path> {
        self.info.docker_root_dir.as_deref().map(Path::new)
    }

    /// Ids of the images that containers are made from, whoever's they are.
    pub(super) async fn images_in_use(&self) -> Result<BTreeSet<String>, RuntimeError> {
        let options = ListContainersOptionsBuilder::new().all(true).build();
        let call = self.client.list_containers(Some(options));
        let listed = within(self.config.deadlines.inspect, "listed", call).await?;
        let listed = listed.map_err(|error| failure(RuntimeErrorKind::Unavailable, &error))?;
        Ok(listed.into_iter().filter_map(|container| container.image_id).collect())
    }

    /// Remembers a sandbox.
    pub(super) fn remember_sandbox(&self, sandbox: &SandboxSpec) {
        self.sandboxes.lock().insert(sandbox.task.clone(), sandbox.clone());
    }

    pub(super) fn forget_sandbox(&self, task: &TaskKey) {
        self.sandboxes.lock().remove(task);
        self.ids.lock().retain(|id, _| id.task != *task);
        self.claims.release_all(task);
    }

    /// The sandbox of a task: remembered, or read from the labels of its containers after a restart.
    pub(super) async fn sandbox(&self, task: &TaskKey) -> Result<SandboxSpec, RuntimeError> {
        let remembered = self.sandboxes.lock().get(task).cloned();
        if let Some(sandbox) = remembered {
            return Ok(sandbox);
        }
        let containers = self.inspect_all(Whose::Task(task)).await?;
        let labels = containers.iter().filter_map(|container| container.config.as_ref()?.labels.as_ref());
        let found = labels.filter_map(naming::sandbox).next();
        found.ok_or_else(|| {
            let message = format!("task {} has no sandbox here: create it first", task.0);
            RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
        })
    }

    pub(super) fn remember_id(&self, id: &ContainerId, runtime_id: String) {
        self.ids.lock().insert(id.clone(), runtime_id);
    }

    pub(super) fn forget_id(&self, id: &ContainerId) {
        self.ids.lock().remove(id);
        self.claims.release(id);
    }

    /// The Engine's id of a container.
    pub(super) async fn runtime_id(&self, id: &ContainerId) -> Result<String, RuntimeError> {
        let known = self.ids.lock().get(id).cloned();
        if let Some(known) = known {
            return Ok(known);
        }
        let found = self.ids_of(Whose::Container(id)).await?.into_iter().next();
        let found = found.ok_or_else(|| not_found(id))?;
        self.remember_id(id, found.clone());
        Ok(found)
    }

    /// What the Engine knows about a container now.
    pub(super) async fn inspect(&self, id: &ContainerId) -> Result<ContainerInspectResponse, RuntimeError> {
        let runtime_id = self.runtime_id(id).await?;
        match self.inspect_id(&runtime_id).await? {
            Some(container) => Ok(container),
            None => {
                self.forget_id(id);
                Err(not_found(id))
            }
        }
    }

    /// `None` if there is no such container any more.
    pub(super) async fn inspect_id(
        &self,
        runtime_id: &str,
    ) -> Result<Option<ContainerInspectResponse>, RuntimeError> {
        let call = self.client.inspect_container(runtime_id, None);
        match within(self.config.deadlines.inspect, "inspected", call).await? {
            Ok(container) => Ok(Some(container)),
            Err(error) if status(&error) == Some(404) => Ok(None),
            Err(error) => Err(failure(RuntimeErrorKind::Unavailable, &error)),
        }
    }

    /// Every container of ours with all that the Engine knows about it. One that goes away meanwhile is left out.
    pub(super) async fn inspect_all(
        &self,
        whose: Whose<'_>,
    ) -> Result<Vec<ContainerInspectResponse>, RuntimeError> {
        let ids = self.ids_of(whose).await?;
        let inspections = futures::stream::iter(ids).map(|id| async move { self.inspect_id(&id).await });
        inspections.buffered(INSPECTIONS_MAX).try_filter_map(|found| async { Ok(found) }).try_collect().await
    }

    /// Engine ids of our containers.
    pub(super) async fn ids_of(&self, whose: Whose<'_>) -> Result<Vec<String>, RuntimeError> {
        let is = |label: &str, value: &str| format!("{label}={value}");
        let mut labels = vec![is(naming::LABEL_OWNER, &self.config.owner)];
        match whose {
            Whose::All => {}
            Whose::Holders => labels.push(naming::LABEL_HOLDER.to_owned()),
            Whose::HolderOf(task) => {
                labels.extend([is(naming::LABEL_TASK, &task.0), naming::LABEL_HOLDER.to_owned()]);
            }
            Whose::Task(task) => labels.push(is(naming::LABEL_TASK, &task.0)),
            Whose::Container(id) => {
                labels.push(is(naming::LABEL_TASK, &id.task.0));
                labels.push(is(naming::LABEL_CONTAINER, &id.name));
            }
        }
        let filters = HashMap::from([("label", labels)]);
        let options = ListContainersOptionsBuilder::new().all(true).filters(&filters).build();
        let call = self.client.list_containers(Some(options));
        let listed = within(self.config.deadlines.inspect, "listed", call).await?;
        let listed = listed.map_err(|error| failure(RuntimeErrorKind::Unavailable, &error))?;
        Ok(listed.into_iter().filter_map(|container| container.id).collect())
    }
}

/// The failure of asking for a container that is not here.
pub(super) fn not_found(id: &ContainerId) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::NotFound, format!("no container {id} here"))
}
