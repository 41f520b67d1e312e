//! Requests, made ready for operations: empty means absent, and what a person need not write gets ECS's default.

use barque_model::limits;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{Invalid, LaunchType, NetworkConfiguration, Tag, TaskOverride};
use barque_model_codec::FromProto;
use barque_operations::OperationError;
use barque_operations::capacity_provider::Capacity;
use barque_operations::security_group::security_group_id;
use barque_proto::types::v1 as wire;
use prost::Message;
use tonic::Status;

use crate::error::{malformed, status};

/// The text, unless it is empty.
pub(crate) fn given(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

/// The text, unless it is empty.
pub(crate) fn given_owned(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}

/// A word of ECS, unless it is empty.
pub(crate) fn word<T>(
    text: &str,
    field: &str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<Option<T>, Status> {
    let Some(text) = given(text) else { return Ok(None) };
    match parse(text) {
        Some(word) => Ok(Some(word)),
        None => Err(invalid(format!("{field}: '{text}' is not a known value"))),
    }
}

/// A field that must be there.
pub(crate) fn required<T>(value: Option<T>, field: &str) -> Result<T, Status> {
    value.ok_or_else(|| invalid(format!("{field} is missing")))
}

/// INVALID_ARGUMENT with this message.
pub(crate) fn invalid(message: impl Into<String>) -> Status {
    status(OperationError::from(Invalid::parameter(message)))
}

/// Where interfaces of tasks belong. Security groups may be named by their names.
pub(crate) fn network(
    given: Option<wire::NetworkConfiguration>,
) -> Result<Option<NetworkConfiguration>, Status> {
    let Some(mut given) = given else { return Ok(None) };
    for group in &mut given.security_groups {
        *group = security_group_id(group).map_err(status)?.to_string();
    }
    value(Some(given))
}

/// A value of the model.
pub(crate) fn value<T: FromProto>(proto: T::Proto) -> Result<T, Status> {
    T::from_proto(proto).map_err(malformed)
}

/// Tags.
pub(crate) fn tags(tags: Vec<wire::Tag>) -> Result<Vec<Tag>, Status> {
    value(tags)
}

/// A launch type or a capacity provider strategy; neither means the cluster's default.
pub(crate) fn capacity(
    launch_type: &str,
    strategy: Vec<wire::CapacityProviderStrategyItem>,
) -> Result<(LaunchType, Capacity), Status> {
    match word(launch_type, "launch_type", LaunchType::parse)? {
        Some(_) if !strategy.is_empty() => {
            Err(invalid("launch_type and capacity_provider_strategy exclude each other"))
        }
        Some(launch_type) => Ok((launch_type, Capacity::AnyInstance)),
        None if strategy.is_empty() => Ok((LaunchType::Ec2, Capacity::ClusterDefault)),
        None => Ok((LaunchType::Ec2, value(strategy).map(Capacity::Strategy)?)),
    }
}

/// Overrides; absent means none.
pub(crate) fn overrides(overrides: Option<wire::TaskOverride>) -> Result<TaskOverride, Status> {
    let overrides = overrides.unwrap_or_default();
    let size = overrides.encoded_len();
    if size > limits::OVERRIDES_LENGTH_MAX {
        return Err(invalid(format!(
            "overrides: {size} bytes are above the limit of {}",
            limits::OVERRIDES_LENGTH_MAX
        )));
    }
    value(overrides)
}

/// A task definition. Absent: network mode `bridge`, protocols `tcp`, and the numbers of a health check.
pub(crate) fn task_definition(spec: Option<wire::TaskDefinitionSpec>) -> Result<TaskDefinitionSpec, Status> {
    let mut spec = required(spec, "spec")?;
    let size = spec.encoded_len();
    if size > limits::TASK_DEFINITION_SIZE_BYTES_MAX {
        return Err(invalid(format!(
            "spec: {size} bytes are above the limit of {}",
            limits::TASK_DEFINITION_SIZE_BYTES_MAX
        )));
    }
    spec.network_mode_given = !spec.network_mode.is_empty();
    or_default(&mut spec.network_mode, "bridge");
    for container in &mut spec.containers {
        for mapping in &mut container.port_mappings {
            or_default(&mut mapping.protocol, "tcp");
        }
        if let Some(check) = &mut container.health_check {
            or_number(&mut check.interval_s, 30);
            or_number(&mut check.timeout_s, 5);
            or_number(&mut check.retries, 3);
        }
    }
    value(spec)
}

fn or_default(text: &mut String, default: &str) {
    if text.is_empty() {
        default.clone_into(text);
    }
}

fn or_number(number: &mut u32, default: u32) {
    if *number == 0 {
        *number = default;
    }
}
