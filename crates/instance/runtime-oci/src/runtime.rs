//! The [`Runtime`] implementation, which calls shims and reads their records.

use crate::disk;
use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use barque_files::{Archive, FileStat, FilesError};
use barque_host::cgroup::{self, CgroupLayout, Limits};
use barque_host::metadata_listener::MetadataListeners;
use barque_host::network::{Attachment, Bridge, TaskNetworks};
use barque_host::privileges::{has_subordinate_ids, is_rootless};
use barque_host::stats;
use barque_image::{ImageError, ImageStore};
use barque_runtime::{
    ContainerId, ContainerSpec, ContainerStats, Disk, EventHub, ExecSession, ExecSpec, ImageInfo, LogLine,
    LogPosition, LogQuery, MetadataListener, NetworkMode, ObservedContainer, PortStream, PullBehavior,
    PulledImage, RegistryCredentials, Runtime, RuntimeError, RuntimeErrorKind, RuntimeEvent, SIGTERM,
    SandboxSpec, SecurityGroups, StartedContainer, TaskKey, TaskNetwork, Volume, WireGuardKey, capability,
    is_plain_name,
};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::client::{self};
use super::config::OciConfig;
use super::host::{Host, not_found, unavailable};
use super::layout::{self, Network, StartedRecord, TaskDir, TaskRecord};
use super::locks::Locks;
use super::protocol::{Exec, Reply, Request};
use super::shared_volumes::SharedVolumes;
use super::zygote::Zygote;
use super::{access, cdi, exec, images};
use crate::logfile;

/// Timeout for a shim to send a signal. It is shorter than the caller's timeout, so that a hung shim can be
/// handled.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(5);
const SIGKILL: i32 = 9;
/// Capacity of the channels between a shim and a reader. When they are full, the container's writes block.
const CHANNEL_CAPACITY: usize = 64;

/// A [`Runtime`] that runs containers directly on the kernel, without a daemon.
///
/// Dropping it leaves all containers running. Reopening it on the same directory finds them again.
#[derive(Debug, Clone)]
pub struct OciRuntime {
    host: Arc<Host>,
}

impl OciRuntime {
    async fn with_shared_volumes<T: Send + 'static>(
        &self,
        work: impl FnOnce(&SharedVolumes) -> io::Result<T> + Send + 'static,
    ) -> Result<T, RuntimeError> {
        let volumes = SharedVolumes::new(&self.host.config.root);
        let outcome = tokio::task::spawn_blocking(move || work(&volumes)).await.map_err(unavailable)?;
        outcome.map_err(|error| unavailable(format!("failed to access the shared volumes: {error}")))
    }

    /// Opens the runtime in its directory, reconnects to the shims of its tasks, and recovers tasks whose
    /// shim has died.
    ///
    /// # Errors
    ///
    /// Returns [`RuntimeErrorKind::Unavailable`] if the directory or the host is unusable; see
    /// [`super::probe`].
    pub async fn open(config: OciConfig) -> Result<Self, RuntimeError> {
        let tasks = config.root.join("tasks");
        // Container files and secrets must not be readable by other users on this host.
        fs::create_dir_all(&tasks)
            .and_then(|()| fs::set_permissions(&config.root, fs::Permissions::from_mode(0o700)))
            .map_err(|err| unavailable(format!("failed to create {}: {err}", tasks.display())))?;
        let root = config.root.clone();
        let parent = config.cgroup_parent.clone();
        let remove_orphans =
            move || CgroupLayout::detect().map(|cgroups| super::orphans::remove(&root, &cgroups, &parent));
        tokio::task::spawn_blocking(remove_orphans).await.map_err(unavailable)?.map_err(unavailable)?;
        let task_networks = if is_rootless() {
            None
        } else {
            let attached = attachments(&tasks).map_err(unavailable)?;
            Some(TaskNetworks::open(config.root.clone(), config.bridge.clone(), attached).await)
        };
        // Layers that were unpacked without subordinate IDs lack the owners of their files.
        let images =
            if has_subordinate_ids() { config.images.join("subordinate") } else { config.images.clone() };
        let host = Arc::new(Host {
            images: ImageStore::open(images)?,
            bridge: Bridge::new(config.bridge.clone()),
            task_networks,
            supports_disks: disk::is_supported(&tasks).await,
            cgroups: CgroupLayout::detect().map_err(unavailable)?,
            events: EventHub::default(),
            metadata_listeners: MetadataListeners::default(),
            zygote: Zygote::default(),
            shims: Mutex::default(),
            connecting: tokio::sync::Mutex::default(),
            locks: Locks::new(),
            pulls: Locks::new(),
            tracker: TaskTracker::new(),
            cancel: CancellationToken::new(),
            config,
        });
        for entry in fs::read_dir(&tasks).map_err(unavailable)?.filter_map(Result::ok) {
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with('.') {
                // Finish an interrupted removal.
                let _ = layout::remove_tree(&entry.path());
                continue;
            }
            let task = TaskKey(name);
            if host.shim(&task).await.is_none() {
                host.recover(&task);
            }
        }
        Ok(Self { host })
    }

    /// Opens the metadata listeners of running containers.
    async fn open_metadata_listeners(&self) {
        for container in self.list().await.unwrap_or_default() {
            self.host
                .metadata_listeners
                .open_running(&container, self.host.listener_options(&container.id))
                .await;
        }
    }

    /// Returns the runtime's image store.
    #[must_use]
    pub fn images(&self) -> &ImageStore {
        &self.host.images
    }
}

#[async_trait::async_trait]
impl Runtime for OciRuntime {
    fn name(&self) -> &'static str {
        "oci"
    }

    fn capabilities(&self) -> Vec<String> {
        let mut capabilities = capability::common_capabilities(17..=41);
        let is_root = !is_rootless();
        if is_root && !super::shim::supports_device_filter(&self.host.cgroups) {
            // Device access could not be restricted.
            capabilities.retain(|name| *name != capability::barque("devices"));
        }
        let optional = [
            (is_root, capability::PRIVILEGED.to_owned()),
            (self.host.supports_disks, capability::EPHEMERAL_STORAGE.to_owned()),
            (self.host.supports_disks, capability::SIZED_VOLUMES.to_owned()),
            (is_root, capability::barque("volume-options")),
            (is_root, capability::SHARED_NAMESPACES.to_owned()),
            (is_root, capability::TASK_INTERFACE.to_owned()),
            (
                self.host.task_networks.as_ref().is_some_and(TaskNetworks::is_filtering),
                capability::barque("security-groups"),
            ),
            (
                self.host.task_networks.as_ref().is_some_and(TaskNetworks::is_filtering),
                capability::barque(capability::VPCS),
            ),
            (is_root && is_apparmor_enabled(), capability::APPARMOR.to_owned()),
            (
                is_root && cdi::has_gpus(&self.host.config.cdi_directories),
                capability::barque(capability::GPU),
            ),
            (true, capability::barque("task-namespaces")),
            (true, capability::barque(capability::BLOCKING_LOGS)),
            (cgroup::accounts_swap(&self.host.cgroups), capability::barque("swap")),
            // cgroup v2 has no per-cgroup swappiness.
            (matches!(self.host.cgroups, CgroupLayout::V1(_)), capability::barque("swappiness")),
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
        let host = &self.host;
        let lock = host.pulls.get(image.to_owned());
        let _guard = lock.lock().await;
        Ok(host.images.pull(image, behavior, credentials, &host.config.pull).await?)
    }

    async fn images(&self) -> Result<Vec<PulledImage>, RuntimeError> {
        images::pulled(&self.host.images).await
    }

    async fn image_volumes(&self, reference: &str) -> Result<Vec<String>, RuntimeError> {
        let image =
            self.host.images.get(reference)?.ok_or_else(|| ImageError::NotFound(reference.to_owned()))?;
        Ok(image.config.config.volumes.keys().cloned().collect())
    }

    async fn remove_image(&self, reference: &str) -> Result<(), RuntimeError> {
        images::remove(&self.host.images, reference).await
    }

    async fn disks(&self) -> Result<Vec<Disk>, RuntimeError> {
        let config = &self.host.config;
        let disks = [Disk::containing(&config.images, true), Disk::containing(&config.root, false)];
        Ok(disks.into_iter().flatten().collect())
    }

    async fn written_bytes(&self, containers: &[ContainerId]) -> Result<u64, RuntimeError> {
        let layers = containers.iter().map(|id| self.host.container_dir(id).0.join("upper"));
        let task = containers.first().map(|id| self.host.task_dir(&id.task));
        let dirs: Vec<_> =
            layers.chain(task.iter().flat_map(|task| [task.volume(""), task.disks()])).collect();

        let size = tokio::task::spawn_blocking(move || dirs.iter().map(|dir| layout::tree_bytes(dir)).sum());
        Ok(size.await.unwrap_or_default())
    }

    async fn writable_mounts(&self, id: &ContainerId) -> Result<Vec<PathBuf>, RuntimeError> {
        let volumes = self.host.container_record(id).into_iter().flat_map(|record| record.volumes);
        Ok(volumes.filter(|volume| !volume.read_only).map(|volume| volume.path).collect())
    }

    async fn create_sandbox(&self, sandbox: &SandboxSpec) -> Result<(), RuntimeError> {
        let host = &self.host;
        if !is_plain_name(&sandbox.task.0) {
            let message = format!("\"{}\" is not a valid task ID", sandbox.task.0);
            return Err(RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message));
        }
        let interface = match sandbox.network_mode {
            NetworkMode::Awsvpc(_) if is_rootless() => {
                let message = "the awsvpc network mode needs an agent that runs as root";
                return Err(RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message));
            }
            NetworkMode::Awsvpc(interface) => Some(interface),
            NetworkMode::Bridge | NetworkMode::Host | NetworkMode::None => None,
        };
        let lock = host.lock(&sandbox.task);
        let _guard = lock.lock().await;
        let task = host.task_dir(&sandbox.task);
        fs::create_dir_all(task.containers()).map_err(unavailable)?;
        let limits = Limits::from_resources(&sandbox.limits);
        let record = match layout::read_json::<TaskRecord>(&task.record()) {
            Some(record) => record,
            None => {
                let record = TaskRecord {
                    task: sandbox.task.0.clone(),
                    task_arn: sandbox.task_arn.clone(),
                    cluster: sandbox.cluster.clone(),
                    family: sandbox.family.clone(),
                    revision: sandbox.revision,
                    generation: sandbox.generation,
                    limits,
                    cpu_units: sandbox.limits.cpu_units,
                    pid_mode: sandbox.pid_mode,
                    ipc_mode: sandbox.ipc_mode,
                    network: sandbox.network_mode.into(),
                    interface,
                    security_groups: sandbox.security_groups.clone(),
                    uses_service_discovery: sandbox.uses_service_discovery,
                    ephemeral_storage_gib: sandbox.ephemeral_storage_gib,
                    volume_sizes_gib: sandbox.volume_sizes_gib.clone(),
                    blocks_link_local: sandbox.blocks_link_local,
                    cgroup: format!("{}/{}", host.config.cgroup_parent.trim_end_matches('/'), sandbox.task.0),
                };
                if record.interface.is_some() {
                    // Disconnecting updates this record and must succeed on a full disk, because other tasks
                    // wait for the address.
                    layout::preallocate(&task.record()).map_err(unavailable)?;
                }
                layout::write_json(&task.record(), &record).map_err(unavailable)?;
                record
            }
        };
        if host.shim_or_recover(&sandbox.task).await?.is_none() {
            disk::provision(&task, &record).await?;
            cgroup::limit_task(&host.cgroups, &record.cgroup, &limits).map_err(unavailable)?;
            host.spawn_shim(&task).await?;
        }
        host.shim(&sandbox.task)
            .await
            .map(|_| ())
            .ok_or_else(|| unavailable("the shim exited immediately after starting"))
    }

    async fn create_container(&self, container: &ContainerSpec) -> Result<(), RuntimeError> {
        let host = &self.host;
        if !is_plain_name(&container.id.name) {
            let message = format!("\"{}\" is not a valid container name", container.id.name);
            return Err(RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message));
        }
        let lock = host.lock(&container.id.task);
        let _guard = lock.lock().await;
        if host.container_record(&container.id).is_some() {
            return Ok(());
        }
        let no_task = || {
            let message = format!("task {} not found on this host", container.id.task.0);
            RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
        };
        let task: TaskRecord =
            layout::read_json(&host.task_dir(&container.id.task).record()).ok_or_else(no_task)?;
        let no_image =
            |err: ImageError| RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, err.to_string());
        let image = host.images.get(&container.image).map_err(no_image)?;
        let image = image.ok_or_else(|| no_image(ImageError::NotFound(container.image.clone())))?;
        let dir = host.container_dir(&container.id);
        // Remove anything left by an interrupted creation.
        let _ = layout::remove_tree(&dir.0);
        let result = host.create(&task, container, &image).await;
        if result.is_err() && host.container_record(&container.id).is_none() {
            // Removing the owning directory also releases its leases.
            let _ = layout::remove_tree(&dir.0);
        }
        result
    }

    async fn start_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError> {
        let host = &self.host;
        let lock = host.lock(&id.task);
        let _guard = lock.lock().await;
        let record = host.container_record(id).ok_or_else(|| not_found(id))?;
        let to_started = |started: StartedRecord| StartedContainer {
            runtime_id: record.runtime_id.clone(),
            pid: started.pid,
            image_id: record.image_id.clone(),
            ports: started.ports.iter().map(layout::Port::published).collect(),
            started_at_ms: started.started_at_ms,
        };
        if let Some(started) = layout::read_json::<StartedRecord>(&host.container_dir(id).started()) {
            return Ok(to_started(started));
        }
        let shim = host.shim_or_error(id).await?;
        let timeout = host.config.shim_timeout;
        let launched = shim.call(Request::Launch { name: id.name.clone() }, timeout).await?;
        let Reply::Launched { pid } = launched else {
            return Err(unavailable("unexpected reply from the shim"));
        };
        // In rootless mode the shim has already set up the network.
        if record.network != Network::Host && !is_rootless() {
            host.connect(id, &record, pid).await.map_err(|err| {
                RuntimeError::new(
                    RuntimeErrorKind::CannotStartContainer,
                    format!("failed to set up the container network: {err}"),
                )
            })?;
            host.metadata_listeners.open(id, pid, host.listener_options(id)).await;
        }
        match shim.call(Request::Start { name: id.name.clone() }, timeout).await? {
            Reply::Started(started) => Ok(to_started(started)),
            Reply::Done | Reply::Launched { .. } => Err(unavailable("unexpected reply from the shim")),
        }
    }

    async fn restart_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError> {
        self.restart_with_secrets(id, &BTreeMap::new()).await
    }

    async fn restart_with_secrets(
        &self,
        id: &ContainerId,
        secrets: &BTreeMap<String, String>,
    ) -> Result<StartedContainer, RuntimeError> {
        let host = &self.host;
        {
            let lock = host.lock(&id.task);
            let _guard = lock.lock().await;
            host.container_record(id).ok_or_else(|| not_found(id))?;
            if host.container_dir(id).exit().exists() {
                let renew = async || {
                    let request = Request::Renew { name: id.name.clone(), secrets: secrets.clone() };
                    host.shim_or_spawn(id).await?.call(request, host.config.shim_timeout).await
                };
                match renew().await {
                    // An idle shim may have just exited; retry with a new one.
                    Err(error) if error.kind == RuntimeErrorKind::Unavailable => renew().await?,
                    renewed => renewed?,
                };
            }
        }
        self.start_container(id).await
    }

    async fn signal_container(&self, id: &ContainerId, signal: i32) -> Result<(), RuntimeError> {
        let host = &self.host;
        host.container_record(id).ok_or_else(|| not_found(id))?;
        if host.container_dir(id).exit().exists() {
            return Ok(());
        }
        // Without a shim, the container has exited or has just been killed by recovery.
        let Some(shim) = host.shim_or_recover(&id.task).await? else { return Ok(()) };
        let request = Request::Signal { name: id.name.clone(), signal };
        match shim.call(request, SIGNAL_TIMEOUT).await {
            // A hung shim must not keep a container from being killed.
            Err(error) if error.kind == RuntimeErrorKind::Timeout && signal == SIGKILL => {
                tracing::warn!(
                    task = id.task.0,
                    "the task's shim is not responding; killing it and all its containers"
                );
                host.kill_shim(&id.task).await;
                Ok(())
            }
            signalled => signalled.map(|_| ()),
        }
    }

    async fn stop_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        let record = self.host.container_record(id).ok_or_else(|| not_found(id))?;
        let signal = if record.stop_signal == 0 { SIGTERM } else { record.stop_signal };
        self.signal_container(id, signal).await
    }

    async fn pause_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        super::pause::pause(&self.host, id).await
    }

    async fn resume_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        super::pause::resume(&self.host, id).await
    }

    async fn remove_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        let host = &self.host;
        let lock = host.lock(&id.task);
        let _guard = lock.lock().await;
        let Some(record) = host.container_record(id) else { return Ok(()) };
        let dir = host.container_dir(id);
        if let Some(shim) = host.shim_or_recover(&id.task).await? {
            let request = Request::Remove { name: id.name.clone() };
            shim.call(request, host.config.shim_timeout).await?;
        } else {
            cgroup::remove(&host.cgroups, &record.cgroup);
            layout::remove_tree(&dir.0)
                .map_err(|err| unavailable(format!("failed to remove {}: {err}", dir.0.display())))?;
        }
        host.release(&record.runtime_id, record.ip, &dir);
        Ok(())
    }

    async fn shared_volumes(&self) -> Result<Vec<Volume>, RuntimeError> {
        self.with_shared_volumes(SharedVolumes::list).await
    }

    async fn create_shared_volume(&self, name: &str) -> Result<(), RuntimeError> {
        let volume = Volume { name: name.to_owned(), ..Volume::default() };
        self.with_shared_volumes(move |volumes| volumes.create(&volume)).await
    }

    async fn shared_volume_directory(&self, name: &str) -> Result<PathBuf, RuntimeError> {
        let name = name.to_owned();
        self.with_shared_volumes(move |volumes| volumes.data(&name)).await
    }

    async fn remove_shared_volume(&self, name: &str) -> Result<bool, RuntimeError> {
        let name = name.to_owned();
        self.with_shared_volumes(move |volumes| volumes.remove(&name).map(|()| true)).await
    }

    async fn disconnect(&self, key: &TaskKey) -> Result<(), RuntimeError> {
        if !is_plain_name(&key.0) {
            return Ok(());
        }
        let path = self.host.task_dir(key).record();
        let Some(mut record) = layout::read_json::<TaskRecord>(&path) else { return Ok(()) };
        if let Some(networks) = &self.host.task_networks {
            networks.disconnect(key).await.map_err(unavailable)?;
        }
        if record.interface.take().is_none() {
            return Ok(());
        }
        layout::write_json_preallocated(&path, &record).map_err(unavailable)
    }

    async fn stop_sandbox(&self, key: &TaskKey) -> Result<(), RuntimeError> {
        let task = self.host.task_dir(key);
        if !is_plain_name(&key.0) || !task.shim_is_alive() {
            return Ok(());
        }
        // A shim waits for a created container to be started, even without an agent.
        for (_, record) in task.container_records().into_iter().filter(|(dir, _)| !dir.exit().exists()) {
            let id = ContainerId { task: key.clone(), name: record.name };
            if let Err(error) = self.remove_container(&id).await {
                tracing::warn!(container = %id, %error, "failed to remove a container of a stopped task; killing its shim");
                self.host.kill_shim(key).await;
                break;
            }
        }
        self.host.release_shim(key).await;
        Ok(())
    }

    async fn apply_security_groups(&self, groups: Arc<SecurityGroups>) -> Result<(), RuntimeError> {
        match &self.host.task_networks {
            Some(networks) => networks.apply_security_groups(groups).await.map_err(unavailable),
            None => Ok(()),
        }
    }

    fn interface_namespace(&self, id: &str) -> Option<PathBuf> {
        self.host.task_networks.as_ref()?.interface_namespace(id)
    }

    fn wireguard_key(&self) -> Option<WireGuardKey> {
        self.host.task_networks.as_ref()?.wireguard_key()
    }

    async fn join_network(&self, network: &TaskNetwork) -> Result<(), RuntimeError> {
        match &self.host.task_networks {
            Some(networks) => networks.join_network(network).await.map_err(unavailable),
            None => Ok(()),
        }
    }

    async fn remove_sandbox(&self, key: &TaskKey) -> Result<(), RuntimeError> {
        let host = &self.host;
        if !is_plain_name(&key.0) {
            return Ok(());
        }
        let lock = host.lock(key);
        let _guard = lock.lock().await;
        let task = host.task_dir(key);
        if !task.0.exists() {
            return Ok(());
        }
        let records = task.container_records();
        host.shut_down(key, &task).await;
        self.disconnect(key).await?;
        for (dir, record) in records {
            host.release(&record.runtime_id, record.ip, &dir);
        }
        let group = layout::read_json::<TaskRecord>(&task.record()).map(|record| record.cgroup);
        if let Some(group) = group {
            cgroup::kill_all(&host.cgroups, &group);
            cgroup::remove(&host.cgroups, &group);
        }
        // The rename hides the task atomically. If the removal is interrupted, the next start completes it.
        let trash: PathBuf = host.config.root.join("tasks").join(format!(".removed-{}", key.0));
        let removed = fs::rename(&task.0, &trash).and_then(|()| layout::remove_tree(&trash));
        host.shims.lock().remove(key);
        removed.map_err(|err| unavailable(format!("failed to remove {}: {err}", task.0.display())))
    }

    async fn list(&self) -> Result<Vec<ObservedContainer>, RuntimeError> {
        let host = &self.host;
        let mut containers = Vec::new();
        let entries = fs::read_dir(host.config.root.join("tasks")).map_err(unavailable)?;
        for entry in entries.filter_map(Result::ok) {
            let dir = TaskDir(entry.path());
            let Some(task) = layout::read_json::<TaskRecord>(&dir.record()) else { continue };
            if entry.file_name().to_string_lossy().starts_with('.') {
                continue;
            }
            for (container, record) in dir.container_records() {
                containers.extend(host.observe(&dir, &task, &container, record).await);
            }
        }
        containers.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(containers)
    }

    fn events(&self) -> mpsc::Receiver<RuntimeEvent> {
        self.host.events.subscribe()
    }

    /// In rootless mode a container's network belongs to a user namespace that only its shim is in.
    fn metadata_listeners(&self) -> Option<mpsc::Receiver<MetadataListener>> {
        if is_rootless() {
            return None;
        }
        let listeners = self.host.metadata_listeners.subscribe();
        let runtime = self.clone();
        let cancel = self.host.cancel.clone();
        self.host.tracker.spawn(async move {
            cancel.run_until_cancelled(runtime.open_metadata_listeners()).await;
        });
        Some(listeners)
    }

    async fn stats(&self, id: &ContainerId) -> Result<ContainerStats, RuntimeError> {
        let started: Option<StartedRecord> = layout::read_json(&self.host.container_dir(id).started());
        let stats = started.zip(self.host.container_record(id)).and_then(|(started, record)| {
            stats::for_container(&self.host.cgroups, started.pid, Some(&record.cgroup))
        });
        stats.ok_or_else(|| not_found(id))
    }

    async fn logs(&self, id: &ContainerId, query: LogQuery) -> Result<mpsc::Receiver<LogLine>, RuntimeError> {
        let host = &self.host;
        let log = host.task_dir(&id.task).log(&id.name);
        let is_valid = is_plain_name(&id.task.0) && is_plain_name(&id.name);
        if !is_valid || !log.is_dir() {
            return Err(not_found(id));
        }
        let (sender, receiver) = mpsc::channel(CHANNEL_CAPACITY);
        let dir = host.container_dir(id);
        let cancel = host.cancel.clone();
        host.tracker.spawn(async move {
            let done = || !query.follow || dir.exit().exists() || !dir.record().exists();
            tokio::select! {
                result = logfile::follow(&log, query, &sender, done) => {
                    if let Err(err) = result {
                        tracing::warn!(log = %log.display(), error = %err, "failed to read the container log");
                    }
                }
                () = cancel.cancelled() => {}
            }
        });
        Ok(receiver)
    }

    async fn acknowledge_logs(&self, id: &ContainerId, position: LogPosition) -> Result<(), RuntimeError> {
        logfile::mark_delivered(&self.host.task_dir(&id.task).log(&id.name), position).map_err(unavailable)
    }

    async fn exec(&self, id: &ContainerId, spec: ExecSpec) -> Result<ExecSession, RuntimeError> {
        let host = &self.host;
        host.container_record(id).ok_or_else(|| not_found(id))?;
        let request = Exec {
            name: id.name.clone(),
            args: spec.command,
            env: spec.environment.iter().map(|(name, value)| format!("{name}={value}")).collect(),
            tty: spec.tty,
            columns: spec.columns,
            rows: spec.rows,
        };
        let start = async {
            let mut stream = client::connect(&host.task_dir(&id.task)).await.map_err(unavailable)?;
            exec::start(&mut stream, request).await.map(|()| stream)
        };
        let stream = tokio::time::timeout(host.config.shim_timeout, start).await.unwrap_or_else(|_| {
            Err(RuntimeError::new(RuntimeErrorKind::Timeout, "the task's shim did not respond in time"))
        })?;
        let (input, from_caller) = mpsc::channel(CHANNEL_CAPACITY);
        let (to_caller, output) = mpsc::channel(CHANNEL_CAPACITY);
        let cancel = host.cancel.clone();
        host.tracker.spawn(async move {
            tokio::select! {
                () = exec::relay(stream, from_caller, to_caller) => {}
                () = cancel.cancelled() => {}
            }
        });
        Ok(ExecSession { input, output })
    }

    async fn stat_file(&self, id: &ContainerId, path: &str) -> Result<Option<FileStat>, FilesError> {
        access::stat(&self.host, id, path).await
    }

    async fn read_files(&self, id: &ContainerId, path: &str) -> Result<Archive, FilesError> {
        access::read(&self.host, id, path).await
    }

    async fn write_files(
        &self,
        id: &ContainerId,
        directory: &str,
        archive: Archive,
    ) -> Result<(), FilesError> {
        access::write(&self.host, id, directory, archive).await
    }

    async fn process_id(&self, id: &ContainerId) -> io::Result<u32> {
        Ok(access::init_process(&self.host, id).map_err(io::Error::other)?.pid)
    }

    async fn connect(&self, id: &ContainerId, port: u16) -> io::Result<PortStream> {
        Ok(Box::new(access::connect(&self.host, id, port).await?))
    }
}

fn is_apparmor_enabled() -> bool {
    fs::read_to_string("/sys/module/apparmor/parameters/enabled").is_ok_and(|text| text.starts_with('Y'))
}

/// Returns the network attachments of existing tasks.
fn attachments(tasks: &Path) -> io::Result<BTreeMap<TaskKey, Attachment>> {
    let entries = fs::read_dir(tasks)?.filter_map(Result::ok);
    let entries = entries.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    let records = entries.filter_map(|entry| layout::read_json(&TaskDir(entry.path()).record()));
    Ok(records.filter_map(|record: TaskRecord| Some((record.key(), record.attachment()?))).collect())
}
