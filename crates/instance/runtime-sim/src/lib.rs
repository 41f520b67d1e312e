//! The `sim` runtime: a simulated host without real containers, cheap enough to run thousands in one process.
//!
//! A container's [behaviour](self#behaviour) is derived from its command and environment. Latencies and
//! failures are derived from a seed and the affected object, so a run is reproducible regardless of the order
//! of calls.
//!
//! **Invariants**
//! - A container costs a few hundred bytes and no tokio task: each [`SimWorld`] has one task that drives one
//!   timer queue.
//! - The world outlives the runtime: a restarted agent finds its containers as it left them, including the
//!   exit codes of those that exited.
//! - Time is tokio's clock, so a test that pauses the clock pauses the world.
//!
//! **Not here**: processes, image contents and networks. The conformance suite skips tests that need them.
//! See `access` for simulated file copies and port connections.
//!
//! # Behaviour
//!
//! The recognized commands are `exit N`, `sleep S`, `echo WORD...`, `err WORD...`, `trap N`, `stubborn` and
//! `alloc MIB`; any other command runs forever. The environment variables `BARQUE_SIM_LIFETIME_MS`,
//! `BARQUE_SIM_EXIT_CODE` and `BARQUE_SIM_STOP_MS` override the command. Every image exists unless its
//! registry name ends in `.invalid`. A health check passes unless it fails explicitly, as `exit 1` does; see
//! `exec`.

mod access;
mod behaviour;
mod config;
mod exec;
mod instance;
mod random;
mod world;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use barque_files::{Archive, FileStat, FilesError, Ownership, TopLevel, pack, unpack};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use config::{LatencyRange, SimConfig};
pub use world::SimWorld;

use barque_runtime::{
    ContainerId, ContainerSpec, ContainerState, ContainerStats, Disk, ExecSession, ExecSpec, ImageInfo,
    LogLine, LogQuery, MetadataListener, ObservedContainer, PortStream, PullBehavior, PulledImage,
    RegistryCredentials, Runtime, RuntimeError, RuntimeErrorKind, RuntimeEvent, SandboxSpec,
    StartedContainer, TaskKey, capability,
};
use behaviour::{EXIT_SIGKILL, OnStop};
use instance::{IMAGE_BYTES, image_id, not_found};
use random::Draw;
use world::PendingExit;

/// Docker API versions that a simulated host advertises, so that any task can be placed on it.
const API_MINORS: std::ops::RangeInclusive<usize> = 17..=44;
/// Signals that request termination.
const STOP_SIGNALS: [i32; 4] = [1, 2, 3, 15];
const SIGKILL: i32 = 9;
/// Capacity of the log and exec channels.
const CHANNEL_CAPACITY: usize = 64;

/// A [`Runtime`] for one host of a [`SimWorld`].
pub struct SimRuntime {
    config: SimConfig,
    world: SimWorld,
    tasks: TaskTracker,
    cancel: CancellationToken,
}

impl SimRuntime {
    /// Creates a host in a new world.
    #[must_use]
    pub fn new(config: SimConfig) -> Self {
        Self::in_world(config, &SimWorld::new())
    }

    /// Attaches to the host named `config.instance` in `world`, creating it if necessary.
    #[must_use]
    pub fn in_world(config: SimConfig, world: &SimWorld) -> Self {
        Self { config, world: world.clone(), tasks: TaskTracker::new(), cancel: CancellationToken::new() }
    }

    /// Returns the world, so that tests can inject faults.
    #[must_use]
    pub fn world(&self) -> &SimWorld {
        &self.world
    }

    fn update<T>(&self, change: impl FnOnce(&mut instance::Instance) -> T) -> T {
        self.world.0.drive();
        self.world.0.update(&self.config.instance, change)
    }

    fn draw(&self, subject: &str, purpose: &str, nth: u64) -> Draw {
        Draw::new(self.config.seed, &self.config.instance, subject, purpose, nth)
    }

    fn schedule(&self, id: &ContainerId, incarnation: u64, ending: PendingExit) {
        self.world.0.schedule(&self.config.instance, id, incarnation, ending);
    }

    /// Simulates a pull from a registry.
    async fn fetch(&self, image: &str) -> Result<(), RuntimeError> {
        let attempt = self.update(|host| {
            let count = host.pulls.entry(image.to_owned()).or_default();
            *count += 1;
            *count
        });
        tokio::time::sleep(self.draw(image, "pull latency", attempt).within(self.config.pull_ms)).await;
        let registry = image.split('/').next().unwrap_or_default();
        let registry = registry.split(':').next().unwrap_or_default();
        let message = if registry.ends_with(".invalid") {
            format!("Error response from daemon: no image {image} in the simulated registry {registry}")
        } else if self.draw(image, "pull failure", attempt).happens(self.config.pull_failure_permille) {
            format!("Error response from daemon: simulated failure of pull {attempt} of {image}")
        } else {
            return Ok(());
        };
        Err(RuntimeError::new(RuntimeErrorKind::CannotPullContainer, message))
    }

    /// Returns how a container exits on its own, if it does.
    fn natural_exit(&self, id: &ContainerId, behaviour: &behaviour::Behaviour) -> Option<PendingExit> {
        if self.draw(&id.to_string(), "exit at start", 0).happens(self.config.start_exit_permille) {
            return Some(PendingExit { after: Duration::ZERO, exit_code: 1, oom_killed: false });
        }
        let end = behaviour.exit?;
        Some(PendingExit { after: end.after, exit_code: end.exit_code, oom_killed: end.oom_killed })
    }
}

impl Drop for SimRuntime {
    fn drop(&mut self) {
        self.cancel.cancel();
    }
}

#[async_trait::async_trait]
impl Runtime for SimRuntime {
    fn name(&self) -> &'static str {
        "sim"
    }

    fn capabilities(&self) -> Vec<String> {
        let mut capabilities = capability::common_capabilities(API_MINORS);
        let fixed = [
            capability::PRIVILEGED,
            capability::SHARED_NAMESPACES,
            capability::TASK_INTERFACE,
            capability::EPHEMERAL_STORAGE,
            capability::SIZED_VOLUMES,
        ];
        capabilities.extend(fixed.map(str::to_owned));
        capabilities.extend(capability::HOST_DEPENDENT.map(capability::barque));
        capabilities
    }

    async fn pull(
        &self,
        image: &str,
        behavior: PullBehavior,
        _credentials: Option<&RegistryCredentials>,
    ) -> Result<ImageInfo, RuntimeError> {
        let is_cached = self.update(|host| host.images.contains_key(image));
        let fetched = match behavior {
            PullBehavior::Once | PullBehavior::PreferCached if is_cached => Ok(()),
            PullBehavior::Default if is_cached => self.fetch(image).await.or(Ok(())),
            PullBehavior::Default
            | PullBehavior::Always
            | PullBehavior::Once
            | PullBehavior::PreferCached => self.fetch(image).await,
        };
        fetched?;
        let now_ms = self.world.0.now_ms();
        self.update(|host| host.images.insert(image.to_owned(), now_ms));
        Ok(ImageInfo {
            reference: image.to_owned(),
            image_id: image_id(image),
            digest: match image.split_once('@') {
                Some((_, digest)) => digest.to_owned(),
                None => image_id(&format!("manifest of {image}")),
            },
            size_bytes: IMAGE_BYTES,
        })
    }

    async fn images(&self) -> Result<Vec<PulledImage>, RuntimeError> {
        Ok(self.world.0.with_host(&self.config.instance, |host| host.pulled_images()))
    }

    async fn remove_image(&self, reference: &str) -> Result<(), RuntimeError> {
        self.update(|host| host.images.remove(reference));
        Ok(())
    }

    async fn disks(&self) -> Result<Vec<Disk>, RuntimeError> {
        Ok(self.world.0.with_host(&self.config.instance, |host| host.disk.iter().cloned().collect()))
    }

    async fn create_sandbox(&self, sandbox: &SandboxSpec) -> Result<(), RuntimeError> {
        self.update(|host| host.sandboxes.insert(sandbox.task.clone(), sandbox.clone()));
        Ok(())
    }

    async fn create_container(&self, container: &ContainerSpec) -> Result<(), RuntimeError> {
        let incarnation = self.world.0.next_incarnation();
        self.update(|host| host.create(container, incarnation))
    }

    async fn start_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError> {
        if let Some(started) = self.update(|host| host.container(id).map(instance::Container::started))? {
            return Ok(started);
        }
        let subject = id.to_string();
        tokio::time::sleep(self.draw(&subject, "start latency", 0).within(self.config.start_ms)).await;
        if self.draw(&subject, "start failure", 0).happens(self.config.start_failure_permille) {
            let message = format!("Error response from daemon: simulated failure to start {id}");
            return Err(RuntimeError::new(RuntimeErrorKind::CannotStartContainer, message));
        }
        let now_ms = self.world.0.now_ms();
        let (started, pending) = self.update(|host| -> Result<_, RuntimeError> {
            // A concurrent call may have started the container during the delay.
            if let Some(started) = host.container(id)?.started() {
                return Ok((started, None));
            }
            host.start(id, now_ms)?;
            let container = host.container(id)?;
            let started = container.started().ok_or_else(|| not_found(id))?;
            Ok((started, Some((container.incarnation, container.behaviour.clone()))))
        })?;
        if let Some((incarnation, behaviour)) = pending
            && let Some(ending) = self.natural_exit(id, &behaviour)
        {
            self.schedule(id, incarnation, ending);
        }
        Ok(started)
    }

    async fn restart_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError> {
        let incarnation = self.world.0.next_incarnation();
        self.update(|host| host.renew(id, incarnation))?;
        self.start_container(id).await
    }

    async fn signal_container(&self, id: &ContainerId, signal: i32) -> Result<(), RuntimeError> {
        let now_ms = self.world.0.now_ms();
        let latency = self.draw(&id.to_string(), "stop latency", 0).within(self.config.stop_ms);
        let pending = self.update(|host| -> Result<_, RuntimeError> {
            let hangs = host.hang_stops;
            let container = host.containers.get_mut(id).ok_or_else(|| not_found(id))?;
            if hangs {
                return Ok(None);
            }
            if signal == SIGKILL {
                host.exit(id, EXIT_SIGKILL, false, now_ms);
                return Ok(None);
            }
            let is_honoured = STOP_SIGNALS.contains(&signal) && container.behaviour.on_stop != OnStop::Ignore;
            let running = matches!(container.state, ContainerState::Running { .. });
            if !is_honoured || !running || std::mem::replace(&mut container.stopping, true) {
                return Ok(None);
            }
            let exit_code =
                if let OnStop::Exit(code) = container.behaviour.on_stop { code } else { 128 + signal };
            let after = container.behaviour.stop_after.unwrap_or(latency);
            Ok(Some((container.incarnation, PendingExit { after, exit_code, oom_killed: false })))
        })?;
        if let Some((incarnation, ending)) = pending {
            self.schedule(id, incarnation, ending);
        }
        Ok(())
    }

    async fn remove_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        self.update(|host| {
            let state = host.containers.get(id).map(|container| &container.state);
            if matches!(state, Some(ContainerState::Running { .. })) {
                let message = format!("container {id} is still running: stop it first");
                return Err(RuntimeError::new(RuntimeErrorKind::CannotStopContainer, message));
            }
            host.containers.remove(id);
            Ok(())
        })
    }

    async fn remove_sandbox(&self, task: &TaskKey) -> Result<(), RuntimeError> {
        self.update(|host| host.remove_task(task));
        Ok(())
    }

    async fn list(&self) -> Result<Vec<ObservedContainer>, RuntimeError> {
        Ok(self.world.0.with_host(&self.config.instance, |host| host.observed()))
    }

    fn events(&self) -> mpsc::Receiver<RuntimeEvent> {
        self.update(|host| host.hub.subscribe())
    }

    /// Simulated containers make no metadata requests.
    fn metadata_listeners(&self) -> Option<mpsc::Receiver<MetadataListener>> {
        None
    }

    async fn stats(&self, id: &ContainerId) -> Result<ContainerStats, RuntimeError> {
        self.update(|host| host.container(id).map(|_| ContainerStats::default()))
    }

    async fn logs(&self, id: &ContainerId, query: LogQuery) -> Result<mpsc::Receiver<LogLine>, RuntimeError> {
        let known = self.update(|host| host.containers.contains_key(id) || host.logs.contains_key(id));
        if !known {
            return Err(not_found(id));
        }
        let (sender, receiver) = mpsc::channel(CHANNEL_CAPACITY);
        let reader =
            LogReader { world: self.world.clone(), instance: self.config.instance.clone(), id: id.clone() };
        let cancel = self.cancel.clone();
        self.tasks.spawn(async move {
            tokio::select! {
                () = cancel.cancelled() => {}
                () = reader.read(query, sender) => {}
            }
        });
        Ok(receiver)
    }

    async fn exec(&self, id: &ContainerId, exec: ExecSpec) -> Result<ExecSession, RuntimeError> {
        self.with_running(id, |_| ())?;
        let (input, inputs) = mpsc::channel(CHANNEL_CAPACITY);
        let (outputs, output) = mpsc::channel(CHANNEL_CAPACITY);
        self.tasks.spawn(exec::run(exec, inputs, outputs, self.cancel.clone()));
        Ok(ExecSession { input, output })
    }

    async fn stat_file(&self, id: &ContainerId, path: &str) -> Result<Option<FileStat>, FilesError> {
        let (root, _files) = self.root(id)?;
        barque_files::stat(&root, Path::new(path))
    }

    async fn read_files(&self, id: &ContainerId, path: &str) -> Result<Archive, FilesError> {
        Ok(pack(self.root(id)?.0, PathBuf::from(path), TopLevel::Kept, Ownership::Kept))
    }

    async fn write_files(
        &self,
        id: &ContainerId,
        directory: &str,
        archive: Archive,
    ) -> Result<(), FilesError> {
        let (root, _files) = self.root(id)?;
        unpack(root, PathBuf::from(directory), archive, TopLevel::Kept, Ownership::Kept).await.map(drop)
    }

    async fn connect(&self, id: &ContainerId, port: u16) -> io::Result<PortStream> {
        Ok(Box::new(self.dial(id, port)?))
    }
}

/// Reads the log of one simulated container.
struct LogReader {
    world: SimWorld,
    instance: String,
    id: ContainerId,
}

impl LogReader {
    async fn read(self, query: LogQuery, sender: mpsc::Sender<LogLine>) {
        let mut changes = self.world.0.changes.subscribe();
        let mut sent = 0;
        // The tail limit applies only to the lines that exist at the start.
        let mut tail = if query.tail == 0 { usize::MAX } else { query.tail as usize };
        loop {
            changes.mark_unchanged();
            let (lines, is_running) = self.snapshot();
            let matches_query = |line: &&LogLine| line.at_ms >= query.since_ms && line.position > query.after;
            let matching: Vec<_> = lines.iter().skip(sent).filter(matches_query).collect();
            for line in matching.iter().skip(matching.len().saturating_sub(tail)) {
                if sender.send((*line).clone()).await.is_err() {
                    return;
                }
            }
            sent = lines.len();
            tail = usize::MAX;
            if !query.follow || !is_running {
                return;
            }
            tokio::select! {
                () = sender.closed() => return,
                changed = changes.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Returns the current lines and whether more may follow.
    fn snapshot(&self) -> (Vec<LogLine>, bool) {
        self.world.0.with_host(&self.instance, |host| {
            let has_exited =
                |container: &instance::Container| matches!(container.state, ContainerState::Exited { .. });
            let is_running = host.containers.get(&self.id).is_some_and(|container| !has_exited(container));
            (host.logs.get(&self.id).cloned().unwrap_or_default(), is_running)
        })
    }
}
