//! No containers at all: a machine that only pretends, cheap enough for thousands of them in one process.
//!
//! What a container does follows from its command and environment (see [`behaviour`](self#behaviour)); how long
//! things take and what fails follows from a seed and from whom it concerns, so a run can be repeated whatever the
//! order of its calls.
//!
//! **Invariants**
//! - A container costs a few hundred bytes and no task: one task per [`SimWorld`] watches one queue of timers.
//! - The world outlives the runtime: an agent that is started again finds its containers as it left them, ended
//!   ones with their codes.
//! - Time is tokio's: a test that pauses the clock pauses the world.
//!
//! **Not here**: processes, images' files, networks. What needs them the conformance suite skips. See `inside` for what is copied and
//! connected to all the same.
//!
//! # Behaviour
//!
//! `exit N`, `sleep S`, `echo WORD...`, `err WORD...`, `trap N`, `stubborn`, `alloc MIB`; everything else runs for
//! ever. `BARQUE_SIM_LIFETIME_MS`, `BARQUE_SIM_EXIT_CODE` and `BARQUE_SIM_STOP_MS` in the environment overrule.
//! An image whose registry ends in `.invalid` does not exist; every other does.

mod behaviour;
mod chance;
mod config;
mod exec;
mod inside;
mod instance;
mod world;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use barque_files::{Archive, FileStat, FilesError, Owners, Top, pack, unpack};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use config::{SimConfig, Span};
pub use world::SimWorld;

use barque_runtime::ability;
use barque_runtime::{
    ContainerId, ContainerSpec, ContainerState, ContainerStats, Disk, Door, ExecSession, ExecSpec, ImageInfo,
    KeptImage, LogLine, LogQuery, ObservedContainer, PortStream, PullBehavior, RegistryCredentials, Runtime,
    RuntimeError, RuntimeErrorKind, RuntimeEvent, SandboxSpec, StartedContainer, TaskKey,
};
use behaviour::{EXIT_SIGKILL, OnStop};
use chance::Draw;
use instance::{IMAGE_BYTES, image_id, not_found};
use world::Ending;

/// Engine API versions that a simulated machine claims to speak, so that every task may be placed on it.
const API_MINORS: std::ops::RangeInclusive<usize> = 17..=44;
/// Signals that ask a process to end.
const STOP_SIGNALS: [i32; 4] = [1, 2, 3, 15];
const SIGKILL: i32 = 9;
/// Lines, inputs and outputs that may wait for the other side.
const WAITING_MAX: usize = 64;

/// A [`Runtime`] that acts on one machine of a [`SimWorld`].
pub struct SimRuntime {
    config: SimConfig,
    world: SimWorld,
    tasks: TaskTracker,
    cancel: CancellationToken,
}

impl SimRuntime {
    /// A machine in a world of its own.
    #[must_use]
    pub fn new(config: SimConfig) -> Self {
        Self::in_world(config, &SimWorld::new())
    }

    /// The machine called `config.instance` of `world`, as it is; a new one if there is none.
    #[must_use]
    pub fn in_world(config: SimConfig, world: &SimWorld) -> Self {
        Self { config, world: world.clone(), tasks: TaskTracker::new(), cancel: CancellationToken::new() }
    }

    /// The world it acts in, for tests that want to disturb it.
    #[must_use]
    pub fn world(&self) -> &SimWorld {
        &self.world
    }

    fn change<T>(&self, change: impl FnOnce(&mut instance::Instance) -> T) -> T {
        self.world.0.drive();
        self.world.0.change(&self.config.instance, change)
    }

    fn draw(&self, subject: &str, purpose: &str, nth: u64) -> Draw {
        Draw::new(self.config.seed, &self.config.instance, subject, purpose, nth)
    }

    fn schedule(&self, id: &ContainerId, incarnation: u64, ending: Ending) {
        self.world.0.schedule(&self.config.instance, id, incarnation, ending);
    }

    /// Asks the pretended registry.
    async fn fetch(&self, image: &str) -> Result<(), RuntimeError> {
        let attempt = self.change(|machine| {
            let count = machine.pulls.entry(image.to_owned()).or_default();
            *count += 1;
            *count
        });
        tokio::time::sleep(self.draw(image, "pull latency", attempt).within(self.config.pull_ms)).await;
        let host = image.split('/').next().unwrap_or_default();
        let host = host.split(':').next().unwrap_or_default();
        let message = if host.ends_with(".invalid") {
            format!("Error response from daemon: no image {image} in the simulated registry {host}")
        } else if self.draw(image, "pull failure", attempt).happens(self.config.pull_failure_permille) {
            format!("Error response from daemon: simulated failure of pull {attempt} of {image}")
        } else {
            return Ok(());
        };
        Err(RuntimeError::new(RuntimeErrorKind::CannotPullContainer, message))
    }

    /// How a container ends that nobody stops, if it does.
    fn natural_end(&self, id: &ContainerId, behaviour: &behaviour::Behaviour) -> Option<Ending> {
        if self.draw(&id.to_string(), "exit at start", 0).happens(self.config.start_exit_permille) {
            return Some(Ending { after: Duration::ZERO, exit_code: 1, oom_killed: false });
        }
        let end = behaviour.end?;
        Some(Ending { after: end.after, exit_code: end.exit_code, oom_killed: end.oom_killed })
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
        let mut all = ability::everywhere(API_MINORS);
        let fixed = [ability::PRIVILEGED, ability::SHARED_NAMESPACES, ability::TASK_INTERFACE];
        all.extend(fixed.map(str::to_owned));
        all.extend(ability::OF_SOME.map(ability::barque));
        all
    }

    async fn pull(
        &self,
        image: &str,
        behavior: PullBehavior,
        _credentials: Option<&RegistryCredentials>,
    ) -> Result<ImageInfo, RuntimeError> {
        let is_here = self.change(|machine| machine.images.contains_key(image));
        let fetched = match behavior {
            PullBehavior::Once | PullBehavior::PreferCached if is_here => Ok(()),
            PullBehavior::Default if is_here => self.fetch(image).await.or(Ok(())),
            PullBehavior::Default
            | PullBehavior::Always
            | PullBehavior::Once
            | PullBehavior::PreferCached => self.fetch(image).await,
        };
        fetched?;
        let now_ms = self.world.0.now_ms();
        self.change(|machine| machine.images.insert(image.to_owned(), now_ms));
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

    async fn images(&self) -> Result<Vec<KeptImage>, RuntimeError> {
        Ok(self.world.0.look(&self.config.instance, |machine| machine.kept_images()))
    }

    async fn remove_image(&self, reference: &str) -> Result<(), RuntimeError> {
        self.change(|machine| machine.images.remove(reference));
        Ok(())
    }

    async fn disks(&self) -> Result<Vec<Disk>, RuntimeError> {
        Ok(self.world.0.look(&self.config.instance, |machine| machine.disk.iter().cloned().collect()))
    }

    async fn create_sandbox(&self, sandbox: &SandboxSpec) -> Result<(), RuntimeError> {
        self.change(|machine| machine.sandboxes.insert(sandbox.task.clone(), sandbox.clone()));
        Ok(())
    }

    async fn create_container(&self, container: &ContainerSpec) -> Result<(), RuntimeError> {
        let incarnation = self.world.0.next_incarnation();
        self.change(|machine| machine.create(container, incarnation))
    }

    async fn start_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError> {
        if let Some(started) =
            self.change(|machine| machine.container(id).map(instance::Container::started))?
        {
            return Ok(started);
        }
        let subject = id.to_string();
        tokio::time::sleep(self.draw(&subject, "start latency", 0).within(self.config.start_ms)).await;
        if self.draw(&subject, "start failure", 0).happens(self.config.start_failure_permille) {
            let message = format!("Error response from daemon: simulated failure to start {id}");
            return Err(RuntimeError::new(RuntimeErrorKind::CannotStartContainer, message));
        }
        let now_ms = self.world.0.now_ms();
        let (started, to_come) = self.change(|machine| -> Result<_, RuntimeError> {
            // Another call may have started it while this one waited.
            if let Some(started) = machine.container(id)?.started() {
                return Ok((started, None));
            }
            machine.start(id, now_ms)?;
            let container = machine.container(id)?;
            let started = container.started().ok_or_else(|| not_found(id))?;
            Ok((started, Some((container.incarnation, container.behaviour.clone()))))
        })?;
        if let Some((incarnation, behaviour)) = to_come
            && let Some(ending) = self.natural_end(id, &behaviour)
        {
            self.schedule(id, incarnation, ending);
        }
        Ok(started)
    }

    async fn restart_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError> {
        let incarnation = self.world.0.next_incarnation();
        self.change(|machine| machine.renew(id, incarnation))?;
        self.start_container(id).await
    }

    async fn signal_container(&self, id: &ContainerId, signal: i32) -> Result<(), RuntimeError> {
        let now_ms = self.world.0.now_ms();
        let latency = self.draw(&id.to_string(), "stop latency", 0).within(self.config.stop_ms);
        let to_come = self.change(|machine| -> Result<_, RuntimeError> {
            let hangs = machine.hang_stops;
            let container = machine.containers.get_mut(id).ok_or_else(|| not_found(id))?;
            if hangs {
                return Ok(None);
            }
            if signal == SIGKILL {
                machine.end(id, EXIT_SIGKILL, false, now_ms);
                return Ok(None);
            }
            let heeded = STOP_SIGNALS.contains(&signal) && container.behaviour.on_stop != OnStop::Ignore;
            let running = matches!(container.state, ContainerState::Running { .. });
            if !heeded || !running || std::mem::replace(&mut container.stopping, true) {
                return Ok(None);
            }
            let exit_code =
                if let OnStop::Exit(code) = container.behaviour.on_stop { code } else { 128 + signal };
            let after = container.behaviour.stop_after.unwrap_or(latency);
            Ok(Some((container.incarnation, Ending { after, exit_code, oom_killed: false })))
        })?;
        if let Some((incarnation, ending)) = to_come {
            self.schedule(id, incarnation, ending);
        }
        Ok(())
    }

    async fn remove_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        self.change(|machine| {
            let state = machine.containers.get(id).map(|container| &container.state);
            if matches!(state, Some(ContainerState::Running { .. })) {
                let message = format!("container {id} still runs: stop it first");
                return Err(RuntimeError::new(RuntimeErrorKind::CannotStopContainer, message));
            }
            machine.containers.remove(id);
            Ok(())
        })
    }

    async fn remove_sandbox(&self, task: &TaskKey) -> Result<(), RuntimeError> {
        self.change(|machine| machine.forget(task));
        Ok(())
    }

    async fn list(&self) -> Result<Vec<ObservedContainer>, RuntimeError> {
        Ok(self.world.0.look(&self.config.instance, |machine| machine.observed()))
    }

    fn events(&self) -> mpsc::Receiver<RuntimeEvent> {
        self.change(|machine| machine.hub.subscribe())
    }

    /// What pretends to run asks nobody anything.
    fn doors(&self) -> Option<mpsc::Receiver<Door>> {
        None
    }

    async fn stats(&self, id: &ContainerId) -> Result<ContainerStats, RuntimeError> {
        self.change(|machine| machine.container(id).map(|_| ContainerStats::default()))
    }

    async fn logs(&self, id: &ContainerId, query: LogQuery) -> Result<mpsc::Receiver<LogLine>, RuntimeError> {
        let known =
            self.change(|machine| machine.containers.contains_key(id) || machine.logs.contains_key(id));
        if !known {
            return Err(not_found(id));
        }
        let (sender, receiver) = mpsc::channel(WAITING_MAX);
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
        self.inside(id, |_| ())?;
        let (input, inputs) = mpsc::channel(WAITING_MAX);
        let (outputs, output) = mpsc::channel(WAITING_MAX);
        self.tasks.spawn(exec::play(exec, inputs, outputs, self.cancel.clone()));
        Ok(ExecSession { input, output })
    }

    async fn stat_file(&self, id: &ContainerId, path: &str) -> Result<Option<FileStat>, FilesError> {
        let (root, _files) = self.root(id)?;
        barque_files::stat(&root, Path::new(path))
    }

    async fn read_files(&self, id: &ContainerId, path: &str) -> Result<Archive, FilesError> {
        Ok(pack(self.root(id)?.0, PathBuf::from(path), Top::Kept, Owners::Kept))
    }

    async fn write_files(
        &self,
        id: &ContainerId,
        directory: &str,
        archive: Archive,
    ) -> Result<(), FilesError> {
        let (root, _files) = self.root(id)?;
        unpack(root, PathBuf::from(directory), archive, Top::Kept, Owners::Kept).await.map(drop)
    }

    async fn connect(&self, id: &ContainerId, port: u16) -> io::Result<PortStream> {
        Ok(Box::new(self.dial(id, port)?))
    }
}

/// Reads one log of the world.
struct LogReader {
    world: SimWorld,
    instance: String,
    id: ContainerId,
}

impl LogReader {
    async fn read(self, query: LogQuery, sender: mpsc::Sender<LogLine>) {
        let mut changes = self.world.0.changes.subscribe();
        let mut given = 0;
        // The tail is that of what is there at first; what comes later is wanted anyway.
        let mut tail = if query.tail == 0 { usize::MAX } else { query.tail as usize };
        loop {
            changes.mark_unchanged();
            let (lines, runs) = self.look();
            let is_wanted = |line: &&LogLine| line.at_ms >= query.since_ms && line.position > query.after;
            let wanted: Vec<_> = lines.iter().skip(given).filter(is_wanted).collect();
            for line in wanted.iter().skip(wanted.len().saturating_sub(tail)) {
                if sender.send((*line).clone()).await.is_err() {
                    return;
                }
            }
            given = lines.len();
            tail = usize::MAX;
            if !query.follow || !runs {
                return;
            }
            tokio::select! {
                () = sender.closed() => return,
                changed = changes.changed() => if changed.is_err() { return },
            }
        }
    }

    /// The lines there are, and whether more may come.
    fn look(&self) -> (Vec<LogLine>, bool) {
        self.world.0.look(&self.instance, |machine| {
            let ended =
                |container: &instance::Container| matches!(container.state, ContainerState::Exited { .. });
            let runs = machine.containers.get(&self.id).is_some_and(|container| !ended(container));
            (machine.logs.get(&self.id).cloned().unwrap_or_default(), runs)
        })
    }
}
