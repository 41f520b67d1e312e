//! Order among the containers of a task: `dependsOn` forwards when they start, backwards when they stop. Who takes volumes of
//! another one is created after it, who is linked to another one also starts after it, and both stop before it.

use crate::run::{ContainerProgress, Phase, TaskRun};
use alloc::format;
use alloc::string::String;
use barque_model::container_definition::{ContainerDependency, DependencyCondition};
use barque_model::{ContainerDefinition, HealthStatus, Timestamp};

/// Whether a container may start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Readiness {
    /// All it waits for has come so far.
    Ready,
    /// It waits; at the given time, if any, it gives up.
    Waits(Option<Timestamp>),
    /// It waits in vain; why.
    Never(String),
}

impl TaskRun {
    /// Whether the containers are there whose volumes and addresses `container` has from its creation on.
    pub(crate) fn may_create(&self, container: &str) -> Readiness {
        let Some((definition, _)) = self.container(container) else { return Readiness::Ready };
        let mut readiness = Readiness::Ready;
        for name in sources(definition).chain(linked(definition)) {
            let Some((_, other)) = self.container(name) else { continue };
            if other.phase == Phase::Ended && !other.was_started() {
                return Readiness::Never(format!("container {name}, which it needs, was not created"));
            }
            if other.phase < Phase::Created {
                readiness = Readiness::Waits(None);
            }
        }
        readiness
    }

    /// Whether everything that `container` depends on has come far enough.
    pub(crate) fn readiness(&self, container: &str, now: Timestamp) -> Readiness {
        let Some((definition, _)) = self.container(container) else { return Readiness::Ready };
        let mut gives_up_at: Option<Timestamp> = None;
        let mut is_ready = true;
        for name in linked(definition) {
            let Some((_, other)) = self.container(name) else { continue };
            match (other.was_started(), other.phase) {
                (true, _) => {}
                (false, Phase::Ended) => {
                    return Readiness::Never(format!("linked container {name} did not start"));
                }
                (false, _) => is_ready = false,
            }
        }
        for dependency in &definition.depends_on {
            // A name that is not there was refused when the definition was registered.
            let Some((other, progress)) = self.container(&dependency.container_name) else { continue };
            match come_so_far(dependency, progress) {
                Come::Yes => continue,
                Come::Never(why) => return Readiness::Never(why),
                Come::NotYet => is_ready = false,
            }
            let limit = other.start_timeout_s.zip(progress.started_at);
            let Some((seconds, since)) = limit else { continue };
            let until = since.plus_ms(u64::from(seconds) * 1000);
            if until <= now {
                return Readiness::Never(format!(
                    "dependency {} was not {} within {seconds} s",
                    dependency.container_name,
                    dependency.condition.as_str()
                ));
            }
            gives_up_at = Some(gives_up_at.map_or(until, |earlier| earlier.min(until)));
        }
        if is_ready { Readiness::Ready } else { Readiness::Waits(gives_up_at) }
    }

    /// Whether everything that depends on `container` has ended, so that it may be stopped.
    pub(crate) fn may_stop(&self, container: &str) -> bool {
        self.containers().all(|(definition, progress)| {
            let awaited = definition.depends_on.iter().map(|dependency| dependency.container_name.as_str());
            let depends =
                awaited.chain(sources(definition)).chain(linked(definition)).any(|name| name == container);
            !depends || progress.phase == Phase::Ended
        })
    }
}

/// Names of the containers whose volumes one takes.
fn sources(definition: &ContainerDefinition) -> impl Iterator<Item = &str> {
    definition.volumes_from.iter().map(|from| from.source_container.as_str())
}

/// Names of the containers that one is linked to.
fn linked(definition: &ContainerDefinition) -> impl Iterator<Item = &str> {
    definition.links.iter().filter_map(|link| link.split(':').next())
}

enum Come {
    Yes,
    NotYet,
    Never(String),
}

fn come_so_far(dependency: &ContainerDependency, other: &ContainerProgress) -> Come {
    let name = &dependency.container_name;
    let has_ended = other.phase == Phase::Ended;
    if has_ended && !other.was_started() {
        return Come::Never(format!("dependency {name} did not start"));
    }
    match dependency.condition {
        DependencyCondition::Start if other.was_started() => Come::Yes,
        DependencyCondition::Complete | DependencyCondition::Success if !has_ended => Come::NotYet,
        DependencyCondition::Complete => Come::Yes,
        DependencyCondition::Success => match other.exit_code {
            Some(0) => Come::Yes,
            Some(code) => Come::Never(format!("dependency {name} ended with code {code}")),
            None => Come::Never(format!("dependency {name} ended without a code")),
        },
        DependencyCondition::Healthy if has_ended => {
            Come::Never(format!("dependency {name} ended before it was healthy"))
        }
        DependencyCondition::Healthy => match other.health {
            HealthStatus::Healthy => Come::Yes,
            HealthStatus::Unhealthy => Come::Never(format!("dependency {name} is unhealthy")),
            HealthStatus::Unknown => Come::NotYet,
        },
        DependencyCondition::Start => Come::NotYet,
    }
}
