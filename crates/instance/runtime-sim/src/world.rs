//! The simulated world: every machine in it, one clock, one queue of what will happen.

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

/// A world of simulated machines. It outlives the runtimes that act in it, as a real machine outlives its agent:
/// clones of this handle are the same world.
#[derive(Debug, Clone)]
pub struct SimWorld(pub(super) Arc<World>);

/// The world itself.
#[derive(Debug)]
pub(super) struct World {
    origin: Instant,
    origin_ms: u64,
    machines: Mutex<Machines>,
    /// Tells the driver that something nearer than its next timer was put into the queue.
    wake: Arc<Notify>,
    /// Counts changes, for those who follow a log.
    pub(super) changes: watch::Sender<u64>,
    driver: Mutex<Option<AbortHandle>>,
}

/// What the lock protects.
#[derive(Debug, Default)]
pub(super) struct Machines {
    pub(super) instances: BTreeMap<String, Instance>,
    timers: BinaryHeap<Reverse<Timer>>,
    incarnations: u64,
}

/// The end of a container that is to come.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Timer {
    due: Instant,
    instance: String,
    id: ContainerId,
    incarnation: u64,
    exit_code: i32,
    oom_killed: bool,
}

/// How a container will end.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ending {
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
    /// An empty world whose clock starts now.
    #[must_use]
    pub fn new() -> Self {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self(Arc::new(World {
            origin: Instant::now(),
            origin_ms: u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX),
            machines: Mutex::default(),
            wake: Arc::new(Notify::new()),
            changes: watch::Sender::new(0),
            driver: Mutex::new(None),
        }))
    }

    /// Ends a running container from outside, as the kernel or an operator would. False if it does not run.
    pub fn kill(&self, instance: &str, id: &ContainerId, exit_code: i32) -> bool {
        let now_ms = self.0.now_ms();
        self.0.change(instance, |machine| machine.end(id, exit_code, false, now_ms))
    }

    /// From now on (until told otherwise) no event of this machine reaches anybody, and nobody is told.
    pub fn lose_events(&self, instance: &str, lose: bool) {
        self.0.change(instance, |machine| machine.lose_events = lose);
    }

    /// Tells the listeners of a machine that they lag.
    pub fn lag(&self, instance: &str) {
        self.0.change(instance, |machine| machine.hub.publish(&RuntimeEvent::Lagged));
    }

    /// From now on (until told otherwise) signals do nothing on this machine, not even SIGKILL.
    pub fn hang_stops(&self, instance: &str, hang: bool) {
        self.0.change(instance, |machine| machine.hang_stops = hang);
    }

    /// Gives a machine a disk, or takes it away: so much free of so much in all, with its images on it.
    pub fn set_disk(&self, instance: &str, bytes: Option<(u64, u64)>) {
        let disk = bytes.map(|(free_bytes, total_bytes)| Disk {
            path: PathBuf::from("/simulated"),
            free_bytes,
            total_bytes,
            has_images: true,
        });
        self.0.change(instance, |machine| machine.disk = disk);
    }

    /// The names of the images on a machine.
    #[must_use]
    pub fn images(&self, instance: &str) -> Vec<String> {
        self.0.look(instance, |machine| machine.images.keys().cloned().collect())
    }

    /// The machine loses power: its containers are gone, its images and its listeners too.
    pub fn crash(&self, instance: &str) {
        self.0.machines.lock().instances.remove(instance);
        self.0.changed();
    }

    /// Every container on a machine, running or ended.
    #[must_use]
    pub fn containers(&self, instance: &str) -> Vec<ObservedContainer> {
        self.0.look(instance, |machine| machine.observed())
    }

    /// The tasks of which a container runs on a machine: cheap, for those who look all the time.
    #[must_use]
    pub fn running_tasks(&self, instance: &str) -> Vec<TaskKey> {
        self.0.look(instance, |machine| {
            let runs = |container: &Container| matches!(container.state, ContainerState::Running { .. });
            let running = machine.containers.iter().filter(|(_, container)| runs(container));
            running.map(|(id, _)| id.task.clone()).collect()
        })
    }

    /// Containers that run, on all machines together.
    #[must_use]
    pub fn running_count(&self) -> usize {
        self.0.fire_due();
        let machines = self.0.machines.lock();
        let containers = machines.instances.values().flat_map(|machine| machine.containers.values());
        containers.filter(|container| matches!(container.state, ContainerState::Running { .. })).count()
    }
}

impl World {
    /// Unix time in milliseconds.
    pub(super) fn now_ms(&self) -> u64 {
        self.ms_at(Instant::now())
    }

    fn ms_at(&self, instant: Instant) -> u64 {
        let elapsed = instant.saturating_duration_since(self.origin).as_millis();
        self.origin_ms.saturating_add(u64::try_from(elapsed).unwrap_or(u64::MAX))
    }

    /// Changes one machine, after all that was due has happened.
    pub(super) fn change<T>(&self, instance: &str, change: impl FnOnce(&mut Instance) -> T) -> T {
        let changed = self.look(instance, change);
        self.changed();
        changed
    }

    /// Looks at one machine, after all that was due has happened. Whoever follows a log is not woken.
    pub(super) fn look<T>(&self, instance: &str, look: impl FnOnce(&mut Instance) -> T) -> T {
        self.fire_due();
        let mut machines = self.machines.lock();
        if !machines.instances.contains_key(instance) {
            machines.instances.insert(instance.to_owned(), Instance::default());
        }
        let machine = machines.instances.get_mut(instance).expect("inserted just above");
        look(machine)
    }

    /// Tells two containers of the same name apart.
    pub(super) fn next_incarnation(&self) -> u64 {
        let mut machines = self.machines.lock();
        machines.incarnations += 1;
        machines.incarnations
    }

    /// Puts the end of a container into the queue.
    pub(super) fn schedule(
        self: &Arc<Self>,
        instance: &str,
        id: &ContainerId,
        incarnation: u64,
        ending: Ending,
    ) {
        let due = Instant::now() + ending.after;
        let (exit_code, oom_killed) = (ending.exit_code, ending.oom_killed);
        let timer =
            Timer { due, instance: instance.to_owned(), id: id.clone(), incarnation, exit_code, oom_killed };
        self.machines.lock().timers.push(Reverse(timer));
        self.wake.notify_one();
        self.drive();
    }

    /// Makes sure that somebody watches the queue. The driver ends with the tokio runtime it was started in, so a
    /// world that is used from a later one starts another.
    pub(super) fn drive(self: &Arc<Self>) {
        let mut driver = self.driver.lock();
        if driver.as_ref().is_some_and(|driver| !driver.is_finished()) {
            return;
        }
        if let Ok(handle) = Handle::try_current() {
            let task = handle.spawn(watch_queue(Arc::downgrade(self), Arc::clone(&self.wake)));
            *driver = Some(task.abort_handle());
        }
    }

    /// Lets all happen whose time has come; answers with the time of what comes next.
    fn fire_due(&self) -> Option<Instant> {
        let now = Instant::now();
        let mut machines = self.machines.lock();
        let mut fired = false;
        while let Some(Reverse(timer)) = machines.timers.peek() {
            if timer.due > now {
                break;
            }
            let Some(Reverse(timer)) = machines.timers.pop() else { break };
            fired = true;
            let at_ms = self.ms_at(timer.due);
            let Some(machine) = machines.instances.get_mut(&timer.instance) else { continue };
            let same = |container: &Container| container.incarnation == timer.incarnation;
            if machine.containers.get(&timer.id).is_some_and(same) {
                machine.end(&timer.id, timer.exit_code, timer.oom_killed, at_ms);
            }
        }
        let next = machines.timers.peek().map(|Reverse(timer)| timer.due);
        drop(machines);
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
        // The driver finds no world any more and ends.
        self.wake.notify_one();
    }
}

/// Sleeps until the next timer and lets it happen. One task for the whole world.
async fn watch_queue(world: Weak<World>, wake: Arc<Notify>) {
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
