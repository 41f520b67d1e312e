//! Keeps a task PENDING until the host has what it reserves.
//!
//! The masters reassign a task's CPU, memory, static ports and devices as soon as its desired status is
//! STOPPED, while its containers may run for as long as their stop timeout. The tasks that should run always
//! fit together, so a queued task waits only for stopping ones, and the order of admission does not matter.

use crate::run::{Phase, TaskRun};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::device::{DeviceShare, WHOLE_DEVICE};
use barque_model::{Port, Resources, Task, TaskId};

/// What the admitted tasks of one host hold.
#[derive(Debug, Clone)]
pub struct Reservations {
    capacity: Resources,
    admitted: BTreeMap<TaskId, Reservation>,
}

#[derive(Debug, Clone)]
struct Reservation {
    resources: Resources,
    ports: Vec<Port>,
    devices: Vec<DeviceShare>,
}

impl Reservations {
    /// Creates the reservations of a host that offers `capacity` to tasks.
    #[must_use]
    pub const fn new(capacity: Resources) -> Self {
        Self { capacity, admitted: BTreeMap::new() }
    }

    /// Records a task that had begun to start before the agent did, whether or not it fits. Call this for all
    /// adopted tasks before the first [`admit`](Self::admit).
    pub fn restore(&mut self, task: &Task, run: &TaskRun) {
        let has_begun = run.progress.has_sandbox
            || run.progress.containers.iter().any(|container| container.phase != Phase::Waiting);
        if has_begun && !run.is_stopped() {
            self.insert(task);
        }
    }

    /// Admits the task if it fits, and otherwise [queues](TaskRun::is_queued) it. Call this before every step.
    pub fn admit(&mut self, task: &Task, run: &mut TaskRun) {
        let is_waiting = run.progress.stop.is_none() && !self.admitted.contains_key(&task.id);
        run.is_queued = is_waiting && !self.fits(task);
        if is_waiting && !run.is_queued {
            self.insert(task);
        }
    }

    /// Releases what a STOPPED task held. Returns whether it held anything, in which case the queued tasks must
    /// be stepped again.
    pub fn release(&mut self, run: &TaskRun) -> bool {
        run.is_stopped() && self.admitted.remove(&run.id).is_some()
    }

    fn insert(&mut self, task: &Task) {
        let ports = task.ports.clone();
        let devices = task.devices.clone();
        self.admitted.insert(task.id, Reservation { resources: task.reserved, ports, devices });
    }

    fn fits(&self, task: &Task) -> bool {
        let others = || self.admitted.values();
        let total = others().fold(task.reserved, |sum, other| sum.saturating_add(other.resources));
        let is_port_free = |port: &Port| others().all(|other| other.ports.binary_search(port).is_err());
        let is_device_free = |needed: &DeviceShare| {
            let shares = others().flat_map(|other| &other.devices).chain(&task.devices);
            let shares = shares.filter(|share| share.device == needed.device);
            shares.map(|share| share.thousandths).sum::<u32>() <= WHOLE_DEVICE
        };
        // If the host has shrunk since the task was placed, waiting on an empty host would never end.
        self.admitted.is_empty()
            || self.capacity.covers(total)
                && task.ports.iter().all(is_port_free)
                && task.devices.iter().all(is_device_free)
    }
}
