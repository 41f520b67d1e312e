//! What the runtime knows of this machine: its tasks, their shims, and what became of those that died.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::net::Ipv4Addr;
use std::process::Stdio;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use barque_host::cgroup::{self, Setup};
use barque_host::door::{Doors, Ways};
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
use super::process::ProcessIdentity;
use super::protocol::Request;
use super::zygote::Zygote;
use super::{etc_files, names, prepare, recovery, shim, signal};

/// How long a process may take to end once its sockets are closed: the kernel does that first.
const ENDING_MAX: Duration = Duration::from_millis(500);
/// How long a record of an end may take to appear after the process is gone, while its shim lives.
const EXIT_RECORD_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Machine {
    pub(super) config: OciConfig,
    pub(super) images: ImageStore,
    pub(super) bridge: Bridge,
    /// Those of tasks with interfaces of their own; none without root.
    pub(super) task_networks: Option<TaskNetworks>,
    pub(super) setup: Setup,
    pub(super) events: EventHub,
    pub(super) doors: Doors,
    pub(super) zygote: Zygote,
    pub(super) shims: Mutex<BTreeMap<TaskKey, Arc<ShimClient>>>,
    /// One connection per shim, however many ask.
    pub(super) connecting: tokio::sync::Mutex<()>,
    /// One change of a task at a time.
    pub(super) locks: Mutex<BTreeMap<TaskKey, Arc<tokio::sync::Mutex<()>>>>,
    /// One pull of an image at a time: the second finds what the first has fetched.
    pub(super) pulls: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>,
    pub(super) tracker: TaskTracker,
    pub(super) cancel: CancellationToken,
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.cancel.cancel();
    }
}

pub(super) fn unavailable(what: impl std::fmt::Display) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::Unavailable, what.to_string())
}

pub(super) fn not_found(id: &ContainerId) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::NotFound, format!("there is no container {id} on this machine"))
}

impl Machine {
    pub(super) fn task_dir(&self, task: &TaskKey) -> TaskDir {
        TaskDir(self.config.root.join("tasks").join(&task.0))
    }

    pub(super) fn container_dir(&self, id: &ContainerId) -> ContainerDir {
        self.task_dir(&id.task).container(&id.name)
    }

    /// The record of a container. A name that cannot be one has none.
    pub(super) fn container_record(&self, id: &ContainerId) -> Option<ContainerRecord> {
        let plain = is_plain_name(&id.task.0) && is_plain_name(&id.name);
        if plain { layout::read_json(&self.container_dir(id).record()) } else { None }
    }

    /// What the door of a container is to be.
    pub(super) fn ways(&self, id: &ContainerId) -> Ways {
        let task: Option<TaskRecord> = layout::read_json(&self.task_dir(&id.task).record());
        let record = self.container_record(id);
        task.zip(record).map(|(task, record)| task.ways(record.network)).unwrap_or_default()
    }

    pub(super) fn lock(&self, task: &TaskKey) -> Arc<tokio::sync::Mutex<()>> {
        self.locks.lock().entry(task.clone()).or_default().clone()
    }

    /// The connection to a task's shim, made anew if it broke; `None` if there is no shim.
    pub(super) fn shim<'a>(self: &'a Arc<Self>, key: &'a TaskKey) -> BoxFuture<'a, Option<Arc<ShimClient>>> {
        // Boxed, for a connection that breaks makes a new one.
        Box::pin(async move {
            let _connecting = self.connecting.lock().await;
            let known = self.shims.lock().get(key).cloned();
            if let Some(shim) = known.filter(|shim| shim.is_open()) {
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

    /// The connection to a task's shim; `None` if the shim has died, and then all it left is settled. A shim that
    /// lives and cannot be talked to is an error: its containers are not ours to judge.
    pub(super) async fn shim_or_settled(
        self: &Arc<Self>,
        key: &TaskKey,
    ) -> Result<Option<Arc<ShimClient>>, RuntimeError> {
        // It lets go of its file systems first, which may take a slow disk some time.
        let patience = Instant::now() + 10 * ENDING_MAX;
        loop {
            if let Some(shim) = self.shim(key).await {
                return Ok(Some(shim));
            }
            if !self.task_dir(key).shim_is_alive() {
                self.settle(key);
                return Ok(None);
            }
            if Instant::now() > patience {
                return Err(unavailable("the task's shim does not answer"));
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    pub(super) async fn shim_or_error(
        self: &Arc<Self>,
        id: &ContainerId,
    ) -> Result<Arc<ShimClient>, RuntimeError> {
        let gone = || unavailable("the task's shim has gone; the task has ended");
        self.shim_or_settled(&id.task).await?.ok_or_else(gone)
    }

    /// The connection to a task's shim, for another container. A shim goes when nobody is there and nothing runs, so an agent
    /// that comes back in the middle of a task makes a new one.
    pub(super) async fn shim_for_another(
        self: &Arc<Self>,
        id: &ContainerId,
    ) -> Result<Arc<ShimClient>, RuntimeError> {
        if let Some(shim) = self.shim_or_settled(&id.task).await? {
            return Ok(shim);
        }
        let task = self.task_dir(&id.task);
        // The last one took the task's group along.
        if let Some(TaskRecord { cgroup, limits: Some(limits), .. }) = layout::read_json(&task.record()) {
            cgroup::limit_task(&self.setup, &cgroup, &limits).map_err(unavailable)?;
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

    /// A connection broke: either the shim died with its containers, or it only let go of us.
    async fn shim_lost(self: &Arc<Self>, key: &TaskKey) {
        let task = self.task_dir(key);
        let patience = Instant::now() + ENDING_MAX;
        while task.shim_is_alive() && Instant::now() < patience {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        if !task.shim_is_alive() {
            self.settle(key);
        } else if self.shim(key).await.is_some() {
            self.events.publish(&RuntimeEvent::Lagged);
        }
    }

    /// Records and tells the ends of what a dead shim left.
    pub(super) fn settle(&self, key: &TaskKey) {
        if self.task_dir(key).shim_is_alive() {
            return;
        }
        for (name, exit) in recovery::settle(&self.task_dir(key), &self.setup) {
            self.publish(key, name, exit);
        }
    }

    /// The program that shims are, without anything of the agent's.
    pub(super) fn shim_command(&self) -> Result<Command, RuntimeError> {
        let [program, args @ ..] = self.config.shim_command.as_slice() else {
            return Err(unavailable("no program for shims is configured"));
        };
        let mut command = Command::new(program);
        command.args(args).env_clear().stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        command.kill_on_drop(true);
        Ok(command)
    }

    pub(super) async fn spawn_shim(&self, task: &TaskDir) -> Result<(), RuntimeError> {
        let late = || RuntimeError::new(RuntimeErrorKind::Timeout, "the shim did not start in time");
        // Without root each one loads the program anew in any case, in its user namespace.
        if !is_rootless() {
            match self.zygote.fork(self.shim_command()?, task, self.config.shim_timeout).await {
                Ok(answer) => return shim::outcome(&answer).map_err(unavailable),
                Err(error) if error.kind() == io::ErrorKind::TimedOut => return Err(late()),
                Err(error) => {
                    tracing::warn!(%error, "the zygote has forked no shim: starting one without it")
                }
            }
        }
        let child = self.shim_command()?.arg(shim::TASK_DIR).arg(&task.0).output();
        let output = tokio::time::timeout(self.config.shim_timeout, child)
            .await
            .map_err(|_| late())?
            .map_err(|err| unavailable(format!("cannot run the shim: {err}")))?;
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
        let cannot = |err: &dyn std::fmt::Display| {
            RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, err.to_string())
        };
        if spec.privileged && is_rootless() {
            return Err(cannot(&"a privileged container needs an agent that runs as root"));
        }
        let dir = self.container_dir(&spec.id);
        fs::create_dir_all(&dir.0)
            .map_err(|err| unavailable(format!("cannot make {}: {err}", dir.0.display())))?;
        let runtime_id = hex::encode(rand::random::<[u8; 32]>());
        let (machine, id, owner, leased) =
            (Arc::clone(self), runtime_id.clone(), dir.0.clone(), image.clone());
        // It waits for the disk, and heartbeats must not.
        let lease = tokio::task::spawn_blocking(move || machine.images.lease(&id, &owner, &leased));
        lease.await.map_err(unavailable)??;
        let network = if spec.disable_networking { Network::None } else { task.network };
        let ip = match network {
            Network::Bridge => Some(self.bridge.leases.take(&dir.0).map_err(|err| cannot(&err))?),
            Network::Task => task.interface.map(|interface| interface.address),
            Network::Host | Network::None => None,
        };
        let hostname = hostname(spec, network, &runtime_id);
        etc_files::write_etc(&dir, network, &hostname, ip).map_err(unavailable)?;
        let linked = names::linked(spec, |id| self.container_record(id)).map_err(|err| cannot(&err))?;
        let asks_agent = task.ways(network).has_names && self.doors.are_served();
        names::write(&dir, &spec.names, &linked, asks_agent).map_err(unavailable)?;
        let mut spec = spec.clone();
        for (name, value) in names::variables(&spec.id.name, &linked) {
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
            volumes: self.volumes(&spec, defaults.volumes.keys().cloned()).map_err(|err| cannot(&err))?,
            ports: spec
                .port_mappings
                .iter()
                .map(|port| Port::asked(port, self.config.publish_address))
                .collect(),
            stop_signal: signal::parse(&defaults.stop_signal).unwrap_or_default(),
        };
        let request = prepare::container(&self.config, &self.images, image, &spec, record, hostname)
            .map_err(|err| cannot(&err))?;
        let shim = self.shim_for_another(&spec.id).await?;
        shim.call(Request::Create(Box::new(request)), self.config.shim_timeout).await.map(|_| ())
    }

    /// Connects the network of a container whose first process is `pid`.
    pub(super) async fn connect(
        &self,
        id: &ContainerId,
        record: &ContainerRecord,
        pid: u32,
    ) -> Result<(), ConnectError> {
        if record.network != Network::Task {
            return Ok(self.bridge.connect(pid, &record.runtime_id, record.ip).await?);
        }
        let task: Option<TaskRecord> = layout::read_json(&self.task_dir(&id.task).record());
        let (networks, attachment) = self
            .task_networks
            .as_ref()
            .zip(task.and_then(TaskRecord::attachment))
            .ok_or(ConnectError::NoAddress)?;
        Ok(networks.connect(&id.task, attachment, pid).await?)
    }

    /// Ends what a container held outside of its directory.
    pub(super) fn release(&self, runtime_id: &str, ip: Option<Ipv4Addr>, dir: &ContainerDir) {
        self.images.release(runtime_id);
        if let Some(ip) = ip {
            self.bridge.leases.release(ip, &dir.0);
        }
    }

    /// What a container's records say, with its processes looked at.
    pub(super) async fn observe(
        &self,
        task_dir: &TaskDir,
        task: &TaskRecord,
        dir: &ContainerDir,
        record: ContainerRecord,
    ) -> Option<ObservedContainer> {
        let started: Option<StartedRecord> = layout::read_json(&dir.started());
        let ports = started.as_ref().map_or_else(Vec::new, |s| s.ports.iter().map(Port::published).collect());
        let patience = Instant::now() + EXIT_RECORD_TIMEOUT;
        let state = loop {
            if let Some(exit) = layout::read_json::<ExitRecord>(&dir.exit()) {
                let ExitRecord { exit_code, oom_killed, finished_at_ms } = exit;
                break ContainerState::Exited { exit_code, oom_killed, finished_at_ms };
            }
            if !dir.record().exists() {
                return None;
            }
            let runs = layout::read_json::<ProcessIdentity>(&dir.init()).is_some_and(|init| init.is_alive());
            let late = Instant::now() > patience;
            match &started {
                None if task_dir.shim_is_alive() => break ContainerState::Created,
                // If it does not run, its shim is about to write down how it ended. As long as only the shim knows,
                // it has not ended for anybody else.
                Some(started) if task_dir.shim_is_alive() => {
                    if runs || late {
                        let StartedRecord { pid, started_at_ms, .. } = *started;
                        break ContainerState::Running { pid, started_at_ms };
                    }
                }
                // The disk takes no record.
                _ if late => {
                    let exit_code = recovery::UNKNOWN_EXIT_CODE;
                    break ContainerState::Exited {
                        exit_code,
                        oom_killed: false,
                        finished_at_ms: layout::now_ms(),
                    };
                }
                _ => self.settle(&task.key()),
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

    /// Ends a shim and everything it has.
    pub(super) async fn shut_down(self: &Arc<Self>, key: &TaskKey, task: &TaskDir) {
        if let Some(shim) = self.shim(key).await {
            if let Err(err) = shim.call(Request::Shutdown, self.config.shim_timeout).await {
                tracing::warn!(task = key.0, error = %err, "the shim is killed");
            }
            wait_for_death(task).await;
        }
        self.kill_shim(key).await;
    }

    /// Ends a shim that does not do what it is asked, and with it all containers of its task.
    pub(super) async fn kill_shim(&self, key: &TaskKey) {
        let task = self.task_dir(key);
        if let Some(shim) = layout::read_json::<ProcessIdentity>(&task.shim()) {
            shim.kill();
            wait_for_death(&task).await;
        }
        self.settle(key);
    }
}

/// Listens to a shim for as long as it and the runtime are there. Holds no strong reference: the runtime may go while
/// its shims stay.
async fn listen(
    runtime: Weak<Machine>,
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
    if let Some(runtime) = runtime.upgrade() {
        runtime.shim_lost(&key).await;
    }
}

async fn wait_for_death(task: &TaskDir) {
    let patience = Instant::now() + EXIT_RECORD_TIMEOUT;
    while task.shim_is_alive() && Instant::now() < patience {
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
