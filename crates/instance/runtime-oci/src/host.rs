//! The runtime's state on this host: its tasks, their shims, and recovery after a shim dies.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::process::Stdio;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use std::{fs, io};

use barque_host::cgroup::{self, CgroupLayout};
use barque_host::metadata_listener::{ListenerOptions, MetadataListeners};
use barque_host::network::{Bridge, TaskNetworks};
use barque_host::privileges::is_rootless;
use barque_image::{ImageStore, StoredImage};
use barque_runtime::{
    ContainerId, ContainerSpec, ContainerState, EventHub, ObservedContainer, RuntimeError, RuntimeErrorKind,
    RuntimeEvent, TaskKey, is_plain_name,
};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::net::unix::OwnedReadHalf;
use tokio::process::Command;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::client::{self, ShimClient};
use super::config::OciConfig;
use super::error::ConnectError;
use super::layout::{
    self, ContainerDir, ContainerRecord, ExitRecord, Network, Port, StartedRecord, TaskDir, TaskRecord,
};
use super::locks::Locks;
use super::process::ProcessIdentity;
use super::protocol::Request;
use super::zygote::Zygote;
use super::{etc_files, names, prepare, recovery, shim, signal};

/// How long a process may take to exit after its sockets close. The kernel closes the sockets first.
const PROCESS_EXIT_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a live shim may take to write the exit record after the process has exited.
const EXIT_RECORD_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Host {
    pub(super) config: OciConfig,
    pub(super) images: ImageStore,
    pub(super) bridge: Bridge,
    /// Networks of `awsvpc` tasks; `None` in rootless mode.
    pub(super) task_networks: Option<TaskNetworks>,
    pub(super) cgroups: CgroupLayout,
    /// Whether tasks can have file systems of a fixed size.
    pub(super) supports_disks: bool,
    pub(super) events: EventHub,
    pub(super) metadata_listeners: MetadataListeners,
    pub(super) zygote: Zygote,
    pub(super) shims: Mutex<BTreeMap<TaskKey, Arc<ShimClient>>>,
    /// Serializes connection attempts so that each shim has only one connection.
    pub(super) connecting: tokio::sync::Mutex<()>,
    /// Serializes changes to each task.
    pub(super) locks: Locks<TaskKey>,
    /// Serializes pulls of each image, so that a second pull reuses the result of the first.
    pub(super) pulls: Locks<String>,
    pub(super) tracker: TaskTracker,
    pub(super) cancel: CancellationToken,
}

impl Drop for Host {
    fn drop(&mut self) {
        self.cancel.cancel();
    }
}

pub(super) fn unavailable(cause: impl std::fmt::Display) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::Unavailable, cause.to_string())
}

pub(super) fn not_found(id: &ContainerId) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::NotFound, format!("container {id} not found on this host"))
}

impl Host {
    pub(super) fn task_dir(&self, task: &TaskKey) -> TaskDir {
        TaskDir(self.config.root.join("tasks").join(&task.0))
    }

    pub(super) fn container_dir(&self, id: &ContainerId) -> ContainerDir {
        self.task_dir(&id.task).container(&id.name)
    }

    /// Reads the record of a container. Returns `None` for names that are not valid directory names.
    pub(super) fn container_record(&self, id: &ContainerId) -> Option<ContainerRecord> {
        let is_valid = is_plain_name(&id.task.0) && is_plain_name(&id.name);
        if is_valid { layout::read_json(&self.container_dir(id).record()) } else { None }
    }

    /// Returns the metadata listener options for a container.
    pub(super) fn listener_options(&self, id: &ContainerId) -> ListenerOptions {
        let task: Option<TaskRecord> = layout::read_json(&self.task_dir(&id.task).record());
        let record = self.container_record(id);
        task.zip(record).map(|(task, record)| task.listener_options(record.network)).unwrap_or_default()
    }

    pub(super) fn lock(&self, task: &TaskKey) -> Arc<tokio::sync::Mutex<()>> {
        self.locks.get(task.clone())
    }

    /// Returns the connection to a task's shim, reconnecting if necessary, or `None` if there is no shim.
    pub(super) fn shim<'a>(self: &'a Arc<Self>, key: &'a TaskKey) -> BoxFuture<'a, Option<Arc<ShimClient>>> {
        // Boxed because the future is recursive: a lost connection triggers a reconnect.
        Box::pin(async move {
            let _connecting = self.connecting.lock().await;
            let cached = self.shims.lock().get(key).cloned();
            if let Some(shim) = cached.filter(|shim| shim.is_open()) {
                return Some(shim);
            }
            let task = self.task_dir(key);
            if !task.shim_is_alive() {
                return None;
            }
            let stream = client::connect(&task).await.ok()?;
            let (shim, reader) = ShimClient::new(stream);
            let shim = Arc::new(shim);
            self.shims.lock().insert(key.clone(), shim.clone());
            self.tracker.spawn(listen(
                Arc::downgrade(self),
                key.clone(),
                shim.clone(),
                reader,
                self.cancel.clone(),
            ));
            Some(shim)
        })
    }

    /// Returns the connection to a task's shim. If the shim has died, records the exits of its containers and
    /// returns `None`. A live but unreachable shim is an error, because the state of its containers is
    /// unknown.
    pub(super) async fn shim_or_recover(
        self: &Arc<Self>,
        key: &TaskKey,
    ) -> Result<Option<Arc<ShimClient>>, RuntimeError> {
        // An exiting shim first releases its file systems, which can take a while on a slow disk.
        let deadline = Instant::now() + 10 * PROCESS_EXIT_TIMEOUT;
        loop {
            if let Some(shim) = self.shim(key).await {
                return Ok(Some(shim));
            }
            if !self.task_dir(key).shim_is_alive() {
                self.recover(key);
                return Ok(None);
            }
            if Instant::now() > deadline {
                return Err(unavailable("the task's shim is not responding"));
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    pub(super) async fn shim_or_error(
        self: &Arc<Self>,
        id: &ContainerId,
    ) -> Result<Arc<ShimClient>, RuntimeError> {
        let exited = || unavailable("the task's shim has exited; the task has stopped");
        self.shim_or_recover(&id.task).await?.ok_or_else(exited)
    }

    /// Returns the connection to a task's shim, starting a new shim if necessary. A shim exits when it has no
    /// clients and no running containers, so an agent that restarts while a task is starting may need a new
    /// one.
    pub(super) async fn shim_or_spawn(
        self: &Arc<Self>,
        id: &ContainerId,
    ) -> Result<Arc<ShimClient>, RuntimeError> {
        if let Some(shim) = self.shim_or_recover(&id.task).await? {
            return Ok(shim);
        }
        let task = self.task_dir(&id.task);
        // The previous shim removed the task's cgroup when it exited.
        if let Some(TaskRecord { cgroup, limits, .. }) = layout::read_json(&task.record()) {
            cgroup::limit_task(&self.cgroups, &cgroup, &limits).map_err(unavailable)?;
        }
        self.spawn_shim(&task).await?;
        self.shim_or_error(id).await
    }

    fn publish(&self, task: &TaskKey, name: String, exit: ExitRecord) {
        self.events.publish(&RuntimeEvent::Exited {
            id: ContainerId { task: task.clone(), name },
            exit_code: exit.exit_code,
            oom_killed: exit.oom_killed,
            at_ms: exit.finished_at_ms,
        });
    }

    /// Handles a lost connection: either the shim died with its containers, or it only closed the connection.
    async fn shim_lost(self: &Arc<Self>, key: &TaskKey) {
        let task = self.task_dir(key);
        let deadline = Instant::now() + PROCESS_EXIT_TIMEOUT;
        while task.shim_is_alive() && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        if !task.shim_is_alive() {
            self.recover(key);
        } else if self.shim(key).await.is_some() {
            self.events.publish(&RuntimeEvent::Lagged);
        }
    }

    /// Records and publishes the exits of a dead shim's containers.
    pub(super) fn recover(&self, key: &TaskKey) {
        if self.task_dir(key).shim_is_alive() {
            return;
        }
        let exits = recovery::recover(&self.task_dir(key), &self.cgroups);
        if let Some(nat) = self.config.port_nat().filter(|_| !exits.is_empty())
            && let Err(error) = nat.remove_abandoned()
        {
            tracing::warn!(task = key.0, %error, "failed to remove the NAT rules of a dead shim");
        }
        for (name, exit) in exits {
            self.publish(key, name, exit);
        }
    }

    /// Builds the shim command, without inheriting the agent's environment or standard streams.
    pub(super) fn shim_command(&self) -> Result<Command, RuntimeError> {
        let [program, args @ ..] = self.config.shim_command.as_slice() else {
            return Err(unavailable("no shim command is configured"));
        };
        let mut command = Command::new(program);
        command.args(args).env_clear().stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        command.kill_on_drop(true);
        Ok(command)
    }

    pub(super) async fn spawn_shim(&self, task: &TaskDir) -> Result<(), RuntimeError> {
        let timed_out = || RuntimeError::new(RuntimeErrorKind::Timeout, "the shim did not start in time");
        // A rootless shim re-executes itself in its user namespace, so the zygote would not help.
        if !is_rootless() {
            match self.zygote.fork(self.shim_command()?, task, self.config.shim_timeout).await {
                Ok(response) => return shim::startup_result(&response).map_err(unavailable),
                Err(error) if error.kind() == io::ErrorKind::TimedOut => return Err(timed_out()),
                Err(error) => {
                    tracing::warn!(%error, "failed to fork a shim from the zygote; spawning it directly")
                }
            }
        }
        let child = self.shim_command()?.arg(shim::TASK_DIR).arg(&task.0).output();
        let output = tokio::time::timeout(self.config.shim_timeout, child)
            .await
            .map_err(|_| timed_out())?
            .map_err(|err| unavailable(format!("failed to run the shim: {err}")))?;
        if output.status.success() {
            return Ok(());
        }
        Err(unavailable(String::from_utf8_lossy(&output.stderr).trim()))
    }

    pub(super) async fn create(
        self: &Arc<Self>,
        task: &TaskRecord,
        spec: &ContainerSpec,
        image: &StoredImage,
    ) -> Result<(), RuntimeError> {
        let create_error = |err: &dyn std::fmt::Display| {
            RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, err.to_string())
        };
        if spec.privileged && is_rootless() {
            return Err(create_error(&"a privileged container needs an agent that runs as root"));
        }
        let dir = self.container_dir(&spec.id);
        fs::create_dir_all(&dir.0)
            .map_err(|err| unavailable(format!("failed to create {}: {err}", dir.0.display())))?;
        let runtime_id = hex::encode(rand::random::<[u8; 32]>());
        let host = Arc::clone(self);
        let id = runtime_id.clone();
        let owner = dir.0.clone();
        let leased = image.clone();
        // Writing the lease blocks on the disk, which must not delay heartbeats.
        let lease = tokio::task::spawn_blocking(move || host.images.lease(&id, &owner, &leased));
        lease.await.map_err(unavailable)??;
        let network = if spec.disable_networking { Network::None } else { task.network };
        let ip = match network {
            Network::Bridge => Some(self.bridge.leases.acquire(&dir.0).map_err(|err| create_error(&err))?),
            Network::Task => task.interface.map(|interface| interface.address),
            Network::Host | Network::None => None,
        };
        let hostname = hostname(spec, network, &runtime_id);
        etc_files::write_etc(&dir, network, &hostname, ip).map_err(unavailable)?;
        let linked = names::linked(spec, |id| self.container_record(id)).map_err(|err| create_error(&err))?;
        let uses_agent_dns =
            task.listener_options(network).has_dns && self.metadata_listeners.has_subscriber();
        names::write(&dir, &spec.names, &linked, uses_agent_dns).map_err(unavailable)?;
        let mut spec = spec.clone();
        if spec.limits.memory_mib == 0 && spec.limits.swap_mib.is_some() {
            // The kernel limits swap only together with memory.
            let task_bytes = task.limits.memory_bytes;
            spec.limits.memory_mib = u32::try_from(task_bytes >> 20).unwrap_or_default();
        }
        for (name, value) in names::link_variables(&spec.id.name, &linked) {
            spec.environment.entry(name).or_insert(value);
        }
        let defaults = &image.config.config;
        let record = ContainerRecord {
            name: spec.id.name.clone(),
            cgroup: format!("{}/{runtime_id}", task.cgroup),
            runtime_id,
            image: spec.image.clone(),
            image_id: image.info.image_id.clone(),
            network,
            ip,
            volumes: self
                .volumes(&spec, defaults.volumes.keys().cloned())
                .map_err(|err| create_error(&err))?,
            ports: spec
                .port_mappings
                .iter()
                .map(|port| Port::requested(port, self.config.publish_address))
                .collect(),
            stop_signal: signal::parse(&defaults.stop_signal).unwrap_or_default(),
        };
        let request = prepare::create_request(&self.config, &self.images, image, &spec, record, hostname)
            .map_err(|err| create_error(&err))?;
        let shim = self.shim_or_spawn(&spec.id).await?;
        shim.call(Request::Create(Box::new(request)), self.config.shim_timeout).await.map(|_| ())
    }

    /// Sets up the network of a container whose init process is `pid`.
    pub(super) async fn connect(
        &self,
        id: &ContainerId,
        record: &ContainerRecord,
        pid: u32,
    ) -> Result<(), ConnectError> {
        if record.network != Network::Task {
            self.bridge.connect(pid, &record.runtime_id, record.ip).await?;
            if record.ip.is_some() && !record.ports.is_empty() {
                self.bridge.enable_hairpin(&record.runtime_id).await?;
            }
            return Ok(());
        }
        let task: Option<TaskRecord> = layout::read_json(&self.task_dir(&id.task).record());
        let task = task.ok_or(ConnectError::NoAddress)?;
        if task.blocks_link_local {
            barque_host::network::block_link_local_from_process(pid).await?;
        }

        let (networks, attachment) =
            self.task_networks.as_ref().zip(task.attachment()).ok_or(ConnectError::NoAddress)?;
        Ok(networks.connect(&id.task, attachment, pid).await?)
    }

    /// Releases a container's image lease and bridge address.
    pub(super) fn release(&self, runtime_id: &str, ip: Option<Ipv4Addr>, dir: &ContainerDir) {
        self.images.release(runtime_id);
        if let Some(ip) = ip {
            self.bridge.leases.release(ip, &dir.0);
        }
    }

    /// Determines a container's state from its records and processes.
    pub(super) async fn observe(
        &self,
        task_dir: &TaskDir,
        task: &TaskRecord,
        dir: &ContainerDir,
        record: ContainerRecord,
    ) -> Option<ObservedContainer> {
        let started: Option<StartedRecord> = layout::read_json(&dir.started());
        let ports = started.as_ref().map_or_else(Vec::new, |s| s.ports.iter().map(Port::published).collect());
        let deadline = Instant::now() + EXIT_RECORD_TIMEOUT;
        let state = loop {
            if let Some(exit) = layout::read_json::<ExitRecord>(&dir.exit()) {
                let ExitRecord { exit_code, oom_killed, finished_at_ms } = exit;
                break ContainerState::Exited { exit_code, oom_killed, finished_at_ms };
            }
            if !dir.record().exists() {
                return None;
            }
            let is_running =
                layout::read_json::<ProcessIdentity>(&dir.init()).is_some_and(|init| init.is_alive());
            let timed_out = Instant::now() > deadline;
            match &started {
                None if task_dir.shim_is_alive() => break ContainerState::Created,
                // If the process is gone, its shim is about to write the exit record. Until that record
                // exists, the container is reported as running.
                Some(started) if task_dir.shim_is_alive() => {
                    if is_running || timed_out {
                        let StartedRecord { pid, started_at_ms, .. } = *started;
                        break ContainerState::Running { pid, started_at_ms };
                    }
                }
                // The exit record could not be written to disk.
                _ if timed_out => {
                    let exit_code = recovery::UNKNOWN_EXIT_CODE;
                    break ContainerState::Exited {
                        exit_code,
                        oom_killed: false,
                        finished_at_ms: layout::now_ms(),
                    };
                }
                _ => self.recover(&task.key()),
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        };
        Some(ObservedContainer {
            id: ContainerId { task: task.key(), name: record.name },
            generation: task.generation,
            runtime_id: record.runtime_id,
            image: record.image,
            image_id: record.image_id,
            state,
            ports,
        })
    }

    /// Disconnects from a shim whose containers have all exited, and waits briefly for it to exit.
    pub(super) async fn release_shim(&self, key: &TaskKey) {
        let shim = self.shims.lock().remove(key);
        if let Some(shim) = shim {
            shim.release().await;
            wait_for_shim_exit(&self.task_dir(key)).await;
        }
    }

    /// Shuts down a shim and all of its containers.
    pub(super) async fn shut_down(self: &Arc<Self>, key: &TaskKey, task: &TaskDir) {
        if let Some(shim) = self.shim(key).await {
            if let Err(err) = shim.call(Request::Shutdown, self.config.shim_timeout).await {
                tracing::warn!(task = key.0, error = %err, "failed to shut down the shim; killing it");
            }
            wait_for_shim_exit(task).await;
        }
        self.kill_shim(key).await;
    }

    /// Kills an unresponsive shim and all containers of its task.
    pub(super) async fn kill_shim(&self, key: &TaskKey) {
        let task = self.task_dir(key);
        if let Some(shim) = layout::read_json::<ProcessIdentity>(&task.shim()) {
            shim.kill();
            wait_for_shim_exit(&task).await;
        }
        self.recover(key);
    }
}

/// Receives messages from a shim until it disconnects or the runtime is dropped. It holds only a weak
/// reference, because shims may outlive the runtime.
async fn listen(
    runtime: Weak<Host>,
    key: TaskKey,
    shim: Arc<ShimClient>,
    reader: OwnedReadHalf,
    cancel: CancellationToken,
) {
    let exited = |name: String, exit: ExitRecord| {
        if let Some(runtime) = runtime.upgrade() {
            runtime.publish(&key, name, exit);
        }
    };
    tokio::select! {
        () = shim.listen(reader, exited) => {}
        () = cancel.cancelled() => return,
    }
    if let Some(runtime) = runtime.upgrade().filter(|_| !shim.is_released()) {
        runtime.shim_lost(&key).await;
    }
}

async fn wait_for_shim_exit(task: &TaskDir) {
    let deadline = Instant::now() + EXIT_RECORD_TIMEOUT;
    while task.shim_is_alive() && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

fn hostname(spec: &ContainerSpec, network: Network, runtime_id: &str) -> String {
    if !spec.hostname.is_empty() {
        return spec.hostname.clone();
    }
    match network {
        Network::Host => rustix::system::uname().nodename().to_string_lossy().into_owned(),
        Network::Bridge | Network::None | Network::Task => runtime_id[..12].to_owned(),
    }
}
