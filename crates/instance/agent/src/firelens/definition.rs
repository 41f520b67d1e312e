//! Adds the dependencies, environment and secrets that a log router implies to a task definition.

use barque_model::container_definition::{ContainerDependency, DependencyCondition, Secret};
use barque_model::task_definition::{NetworkMode, TaskDefinitionSpec};

/// The variable in which a router finds a secret option of the `nth` container's log: the names of two containers' options do not
/// meet, and no program trips over its letters.
pub(super) fn variable(option: &str, nth: usize) -> String {
    let plain = |letter: char| if letter.is_ascii_alphanumeric() { letter } else { '_' };
    format!("{}_{nth}", option.chars().map(plain).collect::<String>())
}

/// Behind the name of a container in the tags of its records; the task's id follows.
pub(super) const TAG: &str = "-firelens";

/// Where a router listens, on its container's network.
pub(super) const PORT: u16 = 24224;

/// Adds to a definition what follows from its log router: who writes to it starts after it and ends before it, and is told where it
/// listens; it gets the secrets of their logs. Done twice, it changes nothing.
pub(crate) fn connect(spec: &mut TaskDefinitionSpec) {
    let Some(router) = spec.log_router().map(|router| router.name.clone()) else { return };
    let network_mode = spec.network_mode;
    let mut secrets = Vec::new();
    for (nth, container) in spec.containers.iter_mut().enumerate().filter(|(_, it)| it.logs_to_router()) {
        if container.depends_on.iter().all(|dependency| dependency.container_name != router) {
            let condition = DependencyCondition::Start;
            container.depends_on.push(ContainerDependency { container_name: router.clone(), condition });
        }
        let has_network = container.disable_networking != Some(true);
        let host = match network_mode {
            // Its name stays when its address changes.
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
        let of_log = container.log_configuration.iter().flat_map(|log| &log.secret_options);
        secrets.extend(of_log.map(|secret| Secret {
            name: variable(&secret.name, nth),
            value_from: secret.value_from.clone(),
        }));
    }
    if let Some(router) = spec.containers.iter_mut().find(|container| container.name == router) {
        secrets.retain(|secret| !router.secrets.contains(secret));
        router.secrets.extend(secrets);
    }
}
