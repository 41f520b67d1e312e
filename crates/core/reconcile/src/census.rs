//! How the tasks of a service stand.

use crate::drain::should_leave;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::{DeploymentId, TaskDefinitionId};
use barque_model::{ContainerInstance, DesiredStatus, Service, Task, TaskDefinition, TaskStatus, Timestamp};
use barque_state::State;
use barque_state::health::{Health, counts, judge};

/// How far a task is that should run and whose agent we hear.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Standing {
    /// Not RUNNING yet.
    Starting,
    /// RUNNING, but it failed its health check.
    Unhealthy,
    /// RUNNING, and neither healthy nor unhealthy yet. It counts for the lower bound like a healthy task.
    Unproven,
    /// RUNNING and well.
    Healthy,
}

/// A task that should run and whose agent we hear, or need not hear.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Member<'a> {
    pub(crate) task: &'a Task,
    /// Where it is; `None` while it waits for capacity.
    pub(crate) instance: Option<&'a ContainerInstance>,
    pub(crate) standing: Standing,
    /// It is one of those the service should have: of the primary deployment, on an ACTIVE instance and not UNHEALTHY.
    /// The others are to be replaced.
    pub(crate) keeper: bool,
    /// It may not be stopped now, whatever there is too much of.
    pub(crate) protected: bool,
    /// It belongs to a former deployment and holds a place until a task of the primary one is healthy: see
    /// [`fallback`](crate::deployment::fallback).
    pub(crate) stand_in: bool,
}

impl Member<'_> {
    /// Whether the service should have it, and it is healthy.
    pub(crate) fn is_well(&self) -> bool {
        self.keeper && self.standing == Standing::Healthy
    }

    /// Whether it is RUNNING and has not failed a health check.
    pub(crate) fn is_up(&self) -> bool {
        self.standing >= Standing::Unproven
    }

    /// Whether it counts for the lower bound when a task of another revision is stopped. An unproven task of the primary
    /// deployment does not: it may be about to crash.
    pub(crate) fn serves(&self) -> bool {
        self.is_well() || self.is_up() && !self.keeper
    }

    /// Whether its instance is being drained.
    pub(crate) fn is_draining(&self) -> bool {
        self.instance.is_some_and(should_leave)
    }
}

/// All tasks of a service that are not STOPPED.
#[derive(Debug, Default)]
pub(crate) struct Census<'a> {
    /// Those that should run and whose agents we hear.
    pub(crate) members: Vec<Member<'a>>,
    /// Those on their way out, as far as we hear their agents.
    pub(crate) going: Vec<&'a Task>,
    /// Those that should run but whose instance is silent or gone, unless the service keeps such tasks.
    pub(crate) lost: Vec<&'a Task>,
    /// The deployment that the service should have tasks of.
    pub(crate) primary: Option<DeploymentId>,
    /// The former deployment whose tasks are replaced until the primary one has taken over.
    pub(crate) fallback: Option<DeploymentId>,
    /// When a member becomes healthy, or may be stopped, by the mere passing of time.
    pub(crate) ripens_at: Option<Timestamp>,
}

impl<'a> Census<'a> {
    /// Of all tasks.
    pub(crate) fn take(state: &'a State, service: &Service, now: Timestamp) -> Self {
        Self::of(state, service, state.live_tasks_of_service(&service.key), now)
    }

    /// Of the tasks of the primary deployment, as if there were no others.
    pub(crate) fn take_apart(state: &'a State, service: &Service, now: Timestamp) -> Self {
        let primary = service.primary().map(|deployment| deployment.id);
        let tasks = state.live_tasks_of_service(&service.key).filter(|task| deployment_of(task) == primary);
        Self::of(state, service, tasks, now)
    }

    fn of(
        state: &'a State,
        service: &Service,
        tasks: impl Iterator<Item = &'a Arc<Task>>,
        now: Timestamp,
    ) -> Self {
        let primary = service.primary().map(|deployment| deployment.id);
        let find = |id: &TaskDefinitionId| state.task_definition(id).map(AsRef::as_ref);
        let ours: Option<&TaskDefinition> = service.primary().and_then(|primary| find(&primary.definition));
        let mut definitions: BTreeMap<&TaskDefinitionId, Option<&TaskDefinition>> = BTreeMap::new();
        let mut other = |id: &'a TaskDefinitionId| *definitions.entry(id).or_insert_with(|| find(id));
        let mut census = Self { primary, ..Self::default() };
        for task in tasks {
            let instance = state.instance_of(task).map(AsRef::as_ref);
            // What waits for capacity has no agent to hear of, and is not lost.
            let heard = task.is_waiting() || instance.is_some_and(|instance| instance.connected);
            if is_going(task) {
                if heard {
                    census.going.push(task);
                }
                continue;
            }
            if !heard && !counts(instance, service) {
                census.lost.push(task);
                continue;
            }
            let current = deployment_of(task) == primary;
            // Nearly all tasks are of the primary deployment: theirs is not looked up for each.
            let definition = if current { ours } else { other(&task.definition) };
            let health =
                (task.last_status == TaskStatus::Running).then(|| judge(task, definition, service, now));
            let standing = match health {
                None => Standing::Starting,
                Some(Health::Well) => Standing::Healthy,
                Some(Health::Open(_)) => Standing::Unproven,
                Some(Health::Unwell) => Standing::Unhealthy,
            };
            if let Some(Health::Open(Some(at))) = health {
                census.ripens_at = Some(census.ripens_at.map_or(at, |earlier| earlier.min(at)));
            }
            let leaves = instance.is_some_and(should_leave);
            let keeper = current && !leaves && health != Some(Health::Unwell);
            // Protection is from scaling in and from deployments. What is unwell serves nobody and is replaced.
            let protected = health != Some(Health::Unwell) && task.is_protected(now);
            if let Some(until) = task.protected_until.filter(|_| protected) {
                census.ripens_at = Some(census.ripens_at.map_or(until, |earlier| earlier.min(until)));
            }
            census.members.push(Member { task, instance, standing, keeper, protected, stand_in: false });
        }
        census
    }

    /// Members that match.
    pub(crate) fn count(&self, matches: impl Fn(&Member<'a>) -> bool) -> u32 {
        count(self.members.iter().filter(|member| matches(member)))
    }

    /// Whether a task of the primary deployment is on its way to becoming healthy.
    pub(crate) fn has_pending_keepers(&self) -> bool {
        self.members.iter().any(|member| member.keeper && !member.is_well())
    }

    /// Members that the service should have.
    pub(crate) fn keepers(&self) -> u32 {
        count(self.members.iter().filter(|member| member.keeper))
    }

    /// Members that the service should have and that are well.
    pub(crate) fn healthy_keepers(&self) -> u32 {
        count(self.members.iter().filter(|member| member.is_well()))
    }

    /// Whether there are so many tasks, all as they should be, and no others.
    pub(crate) fn is_whole(&self, desired: u32) -> bool {
        self.keepers() == desired
            && self.healthy_keepers() == desired
            && self.members.iter().all(|member| member.keeper)
            && self.going.is_empty()
    }

    /// What the upper bound of a deployment bounds. A lost task does not count: as long as its agent is silent it could
    /// not be stopped to make room either, and a service at its upper bound would never be whole again.
    pub(crate) fn total(&self) -> u32 {
        count(self.members.iter()) + count(self.going.iter())
    }
}

/// Whether a task is on its way out, by our wish or its own end.
pub(crate) fn is_going(task: &Task) -> bool {
    task.is_leaving()
}

/// Whether a deployment or a service cannot end because of this task. One that was told to stop while its instance is
/// silent does not keep anything from ending: its machine may never come back, and if it does, the task stops there.
pub(crate) fn blocks_end(state: &State, task: &Task) -> bool {
    let heard = state.instance_of(task).is_some_and(|instance| instance.connected);
    !task.is_stopped() && (heard || task.desired_status == DesiredStatus::Running)
}

/// The deployment that a task belongs to.
pub(crate) fn deployment_of(task: &Task) -> Option<DeploymentId> {
    task.service.as_ref().map(|(_, deployment)| *deployment)
}

/// A count as the model counts.
pub(crate) fn count<T>(items: impl Iterator<Item = T>) -> u32 {
    u32::try_from(items.count()).unwrap_or(u32::MAX)
}
