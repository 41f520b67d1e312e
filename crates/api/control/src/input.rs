//! Converts request fields to operation inputs. Empty values mean absent, and omitted values get ECS's
//! defaults.

use barque_model::capacity_provider::{ManagedScaling, ProviderSettings};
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

/// Returns `None` for an empty string.
pub(crate) fn non_empty(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

/// Returns `None` for an empty string.
pub(crate) fn non_empty_owned(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}

/// Parses an ECS enum value. Returns `None` for an empty string.
pub(crate) fn parse_enum<T>(
    text: &str,
    field: &str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<Option<T>, Status> {
    let Some(text) = non_empty(text) else { return Ok(None) };
    match parse(text) {
        Some(word) => Ok(Some(word)),
        None => Err(invalid(format!("{field}: '{text}' is not a known value"))),
    }
}

/// Rejects a missing required field.
pub(crate) fn required<T>(value: Option<T>, field: &str) -> Result<T, Status> {
    value.ok_or_else(|| invalid(format!("{field} is missing")))
}

/// Returns an INVALID_ARGUMENT status with this message.
pub(crate) fn invalid(message: impl Into<String>) -> Status {
    status(OperationError::from(Invalid::parameter(message)))
}

/// Decodes a network configuration. Security groups may be specified by name.
pub(crate) fn network(
    config: Option<wire::NetworkConfiguration>,
) -> Result<Option<NetworkConfiguration>, Status> {
    let Some(mut config) = config else { return Ok(None) };
    for group in &mut config.security_groups {
        *group = security_group_id(group).map_err(status)?.to_string();
    }
    value(Some(config))
}

/// Decodes a model value.
pub(crate) fn value<T: FromProto>(proto: T::Proto) -> Result<T, Status> {
    T::from_proto(proto).map_err(malformed)
}

/// Decodes tags.
pub(crate) fn tags(tags: Vec<wire::Tag>) -> Result<Vec<Tag>, Status> {
    value(tags)
}

/// Decodes a launch type or a capacity provider strategy. If neither is set, the cluster's default applies.
pub(crate) fn capacity(
    launch_type: &str,
    strategy: Vec<wire::CapacityProviderStrategyItem>,
) -> Result<(LaunchType, Capacity), Status> {
    match parse_enum(launch_type, "launch_type", LaunchType::parse)? {
        Some(_) if !strategy.is_empty() => {
            Err(invalid("launch_type and capacity_provider_strategy are mutually exclusive"))
        }
        Some(launch_type) => Ok((launch_type, Capacity::AnyInstance)),
        None if strategy.is_empty() => Ok((LaunchType::Ec2, Capacity::ClusterDefault)),
        None => Ok((LaunchType::Ec2, value(strategy).map(Capacity::Strategy)?)),
    }
}

/// Decodes task overrides, which default to none.
pub(crate) fn overrides(overrides: Option<wire::TaskOverride>) -> Result<TaskOverride, Status> {
    let overrides = overrides.unwrap_or_default();
    let size = overrides.encoded_len();
    if size > limits::OVERRIDES_LENGTH_MAX {
        return Err(invalid(format!(
            "overrides: {size} bytes exceed the limit of {}",
            limits::OVERRIDES_LENGTH_MAX
        )));
    }
    value(overrides)
}

/// Decodes a task definition, defaulting to network mode `bridge`, essential containers, protocol `tcp` and ECS's
/// health check timings.
pub(crate) fn task_definition(spec: Option<wire::TaskDefinitionSpec>) -> Result<TaskDefinitionSpec, Status> {
    let mut spec = required(spec, "spec")?;
    let size = spec.encoded_len();
    if size > limits::TASK_DEFINITION_SIZE_BYTES_MAX {
        return Err(invalid(format!(
            "spec: {size} bytes exceed the limit of {}",
            limits::TASK_DEFINITION_SIZE_BYTES_MAX
        )));
    }
    spec.network_mode_given = !spec.network_mode.is_empty();
    default_if_empty(&mut spec.network_mode, "bridge");
    for container in &mut spec.containers {
        container.essential.get_or_insert(true);
        for mapping in &mut container.port_mappings {
            default_if_empty(&mut mapping.protocol, "tcp");
        }
        if let Some(check) = &mut container.health_check {
            default_if_zero(&mut check.interval_s, 30);
            default_if_zero(&mut check.timeout_s, 5);
            default_if_zero(&mut check.retries, 3);
        }
    }
    value(spec)
}

/// Decodes the settings of a capacity provider, with ECS's defaults.
pub(crate) fn provider_settings(
    mut settings: wire::CapacityProviderSettings,
) -> Result<ProviderSettings, Status> {
    settings.managed_draining.get_or_insert(true);

    let defaults = ManagedScaling::default();
    let scaling = settings.managed_scaling.get_or_insert_default();
    default_if_zero(&mut scaling.target_capacity_percent, defaults.target_percent);
    default_if_zero(&mut scaling.step_min, defaults.step_min);
    default_if_zero(&mut scaling.step_max, defaults.step_max);
    scaling.instance_warmup_s.get_or_insert(defaults.warmup_s);
    value(settings)
}

fn default_if_empty(text: &mut String, default: &str) {
    if text.is_empty() {
        default.clone_into(text);
    }
}

fn default_if_zero(number: &mut u32, default: u32) {
    if *number == 0 {
        *number = default;
    }
}
