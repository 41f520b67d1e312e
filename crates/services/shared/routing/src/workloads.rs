//! The services and tasks from which discovery is compiled. Copying them takes only reference counts, so that the
//! compilation does not hold the lock of the state.

use std::net::Ipv4Addr;
use std::ops::Deref;
use std::sync::Arc;

use barque_model::{
    ContainerInstance, HealthStatus, Service, ServiceStatus, Task, TaskDefinition, attribute,
};
use barque_state::State;
use barque_state::health::has_health_check;

/// The services and tasks that use Cloud Map or Service Connect.
#[derive(Debug, Default)]
pub struct Workloads {
    /// The active services that use Service Connect.
    pub(crate) services: Vec<(Arc<Service>, Arc<TaskDefinition>)>,
    /// The tasks that have not stopped.
    pub(crate) tasks: Vec<PlacedTask>,
}

/// A task with its instance and definition.
#[derive(Debug, Clone)]
pub(crate) struct PlacedTask {
    pub(crate) task: Arc<Task>,
    pub(crate) host: Arc<ContainerInstance>,
    pub(crate) definition: Arc<TaskDefinition>,
}

impl Workloads {
    /// Copies the workloads of a state.
    #[must_use]
    pub fn of(state: &State) -> Self {
        let service = |service: &Arc<Service>| {
            service.routing.enabled_service_connect().filter(|_| service.status == ServiceStatus::Active)?;
            Some((Arc::clone(service), Arc::clone(state.task_definition(service.definition.as_ref()?)?)))
        };
        let task = |task: &Arc<Task>| {
            let host = state.instance_of(task)?;
            let definition = state.task_definition(&task.definition)?;
            Some(PlacedTask {
                task: Arc::clone(task),
                host: Arc::clone(host),
                definition: Arc::clone(definition),
            })
        };
        let is_used = |task: &&Arc<Task>| !task.registries().is_empty() || task.service_connect().is_some();
        Self {
            services: state.services().filter_map(service).collect(),
            tasks: state.routed_tasks().filter(is_used).filter_map(task).collect(),
        }
    }
}

impl Deref for PlacedTask {
    type Target = Task;

    fn deref(&self) -> &Task {
        &self.task
    }
}

impl PlacedTask {
    /// Returns the address of the task's interface or, without one, of its host.
    pub(crate) fn address(&self) -> Option<Ipv4Addr> {
        let host = || self.host.attribute(attribute::ADDRESS)?.parse().ok();
        self.interface.as_ref().map(|interface| interface.address).or_else(host)
    }

    /// Returns whether the task's agent is connected and its containers pass the health checks that they have.
    pub(crate) fn is_healthy(&self) -> bool {
        self.host.connected
            && match self.health {
                HealthStatus::Healthy => true,
                HealthStatus::Unhealthy => false,
                HealthStatus::Unknown => !has_health_check(&self.definition),
            }
    }
}
