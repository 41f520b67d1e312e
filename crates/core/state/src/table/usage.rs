//! Per-instance totals of what tasks reserve.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::device::Device;
use barque_model::{ClusterName, LaunchType, Port, Resources, Task, TaskStatus};

/// The totals over all tasks of an instance that are not STOPPED.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Usage {
    /// Reserved CPU and memory.
    pub reserved: Resources,
    /// Static host ports from task definitions, each with the number of tasks that reserve it. All but one of
    /// those tasks are stopping.
    pub ports: BTreeMap<Port, u32>,
    /// Dynamic host ports, each with the number of tasks that report it. The count can exceed one because a
    /// task's exit may be reported after its successor on the port has started.
    pub dynamic_ports: BTreeMap<Port, u32>,
    /// Allocation of each device, in thousandths.
    pub devices: BTreeMap<Device, u32>,
    /// Task counts by [`Task::placement_group`].
    pub groups: BTreeMap<String, GroupUsage>,
    /// All tasks.
    pub tasks: u32,
    /// Tasks whose desired status is STOPPED.
    pub terminating_tasks: u32,
    /// Tasks that are RUNNING.
    pub running_tasks: u32,
    /// Tasks that have not reached RUNNING.
    pub pending_tasks: u32,
    /// Tasks with their own network interface.
    pub interfaces: u32,
    /// The RUNNING and the pending `FARGATE` tasks of each cluster that has any.
    pub fargate_tasks: BTreeMap<ClusterName, (u32, u32)>,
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
        bind(&mut self.ports, task.ports.iter().copied());
        bind(&mut self.dynamic_ports, task.dynamic_ports());
        for share in &task.devices {
            *self.devices.entry(share.device.clone()).or_default() += share.thousandths;
        }
        let name = task.placement_group();
        if !self.groups.contains_key(&*name) {
            self.groups.insert(name.as_ref().into(), GroupUsage::default());
        }
        if let Some(group) = self.groups.get_mut(&*name) {
            group.present += 1;
            group.terminating += u32::from(task.is_terminating());
        }
        self.interfaces += u32::from(task.interface.is_some());
        self.count(task);
    }

    /// Releases the reservations that a task held in its previous state, which was not STOPPED.
    pub(super) fn remove(&mut self, task: &Task, before: &PreviousUsage) {
        self.release(task);
        unbind(&mut self.dynamic_ports, &before.dynamic_ports);
        if let Some(group) = self.groups.get_mut(&*task.placement_group()) {
            group.present = group.present.saturating_sub(1);
            group.terminating = group.terminating.saturating_sub(u32::from(before.is_terminating));
            if group.present == 0 {
                self.groups.remove(&*task.placement_group());
            }
        }
        self.interfaces = self.interfaces.saturating_sub(u32::from(task.interface.is_some()));
        self.discount(task, before);
    }

    /// Updates the counts after a task changed between two states that are not STOPPED.
    pub(super) fn recount(&mut self, task: &Task, before: &PreviousUsage) {
        if let Some(group) = self.groups.get_mut(&*task.placement_group()) {
            group.terminating = group.terminating.saturating_sub(u32::from(before.is_terminating));
            group.terminating += u32::from(task.is_terminating());
        }
        self.discount(task, before);
        self.count(task);
    }

    /// Updates the dynamic ports if the task's have changed.
    pub(super) fn rebind(&mut self, task: &Task, before: &PreviousUsage) {
        if !task.dynamic_ports().eq(before.dynamic_ports.iter().copied()) {
            unbind(&mut self.dynamic_ports, &before.dynamic_ports);
            bind(&mut self.dynamic_ports, task.dynamic_ports());
        }
    }

    /// Returns whether a host port is in use, statically or dynamically.
    #[must_use]
    pub fn is_port_in_use(&self, port: &Port) -> bool {
        self.ports.contains_key(port) || self.dynamic_ports.contains_key(port)
    }

    fn count(&mut self, task: &Task) {
        self.tasks += 1;
        self.terminating_tasks += u32::from(task.is_terminating());
        self.running_tasks += u32::from(task.last_status == TaskStatus::Running);
        self.pending_tasks += u32::from(task.last_status < TaskStatus::Running);

        if task.launch_type == LaunchType::Fargate && task.last_status <= TaskStatus::Running {
            let (running, pending) = self.fargate_tasks.entry(task.cluster.clone()).or_default();
            *running += u32::from(task.last_status == TaskStatus::Running);
            *pending += u32::from(task.last_status < TaskStatus::Running);
        }
    }

    fn discount(&mut self, task: &Task, before: &PreviousUsage) {
        let decrement = |count: &mut u32, applies: bool| *count = count.saturating_sub(u32::from(applies));
        decrement(&mut self.tasks, true);
        decrement(&mut self.terminating_tasks, before.is_terminating);
        decrement(&mut self.running_tasks, before.last_status == TaskStatus::Running);
        decrement(&mut self.pending_tasks, before.last_status < TaskStatus::Running);

        if task.launch_type == LaunchType::Fargate
            && let Some((running, pending)) = self.fargate_tasks.get_mut(&task.cluster)
        {
            decrement(running, before.last_status == TaskStatus::Running);
            decrement(pending, before.last_status < TaskStatus::Running);
            if *running == 0 && *pending == 0 {
                self.fargate_tasks.remove(&task.cluster);
            }
        }
    }

    /// Returns the totals without the CPU, memory, static ports and devices of the given tasks.
    pub(crate) fn without_reservations_of<'a>(&self, tasks: impl Iterator<Item = &'a Task>) -> Self {
        let mut rest = self.clone();
        for task in tasks {
            rest.release(task);
        }
        rest
    }

    fn release(&mut self, task: &Task) {
        self.reserved = Resources {
            cpu_units: self.reserved.cpu_units.saturating_sub(task.reserved.cpu_units),
            memory_mib: self.reserved.memory_mib.saturating_sub(task.reserved.memory_mib),
        };
        unbind(&mut self.ports, &task.ports);
        for share in &task.devices {
            if let Some(allocated) = self.devices.get_mut(&share.device) {
                *allocated = allocated.saturating_sub(share.thousandths);
                if *allocated == 0 {
                    self.devices.remove(&share.device);
                }
            }
        }
    }

    /// Returns whether nothing is reserved.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

fn bind(counts: &mut BTreeMap<Port, u32>, ports: impl Iterator<Item = Port>) {
    for port in ports {
        *counts.entry(port).or_default() += 1;
    }
}

fn unbind(counts: &mut BTreeMap<Port, u32>, ports: &[Port]) {
    for port in ports {
        if let Some(tasks) = counts.get_mut(port) {
            *tasks = tasks.saturating_sub(1);
            if *tasks == 0 {
                counts.remove(port);
            }
        }
    }
}
