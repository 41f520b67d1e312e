//! Per-instance totals of what tasks reserve.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::device::Device;
use barque_model::{Port, Resources, Task, TaskStatus};

/// The totals over all tasks of an instance that are not STOPPED.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Usage {
    /// Reserved CPU and memory.
    pub reserved: Resources,
    /// Static host ports from task definitions.
    pub ports: BTreeSet<Port>,
    /// Dynamic host ports, each with the number of tasks that report it. The count can exceed one because a
    /// task's exit may be reported after its successor on the port has started.
    pub dynamic_ports: BTreeMap<Port, u32>,
    /// Allocation of each device, in thousandths.
    pub devices: BTreeMap<Device, u32>,
    /// Task counts by group.
    pub groups: BTreeMap<String, GroupUsage>,
    /// Tasks that are RUNNING.
    pub running_tasks: u32,
    /// Tasks that are neither RUNNING nor STOPPED.
    pub pending_tasks: u32,
    /// Tasks with their own network interface.
    pub interfaces: u32,
}

/// Counts of a group's tasks on an instance that are not STOPPED.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GroupUsage {
    /// Total number of tasks.
    pub present: u32,
    /// Number of those that are stopping.
    pub terminating: u32,
}

/// How a task contributed to the totals before it changed.
#[derive(Debug, Clone)]
pub(super) struct PreviousUsage {
    last_status: TaskStatus,
    is_terminating: bool,
    dynamic_ports: Vec<Port>,
}

impl PreviousUsage {
    pub(super) fn of(task: &Task) -> Self {
        let dynamic_ports = task.dynamic_ports().collect();
        Self { last_status: task.last_status, is_terminating: task.is_terminating(), dynamic_ports }
    }
}

impl Usage {
    /// Adds a task's reservations. The task must not be STOPPED.
    pub(super) fn add(&mut self, task: &Task) {
        self.reserved = self.reserved.saturating_add(task.reserved);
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
            group.terminating += u32::from(task.is_terminating());
        }
        self.interfaces += u32::from(task.interface.is_some());
        *self.counter(task.last_status) += 1;
    }

    /// Releases the reservations that a task held in its previous state, which was not STOPPED.
    pub(super) fn remove(&mut self, task: &Task, before: &PreviousUsage) {
        self.reserved = Resources {
            cpu_units: self.reserved.cpu_units.saturating_sub(task.reserved.cpu_units),
            memory_mib: self.reserved.memory_mib.saturating_sub(task.reserved.memory_mib),
        };
        for port in &task.ports {
            self.ports.remove(port);
        }
        self.unbind(&before.dynamic_ports);
        for share in &task.devices {
            if let Some(allocated) = self.devices.get_mut(&share.device) {
                *allocated = allocated.saturating_sub(share.thousandths);
                if *allocated == 0 {
                    self.devices.remove(&share.device);
                }
            }
        }
        if let Some(group) = self.groups.get_mut(&task.group) {
            group.present = group.present.saturating_sub(1);
            group.terminating = group.terminating.saturating_sub(u32::from(before.is_terminating));
            if group.present == 0 {
                self.groups.remove(&task.group);
            }
        }
        self.interfaces = self.interfaces.saturating_sub(u32::from(task.interface.is_some()));
        let counter = self.counter(before.last_status);
        *counter = counter.saturating_sub(1);
    }

    /// Updates the counts after a task changed between two states that are not STOPPED.
    pub(super) fn recount(&mut self, task: &Task, before: &PreviousUsage) {
        if let Some(group) = self.groups.get_mut(&task.group) {
            group.terminating = group.terminating.saturating_sub(u32::from(before.is_terminating));
            group.terminating += u32::from(task.is_terminating());
        }
        let counter = self.counter(before.last_status);
        *counter = counter.saturating_sub(1);
        *self.counter(task.last_status) += 1;
    }

    /// Updates the dynamic ports if the task's have changed.
    pub(super) fn rebind(&mut self, task: &Task, before: &PreviousUsage) {
        if !task.dynamic_ports().eq(before.dynamic_ports.iter().copied()) {
            self.unbind(&before.dynamic_ports);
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

    /// Returns whether a host port is in use, statically or dynamically.
    #[must_use]
    pub fn is_port_in_use(&self, port: &Port) -> bool {
        self.ports.contains(port) || self.dynamic_ports.contains_key(port)
    }

    fn counter(&mut self, status: TaskStatus) -> &mut u32 {
        if status == TaskStatus::Running { &mut self.running_tasks } else { &mut self.pending_tasks }
    }

    /// Returns whether nothing is reserved.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
