//! The task addresses of one service, and what subscribers have received.

use super::Name;
use barque_model::id::ServiceKey;
use barque_model::task_definition::NetworkMode;
use barque_model::{HealthStatus, Protocol, Task, TaskDefinition, TaskId, TaskStatus, attribute};
use barque_proto::agent::v1::{NamedPort, NamedService, TaskAddress};
use barque_state::State;
use barque_state::health::has_health_check;
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::net::Ipv4Addr;

/// The endpoints of one service. Updating one task does not require scanning the others.
#[derive(Debug, Default)]
pub(super) struct Endpoints {
    current: View,
    /// Running tasks that are not being stopped, with whether each is healthy.
    running: BTreeMap<TaskId, (bool, TaskAddress)>,
    healthy_count: usize,
    /// Tasks whose address may differ from the published one.
    dirty: BTreeSet<TaskId>,
    /// The state that subscribers have received.
    published: View,
    published_tasks: BTreeMap<TaskId, TaskAddress>,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
struct View {
    exists: bool,
    /// Whether no task is healthy. All running tasks are then published, because an unhealthy task may
    /// still serve requests.
    is_failing_open: bool,
}

impl Endpoints {
    /// Rebuilds the endpoints from the state. `None` means that the service does not exist.
    pub(super) fn refresh(&mut self, state: &State, service: Option<&ServiceKey>) {
        self.current.exists = service.is_some();
        self.dirty.extend(mem::take(&mut self.running).into_keys());
        self.healthy_count = 0;
        for task in service.into_iter().flat_map(|service| state.tasks_of_service(service)) {
            self.refresh_task(state, task.id);
        }
    }

    /// Updates one task of the service.
    pub(super) fn refresh_task(&mut self, state: &State, id: TaskId) {
        let is_serving =
            |task: &&std::sync::Arc<Task>| task.last_status == TaskStatus::Running && !task.is_terminating();
        let current = state.task(id).filter(is_serving).and_then(|task| endpoint(state, task));
        self.healthy_count += usize::from(current.as_ref().is_some_and(|(is_healthy, _)| *is_healthy));
        let before = match current {
            Some(current) => self.running.insert(id, current),
            None => self.running.remove(&id),
        };
        self.healthy_count -= usize::from(before.is_some_and(|(is_healthy, _)| is_healthy));
        self.dirty.insert(id);
    }

    /// Returns everything published so far, as a full update.
    pub(super) fn full_update(&self, name: &Name) -> NamedService {
        let tasks = self.published_tasks.values().cloned().collect();
        NamedService { is_gone: !self.published.exists, tasks, ..empty_service(name) }
    }

    /// Returns the unpublished changes, if any, and marks them as published.
    pub(super) fn take_changes(&mut self, name: &Name) -> Option<NamedService> {
        self.current.is_failing_open = self.healthy_count == 0;
        let before = mem::replace(&mut self.published, self.current);
        if before.is_failing_open != self.current.is_failing_open {
            self.dirty.extend(self.running.keys());
        }
        let mut tasks = Vec::new();
        let mut left = Vec::new();
        for id in mem::take(&mut self.dirty) {
            let running =
                self.running.get(&id).filter(|(is_healthy, _)| *is_healthy || self.current.is_failing_open);
            if let Some((_, address)) = running {
                if self.published_tasks.get(&id) != Some(address) {
                    self.published_tasks.insert(id, address.clone());
                    tasks.push(address.clone());
                }
            } else if self.published_tasks.remove(&id).is_some() {
                left.push(id.to_string());
            }
        }
        if !self.current.exists {
            return before.exists.then(|| NamedService { is_gone: true, ..empty_service(name) });
        }
        let has_changed = !before.exists || !tasks.is_empty() || !left.is_empty();
        has_changed.then(|| NamedService { is_delta: before.exists, tasks, left, ..empty_service(name) })
    }
}

fn empty_service((cluster, name): &Name) -> NamedService {
    NamedService { cluster: cluster.clone(), name: name.clone(), ..NamedService::default() }
}

/// Returns whether a running task is healthy, and its address. Returns `None` if the address is unknown.
fn endpoint(state: &State, task: &Task) -> Option<(bool, TaskAddress)> {
    let instance = state.instance_of(task)?;
    let definition = state.task_definition(&task.definition)?;
    let address = match &task.interface {
        Some(interface) => interface.address,
        // An agent has no address only in a single-host installation, where all masters and agents share
        // one host.
        None => instance.attribute(attribute::ADDRESS).map_or(Ok(Ipv4Addr::UNSPECIFIED), str::parse).ok()?,
    };
    let is_healthy = instance.connected
        && match task.health {
            HealthStatus::Healthy => true,
            HealthStatus::Unhealthy => false,
            HealthStatus::Unknown => !has_health_check(definition),
        };
    let address = TaskAddress {
        task: task.id.to_string(),
        address: address.to_bits(),
        ports: ports(task, definition),
        vpc: task.interface.as_ref().map(|interface| interface.vpc.to_string()).unwrap_or_default(),
    };
    Some((is_healthy, address))
}

/// Returns a task's ports: the host ports in bridge mode, otherwise the container ports.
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
    let host_ports = bindings.map(|binding| {
        let mut matching = mappings().filter(|mapping| {
            (mapping.container_span().0, mapping.protocol) == (binding.container_port, binding.protocol)
        });
        let name = matching.next().map_or("", |mapping| mapping.name.as_str());
        port(name, binding.host_port, binding.protocol)
    });
    host_ports.collect()
}
