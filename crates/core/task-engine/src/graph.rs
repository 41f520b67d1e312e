//! Container ordering within a task: `dependsOn` order at startup and the reverse at shutdown. A container is
//! created after those whose volumes it mounts, also starts after those it links to, and stops before both.

use crate::run::{ContainerProgress, Phase, TaskRun};
use alloc::format;
use alloc::string::String;
use barque_model::container_definition::{ContainerDependency, DependencyCondition};
use barque_model::{ContainerDefinition, HealthStatus, Timestamp};

/// Whether a container may start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Readiness {
    /// All dependencies are satisfied.
    Ready,
    /// Dependencies are pending, until the given deadline if there is one.
    Waiting(Option<Timestamp>),
    /// A dependency can never be satisfied, for the given reason.
    Unsatisfiable(String),
}

impl TaskRun {
    /// Returns whether the containers whose volumes and addresses `container` needs at creation exist.
    pub(crate) fn may_create(&self, container: &str) -> Readiness {
        let Some((definition, _)) = self.container(container) else { return Readiness::Ready };
        let mut readiness = Readiness::Ready;
        for name in volume_sources(definition).chain(linked(definition)) {
            let Some((_, other)) = self.container(name) else { continue };
            if other.phase == Phase::Ended && !other.was_started() {
                return Readiness::Unsatisfiable(format!(
                    "container {name}, which it depends on, was not created"
                ));
            }
            if other.phase < Phase::Created {
                readiness = Readiness::Waiting(None);
            }
        }
        readiness
    }

    /// Returns whether all startup dependencies of `container` are satisfied.
    pub(crate) fn readiness(&self, container: &str, now: Timestamp) -> Readiness {
        let Some((definition, _)) = self.container(container) else { return Readiness::Ready };
        let mut deadline: Option<Timestamp> = None;
        let mut is_ready = true;
        for name in linked(definition) {
            let Some((_, other)) = self.container(name) else { continue };
            match (other.was_started(), other.phase) {
                (true, _) => {}
                (false, Phase::Ended) => {
                    return Readiness::Unsatisfiable(format!("linked container {name} did not start"));
                }
                (false, _) => is_ready = false,
            }
        }
        for dependency in &definition.depends_on {
            // Unknown names are rejected when the definition is registered.
            let Some((other, progress)) = self.container(&dependency.container_name) else { continue };
            match evaluate_dependency(dependency, progress) {
                DependencyState::Satisfied => continue,
                DependencyState::Unsatisfiable(reason) => return Readiness::Unsatisfiable(reason),
                DependencyState::Pending => is_ready = false,
            }
            let limit = other.start_timeout_s.zip(progress.started_at);
            let Some((seconds, since)) = limit else { continue };
            let until = since.plus_ms(u64::from(seconds) * 1000);
            if until <= now {
                return Readiness::Unsatisfiable(format!(
                    "dependency {} was not {} within {seconds} s",
                    dependency.container_name,
                    dependency.condition.as_str()
                ));
            }
            deadline = Some(deadline.map_or(until, |earlier| earlier.min(until)));
        }
        if is_ready { Readiness::Ready } else { Readiness::Waiting(deadline) }
    }

    /// Returns whether all dependents of `container` have exited, so that it may be stopped.
    pub(crate) fn may_stop(&self, container: &str) -> bool {
        self.containers().all(|(definition, progress)| {
            let awaited = definition.depends_on.iter().map(|dependency| dependency.container_name.as_str());
            let depends = awaited
                .chain(volume_sources(definition))
                .chain(linked(definition))
                .any(|name| name == container);
            !depends || progress.phase == Phase::Ended
        })
    }
}

/// Returns the names of the containers whose volumes this one mounts.
fn volume_sources(definition: &ContainerDefinition) -> impl Iterator<Item = &str> {
    definition.volumes_from.iter().map(|from| from.source_container.as_str())
}

/// Returns the names of the containers that this one links to.
fn linked(definition: &ContainerDefinition) -> impl Iterator<Item = &str> {
    definition.links.iter().filter_map(|link| link.split(':').next())
}

enum DependencyState {
    Satisfied,
    Pending,
    Unsatisfiable(String),
}

fn evaluate_dependency(dependency: &ContainerDependency, other: &ContainerProgress) -> DependencyState {
    let name = &dependency.container_name;
    let has_ended = other.phase == Phase::Ended;
    if has_ended && !other.was_started() {
        return DependencyState::Unsatisfiable(format!("dependency {name} did not start"));
    }
    match dependency.condition {
        DependencyCondition::Start if other.was_started() => DependencyState::Satisfied,
        DependencyCondition::Complete | DependencyCondition::Success if !has_ended => {
            DependencyState::Pending
        }
        DependencyCondition::Complete => DependencyState::Satisfied,
        DependencyCondition::Success => match other.exit_code {
            Some(0) => DependencyState::Satisfied,
            Some(code) => {
                DependencyState::Unsatisfiable(format!("dependency {name} exited with code {code}"))
            }
            None => DependencyState::Unsatisfiable(format!("dependency {name} exited without an exit code")),
        },
        DependencyCondition::Healthy if has_ended => {
            DependencyState::Unsatisfiable(format!("dependency {name} exited before it became healthy"))
        }
        DependencyCondition::Healthy => match other.health {
            HealthStatus::Healthy => DependencyState::Satisfied,
            HealthStatus::Unhealthy => {
                DependencyState::Unsatisfiable(format!("dependency {name} is unhealthy"))
            }
            HealthStatus::Unknown => DependencyState::Pending,
        },
        DependencyCondition::Start => DependencyState::Pending,
    }
}
