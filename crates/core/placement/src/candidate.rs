//! A container instance as placement evaluates it.

use crate::devices::Devices;
use crate::request::Request;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use barque_model::placement::BinpackField;
use barque_model::{ContainerInstance, Port, Resources};
use barque_query::Subject;

/// An instance as seen by placement.
#[derive(Debug, Clone)]
pub struct Candidate {
    /// The instance.
    pub instance: Arc<ContainerInstance>,
    /// Unreserved CPU and memory.
    pub free: Resources,
    /// Unreserved GPUs and other devices.
    pub devices: Devices,
    /// Host ports in use by tasks.
    pub used_ports: BTreeSet<Port>,
    /// Number of free network interfaces.
    pub free_interfaces: u32,
    /// Number of tasks that are not STOPPED. `runningTasksCount` compares this, including pending tasks, so
    /// that a burst cannot exceed a limit that each task satisfies individually.
    pub task_count: u32,
    /// The instance's tasks by group. An indexed view has all groups; other views have at least
    /// [`Request::required_groups`](crate::Request::required_groups).
    pub groups: BTreeMap<String, GroupCount>,
    /// The instance with the reservations of its stopping tasks released, if it has such tasks and its agent
    /// can queue their successors. Used only for tasks that fit on no instance now.
    pub after_stops: Option<Box<Self>>,
}

impl Candidate {
    /// Creates a candidate without tasks.
    #[must_use]
    pub fn empty(instance: Arc<ContainerInstance>) -> Self {
        let free = instance.registered;
        let free_interfaces = instance.interfaces_max();
        Self {
            instance,
            free,
            devices: Devices::default(),
            used_ports: BTreeSet::new(),
            free_interfaces,
            task_count: 0,
            groups: BTreeMap::new(),
            after_stops: None,
        }
    }

    /// Returns the instance as it will be once its stopping tasks have released their reservations.
    #[must_use]
    pub fn eventual(&self) -> &Self {
        self.after_stops.as_deref().unwrap_or(self)
    }

    /// Subtracts one task of the request.
    pub(crate) fn charge(&mut self, request: &Request) {
        self.free = self.free.checked_sub(request.resources).unwrap_or_default();
        if !request.devices.is_empty() {
            self.devices = self.devices.checked_sub(&request.devices).unwrap_or_default();
        }
        self.used_ports.extend(request.ports.iter().copied());
        self.free_interfaces = self.free_interfaces.saturating_sub(request.interfaces);
        self.task_count += 1;
        let count = self.groups.entry(request.group.clone()).or_default();
        count.present += 1;
        count.staying += 1;
        if let Some(after_stops) = &mut self.after_stops {
            after_stops.charge(request);
        }
    }

    /// Returns whether the instance accepts tasks.
    pub(crate) fn is_open(&self) -> bool {
        self.instance.accepts_tasks()
    }

    /// Returns the task counts of a group.
    #[must_use]
    pub fn group(&self, name: &str) -> GroupCount {
        if self.groups.is_empty() {
            return GroupCount::default();
        }
        self.groups.get(name).copied().unwrap_or_default()
    }
}

impl Subject for Candidate {
    fn agent_connected(&self) -> bool {
        self.instance.connected
    }

    fn agent_version(&self) -> Option<&str> {
        Some(self.instance.agent_version.as_str()).filter(|version| !version.is_empty())
    }

    fn ec2_instance_id(&self) -> Option<&str> {
        Some(self.instance.name.as_str()).filter(|name| !name.is_empty())
    }

    fn registered_at_ms(&self) -> u64 {
        self.instance.registered_at.0
    }

    fn running_tasks_count(&self) -> u64 {
        u64::from(self.task_count)
    }

    fn attribute(&self, name: &str) -> Option<&str> {
        self.instance.attribute(name)
    }

    fn any_task_group(&self, accept: &mut dyn FnMut(&str) -> bool) -> bool {
        self.groups.iter().any(|(name, count)| count.present > 0 && accept(name))
    }

    fn has_task_group(&self, name: &str) -> bool {
        self.group(name).present > 0
    }
}

/// The number of a group's tasks on an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GroupCount {
    /// Tasks that are not STOPPED; used by `distinctInstance`.
    pub present: u32,
    /// Those that are not stopping; balanced by `spread`.
    pub staying: u32,
}

/// Returns the amount that a binpack strategy compares.
pub(crate) fn amount(field: BinpackField, resources: Resources) -> u32 {
    match field {
        // GPUs are packed by rank, before all strategies. Without a known workload, CPU measures how full an
        // instance is.
        BinpackField::Cpu | BinpackField::Gpu => resources.cpu_units,
        BinpackField::Memory => resources.memory_mib,
    }
}
