//! Determines which logs the agent delivers, and with which options and credentials.

use crate::checkpoint::TaskState;
use crate::engine::Shared;
use crate::log_delivery::{LOGGING_DRIVER_PREFIX, is_agent_driver, transport_driver};
use crate::naming::docker_name;
use crate::role::static_credentials;
use barque_log_driver::{
    Access, CloudWatch, Container, DRIVERS, Delivery, LogDriverError, is_blocking, redact,
};
use barque_model::container_definition::{LogConfiguration, LogDriver};
use barque_runtime::{LogSettings, Runtime, RuntimeError, RuntimeErrorKind};
use std::collections::BTreeMap;

/// The default buffer size for a runtime's log driver, as in ECS.
const BUFFER_DEFAULT: &str = "10m";

const ENDPOINT_OPTION: &str = "awslogs-endpoint";

/// Returns capability attributes for the log drivers that the agent provides in place of the runtime.
pub(crate) fn capabilities(runtime: &dyn Runtime) -> Vec<String> {
    let runtime_capabilities = runtime.capabilities();
    let agent_drivers = DRIVERS.into_iter().filter(|driver| is_agent_driver(driver, &runtime_capabilities));
    let drivers = agent_drivers.map(|driver| format!("{LOGGING_DRIVER_PREFIX}{driver}"));
    drivers.chain(["ecs.capability.execution-role-awslogs".to_owned()]).collect()
}

/// Returns whether a container's log goes to the masters. It does if its driver is `awslogs`, unless the container
/// or the host is configured for another server.
pub(crate) fn goes_to_masters(shared: &Shared, state: &TaskState, container: &str) -> bool {
    let Some(log) = configuration(state, container).filter(|log| log.driver == LogDriver::Awslogs) else {
        return false;
    };
    let has_endpoint = log.options.get(ENDPOINT_OPTION).is_some_and(|endpoint| !endpoint.is_empty())
        || log.secret_options.iter().any(|secret| secret.name == ENDPOINT_OPTION);
    let is_host_configured = shared.aws_logs.endpoint.is_some() || cloud_watch(shared, state).is_some();
    !has_endpoint && (shared.aws_logs.to_masters || !is_host_configured)
}

/// Checks a container's log destination, and returns its settings for the runtime. If the agent handles the driver,
/// this validates the options, and in blocking mode it fails unless the driver is ready.
pub(crate) async fn settings(
    shared: &Shared,
    state: &TaskState,
    container: &str,
    secret_options: &BTreeMap<String, String>,
) -> Result<LogSettings, RuntimeError> {
    let Some(log) = configuration(state, container) else { return Ok(LogSettings::default()) };
    let driver = transport_driver(log.driver);
    let options = options(shared, state, container, secret_options)?;
    let failed = |error: LogDriverError| {
        let message = format!("failed to initialize logging driver: {error}");
        RuntimeError::new(RuntimeErrorKind::CannotStartContainer, message)
    };

    access(shared, state, log).check(driver, &options).await.map_err(failed)?;
    if !shared.handles_log_driver(driver) {
        return Ok(runtime_settings(driver, options));
    }

    let waits_for_delivery = is_blocking(&options);
    let mut delivery = delivery(shared, state, container, "", secret_options).map_err(failed)?;
    if waits_for_delivery {
        delivery.prepare().await.map_err(failed)?;
    }
    Ok(LogSettings { waits_for_delivery, ..LogSettings::default() })
}

/// Builds settings for a runtime's log driver, defaulting to non-blocking mode as ECS does.
fn runtime_settings(driver: &str, mut options: BTreeMap<String, String>) -> LogSettings {
    if driver != LogDriver::JsonFile.as_str() && !options.contains_key("mode") {
        options.insert("mode".to_owned(), "non-blocking".to_owned());
        options.entry("max-buffer-size".to_owned()).or_insert_with(|| BUFFER_DEFAULT.to_owned());
    }
    LogSettings { driver: driver.to_owned(), options, ..LogSettings::default() }
}

/// Creates the delivery for a container's log.
pub(super) fn delivery(
    shared: &Shared,
    state: &TaskState,
    container: &str,
    runtime_id: &str,
    secret_options: &BTreeMap<String, String>,
) -> Result<Delivery, LogDriverError> {
    let missing = || LogDriverError::Options(format!("the container {container} has no log configuration"));
    let log = configuration(state, container).ok_or_else(missing)?;
    let options = options(shared, state, container, secret_options)
        .map_err(|error| LogDriverError::Options(error.message))?;
    let definition = state.definition.spec.container(container).ok_or_else(missing)?;
    let source = Container {
        id: runtime_id.to_owned(),
        docker_name: docker_name(state.task.id, &state.definition.id, container),
        name: container.to_owned(),
        task: state.task.id.to_string(),
        image: definition.image.clone(),
        image_id: shared.views.image_digest(state.task.id, container).unwrap_or_default(),
        labels: definition.docker_labels.clone(),
        environment: definition.environment.clone(),
    };
    let secrets: Vec<String> = secret_options.values().cloned().collect();
    let delivery = if goes_to_masters(shared, state, container) {
        Delivery::to_store(options, &source, shared.log_client.store(Some((state.task.id, container))))
    } else {
        let access = access(shared, state, log);
        Delivery::new(
            transport_driver(log.driver),
            options,
            &source,
            cloud_watch(shared, state).as_ref(),
            &access,
        )
    };
    match delivery {
        Ok(delivery) => Ok(delivery.with_secrets(secrets)),
        Err(error) => Err(LogDriverError::Options(redact(error.to_string(), &secrets))),
    }
}

/// Returns the destinations that a container's driver may use. The agent chooses the socket of a log router.
fn access(shared: &Shared, state: &TaskState, log: &LogConfiguration) -> Access {
    let routers = shared.log_routers.as_ref().filter(|_| log.driver == LogDriver::Awsfirelens);
    let mut access = shared.log_access.clone();
    access.sockets.extend(routers.map(|routers| routers.socket(state.task.id)));
    access
}

/// Returns the options for the transport driver.
fn options(
    shared: &Shared,
    state: &TaskState,
    container: &str,
    secret_options: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, RuntimeError> {
    let Some(definition) = state.definition.spec.container(container) else { return Ok(BTreeMap::new()) };
    let Some(log) = &definition.log_configuration else { return Ok(BTreeMap::new()) };
    if log.driver != LogDriver::Awsfirelens {
        return Ok(log.options.clone().into_iter().chain(secret_options.clone()).collect());
    }
    let routers = shared.log_routers.as_ref().ok_or_else(|| {
        let message = "this host does not support log routers";
        RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
    })?;
    Ok(routers.log_options(state.task.id, definition))
}

fn configuration<'a>(state: &'a TaskState, container: &str) -> Option<&'a LogConfiguration> {
    state.definition.spec.container(container)?.log_configuration.as_ref()
}

/// Returns CloudWatch settings with the execution role's credentials, falling back to the host's.
fn cloud_watch(shared: &Shared, state: &TaskState) -> Option<CloudWatch> {
    let is_pool_task = shared.pool.includes(&state.task);
    let of_host = shared.aws_logs.credentials.as_ref().filter(|_| !is_pool_task);
    let credentials = static_credentials(&shared.roles, state.execution_role(), is_pool_task).or(of_host)?;
    Some(CloudWatch {
        endpoint: shared.aws_logs.endpoint.clone(),
        access_key_id: credentials.access_key_id.clone(),
        secret_access_key: credentials.secret_access_key.clone(),
        session_token: credentials.session_token.clone(),
    })
}
