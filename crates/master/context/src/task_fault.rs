//! Checks the faults that drills and experiments inject into tasks.

use crate::error::OperationError;
use crate::{MasterContext, managed};
use barque_model::attribute::{ADDRESS, AVAILABILITY_ZONE};
use barque_model::task_definition::NetworkMode;
use barque_model::{ContainerInstance, InstanceId, Task, TaskStatus, capability};
use barque_proto::types::v1::TaskFault;
use barque_proto::types::v1::task_fault::{Kind, Latency, PacketLoss};
use barque_state::State;
use barque_streams::task_fault::{is_network_fault, validate};

impl MasterContext {
    /// Checks that `fault` can be injected into `task`, and returns the task's instance.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an invalid fault, `AccessDeniedException` for a task that EKS or Lambda
    /// manages, and `ClientException` if the task or its instance does not support the fault.
    pub fn check_task_fault(
        &self,
        state: &State,
        task: &Task,
        fault: &TaskFault,
    ) -> Result<InstanceId, OperationError> {
        let kind = validate(fault)
            .map_err(|error| OperationError::invalid(format!("The fault is invalid: {error}.")))?;
        managed::check_task(state, task)?;

        let refused =
            |cause: &str| OperationError::client(format!("Task {} cannot take the fault: {cause}.", task.id));
        let instance = state.instance_of(task).filter(|_| task.last_status == TaskStatus::Running);
        let instance = instance.ok_or_else(|| refused("it is not running"))?;
        if !injects_faults(instance) {
            return Err(refused(&format!(
                "the agent of {} does not run real containers as root",
                instance.name
            )));
        }

        // The host's network may carry a master, so a fault there could break quorum.
        let mode = state.task_definition(&task.definition).map(|definition| definition.spec.network_mode);
        if is_network_fault(kind) && !matches!(mode, Some(NetworkMode::Awsvpc | NetworkMode::Bridge)) {
            return Err(refused(
                "network faults need the network mode awsvpc or bridge, which keeps them off the host",
            ));
        }
        Ok(instance.id)
    }
}

/// Returns whether the agent of an instance can inject faults into its tasks.
#[must_use]
pub fn injects_faults(instance: &ContainerInstance) -> bool {
    instance.attributes.iter().any(|attribute| attribute.name == capability::FAULT_INJECTION)
}

/// Replaces each destination that is a zone with the zone's subnets and the addresses of its instances.
#[must_use]
pub fn expand_zones(state: &State, mut fault: TaskFault) -> TaskFault {
    let expand = |destination: String| {
        let subnets = state.network().subnets().iter().filter(|subnet| subnet.zone == destination);
        let instances = state.instances().filter(|it| it.attribute(AVAILABILITY_ZONE) == Some(&destination));
        let addresses = instances.filter_map(|instance| instance.attribute(ADDRESS)).map(str::to_owned);

        let found: Vec<String> = subnets.map(|subnet| subnet.range.to_string()).chain(addresses).collect();
        if found.is_empty() { vec![destination] } else { found }
    };

    if let Some(
        Kind::PacketLoss(PacketLoss { destinations: Some(destinations), .. })
        | Kind::Latency(Latency { destinations: Some(destinations), .. }),
    ) = &mut fault.kind
    {
        for list in [&mut destinations.included, &mut destinations.excluded] {
            *list = std::mem::take(list).into_iter().flat_map(expand).collect();
        }
    }
    fault
}
