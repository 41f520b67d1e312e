//! The restrictions on Fargate-compatible task definitions.

use crate::container_definition::{ContainerDefinition, LogDriver};
use crate::error::Invalid;
use crate::task_definition::{NetworkMode, PidMode, TaskDefinitionSpec};
use crate::volume::VolumeSource;
use alloc::format;

/// Supported sizes: CPU units, then the minimum, maximum and step of memory in MiB.
const SIZES: [(u32, u32, u32, u32); 7] = [
    (256, 512, 2048, 512),
    (512, 1024, 4096, 1024),
    (1024, 2048, 8192, 1024),
    (2048, 4096, 16_384, 1024),
    (4096, 8192, 30_720, 1024),
    (8192, 16_384, 61_440, 4096),
    (16_384, 32_768, 122_880, 8192),
];

/// Returns whether Fargate supports tasks of this size.
#[must_use]
pub fn is_fargate_size(cpu_units: u32, memory_mib: u32) -> bool {
    // For the smallest CPU size, memory doubles instead of using a fixed step: 512, 1024, 2048.
    let is_excluded = (cpu_units, memory_mib) == (256, 1536);
    !is_excluded
        && SIZES.iter().any(|(cpu, min, max, step)| {
            *cpu == cpu_units
                && (*min..=*max).contains(&memory_mib)
                && (memory_mib - min).is_multiple_of(*step)
        })
}

pub(super) fn check(spec: &TaskDefinitionSpec) -> Result<(), Invalid> {
    if spec.network_mode != NetworkMode::Awsvpc {
        return Err(Invalid::client("Fargate only supports network mode ‘awsvpc’."));
    }
    let Some(cpu) = spec.cpu_units else {
        return Err(Invalid::client("Fargate requires that 'cpu' be defined at the task level."));
    };
    let Some(memory) = spec.memory_mib else {
        return Err(Invalid::client("Fargate requires that 'memory' be defined at the task level."));
    };
    if !is_fargate_size(cpu, memory) {
        return Err(Invalid::client(format!(
            "No Fargate configuration exists for given values: {cpu} CPU, {memory} memory. See the Amazon ECS documentation for the valid values."
        )));
    }
    if spec.pid_mode == Some(PidMode::Host) {
        return Err(Invalid::client(
            "Tasks using the Fargate launch type do not support pidMode 'host'. The supported value for pidMode is 'task'.",
        ));
    }
    check_ephemeral_storage(spec.ephemeral_storage_gib)?;
    let is_host = |source: &VolumeSource| matches!(source, VolumeSource::Host(_));
    let is_docker = |source: &VolumeSource| matches!(source, VolumeSource::Docker(_));
    reject_unsupported(&[
        (spec.ipc_mode.is_some(), "ipcMode"),
        (!spec.placement_constraints.is_empty(), "constraints"),
        (spec.volumes.iter().any(|volume| is_host(&volume.source)), "sourcePath"),
        (spec.volumes.iter().any(|volume| is_docker(&volume.source)), "dockerVolumeConfiguration"),
    ])?;
    spec.containers.iter().try_for_each(|container| check_container(spec, container))
}

pub(super) fn check_ephemeral_storage(size_gib: Option<u32>) -> Result<(), Invalid> {
    match size_gib {
        Some(..21) => Err(Invalid::client("EphemeralStorage size should be at least 21.")),
        Some(201..) => Err(Invalid::client("EphemeralStorage size should be at most 200.")),
        _ => Ok(()),
    }
}

fn reject_unsupported(fields: &[(bool, &str)]) -> Result<(), Invalid> {
    match fields.iter().find(|(is_set, _)| *is_set) {
        Some((_, field)) => {
            Err(Invalid::client(format!("Fargate compatible task definitions do not support {field}")))
        }
        None => Ok(()),
    }
}

fn check_container(spec: &TaskDefinitionSpec, container: &ContainerDefinition) -> Result<(), Invalid> {
    if container.privileged == Some(true) {
        return Err(Invalid::client("Fargate requires that the 'privileged' setting be 'false'."));
    }
    if !container.resource_requirements.is_empty() {
        return Err(Invalid::client(
            "Tasks using the Fargate launch type do not support GPU resource requirements.",
        ));
    }
    if container.stop_timeout_s.is_some_and(|timeout| !(2..=120).contains(&timeout)) {
        return Err(Invalid::client("Fargate requires that 'stopTimeout' be between 2 and 120 seconds."));
    }
    let linux = container.linux_parameters.clone().unwrap_or_default();
    reject_unsupported(&[
        (!container.docker_security_options.is_empty(), "dockerSecurityOptions"),
        (!linux.devices.is_empty(), "devices"),
        (linux.shared_memory_size_mib.is_some(), "sharedMemorySize"),
        (linux.max_swap_mib.is_some(), "maxSwap"),
        (linux.swappiness.is_some(), "swappiness"),
    ])?;
    if let Some(name) = linux.capabilities_add.iter().find(|name| *name != "SYS_PTRACE") {
        return Err(Invalid::client(format!("{name} is not allowed on Fargate.")));
    }
    let Some(log) = &container.log_configuration else { return Ok(()) };
    match log.driver {
        LogDriver::Awslogs if spec.execution_role_arn.is_empty() => Err(Invalid::client(
            "Fargate requires task definition to have execution role ARN to support log driver awslogs.",
        )),
        LogDriver::Awslogs if !log.options.contains_key("awslogs-stream-prefix") => Err(Invalid::client(
            "Fargate requires log configuration options to include awslogs-stream-prefix.",
        )),
        LogDriver::Awslogs | LogDriver::Splunk | LogDriver::Awsfirelens => Ok(()),
        LogDriver::JsonFile
        | LogDriver::Syslog
        | LogDriver::Journald
        | LogDriver::Gelf
        | LogDriver::Fluentd => Err(Invalid::client(format!(
            "{} is not a valid log driver. Must be one of [awslogs, splunk, awsfirelens]",
            log.driver
        ))),
    }
}
