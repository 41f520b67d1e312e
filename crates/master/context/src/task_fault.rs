//! Checks the faults that drills and experiments inject into tasks.

use crate::error::OperationError;
use crate::{MasterContext, managed};
use barque_model::attribute::{ADDRESS, AVAILABILITY_ZONE};
use barque_model::task_definition::NetworkMode;
use barque_model::{InstanceId, Task, TaskStatus};
use barque_proto::types::v1::TaskFault;
use barque_proto::types::v1::task_fault::{Kind, Latency, PacketLoss};
use barque_state::State;
use barque_streams::task_fault::{InvalidFault, is_network_fault, validate};
use std::collections::{BTreeMap, BTreeSet};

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
        let kind = validate(fault).map_err(invalid)?;
        managed::check_task(state, task)?;

        let refused =
            |cause: &str| OperationError::client(format!("Task {} cannot take the fault: {cause}.", task.id));
        let instance = state.instance_of(task).filter(|_| task.last_status == TaskStatus::Running);
        let instance = instance.ok_or_else(|| refused("it is not running"))?;
        if !instance.injects_faults() {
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

/// Replaces each destination that is a zone with the zone's subnets and the addresses of its instances.
///
/// # Errors
///
/// Returns `InvalidParameterException` if the result exceeds the limits of a fault.
pub fn expand_zones(state: &State, mut fault: TaskFault) -> Result<TaskFault, OperationError> {
    if let Some(
        Kind::PacketLoss(PacketLoss { destinations: Some(destinations), .. })
        | Kind::Latency(Latency { destinations: Some(destinations), .. }),
    ) = &mut fault.kind
    {
        let mut zones = BTreeMap::<&str, Vec<String>>::new();
        for subnet in state.network().subnets() {
            zones.entry(&subnet.zone).or_default().push(subnet.range.to_string());
        }
        for instance in state.instances() {
            if let Some((zone, address)) =
                instance.attribute(AVAILABILITY_ZONE).zip(instance.attribute(ADDRESS))
            {
                zones.entry(zone).or_default().push(address.to_owned());
            }
        }

        for list in [&mut destinations.included, &mut destinations.excluded] {
            let distinct = BTreeSet::from_iter(std::mem::take(list));
            let expand = |name: String| zones.get(name.as_str()).cloned().unwrap_or_else(|| vec![name]);
            *list = distinct.into_iter().flat_map(expand).collect();
        }
    }

    validate(&fault).map_err(invalid)?;
    Ok(fault)
}

fn invalid(error: InvalidFault) -> OperationError {
    OperationError::invalid(format!("The fault is invalid: {error}."))
}
