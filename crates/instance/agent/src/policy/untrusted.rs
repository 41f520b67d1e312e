//! What a task may request under `tasks.untrusted`.
//!
//! The patterns here name every field and variant of the model, so a new one does not compile until it is classified:
//! either bound and checked, or ignored with `_` because it affects only the task itself. A test rejects the rest
//! patterns and wildcard arms that would hide one.

mod container;
#[cfg(test)]
mod tests;

use super::{TaskPolicy, policy_violation};
use barque_model::managed::is_managed_definition;
use barque_model::task::ContainerOverride;
use barque_model::task_definition::{IpcMode, NetworkMode, PidMode, RuntimePlatform, TaskDefinitionSpec};
use barque_model::volume::{DockerVolume, Volume, VolumeScope, VolumeSource};
use barque_model::{TaskDefinition, TaskOverride};
use barque_runtime::RuntimeError;

impl TaskPolicy {
    /// Checks a task against the list of what untrusted tasks may request, if that list applies.
    pub(crate) fn admit_task(
        &self,
        definition: &TaskDefinition,
        overrides: &TaskOverride,
    ) -> Result<(), RuntimeError> {
        if !self.untrusted {
            return Ok(());
        }
        admit_spec(&definition.spec, is_managed_definition(definition), self.has_fargate_exceptions)?;
        admit_overrides(overrides)
    }
}

fn admit_spec(spec: &TaskDefinitionSpec, is_managed: bool, is_fargate: bool) -> Result<(), RuntimeError> {
    let TaskDefinitionSpec {
        containers,
        network_mode,
        volumes,
        pid_mode,
        ipc_mode,
        proxy_configuration,
        runtime_platform,
        trusted_execution,
        // Faults affect only the task's own network namespace.
        enable_fault_injection: _,
        // The masters authorize the roles, and the others describe, place or limit the task.
        task_role_arn: _,
        execution_role_arn: _,
        family: _,
        network_mode_given: _,
        cpu_units: _,
        memory_mib: _,
        placement_constraints: _,
        requires_compatibilities: _,
        ephemeral_storage_gib: _,
        tags: _,
        verbatim: _,
    } = spec;
    let (None | Some(RuntimePlatform { cpu_architecture: _, operating_system_family: _ })) = runtime_platform;

    let has_own_network =
        matches!(network_mode, NetworkMode::Bridge | NetworkMode::Awsvpc | NetworkMode::None);
    allow(has_own_network, "networkMode host")?;
    allow(matches!(pid_mode, None | Some(PidMode::Task)), "pidMode host")?;
    allow(matches!(ipc_mode, None | Some(IpcMode::Task | IpcMode::None)), "ipcMode host")?;
    allow(proxy_configuration.is_none(), "proxyConfiguration")?;
    allow(trusted_execution.is_none(), "a trusted execution environment")?;

    volumes.iter().try_for_each(|volume| admit_volume(volume, is_managed))?;
    containers.iter().try_for_each(|container| container::admit(container, is_fargate))
}

fn admit_volume(Volume { name, source }: &Volume, is_managed: bool) -> Result<(), RuntimeError> {
    match source {
        // `TaskPolicy::admit` allows only the host paths that the operator has listed.
        VolumeSource::Scratch | VolumeSource::AtLaunch | VolumeSource::Host(_) => Ok(()),
        VolumeSource::Docker(DockerVolume { scope, driver, driver_options, autoprovision: _, labels: _ }) => {
            let is_local = matches!(driver.as_str(), "" | "local") && driver_options.is_empty();
            allow(is_local, &format!("a driver or driver options for the volume {name}"))?;

            // Any task can name a shared volume, except for those of EKS.
            allow(
                is_managed || matches!(scope, None | Some(VolumeScope::Task)),
                &format!("the shared volume {name}"),
            )
        }
        // A master authorizes each mount, and the operator chooses the storage.
        VolumeSource::Efs(_) => Ok(()),
        VolumeSource::FsxWindows(_) | VolumeSource::S3Files(_) => {
            allow(false, &format!("the type of the volume {name}"))
        }
    }
}

fn admit_overrides(overrides: &TaskOverride) -> Result<(), RuntimeError> {
    let TaskOverride {
        containers,
        cpu_units: _,
        memory_mib: _,
        task_role_arn: _,
        execution_role_arn: _,
        ephemeral_storage_gib: _,
        volumes: _,
        verbatim: _,
    } = overrides;

    containers.iter().try_for_each(|overrides| {
        let ContainerOverride {
            resource_requirements,
            name: _,
            command: _,
            environment: _,
            environment_files: _,
            cpu_units: _,
            memory_mib: _,
            memory_reservation_mib: _,
        } = overrides;
        resource_requirements.iter().try_for_each(container::admit_resource)
    })
}

fn allow(is_allowed: bool, feature: &str) -> Result<(), RuntimeError> {
    let violation = || {
        policy_violation(&format!(
            "with `tasks.untrusted` or on the Fargate pool, tasks may not use {feature}"
        ))
    };
    is_allowed.then_some(()).ok_or_else(violation)
}
