//! Validation of task definitions against ECS's documented rules, with ECS's messages where they are known.

mod container;
mod dependencies;
mod fargate;
mod linux;
mod logs;
mod ports;
mod size;
mod volumes;

pub use fargate::is_fargate_size;

use super::{IsolationMode, NetworkMode, TaskDefinitionSpec};
use crate::error::Invalid;
use crate::placement::PlacementConstraint;
use crate::task::TaskOverride;
use crate::volume::VolumeSource;
use crate::{limits, tag};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// Validates a task definition in isolation.
///
/// # Errors
///
/// Returns `ClientException` or `InvalidParameterException`, as ECS does, for the first violated rule.
pub fn validate(spec: &TaskDefinitionSpec) -> Result<(), Invalid> {
    tag::validate(&spec.tags)?;
    spec.verbatim.validate()?;
    let count = spec.containers.len();
    if count == 0 {
        return Err(Invalid::client("Container list cannot be empty."));
    }
    if count > limits::CONTAINERS_MAX {
        return Err(Invalid::client(format!(
            "Too many containers: {count} of at most {}.",
            limits::CONTAINERS_MAX
        )));
    }
    let mut names = BTreeSet::new();
    for container in &spec.containers {
        container::check(spec, container)?;
        if !names.insert(container.name.as_str()) {
            return Err(Invalid::client(format!(
                "Container names must be unique within a task definition: '{}' is used twice.",
                container.name
            )));
        }
    }
    if !spec.containers.iter().any(|container| container.essential) {
        return Err(Invalid::client("Task definition does not have any essential container."));
    }
    size::check(spec)?;
    ports::check(spec)?;
    volumes::check(spec)?;
    check_placement_constraints(&spec.placement_constraints)?;
    dependencies::check(spec)?;
    proxy(spec)?;
    check_trusted_execution(spec)?;
    check_required_compatibilities(spec)
}

/// Validates a task's overrides against its definition.
///
/// # Errors
///
/// Returns `InvalidParameterException` for an unknown container, or the error that [`validate`] returns for
/// the same value in a definition.
pub fn validate_overrides(spec: &TaskDefinitionSpec, overrides: &TaskOverride) -> Result<(), Invalid> {
    fargate::check_ephemeral_storage(overrides.ephemeral_storage_gib)?;
    crate::volume::VolumeConfiguration::validate(&overrides.volumes, &spec.volumes)?;

    overrides.verbatim.validate()?;
    for container_override in &overrides.containers {
        if spec.container(&container_override.name).is_none() {
            return Err(Invalid::parameter(format!(
                "Override for container named {} is not a container in the TaskDefinition.",
                container_override.name
            )));
        }
        container::check_environment_files(&container_override.name, &container_override.environment_files)?;
        container::check_resources(&container_override.name, &container_override.resource_requirements)?;
    }
    Ok(())
}

/// Returns the launch types that the definition is compatible with, in ECS's order.
#[must_use]
pub fn compatibilities(spec: &TaskDefinitionSpec) -> Vec<String> {
    let all = [
        ("EXTERNAL", check_external(spec).is_ok()),
        ("EC2", check_ec2(spec).is_ok()),
        ("FARGATE", fargate::check(spec).is_ok()),
    ];
    all.into_iter().filter(|(_, is_compatible)| *is_compatible).map(|(name, _)| name.into()).collect()
}

fn check_required_compatibilities(spec: &TaskDefinitionSpec) -> Result<(), Invalid> {
    for name in &spec.requires_compatibilities {
        match name.as_str() {
            "EC2" => check_ec2(spec)?,
            "EXTERNAL" => check_external(spec)?,
            "FARGATE" => fargate::check(spec)?,
            _ => {
                return Err(Invalid::client(format!(
                    "requiresCompatibilities '{name}' is not supported here: this installation runs EC2, EXTERNAL and FARGATE tasks."
                )));
            }
        }
    }
    // A Fargate-only field must not be silently ignored on other launch types.
    if spec.requires_compatibilities.is_empty() && spec.ephemeral_storage_gib.is_some() {
        return check_ec2(spec);
    }
    Ok(())
}

fn check_ec2(spec: &TaskDefinitionSpec) -> Result<(), Invalid> {
    match spec.ephemeral_storage_gib {
        None => Ok(()),
        Some(_) => Err(Invalid::client("Tasks using the EC2 launch type do not support EphemeralStorage.")),
    }
}

fn check_external(spec: &TaskDefinitionSpec) -> Result<(), Invalid> {
    let reject = |feature: &str| {
        Err(Invalid::client(format!("Tasks using the External launch type do not support {feature}.")))
    };
    if spec.network_mode == NetworkMode::Awsvpc {
        return reject("networkMode 'awsvpc'");
    }
    let is_remote = |source: &VolumeSource| {
        matches!(source, VolumeSource::Efs(_) | VolumeSource::FsxWindows(_) | VolumeSource::AtLaunch)
    };
    if spec.volumes.iter().any(|volume| is_remote(&volume.source)) {
        return reject("volumes of Amazon EFS, FSx or EBS");
    }
    if spec.ephemeral_storage_gib.is_some() {
        return reject("EphemeralStorage");
    }
    Ok(())
}

fn check_placement_constraints(constraints: &[PlacementConstraint]) -> Result<(), Invalid> {
    if constraints.len() > limits::PLACEMENT_CONSTRAINTS_MAX {
        return Err(Invalid::client("Too many placement constraints: at most 10."));
    }
    if constraints.contains(&PlacementConstraint::DistinctInstance) {
        return Err(Invalid::client("Task definition placement constraints must be of type 'memberOf'."));
    }
    Ok(())
}

/// Checks that the App Mesh proxy is a container of the task and has the required properties.
fn proxy(spec: &TaskDefinitionSpec) -> Result<(), Invalid> {
    let Some(proxy) = &spec.proxy_configuration else { return Ok(()) };
    if spec.network_mode != NetworkMode::Awsvpc {
        return Err(Invalid::client("APPMESH proxy configuration is only supported in networkMode=awsvpc."));
    }
    if spec.container(&proxy.container_name).is_none() {
        return Err(Invalid::client(format!("Proxy container [{}] does not exist.", proxy.container_name)));
    }
    let required = [
        ("ProxyIngressPort", "Ingress port"),
        ("ProxyEgressPort", "Egress port"),
        ("AppPorts", "App ports"),
        ("EgressIgnoredIPs", "Egress ignored IPs"),
    ];
    match required.iter().find(|(key, _)| !proxy.properties.contains_key(*key)) {
        Some((_, description)) => Err(Invalid::client(format!("{description} not found."))),
        None => Ok(()),
    }
}

fn check_trusted_execution(spec: &TaskDefinitionSpec) -> Result<(), Invalid> {
    let Some(trusted) = &spec.trusted_execution else { return Ok(()) };
    let is_confidential = trusted.isolation_mode == IsolationMode::ConfidentialSandbox;
    if is_confidential == trusted.attestation_policy.is_empty() {
        return Err(Invalid::client(
            "An attestationPolicy must be given for the isolationMode CONFIDENTIAL_SANDBOX, and for no other.",
        ));
    }
    Ok(())
}
