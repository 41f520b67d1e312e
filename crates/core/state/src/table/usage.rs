//! What the tasks of an instance take.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::device::Device;
use barque_model::{Port, Resources, Task, TaskStatus};

/// The sum over all tasks of an instance that are not STOPPED.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Usage {
    /// CPU and memory taken.
    pub reserved: Resources,
    /// Host ports taken because task definitions name them.
    pub ports: BTreeSet<Port>,
    /// Those that the machine chose for running tasks, with the number of tasks that say so: one that has ended may tell that
    /// later than its successor on the port tells that it runs.
    pub dynamic_ports: BTreeMap<Port, u32>,
    /// What is taken of its GPUs and the like, in thousandths of each.
    pub devices: BTreeMap<Device, u32>,
    /// Its tasks by group.
    pub groups: BTreeMap<String, GroupUsage>,
    /// Tasks that are RUNNING.
    pub running_tasks: u32,
    /// Tasks that are neither RUNNING nor STOPPED.
    pub pending_tasks: u32,
    /// Tasks with an interface of their own.
    pub interfaces: u32,
}

/// The tasks of a group on an instance that are not STOPPED.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GroupUsage {
    /// All of them.
    pub present: u32,
    /// Those of them that are on their way out.
    pub leaving: u32,
}

/// How a task counted before it changed.
#[derive(Debug, Clone)]
pub(super) struct Was {
    last_status: TaskStatus,
    is_leaving: bool,
    dynamic_ports: Vec<Port>,
}

impl Was {
    pub(super) fn of(task: &Task) -> Self {
        let dynamic_ports = task.dynamic_ports().collect();
        Self { last_status: task.last_status, is_leaving: task.is_leaving(), dynamic_ports }
    }
}

impl Usage {
    /// Takes what the task takes. It must not be STOPPED.
    pub(super) fn add(&mut self, task: &Task) {
        self.reserved = self.reserved.plus(task.reserved);
        self.ports.extend(task.ports.iter().copied());
        self.bind(task);
        for share in &task.devices {
            *self.devices.entry(share.device.clone()).or_default() += share.thousandths;
        }
        if !self.groups.contains_key(&task.group) {
            self.groups.insert(task.group.clone(), GroupUsage::default());
        }
        if let Some(group) = self.groups.get_mut(&task.group) {
            group.present += 1;
            group.leaving += u32::from(task.is_leaving());
        }
        self.interfaces += u32::from(task.interface.is_some());
        *self.counter(task.last_status) += 1;
    }

    /// Gives back what the task took while it was as `was` says, not STOPPED.
    pub(super) fn remove(&mut self, task: &Task, was: &Was) {
        self.reserved = Resources {
            cpu_units: self.reserved.cpu_units.saturating_sub(task.reserved.cpu_units),
            memory_mib: self.reserved.memory_mib.saturating_sub(task.reserved.memory_mib),
        };
        for port in &task.ports {
            self.ports.remove(port);
        }
        self.unbind(&was.dynamic_ports);
        for share in &task.devices {
            if let Some(taken) = self.devices.get_mut(&share.device) {
                *taken = taken.saturating_sub(share.thousandths);
                if *taken == 0 {
                    self.devices.remove(&share.device);
                }
            }
        }
        if let Some(group) = self.groups.get_mut(&task.group) {
            group.present = group.present.saturating_sub(1);
            group.leaving = group.leaving.saturating_sub(u32::from(was.is_leaving));
            if group.present == 0 {
                self.groups.remove(&task.group);
            }
        }
        self.interfaces = self.interfaces.saturating_sub(u32::from(task.interface.is_some()));
        let counter = self.counter(was.last_status);
        *counter = counter.saturating_sub(1);
    }

    /// The task was as `was` says and has changed; neither then nor now is it STOPPED.
    pub(super) fn recount(&mut self, task: &Task, was: &Was) {
        if let Some(group) = self.groups.get_mut(&task.group) {
            group.leaving = group.leaving.saturating_sub(u32::from(was.is_leaving));
            group.leaving += u32::from(task.is_leaving());
        }
        let counter = self.counter(was.last_status);
        *counter = counter.saturating_sub(1);
        *self.counter(task.last_status) += 1;
    }

    /// The machine has chosen other ports for the task than it had.
    pub(super) fn rebind(&mut self, task: &Task, was: &Was) {
        if !task.dynamic_ports().eq(was.dynamic_ports.iter().copied()) {
            self.unbind(&was.dynamic_ports);
            self.bind(task);
        }
    }

    fn bind(&mut self, task: &Task) {
        for port in task.dynamic_ports() {
            *self.dynamic_ports.entry(port).or_default() += 1;
        }
    }

    fn unbind(&mut self, ports: &[Port]) {
        for port in ports {
            if let Some(tasks) = self.dynamic_ports.get_mut(port) {
                *tasks = tasks.saturating_sub(1);
                if *tasks == 0 {
                    self.dynamic_ports.remove(port);
                }
            }
        }
    }

    /// Whether a host port is taken, however it came to that.
    #[must_use]
    pub fn has_taken(&self, port: &Port) -> bool {
        self.ports.contains(port) || self.dynamic_ports.contains_key(port)
    }

    fn counter(&mut self, status: TaskStatus) -> &mut u32 {
        if status == TaskStatus::Running { &mut self.running_tasks } else { &mut self.pending_tasks }
    }

    /// Whether nothing is taken.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
