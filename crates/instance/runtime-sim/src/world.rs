//! The simulated world: all hosts, one clock and one timer queue.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use barque_runtime::{ContainerId, ContainerState, Disk, ObservedContainer, RuntimeEvent, TaskKey};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::instance::{Container, Instance};

/// A handle to a world of simulated hosts. The world outlives the runtimes that use it, as a real host
/// outlives its agent. Clones refer to the same world.
#[derive(Debug, Clone)]
pub struct SimWorld(pub(super) Arc<World>);

/// The state shared by all handles.
#[derive(Debug)]
pub(super) struct World {
    origin: Instant,
    origin_ms: u64,
    state: Mutex<WorldState>,
    /// Wakes the driver when a timer is added.
    wake: Arc<Notify>,
    /// A change counter for log followers.
    pub(super) changes: watch::Sender<u64>,
    driver: Mutex<Option<AbortHandle>>,
}

/// The state protected by the world's lock.
#[derive(Debug, Default)]
pub(super) struct WorldState {
    pub(super) instances: BTreeMap<String, Instance>,
    timers: BinaryHeap<Reverse<Timer>>,
    incarnations: u64,
}

/// A scheduled container exit.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Timer {
    due: Instant,
    instance: String,
    id: ContainerId,
    incarnation: u64,
    exit_code: i32,
    oom_killed: bool,
}

/// When and how a container will exit.
#[derive(Debug, Clone, Copy)]
pub(super) struct PendingExit {
    pub(super) after: Duration,
    pub(super) exit_code: i32,
    pub(super) oom_killed: bool,
}

impl Default for SimWorld {
    fn default() -> Self {
        Self::new()
    }
}

impl SimWorld {
    /// Creates an empty world whose clock starts now.
    #[must_use]
    pub fn new() -> Self {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self(Arc::new(World {
            origin: Instant::now(),
            origin_ms: u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX),
            state: Mutex::default(),
            wake: Arc::new(Notify::new()),
            changes: watch::Sender::new(0),
            driver: Mutex::new(None),
        }))
    }

    /// Terminates a running container externally, as the kernel or an operator would. Returns `false` if it
    /// is not running.
    pub fn kill(&self, instance: &str, id: &ContainerId, exit_code: i32) -> bool {
        let now_ms = self.0.now_ms();
        self.0.update(instance, |host| host.exit(id, exit_code, false, now_ms))
    }

    /// Sets whether a host silently drops all events.
    pub fn lose_events(&self, instance: &str, lose: bool) {
        self.0.update(instance, |host| host.lose_events = lose);
    }

    /// Sends a lag event to a host's subscribers.
    pub fn lag(&self, instance: &str) {
        self.0.update(instance, |host| host.hub.publish(&RuntimeEvent::Lagged));
    }

    /// Sets whether a host ignores all signals, including SIGKILL.
    pub fn hang_stops(&self, instance: &str, hang: bool) {
        self.0.update(instance, |host| host.hang_stops = hang);
    }

    /// Sets or removes a host's image disk, given as (free bytes, total bytes).
    pub fn set_disk(&self, instance: &str, bytes: Option<(u64, u64)>) {
        let disk = bytes.map(|(free_bytes, total_bytes)| Disk {
            path: PathBuf::from("/simulated"),
            free_bytes,
            total_bytes,
            has_images: true,
        });
        self.0.update(instance, |host| host.disk = disk);
    }

    /// Returns the names of the images on a host.
    #[must_use]
    pub fn images(&self, instance: &str) -> Vec<String> {
        self.0.with_host(instance, |host| host.images.keys().cloned().collect())
    }

    /// Simulates a power loss: the host's containers, images and subscribers are all removed.
    pub fn crash(&self, instance: &str) {
        self.0.state.lock().instances.remove(instance);
        self.0.changed();
    }

    /// Returns all containers on a host, running or exited.
    #[must_use]
    pub fn containers(&self, instance: &str) -> Vec<ObservedContainer> {
        self.0.with_host(instance, |host| host.observed())
    }

    /// Returns the tasks with a running container on a host. This is cheap enough for frequent polling.
    #[must_use]
    pub fn running_tasks(&self, instance: &str) -> Vec<TaskKey> {
        self.0.with_host(instance, |host| {
            let is_running =
                |container: &Container| matches!(container.state, ContainerState::Running { .. });
            let running = host.containers.iter().filter(|(_, container)| is_running(container));
            running.map(|(id, _)| id.task.clone()).collect()
        })
    }

    /// Returns the number of running containers across all hosts.
    #[must_use]
    pub fn running_count(&self) -> usize {
        self.0.fire_due();
        let state = self.0.state.lock();
        let containers = state.instances.values().flat_map(|host| host.containers.values());
        containers.filter(|container| matches!(container.state, ContainerState::Running { .. })).count()
    }
}

impl World {
    /// Returns the simulated Unix time in milliseconds.
    pub(super) fn now_ms(&self) -> u64 {
        self.ms_at(Instant::now())
    }

    fn ms_at(&self, instant: Instant) -> u64 {
        let elapsed = instant.saturating_duration_since(self.origin).as_millis();
        self.origin_ms.saturating_add(u64::try_from(elapsed).unwrap_or(u64::MAX))
    }

    /// Fires due timers, modifies one host and wakes log followers.
    pub(super) fn update<T>(&self, instance: &str, change: impl FnOnce(&mut Instance) -> T) -> T {
        let changed = self.with_host(instance, change);
        self.changed();
        changed
    }

    /// Fires due timers and accesses one host without waking log followers.
    pub(super) fn with_host<T>(&self, instance: &str, access: impl FnOnce(&mut Instance) -> T) -> T {
        self.fire_due();
        let mut state = self.state.lock();
        if !state.instances.contains_key(instance) {
            state.instances.insert(instance.to_owned(), Instance::default());
        }
        let host = state.instances.get_mut(instance).expect("the instance was just inserted");
        access(host)
    }

    /// Returns a new number that distinguishes containers with the same name.
    pub(super) fn next_incarnation(&self) -> u64 {
        let mut state = self.state.lock();
        state.incarnations += 1;
        state.incarnations
    }

    /// Schedules a container's exit.
    pub(super) fn schedule(
        self: &Arc<Self>,
        instance: &str,
        id: &ContainerId,
        incarnation: u64,
        exit: PendingExit,
    ) {
        let due = Instant::now() + exit.after;
        let exit_code = exit.exit_code;
        let oom_killed = exit.oom_killed;
        let timer =
            Timer { due, instance: instance.to_owned(), id: id.clone(), incarnation, exit_code, oom_killed };
        self.state.lock().timers.push(Reverse(timer));
        self.wake.notify_one();
        self.drive();
    }

    /// Ensures that the timer driver is running. The driver ends with its tokio runtime, so a world that is
    /// used from a later runtime starts a new one.
    pub(super) fn drive(self: &Arc<Self>) {
        let mut driver = self.driver.lock();
        if driver.as_ref().is_some_and(|driver| !driver.is_finished()) {
            return;
        }
        if let Ok(handle) = Handle::try_current() {
            let task = handle.spawn(drive_timers(Arc::downgrade(self), Arc::clone(&self.wake)));
            *driver = Some(task.abort_handle());
        }
    }

    /// Fires all due timers and returns the deadline of the next one.
    fn fire_due(&self) -> Option<Instant> {
        let now = Instant::now();
        let mut state = self.state.lock();
        let mut fired = false;
        while let Some(Reverse(timer)) = state.timers.peek() {
            if timer.due > now {
                break;
            }
            let Some(Reverse(timer)) = state.timers.pop() else { break };
            fired = true;
            let at_ms = self.ms_at(timer.due);
            let Some(host) = state.instances.get_mut(&timer.instance) else { continue };
            let is_same_incarnation = |container: &Container| container.incarnation == timer.incarnation;
            if host.containers.get(&timer.id).is_some_and(is_same_incarnation) {
                host.exit(&timer.id, timer.exit_code, timer.oom_killed, at_ms);
            }
        }
        let next = state.timers.peek().map(|Reverse(timer)| timer.due);
        drop(state);
        if fired {
            self.changed();
        }
        next
    }

    fn changed(&self) {
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }
}

impl Drop for World {
    fn drop(&mut self) {
        // Wake the driver so that it notices that the world is gone and exits.
        self.wake.notify_one();
    }
}

/// The world's single driver task, which sleeps until the next timer and fires it.
async fn drive_timers(world: Weak<World>, wake: Arc<Notify>) {
    loop {
        let next = match world.upgrade() {
            Some(world) => world.fire_due(),
            None => return,
        };
        match next {
            Some(due) => tokio::select! {
                () = tokio::time::sleep_until(due) => {}
                () = wake.notified() => {}
            },
            None => wake.notified().await,
        }
    }
}
