//! Classifies the tasks of a service.

use crate::drain::is_being_drained;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::{DeploymentId, TaskDefinitionId};
use barque_model::managed::is_stateful;
use barque_model::{ContainerInstance, DesiredStatus, Service, Task, TaskDefinition, TaskStatus, Timestamp};
use barque_state::State;
use barque_state::health::{Health, evaluate, instance_counts};

/// The status of a task that should run and whose agent is connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MemberStatus {
    /// Not RUNNING yet.
    Starting,
    /// RUNNING, but failing its health check.
    Unhealthy,
    /// RUNNING, and neither healthy nor unhealthy yet. Counts towards the lower bound like a healthy task.
    Unproven,
    /// RUNNING and healthy.
    Healthy,
}

/// A task that should run and whose agent is connected, or whose service keeps disconnected tasks.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Member<'a> {
    pub(crate) task: &'a Task,
    /// The task's instance; `None` while it waits for capacity.
    pub(crate) instance: Option<&'a ContainerInstance>,
    pub(crate) status: MemberStatus,
    /// Whether the service retains the task: it belongs to the primary deployment, is on an ACTIVE instance
    /// and is not UNHEALTHY. All other members are to be replaced.
    pub(crate) retained: bool,
    /// Whether the task is protected from scale-in and deployments.
    pub(crate) protected: bool,
    /// Whether the task belongs to an earlier deployment and serves until a task of the primary one is
    /// healthy: see [`fallback`](crate::deployment::fallback).
    pub(crate) stand_in: bool,
    /// Whether the task stays on its draining instance until EKS replaces it: see [`is_stateful`].
    pub(crate) held: bool,
}

impl Member<'_> {
    /// Returns whether the task is retained and healthy.
    pub(crate) fn is_retained_and_healthy(&self) -> bool {
        self.retained && self.status == MemberStatus::Healthy
    }

    /// Returns whether the task is RUNNING and has not failed a health check.
    pub(crate) fn is_up(&self) -> bool {
        self.status >= MemberStatus::Unproven
    }

    /// Returns whether the task counts towards the lower bound when a task of another revision is stopped. An
    /// unproven task of the primary deployment does not, because it may be about to crash.
    pub(crate) fn serves(&self) -> bool {
        self.is_retained_and_healthy() || self.is_up() && !self.retained
    }

    /// Returns whether the task has to leave its instance, which is draining.
    pub(crate) fn is_draining(&self) -> bool {
        !self.held && self.instance.is_some_and(is_being_drained)
    }
}

/// All tasks of a service that are not STOPPED.
#[derive(Debug, Default)]
pub(crate) struct ServiceTasks<'a> {
    /// Tasks that should run and are not lost.
    pub(crate) members: Vec<Member<'a>>,
    /// Stopping tasks whose agents are connected.
    pub(crate) stopping: Vec<&'a Task>,
    /// Tasks that should run but whose instance is disconnected or deregistered, unless the service keeps
    /// such tasks.
    pub(crate) lost: Vec<&'a Task>,
    /// The primary deployment.
    pub(crate) primary: Option<DeploymentId>,
    /// The earlier deployment that supplies replacement tasks until the primary one has taken over.
    pub(crate) fallback: Option<DeploymentId>,
    /// The next time at which a member's health or protection changes without an event.
    pub(crate) next_transition_at: Option<Timestamp>,
}

impl<'a> ServiceTasks<'a> {
    /// Classifies all tasks of the service.
    pub(crate) fn for_service(state: &'a State, service: &Service, now: Timestamp) -> Self {
        Self::of(state, service, state.live_tasks_of_service(&service.key), now)
    }

    /// Classifies only the tasks of the primary deployment.
    pub(crate) fn for_primary(state: &'a State, service: &Service, now: Timestamp) -> Self {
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
        let primary_definition: Option<&TaskDefinition> =
            service.primary().and_then(|primary| find(&primary.definition));
        let mut definitions: BTreeMap<&TaskDefinitionId, Option<&TaskDefinition>> = BTreeMap::new();
        let mut lookup_definition =
            |id: &'a TaskDefinitionId| *definitions.entry(id).or_insert_with(|| find(id));
        let mut service_tasks = Self { primary, ..Self::default() };
        for task in tasks {
            let instance = state.instance_of(task).map(AsRef::as_ref);
            // A task that waits for capacity has no agent and is not lost.
            let is_connected = task.is_waiting() || instance.is_some_and(|instance| instance.connected);
            if is_stopping(task) {
                if is_connected {
                    service_tasks.stopping.push(task);
                }
                continue;
            }
            if !is_connected && !instance_counts(instance, service) {
                service_tasks.lost.push(task);
                continue;
            }
            let is_primary = deployment_of(task) == primary;
            // Nearly all tasks belong to the primary deployment, so its definition is looked up only once.
            let definition =
                if is_primary { primary_definition } else { lookup_definition(&task.definition) };
            let health =
                (task.last_status == TaskStatus::Running).then(|| evaluate(task, definition, service, now));
            let status = match health {
                None => MemberStatus::Starting,
                Some(Health::Healthy) => MemberStatus::Healthy,
                Some(Health::Pending(_)) => MemberStatus::Unproven,
                Some(Health::Unhealthy) => MemberStatus::Unhealthy,
            };
            if let Some(Health::Pending(Some(at))) = health {
                service_tasks.next_transition_at =
                    Some(service_tasks.next_transition_at.map_or(at, |earlier| earlier.min(at)));
            }
            let is_draining = instance.is_some_and(is_being_drained);
            let held = is_draining && definition.is_some_and(is_stateful);
            let retained = is_primary && (held || !is_draining) && health != Some(Health::Unhealthy);
            // Protection covers scale-in and deployments; an unhealthy task is replaced regardless.
            let protected = health != Some(Health::Unhealthy) && task.is_protected(now);
            if let Some(until) = task.protected_until.filter(|_| protected) {
                service_tasks.next_transition_at =
                    Some(service_tasks.next_transition_at.map_or(until, |earlier| earlier.min(until)));
            }
            service_tasks.members.push(Member {
                task,
                instance,
                status,
                retained,
                protected,
                stand_in: false,
                held,
            });
        }
        service_tasks
    }

    /// Counts the members that match.
    pub(crate) fn count(&self, matches: impl Fn(&Member<'a>) -> bool) -> u32 {
        count(self.members.iter().filter(|member| matches(member)))
    }

    /// Returns whether any retained task is not healthy yet.
    pub(crate) fn has_pending_retained(&self) -> bool {
        self.members.iter().any(|member| member.retained && !member.is_retained_and_healthy())
    }

    /// Counts the retained tasks.
    pub(crate) fn retained_count(&self) -> u32 {
        count(self.members.iter().filter(|member| member.retained))
    }

    /// Counts the retained tasks that are healthy.
    pub(crate) fn healthy_retained_count(&self) -> u32 {
        count(self.members.iter().filter(|member| member.is_retained_and_healthy()))
    }

    /// Returns whether there are exactly `desired` tasks, all retained and healthy, and none stopping.
    pub(crate) fn is_converged(&self, desired: u32) -> bool {
        self.retained_count() == desired
            && self.healthy_retained_count() == desired
            && self.members.iter().all(|member| member.retained)
            && self.stopping.is_empty()
    }

    /// Returns the count that `maximumPercent` limits. Lost tasks are excluded: they cannot be stopped to
    /// free capacity, so a service at its upper bound would never recover.
    pub(crate) fn total(&self) -> u32 {
        count(self.members.iter()) + count(self.stopping.iter())
    }
}

/// Returns whether a task is stopping, on request or because it exited.
pub(crate) fn is_stopping(task: &Task) -> bool {
    task.is_terminating()
}

/// Returns whether the task keeps its deployment or service from ending. A stopping task on a disconnected
/// instance does not: the host may never return, and if it does, the task is stopped there.
pub(crate) fn blocks_retirement(state: &State, task: &Task) -> bool {
    let is_connected = state.instance_of(task).is_some_and(|instance| instance.connected);
    !task.is_stopped() && (is_connected || task.desired_status == DesiredStatus::Running)
}

/// Returns the task's deployment.
pub(crate) fn deployment_of(task: &Task) -> Option<DeploymentId> {
    task.service.as_ref().map(|(_, deployment)| *deployment)
}

/// Counts the items as a `u32`, saturating.
pub(crate) fn count<T>(items: impl Iterator<Item = T>) -> u32 {
    u32::try_from(items.count()).unwrap_or(u32::MAX)
}
