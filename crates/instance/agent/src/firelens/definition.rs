//! Adds the dependencies, environment and secrets that a log router implies to a task definition.

use barque_model::container_definition::{ContainerDependency, DependencyCondition, Secret};
use barque_model::task_definition::{NetworkMode, TaskDefinitionSpec};

/// Returns the environment variable that passes a secret log option of the `index` container to the router.
/// The name is unique per container and contains only safe characters.
pub(super) fn variable(option: &str, index: usize) -> String {
    let sanitize = |character: char| if character.is_ascii_alphanumeric() { character } else { '_' };
    format!("{}_{index}", option.chars().map(sanitize).collect::<String>())
}

/// The part of a record's tag between the container name and the task ID.
pub(super) const TAG_INFIX: &str = "-firelens";

/// The port on which a router listens in its container's network.
pub(super) const PORT: u16 = 24224;

/// Adds the settings that a log router implies to a task definition. Containers that log to the router start
/// after it, stop before it and receive its address, and the router receives their secret log options. This
/// is idempotent.
pub(crate) fn apply_router_settings(spec: &mut TaskDefinitionSpec) {
    let Some(router) = spec.log_router().map(|router| router.name.clone()) else { return };
    let network_mode = spec.network_mode;
    let mut secrets = Vec::new();
    for (index, container) in
        spec.containers.iter_mut().enumerate().filter(|(_, candidate)| candidate.logs_to_router())
    {
        if container.depends_on.iter().all(|dependency| dependency.container_name != router) {
            let condition = DependencyCondition::Start;
            container.depends_on.push(ContainerDependency { container_name: router.clone(), condition });
        }
        let has_network = container.disable_networking != Some(true);
        let host = match network_mode {
            // Use the router's name, which is stable when its address changes.
            NetworkMode::Bridge if has_network => {
                if !container.links.contains(&router) {
                    container.links.push(router.clone());
                }
                Some(router.as_str())
            }
            NetworkMode::Awsvpc if has_network => Some("127.0.0.1"),
            NetworkMode::Bridge | NetworkMode::Awsvpc | NetworkMode::Host | NetworkMode::None => None,
        };
        if let Some(host) = host {
            container.environment.insert("FLUENT_HOST".to_owned(), host.to_owned());
            container.environment.insert("FLUENT_PORT".to_owned(), PORT.to_string());
        }
        let log_secrets = container.log_configuration.iter().flat_map(|log| &log.secret_options);
        secrets.extend(log_secrets.map(|secret| Secret {
            name: variable(&secret.name, index),
            value_from: secret.value_from.clone(),
        }));
    }
    if let Some(router) = spec.containers.iter_mut().find(|container| container.name == router) {
        secrets.retain(|secret| !router.secrets.contains(secret));
        router.secrets.extend(secrets);
    }
}
