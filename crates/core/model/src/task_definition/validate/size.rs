//! Validation of task-level CPU and memory against the containers' amounts.

use crate::error::Invalid;
use crate::limits;
use crate::task_definition::TaskDefinitionSpec;
use alloc::format;

pub(super) fn check(spec: &TaskDefinitionSpec) -> Result<(), Invalid> {
    if let Some(cpu) = spec.cpu_units {
        if !(limits::TASK_CPU_UNITS_MIN..=limits::TASK_CPU_UNITS_MAX).contains(&cpu) {
            return Err(Invalid::client(format!(
                "Invalid 'cpu' setting for task: {cpu} is not within {} and {}.",
                limits::TASK_CPU_UNITS_MIN,
                limits::TASK_CPU_UNITS_MAX
            )));
        }
        let containers_total = spec.containers.iter().map(|c| u64::from(c.cpu_units)).sum::<u64>();
        if containers_total > u64::from(cpu) {
            return Err(Invalid::client(
                "The sum of all container 'cpu' values cannot be greater than the task-level 'cpu' value.",
            ));
        }
    }
    let Some(memory) = spec.memory_mib else { return Ok(()) };
    if memory < limits::CONTAINER_MEMORY_MIB_MIN {
        return Err(Invalid::client("Invalid 'memory' setting for task."));
    }
    if let Some(container) = spec.containers.iter().find(|c| c.memory_mib.is_some_and(|mib| mib > memory)) {
        return Err(Invalid::client(format!(
            "The 'memory' setting for container '{}' is greater than for the task.",
            container.name
        )));
    }
    let containers_total = spec.containers.iter().map(|c| u64::from(c.reserved_memory_mib())).sum::<u64>();
    if containers_total > u64::from(memory) {
        return Err(Invalid::client(
            "Invalid 'memory' setting for container: The sum of all container memory values cannot be greater than the task memory.",
        ));
    }
    Ok(())
}
