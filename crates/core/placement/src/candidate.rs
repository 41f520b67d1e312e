//! A container instance as placement evaluates it.

use crate::devices::Devices;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use barque_model::placement::BinpackField;
use barque_model::{ContainerInstance, Port, Resources};
use barque_query::Subject;

/// An instance as placement sees it.
#[derive(Debug, Clone)]
pub struct Candidate {
    /// The instance itself.
    pub instance: Arc<ContainerInstance>,
    /// What its tasks leave of it.
    pub free: Resources,
    /// What they leave of its GPUs and other devices.
    pub devices: Devices,
    /// Host ports that its tasks take.
    pub taken_ports: BTreeSet<Port>,
    /// How many more tasks with an interface of their own it can have.
    pub free_interfaces: u32,
    /// Its tasks that are not STOPPED, running or on their way: what `runningTasksCount` compares, so that a burst of
    /// tasks cannot pass a bound that each of them alone keeps.
    pub task_count: u32,
    /// Its tasks by group: all groups in a kept view, else at least those that the request asks for
    /// ([`Request::groups_wanted`](crate::Request::groups_wanted)).
    pub groups: BTreeMap<String, GroupCount>,
}

impl Candidate {
    /// An instance without tasks.
    #[must_use]
    pub fn empty(instance: Arc<ContainerInstance>) -> Self {
        let free = instance.registered;
        let free_interfaces = instance.interfaces_max();
        Self {
            instance,
            free,
            devices: Devices::default(),
            taken_ports: BTreeSet::new(),
            free_interfaces,
            task_count: 0,
            groups: BTreeMap::new(),
        }
    }

    /// Whether it takes tasks at all.
    pub(crate) fn is_open(&self) -> bool {
        self.instance.takes_tasks()
    }

    /// How many tasks of a group it has.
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

/// How many tasks of a group are on an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GroupCount {
    /// All that are not STOPPED: what `distinctInstance` looks at.
    pub present: u32,
    /// Those of them that should go on running: what `spread` balances.
    pub staying: u32,
}

/// The amount that a binpack strategy looks at.
pub(crate) fn amount(field: BinpackField, resources: Resources) -> u32 {
    match field {
        // GPUs are packed by rank, before all strategies. Where no workload is known, CPU says how full an instance is.
        BinpackField::Cpu | BinpackField::Gpu => resources.cpu_units,
        BinpackField::Memory => resources.memory_mib,
    }
}
