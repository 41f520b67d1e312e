//! Validation of container dependencies: each names another container, has a satisfiable condition and is not
//! part of a cycle. Links and `volumesFrom` also order startup, so they count towards cycles.

use crate::container_definition::{ContainerDefinition, DependencyCondition};
use crate::error::Invalid;
use crate::task_definition::TaskDefinitionSpec;
use alloc::collections::BTreeSet;
use alloc::format;

pub(super) fn check(spec: &TaskDefinitionSpec) -> Result<(), Invalid> {
    for dependency in spec.containers.iter().flat_map(|container| &container.depends_on) {
        let Some(other) = spec.container(&dependency.container_name) else {
            return Err(Invalid::client(format!(
                "Cannot depend on container {} because it does not exist.",
                dependency.container_name
            )));
        };
        let waits_for_exit =
            matches!(dependency.condition, DependencyCondition::Complete | DependencyCondition::Success);
        if waits_for_exit && other.essential {
            return Err(Invalid::client(
                "A dependency container with SUCCESS or COMPLETE condition cannot be an essential container.",
            ));
        }
        if dependency.condition == DependencyCondition::Healthy && other.health_check.is_none() {
            return Err(Invalid::client(
                "A dependency container with HEALTHY condition must have health check configured.",
            ));
        }
    }
    check_acyclic(spec)
}

/// Repeatedly resolves containers whose prerequisites are all resolved; any that remain form a cycle.
fn check_acyclic(spec: &TaskDefinitionSpec) -> Result<(), Invalid> {
    let mut resolved: BTreeSet<&str> = BTreeSet::new();
    loop {
        let before = resolved.len();
        for container in &spec.containers {
            if prerequisites(spec, container).all(|name| resolved.contains(name)) {
                resolved.insert(&container.name);
            }
        }
        if resolved.len() == spec.containers.len() {
            return Ok(());
        }
        if resolved.len() == before {
            return Err(Invalid::client("Container dependencies must not form a cycle."));
        }
    }
}

/// Returns the containers that must start before `container`, including its log router.
fn prerequisites<'a>(
    spec: &'a TaskDefinitionSpec,
    container: &'a ContainerDefinition,
) -> impl Iterator<Item = &'a str> {
    let depends_on = container.depends_on.iter().map(|dependency| dependency.container_name.as_str());
    let links = container.links.iter().filter_map(|link| link.split(':').next());
    let volumes = container.volumes_from.iter().map(|from| from.source_container.as_str());
    let router = spec.log_router().filter(|_| container.logs_to_router());
    depends_on.chain(links).chain(volumes).chain(router.map(|router| router.name.as_str()))
}
