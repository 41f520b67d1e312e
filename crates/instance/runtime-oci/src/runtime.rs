//! The runtime as the agent sees it: shims asked, records read.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use barque_files::{Archive, FileStat, FilesError};
use barque_host::cgroup::{self, Limits, Setup};
use barque_host::door::Doors;
use barque_host::network::{Attachment, Bridge, TaskNetworks};
use barque_host::privileges::{holds_every_capability, is_rootless};
use barque_host::stats;
use barque_image::{ImageError, ImageStore};
use barque_runtime::{
    ContainerId, ContainerSpec, ContainerStats, Disk, Door, EventHub, ExecSession, ExecSpec, ImageInfo,
    KeptImage, LogLine, LogPosition, LogQuery, NetworkMode, ObservedContainer, PortStream, PullBehavior,
    RegistryCredentials, Runtime, RuntimeError, RuntimeErrorKind, RuntimeEvent, SIGTERM, SandboxSpec,
    SecurityGroups, StartedContainer, TaskKey, TaskNetwork, ability, is_plain_name,
};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::client::{self};
use super::config::OciConfig;
use super::layout::{self, Network, StartedRecord, TaskDir, TaskRecord};
use super::machine::{Machine, not_found, unavailable};
use super::protocol::{Exec, Reply, Request};
use super::zygote::Zygote;
use super::{cdi, exec, images, inside};
use crate::logfile;

/// How long a shim may take to send a signal: less than the caller waits, so that something can be done about one that hangs.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Ends a process that cannot say no.
const SIGKILL: i32 = 9;
/// Queues between a shim and a reader; when they are full the container's own writes wait.
const QUEUE: usize = 64;

/// Containers with nothing but the kernel.
///
/// Dropping it leaves every container running; opening it again on the same directory finds them.
#[derive(Debug, Clone)]
pub struct OciRuntime {
    machine: Arc<Machine>,
}

impl OciRuntime {
    /// Opens the runtime in its directory, finds its tasks and their shims, and settles what has no shim any more.
    ///
    /// # Errors
    /// [`RuntimeErrorKind::Unavailable`] if the directory or the machine cannot be used; see [`super::probe`].
    pub async fn open(config: OciConfig) -> Result<Self, RuntimeError> {
        let tasks = config.root.join("tasks");
        // What containers wrote, and their secrets, are nobody else's on this machine.
        fs::create_dir_all(&tasks)
            .and_then(|()| fs::set_permissions(&config.root, fs::Permissions::from_mode(0o700)))
            .map_err(|err| unavailable(format!("cannot make {}: {err}", tasks.display())))?;
        let (root, parent) = (config.root.clone(), config.cgroup_parent.clone());
        let sweep = move || Setup::detect().map(|setup| super::orphans::remove(&root, &setup, &parent));
        tokio::task::spawn_blocking(sweep).await.map_err(unavailable)?.map_err(unavailable)?;
        let task_networks = if is_rootless() {
            None
        } else {
            let attached = attached(&tasks).map_err(unavailable)?;
            Some(TaskNetworks::open(config.root.clone(), config.bridge.clone(), attached).await)
        };
        let machine = Arc::new(Machine {
            images: ImageStore::open(&config.images)?,
            bridge: Bridge::new(config.bridge.clone()),
            task_networks,
            setup: Setup::detect().map_err(unavailable)?,
            events: EventHub::default(),
            doors: Doors::default(),
            zygote: Zygote::default(),
            shims: Mutex::default(),
            connecting: tokio::sync::Mutex::default(),
            locks: Mutex::default(),
            pulls: Mutex::default(),
            tracker: TaskTracker::new(),
            cancel: CancellationToken::new(),
            config,
        });
        for entry in fs::read_dir(&tasks).map_err(unavailable)?.filter_map(Result::ok) {
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with('.') {
                // A removal that was cut short.
                let _ = layout::remove_tree(&entry.path());
                continue;
            }
            let task = TaskKey(name);
            if machine.shim(&task).await.is_none() {
                machine.settle(&task);
            }
        }
        Ok(Self { machine })
    }

    /// Opens the doors of what runs already.
    async fn open_doors(&self) {
        for container in self.list().await.unwrap_or_default() {
            self.machine.doors.open_running(&container, self.machine.ways(&container.id)).await;
        }
    }

    /// The store its images come from.
    #[must_use]
    pub fn images(&self) -> &ImageStore {
        &self.machine.images
    }
}

#[async_trait::async_trait]
impl Runtime for OciRuntime {
    fn name(&self) -> &'static str {
        "oci"
    }

    fn capabilities(&self) -> Vec<String> {
        let mut all = ability::everywhere(17..=41);
        let is_root = !is_rootless();
        if is_root && !super::shim::guards_devices(&self.machine.setup) {
            // A container would do with them what it likes.
            all.retain(|name| *name != ability::barque("devices"));
        }
        let further = [
            (is_root && holds_every_capability("self"), ability::PRIVILEGED.to_owned()),
            (is_root, ability::SHARED_NAMESPACES.to_owned()),
            (is_root, ability::TASK_INTERFACE.to_owned()),
            (
                self.machine.task_networks.as_ref().is_some_and(TaskNetworks::is_filtering),
                ability::barque("security-groups"),
            ),
            (is_root && is_apparmor_enabled(), ability::APPARMOR.to_owned()),
            (is_root && cdi::has_gpus(&self.machine.config.cdi_directories), ability::barque(ability::GPU)),
            (true, ability::barque("task-namespaces")),
            (true, ability::barque(ability::WAITING_LOGS)),
            (cgroup::accounts_swap(&self.machine.setup), ability::barque("swap")),
            // Version 2 has none for a group.
            (matches!(self.machine.setup, Setup::V1(_)), ability::barque("swappiness")),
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
        let machine = &self.machine;
        let lock = machine.pulls.lock().entry(image.to_owned()).or_default().clone();
        let one_at_a_time = lock.lock().await;
        let result = machine.images.pull(image, behavior, credentials, &machine.config.pull).await;
        drop(one_at_a_time);
        // Whoever waits holds the lock itself; it is kept for nobody else.
        machine.pulls.lock().retain(|_, lock| Arc::strong_count(lock) > 1);
        Ok(result?)
    }

    async fn images(&self) -> Result<Vec<KeptImage>, RuntimeError> {
        images::kept(&self.machine.images).await
    }

    async fn remove_image(&self, reference: &str) -> Result<(), RuntimeError> {
        images::remove(&self.machine.images, reference).await
    }

    async fn disks(&self) -> Result<Vec<Disk>, RuntimeError> {
        let config = &self.machine.config;
        let disks = [Disk::of(&config.images, true), Disk::of(&config.root, false)];
        Ok(disks.into_iter().flatten().collect())
    }

    async fn create_sandbox(&self, sandbox: &SandboxSpec) -> Result<(), RuntimeError> {
        let machine = &self.machine;
        if !is_plain_name(&sandbox.task.0) {
            let message = format!("\"{}\" is no name of a task", sandbox.task.0);
            return Err(RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message));
        }
        let interface = match sandbox.network_mode {
            NetworkMode::Awsvpc(_) if is_rootless() => {
                let message = "an interface of its own needs an agent that runs as root";
                return Err(RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message));
            }
            NetworkMode::Awsvpc(interface) => Some(interface),
            NetworkMode::Bridge | NetworkMode::Host | NetworkMode::None => None,
        };
        let lock = machine.lock(&sandbox.task);
        let _changing = lock.lock().await;
        let task = machine.task_dir(&sandbox.task);
        fs::create_dir_all(task.containers()).map_err(unavailable)?;
        let limits = Limits::of(&sandbox.limits, 0);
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
                    limits: Some(limits),
                    cpu_units: sandbox.limits.cpu_units,
                    processes: sandbox.processes,
                    ipc: sandbox.ipc,
                    network: sandbox.network_mode.into(),
                    interface,
                    security_groups: sandbox.security_groups.clone(),
                    finds_services: sandbox.finds_services,
                    cgroup: format!(
                        "{}/{}",
                        machine.config.cgroup_parent.trim_end_matches('/'),
                        sandbox.task.0
                    ),
                };
                if record.interface.is_some() {
                    // Its end changes the record, and others wait for the address then.
                    layout::keep_room(&task.record()).map_err(unavailable)?;
                }
                layout::write_json(&task.record(), &record).map_err(unavailable)?;
                record
            }
        };
        if machine.shim_or_settled(&sandbox.task).await?.is_none() {
            cgroup::limit_task(&machine.setup, &record.cgroup, &limits).map_err(unavailable)?;
            machine.spawn_shim(&task).await?;
        }
        machine
            .shim(&sandbox.task)
            .await
            .map(|_| ())
            .ok_or_else(|| unavailable("the shim is gone as soon as it was there"))
    }

    async fn create_container(&self, container: &ContainerSpec) -> Result<(), RuntimeError> {
        let machine = &self.machine;
        if !is_plain_name(&container.id.name) {
            let message = format!("\"{}\" is no name of a container", container.id.name);
            return Err(RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message));
        }
        let lock = machine.lock(&container.id.task);
        let _changing = lock.lock().await;
        if machine.container_record(&container.id).is_some() {
            return Ok(());
        }
        let no_task = || {
            let message = format!("there is no task {} on this machine", container.id.task.0);
            RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
        };
        let task: TaskRecord =
            layout::read_json(&machine.task_dir(&container.id.task).record()).ok_or_else(no_task)?;
        let no_image =
            |err: ImageError| RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, err.to_string());
        let image = machine.images.get(&container.image).map_err(no_image)?;
        let image = image.ok_or_else(|| no_image(ImageError::NotFound(container.image.clone())))?;
        let dir = machine.container_dir(&container.id);
        // What a creation that was cut short left.
        let _ = layout::remove_tree(&dir.0);
        let result = machine.create(&task, container, &image).await;
        if result.is_err() && machine.container_record(&container.id).is_none() {
            // Leases end with their owner, which is this directory.
            let _ = layout::remove_tree(&dir.0);
        }
        result
    }

    async fn start_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError> {
        let machine = &self.machine;
        let lock = machine.lock(&id.task);
        let _changing = lock.lock().await;
        let record = machine.container_record(id).ok_or_else(|| not_found(id))?;
        let answer = |started: StartedRecord| StartedContainer {
            runtime_id: record.runtime_id.clone(),
            pid: started.pid,
            image_id: record.image_id.clone(),
            ports: started.ports.iter().map(layout::Port::published).collect(),
            started_at_ms: started.started_at_ms,
        };
        if let Some(started) = layout::read_json::<StartedRecord>(&machine.container_dir(id).started()) {
            return Ok(answer(started));
        }
        let shim = machine.shim_or_error(id).await?;
        let timeout = machine.config.shim_timeout;
        let launched = shim.call(Request::Launch { name: id.name.clone() }, timeout).await?;
        let Reply::Launched { pid } = launched else {
            return Err(unavailable("the shim speaks another protocol"));
        };
        // Without root the shim has done it.
        if record.network != Network::Host && !is_rootless() {
            machine.connect(id, &record, pid).await.map_err(|err| {
                RuntimeError::new(RuntimeErrorKind::CannotStartContainer, format!("no network: {err}"))
            })?;
            machine.doors.open(id, pid, machine.ways(id)).await;
        }
        match shim.call(Request::Start { name: id.name.clone() }, timeout).await? {
            Reply::Started(started) => Ok(answer(started)),
            Reply::Done | Reply::Launched { .. } => Err(unavailable("the shim speaks another protocol")),
        }
    }

    async fn restart_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError> {
        let machine = &self.machine;
        {
            let lock = machine.lock(&id.task);
            let _changing = lock.lock().await;
            machine.container_record(id).ok_or_else(|| not_found(id))?;
            if machine.container_dir(id).exit().exists() {
                let renew = async || {
                    let request = Request::Renew { name: id.name.clone() };
                    machine.shim_for_another(id).await?.call(request, machine.config.shim_timeout).await
                };
                match renew().await {
                    // It had nothing to keep, and has gone at this moment.
                    Err(error) if error.kind == RuntimeErrorKind::Unavailable => renew().await?,
                    renewed => renewed?,
                };
            }
        }
        self.start_container(id).await
    }

    async fn signal_container(&self, id: &ContainerId, signal: i32) -> Result<(), RuntimeError> {
        let machine = &self.machine;
        machine.container_record(id).ok_or_else(|| not_found(id))?;
        if machine.container_dir(id).exit().exists() {
            return Ok(());
        }
        // Without a shim it has ended, at the latest now.
        let Some(shim) = machine.shim_or_settled(&id.task).await? else { return Ok(()) };
        let request = Request::Signal { name: id.name.clone(), signal };
        match shim.call(request, SIGNAL_TIMEOUT).await {
            // Nobody lives on because his keeper hangs.
            Err(error) if error.kind == RuntimeErrorKind::Timeout && signal == SIGKILL => {
                tracing::warn!(task = id.task.0, "the task's shim hangs: it is killed with all containers");
                machine.kill_shim(&id.task).await;
                Ok(())
            }
            signalled => signalled.map(|_| ()),
        }
    }

    async fn stop_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        let record = self.machine.container_record(id).ok_or_else(|| not_found(id))?;
        let signal = if record.stop_signal == 0 { SIGTERM } else { record.stop_signal };
        self.signal_container(id, signal).await
    }

    async fn remove_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        let machine = &self.machine;
        let lock = machine.lock(&id.task);
        let _changing = lock.lock().await;
        let Some(record) = machine.container_record(id) else { return Ok(()) };
        let dir = machine.container_dir(id);
        if let Some(shim) = machine.shim_or_settled(&id.task).await? {
            let request = Request::Remove { name: id.name.clone() };
            shim.call(request, machine.config.shim_timeout).await?;
        } else {
            cgroup::remove(&machine.setup, &record.cgroup);
            layout::remove_tree(&dir.0)
                .map_err(|err| unavailable(format!("cannot remove {}: {err}", dir.0.display())))?;
        }
        machine.release(&record.runtime_id, record.ip, &dir);
        Ok(())
    }

    async fn disconnect(&self, key: &TaskKey) -> Result<(), RuntimeError> {
        if !is_plain_name(&key.0) {
            return Ok(());
        }
        let path = self.machine.task_dir(key).record();
        let Some(mut record) = layout::read_json::<TaskRecord>(&path) else { return Ok(()) };
        if let Some(networks) = &self.machine.task_networks {
            networks.disconnect(key).await.map_err(unavailable)?;
        }
        if record.interface.take().is_none() {
            return Ok(());
        }
        layout::write_json_in_room(&path, &record).map_err(unavailable)
    }

    async fn secure(&self, groups: Arc<SecurityGroups>) -> Result<(), RuntimeError> {
        match &self.machine.task_networks {
            Some(networks) => networks.secure(groups).await.map_err(unavailable),
            None => Ok(()),
        }
    }

    async fn join(&self, network: &TaskNetwork) -> Result<(), RuntimeError> {
        match &self.machine.task_networks {
            Some(networks) => networks.join(network).await.map_err(unavailable),
            None => Ok(()),
        }
    }

    async fn remove_sandbox(&self, key: &TaskKey) -> Result<(), RuntimeError> {
        let machine = &self.machine;
        if !is_plain_name(&key.0) {
            return Ok(());
        }
        let lock = machine.lock(key);
        let _changing = lock.lock().await;
        let task = machine.task_dir(key);
        if !task.0.exists() {
            return Ok(());
        }
        let records = task.container_records();
        machine.shut_down(key, &task).await;
        self.disconnect(key).await?;
        for (dir, record) in records {
            machine.release(&record.runtime_id, record.ip, &dir);
        }
        let group = layout::read_json::<TaskRecord>(&task.record()).map(|record| record.cgroup);
        if let Some(group) = group {
            cgroup::kill_all(&machine.setup, &group);
            cgroup::remove(&machine.setup, &group);
        }
        // Gone at once for every reader, and finished by the next start if it is cut short.
        let doomed: PathBuf = machine.config.root.join("tasks").join(format!(".removed-{}", key.0));
        let removed = fs::rename(&task.0, &doomed).and_then(|()| layout::remove_tree(&doomed));
        machine.shims.lock().remove(key);
        machine.locks.lock().remove(key);
        removed.map_err(|err| unavailable(format!("cannot remove {}: {err}", task.0.display())))
    }

    async fn list(&self) -> Result<Vec<ObservedContainer>, RuntimeError> {
        let machine = &self.machine;
        let mut containers = Vec::new();
        let entries = fs::read_dir(machine.config.root.join("tasks")).map_err(unavailable)?;
        for entry in entries.filter_map(Result::ok) {
            let dir = TaskDir(entry.path());
            let Some(task) = layout::read_json::<TaskRecord>(&dir.record()) else { continue };
            if entry.file_name().to_string_lossy().starts_with('.') {
                continue;
            }
            for (container, record) in dir.container_records() {
                containers.extend(machine.observe(&dir, &task, &container, record).await);
            }
        }
        containers.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(containers)
    }

    fn events(&self) -> mpsc::Receiver<RuntimeEvent> {
        self.machine.events.subscribe()
    }

    /// Without root a container's network belongs to a namespace of users that only its shim is in.
    fn doors(&self) -> Option<mpsc::Receiver<Door>> {
        if is_rootless() {
            return None;
        }
        let doors = self.machine.doors.subscribe();
        let (runtime, cancel) = (self.clone(), self.machine.cancel.clone());
        self.machine.tracker.spawn(async move {
            cancel.run_until_cancelled(runtime.open_doors()).await;
        });
        Some(doors)
    }

    async fn stats(&self, id: &ContainerId) -> Result<ContainerStats, RuntimeError> {
        let started: Option<StartedRecord> = layout::read_json(&self.machine.container_dir(id).started());
        let stats = started.and_then(|started| stats::of_process(&self.machine.setup, started.pid));
        stats.ok_or_else(|| not_found(id))
    }

    async fn logs(&self, id: &ContainerId, query: LogQuery) -> Result<mpsc::Receiver<LogLine>, RuntimeError> {
        let machine = &self.machine;
        let log = machine.task_dir(&id.task).log(&id.name);
        let plain = is_plain_name(&id.task.0) && is_plain_name(&id.name);
        if !plain || !log.is_dir() {
            return Err(not_found(id));
        }
        let (sender, receiver) = mpsc::channel(QUEUE);
        let (dir, cancel) = (machine.container_dir(id), machine.cancel.clone());
        machine.tracker.spawn(async move {
            let done = || !query.follow || dir.exit().exists() || !dir.record().exists();
            tokio::select! {
                result = logfile::follow(&log, query, &sender, done) => {
                    if let Err(err) = result {
                        tracing::warn!(log = %log.display(), error = %err, "a log cannot be read");
                    }
                }
                () = cancel.cancelled() => {}
            }
        });
        Ok(receiver)
    }

    async fn log_delivered(&self, id: &ContainerId, position: LogPosition) -> Result<(), RuntimeError> {
        logfile::mark_delivered(&self.machine.task_dir(&id.task).log(&id.name), position).map_err(unavailable)
    }

    async fn exec(&self, id: &ContainerId, spec: ExecSpec) -> Result<ExecSession, RuntimeError> {
        let machine = &self.machine;
        machine.container_record(id).ok_or_else(|| not_found(id))?;
        let request = Exec {
            name: id.name.clone(),
            args: spec.command,
            env: spec.environment.iter().map(|(name, value)| format!("{name}={value}")).collect(),
            tty: spec.tty,
            columns: spec.columns,
            rows: spec.rows,
        };
        let begin = async {
            let mut stream = client::connect(&machine.task_dir(&id.task)).await.map_err(unavailable)?;
            exec::begin(&mut stream, request).await.map(|()| stream)
        };
        let stream = tokio::time::timeout(machine.config.shim_timeout, begin).await.unwrap_or_else(|_| {
            Err(RuntimeError::new(RuntimeErrorKind::Timeout, "the task's shim did not answer in time"))
        })?;
        let (input, from_caller) = mpsc::channel(QUEUE);
        let (to_caller, output) = mpsc::channel(QUEUE);
        let cancel = machine.cancel.clone();
        machine.tracker.spawn(async move {
            tokio::select! {
                () = exec::carry(stream, from_caller, to_caller) => {}
                () = cancel.cancelled() => {}
            }
        });
        Ok(ExecSession { input, output })
    }

    async fn stat_file(&self, id: &ContainerId, path: &str) -> Result<Option<FileStat>, FilesError> {
        inside::stat(&self.machine, id, path).await
    }

    async fn read_files(&self, id: &ContainerId, path: &str) -> Result<Archive, FilesError> {
        inside::read(&self.machine, id, path).await
    }

    async fn write_files(
        &self,
        id: &ContainerId,
        directory: &str,
        archive: Archive,
    ) -> Result<(), FilesError> {
        inside::write(&self.machine, id, directory, archive).await
    }

    async fn connect(&self, id: &ContainerId, port: u16) -> io::Result<PortStream> {
        Ok(Box::new(inside::connect(&self.machine, id, port).await?))
    }
}

fn is_apparmor_enabled() -> bool {
    fs::read_to_string("/sys/module/apparmor/parameters/enabled").is_ok_and(|text| text.starts_with('Y'))
}

/// What tasks have in their networks that were here before.
fn attached(tasks: &Path) -> io::Result<BTreeMap<TaskKey, Attachment>> {
    let entries = fs::read_dir(tasks)?.filter_map(Result::ok);
    let entries = entries.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    let records = entries.filter_map(|entry| layout::read_json(&TaskDir(entry.path()).record()));
    Ok(records.filter_map(|record: TaskRecord| Some((record.key(), record.attachment()?))).collect())
}
