//! Every dependency names another container, its condition can come true, and there is no circle: none of links and borrowed volumes
//! either, for who has them starts after the other one as well.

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
        let ends =
            matches!(dependency.condition, DependencyCondition::Complete | DependencyCondition::Success);
        if ends && other.essential {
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
    no_circle(spec)
}

/// Takes away containers whose dependencies are all taken away; what remains goes in a circle.
fn no_circle(spec: &TaskDefinitionSpec) -> Result<(), Invalid> {
    let mut settled: BTreeSet<&str> = BTreeSet::new();
    loop {
        let before = settled.len();
        for container in &spec.containers {
            if before_it(spec, container).all(|name| settled.contains(name)) {
                settled.insert(&container.name);
            }
        }
        if settled.len() == spec.containers.len() {
            return Ok(());
        }
        if settled.len() == before {
            return Err(Invalid::client("Container dependencies must not form a cycle."));
        }
    }
}

/// The containers that must be there before one can start. Whoever writes to a log router starts after it.
fn before_it<'a>(
    spec: &'a TaskDefinitionSpec,
    container: &'a ContainerDefinition,
) -> impl Iterator<Item = &'a str> {
    let depends_on = container.depends_on.iter().map(|dependency| dependency.container_name.as_str());
    let links = container.links.iter().filter_map(|link| link.split(':').next());
    let volumes = container.volumes_from.iter().map(|from| from.source_container.as_str());
    let router = spec.log_router().filter(|_| container.logs_to_router());
    depends_on.chain(links).chain(volumes).chain(router.map(|router| router.name.as_str()))
}
