//! Suspends task replacement when many instances disconnect at once.
//!
//! A single disconnected instance is treated as a dead host, and its tasks are replaced. Many simultaneous
//! disconnects more likely indicate a network partition between the instances and the masters, with all
//! containers still healthy. Replacing them all would overload the remaining instances and turn a brief
//! partition into an outage. Tasks lost this way are therefore held: they are not replaced until the agents
//! reconnect, an operator deregisters the instances, or [`HOLD_MS`] has elapsed.
//!
//! Two things count as evidence against a partition. A loss that is confined to one of several zones is the
//! failure that zones exist for, and a task that fails its load balancer's health checks is not serving.
//!
//! A service can also request a replacement delay or fencing ([`OnDisconnect`]). Its tasks are then replaced
//! when that time has elapsed.

use crate::message;
use crate::plan::{Note, Plan};
use crate::service_tasks::{ServiceTasks, count, deployment_of};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::{ClusterName, TaskId};
use barque_model::{ContainerInstance, HealthStatus, OnDisconnect, Service, Task, Timestamp};
use barque_state::{State, zone_key};

/// Disconnects within this window count as one event; a switch failure or rack power loss takes less time.
/// Disconnects in the same second are recorded by one command, so that no plan sees only the first of them.
pub const LOSS_WINDOW_MS: u64 = 30_000;

/// Minimum number of disconnected instances for a mass loss. The tasks of a single instance are always
/// replaced, even if it is a third or half of the cluster, because that is the case replacement exists for.
/// Two out of three to five instances are more than a third, so replacement is suspended.
pub const MASS_LOSS_INSTANCES_MIN: u32 = 2;

/// The longest time for which a mass loss holds replacements. It outlasts the restart of a switch or a router.
const HOLD_MS: u64 = 5 * 60 * 1000;

/// The percentage of the other zones' instances that may fail during the loss of a zone. In a large cluster, some
/// host is always failing.
const UNRELATED_LOSS_PERCENT_MAX: u64 = 10;

/// How soon a service with held tasks is planned again. Reconnecting agents wake it through events, but the
/// deregistration of another disconnected instance does not.
const RECHECK_INTERVAL_MS: u64 = 5000;

/// Extra time to wait for a fenced task beyond what its agent needs. Host clocks can drift by seconds per
/// day, and the runtime needs time to kill a container.
const FENCE_MARGIN_S: u32 = 15;

/// The agent's stop timeout for a container whose definition specifies none.
const STOP_TIMEOUT_S: u32 = 30;

/// Instances that disconnected together, make up more than a third of their cluster, and are not just one zone.
#[derive(Debug, PartialEq, Eq)]
pub struct MassLoss {
    /// Number of such instances, by the time at which they disconnected.
    disconnects: BTreeMap<Timestamp, u32>,
    /// Number of instances in the cluster.
    instances: u32,
}

impl MassLoss {
    /// Returns whether an instance of the cluster is part of the loss.
    pub(crate) fn includes(&self, instance: &ContainerInstance) -> bool {
        !instance.connected && self.disconnects.contains_key(&instance.connectivity_changed_at)
    }

    /// Returns whether an instance of the cluster is part of the loss, and its time limit has not passed.
    #[must_use]
    pub fn holds_tasks_of(&self, instance: &ContainerInstance, now: Timestamp) -> bool {
        self.includes(instance) && now < instance.connectivity_changed_at.plus_ms(HOLD_MS)
    }

    /// Returns whether the loss still holds the replacement of a task of the cluster.
    #[must_use]
    pub fn holds(&self, state: &State, task: &Task, now: Timestamp) -> bool {
        state.instance_of(task).is_some_and(|instance| self.holds_tasks_of(instance, now))
            && task.target_status() != Some(HealthStatus::Unhealthy)
    }
}

/// Detects a mass loss. Instances that are lost together share one time, so the cost does not depend on their
/// number.
#[must_use]
pub fn mass_loss(state: &State, cluster: &ClusterName) -> Option<MassLoss> {
    let instances = u32::try_from(state.instance_count(cluster)).unwrap_or(u32::MAX);
    let all: Vec<(Timestamp, u64, u32)> = state.disconnects(cluster).collect();
    let available_zones: Vec<u64> = state.available_zones(cluster).map(|(zone, _)| zone_key(zone)).collect();

    let mut disconnects = BTreeMap::new();
    let mut lost_by_zone = BTreeMap::<u64, u32>::new();
    let mut first = 0;
    let mut first_new = 0;

    for (last, (disconnected_at, zone, number)) in all.iter().enumerate() {
        *lost_by_zone.entry(*zone).or_default() += number;
        while disconnected_at.since_ms(all[first].0) > LOSS_WINDOW_MS {
            *lost_by_zone.entry(all[first].1).or_default() -= all[first].2;
            first += 1;
        }

        if is_mass_loss(&lost_by_zone, instances, &available_zones) {
            for (at, _, number) in &all[first.max(first_new)..=last] {
                *disconnects.entry(*at).or_default() += number;
            }
            first_new = last + 1;
        }
    }

    (!disconnects.is_empty()).then_some(MassLoss { disconnects, instances })
}

/// Returns the earliest time at which a lost task may be replaced: immediately, after the service's
/// replacement delay, or once its agent is certain to have stopped it. There is no delay if the instance has
/// been deregistered.
fn replaceable_at(state: &State, task: &Task, policy: OnDisconnect) -> Timestamp {
    let Some(instance) = state.instance_of(task) else { return Timestamp::default() };
    let after_s = match (task.fence_after_s, policy) {
        (Some(fence_after_s), _) => {
            let definition = state.task_definition(&task.definition);
            let containers = definition.into_iter().flat_map(|definition| &definition.spec.containers);
            let stop_s = containers.map(|container| container.stop_timeout_s.unwrap_or(STOP_TIMEOUT_S)).max();
            fence_after_s.saturating_add(stop_s.unwrap_or(STOP_TIMEOUT_S)).saturating_add(FENCE_MARGIN_S)
        }
        (None, OnDisconnect::Replace { after_s }) => after_s,
        (None, OnDisconnect::Keep | OnDisconnect::Fence { .. }) => 0,
    };
    instance.connectivity_changed_at.plus_ms(u64::from(after_s) * 1000)
}

fn is_mass_loss(lost_by_zone: &BTreeMap<u64, u32>, instances: u32, available_zones: &[u64]) -> bool {
    let lost: u32 = lost_by_zone.values().sum();

    let is_zone_loss = lost_by_zone.iter().any(|(zone, lost_in_zone)| {
        let has_other_zone = lost < instances && available_zones != [*zone];
        let unrelated = u64::from(lost - lost_in_zone);
        has_other_zone && unrelated * 100 <= u64::from(instances - lost_in_zone) * UNRELATED_LOSS_PERCENT_MAX
    });

    lost >= MASS_LOSS_INSTANCES_MIN && u64::from(lost) * 3 > u64::from(instances) && !is_zone_loss
}

/// How a plan treats the lost tasks of a service.
#[derive(Debug, Default)]
pub(crate) struct Losses {
    /// Number of missing primary deployment tasks that must not be replaced.
    pub(crate) held: u32,
    /// Number of lost tasks of previous deployments that must not be replaced.
    pub(crate) held_previous: u32,
    /// Number of lost tasks, of any deployment, that are neither replaced nor stopped.
    pub(crate) frozen: u32,
    /// Whether tasks are frozen because of a mass loss. The plan then stops only the tasks that it must.
    pub(crate) is_mass: bool,
    held_tasks: BTreeSet<TaskId>,
}

impl Losses {
    /// Evaluates the lost tasks, and adds a note to the plan if any are held.
    pub(crate) fn evaluate(
        plan: &mut Plan,
        messages: &mut Vec<String>,
        (state, service, now): (&State, &Service, Timestamp),
        service_tasks: &ServiceTasks<'_>,
    ) -> Self {
        if service_tasks.lost.is_empty() {
            return Self::default();
        }
        let mass = mass_loss(state, &state.hosts_for(&service.key.cluster, service.launch_type));
        let in_mass_loss = |task: &Task| mass.as_ref().is_some_and(|mass| mass.holds(state, task, now));
        let policy = OnDisconnect::from_tags(&service.tags);
        let mut frozen: Vec<&Task> = Vec::new();
        let mut until: Option<Timestamp> = None;
        for task in &service_tasks.lost {
            let due = replaceable_at(state, task, policy);
            if in_mass_loss(task) {
                frozen.push(task);

                let lost_at =
                    state.instance_of(task).map_or(now, |instance| instance.connectivity_changed_at);
                plan.wake_by(lost_at.plus_ms(HOLD_MS));
            } else if now < due {
                frozen.push(task);
                until = Some(until.map_or(due, |earlier| earlier.min(due)));
            }
        }
        let frozen_primary = count(frozen.iter().filter(|task| deployment_of(task) == service_tasks.primary));
        let held = frozen_primary.min(service.desired_count.saturating_sub(service_tasks.retained_count()));
        if let Some(until) = until {
            plan.wake_by(until);
        }
        let is_mass = frozen.iter().any(|task| in_mass_loss(task));
        let held_previous = count(frozen.iter()) - frozen_primary;
        let is_short = held > 0 || held_previous > 0 && service_tasks.fallback.is_some();
        if let Some(mass) = mass.as_ref().filter(|_| is_mass && is_short) {
            plan.wake_by(now.plus_ms(RECHECK_INTERVAL_MS));
            let disconnected = mass.disconnects.values().sum();
            plan.note(Note::LossHeld {
                lost: disconnected,
                instances: mass.instances,
                tasks: held.max(held_previous),
            });
            messages.push(message::loss_held(&service.key, disconnected, mass.instances));
        } else if let Some(until) = until.filter(|_| is_short) {
            plan.note(Note::Waiting { tasks: held.max(held_previous), until });
            messages.push(message::awaiting_agents(&service.key));
        }
        let held_tasks = frozen.iter().map(|task| task.id).collect();
        Self { held, held_previous, frozen: count(frozen.iter()), is_mass, held_tasks }
    }

    /// Selects `excess` lost tasks to stop: those of previous deployments first, then those lost longest. No
    /// task is stopped while `maximumPercent` allows both a lost task and its replacement, because the
    /// container keeps serving if the agent is only disconnected.
    pub(crate) fn select_to_stop<'a>(
        &self,
        state: &State,
        service_tasks: &ServiceTasks<'a>,
        excess: u32,
    ) -> Vec<&'a Task> {
        let mut lost: Vec<&Task> =
            service_tasks.lost.iter().copied().filter(|task| !self.held_tasks.contains(&task.id)).collect();
        lost.sort_by_key(|task| {
            let since = state.instance_of(task).map(|instance| instance.connectivity_changed_at);
            (deployment_of(task) == service_tasks.primary, since, task.id)
        });
        lost.truncate(excess as usize);
        lost
    }
}
