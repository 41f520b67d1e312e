//! Validation of log configurations: drivers have their required options, and a task has at most one FireLens
//! log router.

use crate::container_definition::{ContainerDefinition, FirelensConfiguration, LogConfiguration, LogDriver};
use crate::error::Invalid;
use crate::task_definition::TaskDefinitionSpec;
use alloc::format;

/// Exclusive upper bound on the number of lines buffered for a log router.
const BUFFER_LIMIT_EXCLUSIVE_MAX: u32 = 536_870_912;

pub(super) fn check(spec: &TaskDefinitionSpec, container: &ContainerDefinition) -> Result<(), Invalid> {
    if let Some(router) = &container.firelens_configuration {
        check_router(spec, container, router)?;
    }
    let Some(log) = &container.log_configuration else { return Ok(()) };
    if log.driver == LogDriver::Awslogs {
        let missing = ["awslogs-group", "awslogs-region"].iter().find(|key| !log.options.contains_key(**key));
        if let Some(key) = missing {
            return Err(Invalid::client(format!("Log driver awslogs requires options: {key}")));
        }
    }
    if log.driver == LogDriver::Awsfirelens { check_routed(spec, log) } else { Ok(()) }
}

fn check_routed(spec: &TaskDefinitionSpec, log: &LogConfiguration) -> Result<(), Invalid> {
    if spec.log_router().is_none() {
        return Err(Invalid::client(
            "When awsfirelens log driver is specified in log configuration, a firelens configuration object must be specified.",
        ));
    }
    let limit = log.options.get("log-driver-buffer-limit");
    let is_number = |limit: &str| limit.parse::<u32>().is_ok_and(|lines| lines < BUFFER_LIMIT_EXCLUSIVE_MAX);
    if limit.is_some_and(|limit| !is_number(limit)) {
        return Err(Invalid::client(format!(
            "The log option log-driver-buffer-limit must be a number of lines from 0 to {}.",
            BUFFER_LIMIT_EXCLUSIVE_MAX - 1
        )));
    }
    Ok(())
}

fn check_router(
    spec: &TaskDefinitionSpec,
    container: &ContainerDefinition,
    router: &FirelensConfiguration,
) -> Result<(), Invalid> {
    if spec.containers.iter().filter(|other| other.firelens_configuration.is_some()).count() > 1 {
        return Err(Invalid::client(
            "Only one container of a task definition can have a firelens configuration.",
        ));
    }
    if container.logs_to_router() {
        return Err(Invalid::client(
            "The container with the firelens configuration cannot have the log driver awsfirelens itself.",
        ));
    }
    for (name, value) in &router.options {
        let is_known = match name.as_str() {
            "enable-ecs-log-metadata" => matches!(value.as_str(), "true" | "false"),
            "config-file-type" if value == "s3" => {
                return Err(Invalid::client(
                    "A firelens configuration cannot be read from S3 here: put the file into the log router's image and set config-file-type to file.",
                ));
            }
            "config-file-type" => value == "file",
            "config-file-value" => !value.is_empty(),
            _ => false,
        };
        if !is_known {
            return Err(Invalid::client(format!("Invalid firelens option: {name}={value}")));
        }
    }
    if router.options.contains_key("config-file-type") != router.options.contains_key("config-file-value") {
        return Err(Invalid::client(
            "The firelens options config-file-type and config-file-value must be specified together.",
        ));
    }
    Ok(())
}
