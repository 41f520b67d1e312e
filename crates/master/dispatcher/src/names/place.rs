//! Where the tasks of one service are, and what listeners know of it.

use super::Name;
use barque_model::id::ServiceKey;
use barque_model::task_definition::NetworkMode;
use barque_model::{HealthStatus, Protocol, Task, TaskDefinition, TaskId, TaskStatus, attribute};
use barque_proto::agent::v1::{NamedPort, NamedService, TaskAddress};
use barque_state::State;
use barque_state::health::has_check;
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::net::Ipv4Addr;

/// One service. A change of one task costs no look at the others.
#[derive(Debug, Default)]
pub(super) struct Place {
    now: View,
    /// The tasks that run and stay, with whether they are well.
    running: BTreeMap<TaskId, (bool, TaskAddress)>,
    well_count: usize,
    /// Tasks that may be reached otherwise than listeners know.
    touched: BTreeSet<TaskId>,
    /// What listeners know.
    told: View,
    told_tasks: BTreeMap<TaskId, TaskAddress>,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
struct View {
    is_there: bool,
    /// A doubtful address is better than none: if no task is well, all that run are named.
    is_doubtful: bool,
}

impl Place {
    /// Looks at everything; `None` is a service that is not there.
    pub(super) fn look(&mut self, state: &State, service: Option<&ServiceKey>) {
        self.now.is_there = service.is_some();
        self.touched.extend(mem::take(&mut self.running).into_keys());
        self.well_count = 0;
        for task in service.into_iter().flat_map(|service| state.tasks_of_service(service)) {
            self.look_at(state, task.id);
        }
    }

    /// Looks at one task of the service.
    pub(super) fn look_at(&mut self, state: &State, id: TaskId) {
        let stays =
            |task: &&std::sync::Arc<Task>| task.last_status == TaskStatus::Running && !task.is_leaving();
        let now = state.task(id).filter(stays).and_then(|task| reached(state, task));
        self.well_count += usize::from(now.as_ref().is_some_and(|(is_well, _)| *is_well));
        let before = match now {
            Some(now) => self.running.insert(id, now),
            None => self.running.remove(&id),
        };
        self.well_count -= usize::from(before.is_some_and(|(is_well, _)| is_well));
        self.touched.insert(id);
    }

    /// Everything that listeners know.
    pub(super) fn whole(&self, name: &Name) -> NamedService {
        let tasks = self.told_tasks.values().cloned().collect();
        NamedService { is_gone: !self.told.is_there, tasks, ..called(name) }
    }

    /// What listeners do not know yet, and do from now on.
    pub(super) fn change(&mut self, name: &Name) -> Option<NamedService> {
        self.now.is_doubtful = self.well_count == 0;
        let before = mem::replace(&mut self.told, self.now);
        if before.is_doubtful != self.now.is_doubtful {
            self.touched.extend(self.running.keys());
        }
        let (mut tasks, mut left) = (Vec::new(), Vec::new());
        for id in mem::take(&mut self.touched) {
            let running = self.running.get(&id).filter(|(is_well, _)| *is_well || self.now.is_doubtful);
            if let Some((_, address)) = running {
                if self.told_tasks.get(&id) != Some(address) {
                    self.told_tasks.insert(id, address.clone());
                    tasks.push(address.clone());
                }
            } else if self.told_tasks.remove(&id).is_some() {
                left.push(id.to_string());
            }
        }
        if !self.now.is_there {
            return before.is_there.then(|| NamedService { is_gone: true, ..called(name) });
        }
        let has_changed = !before.is_there || !tasks.is_empty() || !left.is_empty();
        has_changed.then(|| NamedService { is_change: before.is_there, tasks, left, ..called(name) })
    }
}

fn called((cluster, name): &Name) -> NamedService {
    NamedService { cluster: cluster.clone(), name: name.clone(), ..NamedService::default() }
}

/// Whether a running task is well, and where it is reached; `None` if nobody knows.
fn reached(state: &State, task: &Task) -> Option<(bool, TaskAddress)> {
    let instance = state.instance_of(task)?;
    let definition = state.task_definition(&task.definition)?;
    let address = match &task.interface {
        Some(interface) => interface.address,
        // An agent without one is on the machine of its masters, as all of them are.
        None => instance.attribute(attribute::ADDRESS).map_or(Ok(Ipv4Addr::UNSPECIFIED), str::parse).ok()?,
    };
    let is_well = instance.connected
        && match task.health {
            HealthStatus::Healthy => true,
            HealthStatus::Unhealthy => false,
            HealthStatus::Unknown => !has_check(definition),
        };
    let address =
        TaskAddress { task: task.id.to_string(), address: address.to_bits(), ports: ports(task, definition) };
    Some((is_well, address))
}

/// The ports of a task: on its machine where they are published there, else its own.
fn ports(task: &Task, definition: &TaskDefinition) -> Vec<NamedPort> {
    let port = |name: &str, number: u16, protocol: Protocol| NamedPort {
        name: name.to_owned(),
        number: number.into(),
        is_udp: protocol == Protocol::Udp,
    };
    let mappings = || definition.spec.containers.iter().flat_map(|container| &container.port_mappings);
    if definition.spec.network_mode != NetworkMode::Bridge {
        let single = mappings().filter(|mapping| mapping.container_port != 0);
        return single.map(|mapping| port(&mapping.name, mapping.container_port, mapping.protocol)).collect();
    }
    let bindings = task.containers.iter().flat_map(|container| &container.network_bindings);
    let published = bindings.map(|binding| {
        let mut of_port = mappings().filter(|mapping| {
            (mapping.row().0, mapping.protocol) == (binding.container_port, binding.protocol)
        });
        let name = of_port.next().map_or("", |mapping| mapping.name.as_str());
        port(name, binding.host_port, binding.protocol)
    });
    published.collect()
}
