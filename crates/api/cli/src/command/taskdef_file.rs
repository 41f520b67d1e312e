//! Parses task definition files in the JSON format of the AWS API.

mod container;
mod volume;

use crate::error::Error;
use barque_proto::types::v1 as types;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::Path;

/// A task definition file is invalid.
#[derive(Debug, thiserror::Error)]
enum ParseError {
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("{name} must be a whole number in quotes, not \"{text}\"")]
    Amount { name: &'static str, text: String },
}

/// Reads a task definition from a file, or from standard input for `-`.
pub(super) fn read(file: &Path) -> Result<types::TaskDefinitionSpec, Error> {
    let text = crate::file::text(file)?;
    parse(&text).map_err(|cause| Error::Input(format!("{}: {cause}", file.display())))
}

fn parse(text: &str) -> Result<types::TaskDefinitionSpec, ParseError> {
    let definition: Definition = serde_json::from_str(text)?;
    definition.spec()
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Definition {
    family: String,
    container_definitions: Vec<container::Container>,
    network_mode: Option<String>,
    cpu: Option<String>,
    memory: Option<String>,
    #[serde(default)]
    task_role_arn: String,
    #[serde(default)]
    execution_role_arn: String,
    #[serde(default)]
    placement_constraints: Vec<Constraint>,
    #[serde(default)]
    requires_compatibilities: Vec<String>,
    #[serde(default)]
    volumes: Vec<volume::Volume>,
    #[serde(default)]
    pid_mode: String,
    #[serde(default)]
    ipc_mode: String,
    proxy_configuration: Option<Proxy>,
    ephemeral_storage: Option<Storage>,
    runtime_platform: Option<Platform>,
    enable_fault_injection: Option<bool>,
    #[serde(default)]
    tags: Vec<Tag>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Tag {
    key: String,
    #[serde(default)]
    value: String,
}

/// A `name` and `value` pair, which is how AWS encodes maps.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Pair {
    name: String,
    #[serde(default)]
    value: String,
}

fn to_map(pairs: Vec<Pair>) -> BTreeMap<String, String> {
    pairs.into_iter().map(|pair| (pair.name, pair.value)).collect()
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Constraint {
    r#type: String,
    #[serde(default)]
    expression: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Proxy {
    #[serde(rename = "type")]
    _kind: Option<String>,
    container_name: String,
    #[serde(default)]
    properties: Vec<Pair>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Storage {
    #[serde(rename = "sizeInGiB")]
    size_gib: u32,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
struct Platform {
    cpu_architecture: String,
    operating_system_family: String,
}

impl Definition {
    fn spec(self) -> Result<types::TaskDefinitionSpec, ParseError> {
        let containers = self.container_definitions.into_iter().map(container::Container::definition);
        let constraint = |constraint_input: Constraint| types::PlacementConstraint {
            r#type: constraint_input.r#type,
            expression: constraint_input.expression,
        };
        Ok(types::TaskDefinitionSpec {
            family: self.family,
            network_mode_given: self.network_mode.is_some(),
            network_mode: self.network_mode.unwrap_or_else(|| "bridge".into()),
            cpu_units: parse_size("cpu", self.cpu, "vcpu")?,
            memory_mib: parse_size("memory", self.memory, "gb")?,
            task_role_arn: self.task_role_arn,
            execution_role_arn: self.execution_role_arn,
            placement_constraints: self.placement_constraints.into_iter().map(constraint).collect(),
            requires_compatibilities: self.requires_compatibilities,
            tags: self.tags.into_iter().map(|tag| types::Tag { key: tag.key, value: tag.value }).collect(),
            containers: containers.collect(),
            volumes: self.volumes.into_iter().map(volume::Volume::proto).collect(),
            pid_mode: self.pid_mode,
            ipc_mode: self.ipc_mode,
            proxy_configuration: self.proxy_configuration.map(|proxy| types::ProxyConfiguration {
                container_name: proxy.container_name,
                properties: to_map(proxy.properties),
            }),
            ephemeral_storage_gib: self.ephemeral_storage.map(|storage| storage.size_gib),
            runtime_platform: self.runtime_platform.map(|platform| types::RuntimePlatform {
                cpu_architecture: platform.cpu_architecture,
                operating_system_family: platform.operating_system_family,
            }),
            trusted_execution: None,
            enable_fault_injection: self.enable_fault_injection,
        })
    }
}

/// Parses a CPU or memory size: a plain number such as `256`, or one with a unit worth 1024, such as `1 vCPU`
/// or `2GB`.
fn parse_size(name: &'static str, text: Option<String>, unit: &str) -> Result<Option<u32>, ParseError> {
    let Some(text) = text else { return Ok(None) };
    let lower = text.trim().to_ascii_lowercase();
    let (number, scale) = lower.strip_suffix(unit).map_or((lower.as_str(), 1), |rest| (rest.trim(), 1024));
    let whole = number.parse::<u32>().ok().and_then(|number| number.checked_mul(scale));
    whole.map(Some).ok_or(ParseError::Amount { name, text })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn applies_aws_defaults() {
        let text = r#"{"family": "web", "containerDefinitions": [
            {"name": "a", "image": "i", "memory": 64, "portMappings": [{"containerPort": 80}]}]}"#;
        let spec = parse(text).unwrap();
        assert_eq!(spec.network_mode, "bridge");
        assert!(spec.containers[0].essential);
        assert_eq!(spec.containers[0].port_mappings[0].protocol, "tcp");
    }

    #[test]
    fn reports_unknown_key_with_line() {
        let text = "{\"family\": \"web\",\n \"containerDefinitons\": []}";
        let cause = parse(text).unwrap_err().to_string();
        assert!(cause.contains("unknown field `containerDefinitons`") && cause.contains("line 2"), "{cause}");
    }
}
