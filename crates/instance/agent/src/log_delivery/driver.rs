//! Which logs the agent delivers, with which options, and who signs for them.

use crate::checkpoint::TaskMemory;
use crate::config::AgentConfig;
use crate::engine::Shared;
use crate::log_delivery::{LOGGING_DRIVER, carried_by, is_ours};
use crate::naming::docker_name;
use crate::role::of_role;
use barque_log_driver::{CloudWatch, Container, DRIVERS, Delivery, LogDriverError, is_blocking};
use barque_model::container_definition::{LogConfiguration, LogDriver};
use barque_runtime::{LogSettings, Runtime, RuntimeError, RuntimeErrorKind};
use std::collections::BTreeMap;

/// What may wait for a driver of the runtime where nobody says it, as with ECS.
const BUFFER_DEFAULT: &str = "10m";

/// Attributes for the drivers that the agent has where the runtime has none.
pub(crate) fn abilities(config: &AgentConfig, runtime: &dyn Runtime) -> Vec<String> {
    let capabilities = runtime.capabilities();
    let can_sign = config.aws_logs.credentials.is_some() || !config.roles.is_empty();
    let ours = DRIVERS.into_iter().filter(|driver| is_ours(driver, &capabilities));
    let mut abilities: Vec<String> = ours
        .filter(|driver| *driver != LogDriver::Awslogs.as_str() || can_sign)
        .map(|driver| format!("{LOGGING_DRIVER}{driver}"))
        .collect();
    if can_sign {
        abilities.push("ecs.capability.execution-role-awslogs".to_owned());
    }
    abilities
}

/// What the runtime is told of the log of a container. Looks whether the agent can deliver it, if that is the agent's to do; a
/// container that waits for its driver is not made unless the driver is ready.
pub(crate) async fn settings(
    shared: &Shared,
    memory: &TaskMemory,
    container: &str,
) -> Result<LogSettings, RuntimeError> {
    let Some(log) = configuration(memory, container) else { return Ok(LogSettings::default()) };
    let driver = carried_by(log.driver);
    let options = options(shared, memory, container)?;
    if !shared.delivers(driver) {
        return Ok(of_runtime(driver, options));
    }
    let failed = |error: LogDriverError| {
        let message = format!("failed to initialize logging driver: {error}");
        RuntimeError::new(RuntimeErrorKind::CannotStartContainer, message)
    };
    let waits_for_delivery = is_blocking(&options);
    let mut delivery = delivery(shared, memory, container, "").map_err(failed)?;
    if waits_for_delivery {
        delivery.prepare().await.map_err(failed)?;
    }
    Ok(LogSettings { waits_for_delivery, ..LogSettings::default() })
}

/// Drivers of a runtime do as those of ECS where nobody says otherwise: no container waits for them.
fn of_runtime(driver: &str, mut options: BTreeMap<String, String>) -> LogSettings {
    if driver != LogDriver::JsonFile.as_str() && !options.contains_key("mode") {
        options.insert("mode".to_owned(), "non-blocking".to_owned());
        options.entry("max-buffer-size".to_owned()).or_insert_with(|| BUFFER_DEFAULT.to_owned());
    }
    LogSettings { driver: driver.to_owned(), options, ..LogSettings::default() }
}

/// The delivery of a container's log.
pub(super) fn delivery(
    shared: &Shared,
    memory: &TaskMemory,
    container: &str,
    runtime_id: &str,
) -> Result<Delivery, LogDriverError> {
    let missing = || LogDriverError::Options(format!("the container {container} has no log configuration"));
    let log = configuration(memory, container).ok_or_else(missing)?;
    let options =
        options(shared, memory, container).map_err(|error| LogDriverError::Options(error.message))?;
    let definition = memory.definition.spec.container(container).ok_or_else(missing)?;
    let whose = Container {
        id: runtime_id.to_owned(),
        machine_name: docker_name(memory.task.id, &memory.definition.id, container),
        name: container.to_owned(),
        task: memory.task.id.to_string(),
        image: definition.image.clone(),
        image_id: shared.views.image_digest(memory.task.id, container).unwrap_or_default(),
        labels: definition.docker_labels.clone(),
        environment: definition.environment.clone(),
    };
    Delivery::new(carried_by(log.driver), options, &whose, cloud_watch(shared, memory).as_ref())
}

/// The options of that driver.
fn options(
    shared: &Shared,
    memory: &TaskMemory,
    container: &str,
) -> Result<BTreeMap<String, String>, RuntimeError> {
    let Some(definition) = memory.definition.spec.container(container) else { return Ok(BTreeMap::new()) };
    let Some(log) = &definition.log_configuration else { return Ok(BTreeMap::new()) };
    if log.driver != LogDriver::Awsfirelens {
        return shared.secrets.log_options(log);
    }
    let routers = shared.log_routers.as_ref().ok_or_else(|| {
        let message = "this machine has no log routers";
        RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
    })?;
    Ok(routers.log_options(memory.task.id, definition))
}

fn configuration<'a>(memory: &'a TaskMemory, container: &str) -> Option<&'a LogConfiguration> {
    memory.definition.spec.container(container)?.log_configuration.as_ref()
}

/// The task's execution role signs, else the machine.
fn cloud_watch(shared: &Shared, memory: &TaskMemory) -> Option<CloudWatch> {
    let signer = of_role(&shared.roles, memory.execution_role()).or(shared.aws_logs.credentials.as_ref())?;
    Some(CloudWatch {
        endpoint: shared.aws_logs.endpoint.clone(),
        access_key_id: signer.access_key_id.clone(),
        secret_access_key: signer.secret_access_key.clone(),
        session_token: signer.session_token.clone(),
    })
}
