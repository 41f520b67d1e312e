//! Holding back when many instances go silent at once.
//!
//! One silent instance is a dead machine, and its tasks are replaced. Many at the same moment are more likely a broken
//! network between them and the masters, with every container well. Replacing them all would pile the load of the many
//! onto the few and make the blink an outage, so nothing that was lost this way is replaced until the agents are back,
//! or a person deregisters the instances, which says that they are gone.
//!
//! A service may also ask for patience, or for its tasks to be fenced ([`OnDisconnect`]): those are replaced when their
//! time has come.

use crate::census::{Census, count, deployment_of};
use crate::message;
use crate::plan::{Note, Plan};
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::{ClusterName, InstanceId, TaskId};
use barque_model::{OnDisconnect, Service, Task, Timestamp};
use barque_state::State;

/// Silences that begin within this time count as one event: a failing switch or a rack without power is over in less. Those
/// that begin in the same second are told by one command, so that no plan sees only the first of them.
pub const LOSS_WINDOW_MS: u64 = 30_000;

/// Fewer instances than this are always replaced. With three instances, one is a third, and losing it is the very case
/// that replacing is for; with two it is half, and still the other one must take over. Two at once out of three to five
/// are more than a third: that is held.
pub const MASS_LOSS_INSTANCES_MIN: u32 = 2;

/// How soon a service with held tasks looks again. Agents that return wake it by events; that somebody deregistered
/// another of the silent instances does not.
const LOOK_AGAIN_AFTER_MS: u64 = 5000;

/// How much longer than its agent needs a fenced task is waited for: the clocks of two machines may run apart by seconds
/// in a day, and a runtime takes its time to kill.
const FENCE_MARGIN_S: u32 = 15;

/// What an agent gives a container to end if its definition says nothing.
const STOP_TIMEOUT_S: u32 = 30;

/// Instances that went silent together, more than a third of their cluster.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct MassLoss {
    pub(crate) silent: BTreeSet<InstanceId>,
    pub(crate) instances: u32,
}

/// Looks at all instances of a cluster.
pub(crate) fn mass_loss(state: &State, cluster: &ClusterName) -> Option<MassLoss> {
    let instances = count(state.instances_of(cluster));
    let mut silences: Vec<(Timestamp, InstanceId)> = state
        .instances_of(cluster)
        .filter(|instance| !instance.connected)
        .map(|instance| (instance.connectivity_changed_at, instance.id))
        .collect();
    silences.sort_unstable();
    let mut silent = BTreeSet::new();
    let mut first = 0;
    for (last, (at, _)) in silences.iter().enumerate() {
        while at.since_ms(silences[first].0) > LOSS_WINDOW_MS {
            first += 1;
        }
        if is_mass(count(silences[first..=last].iter()), instances) {
            silent.extend(silences[first..=last].iter().map(|(_, id)| *id));
        }
    }
    (!silent.is_empty()).then_some(MassLoss { silent, instances })
}

/// From when on a lost task may have a successor: at once, after the patience of its service, or when its agent has
/// certainly stopped it. What was on an instance that is gone is not waited for: somebody said so.
fn replaced_from(state: &State, task: &Task, policy: OnDisconnect) -> Timestamp {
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

fn is_on(task: &Task, instances: &BTreeSet<InstanceId>) -> bool {
    task.instance.is_some_and(|instance| instances.contains(&instance))
}

const fn is_mass(lost: u32, instances: u32) -> bool {
    lost >= MASS_LOSS_INSTANCES_MIN && lost as u64 * 3 > instances as u64
}

/// What to do about the lost tasks of a service.
#[derive(Debug, Default)]
pub(crate) struct Losses {
    /// Tasks of the primary deployment that are missed but not to be replaced.
    pub(crate) held: u32,
    /// Lost tasks of former deployments that are not to be replaced.
    pub(crate) held_former: u32,
    /// Lost tasks of any deployment that are neither replaced nor given up.
    pub(crate) frozen: u32,
    /// They are, because much of the cluster is silent: nothing more is stopped than must be.
    pub(crate) is_mass: bool,
    held_tasks: BTreeSet<TaskId>,
}

impl Losses {
    /// Weighs them, and says so in the plan if some are held.
    pub(crate) fn weigh(
        plan: &mut Plan,
        messages: &mut Vec<String>,
        (state, service, now): (&State, &Service, Timestamp),
        census: &Census<'_>,
    ) -> Self {
        if census.lost.is_empty() {
            return Self::default();
        }
        let mass = mass_loss(state, &service.key.cluster);
        let in_mass = |task: &Task| mass.as_ref().is_some_and(|mass| is_on(task, &mass.silent));
        let policy = OnDisconnect::of(&service.tags);
        let mut frozen: Vec<&Task> = Vec::new();
        let mut until: Option<Timestamp> = None;
        for task in &census.lost {
            let due = replaced_from(state, task, policy);
            if in_mass(task) {
                frozen.push(task);
            } else if now < due {
                frozen.push(task);
                until = Some(until.map_or(due, |earlier| earlier.min(due)));
            }
        }
        let missed = count(frozen.iter().filter(|task| deployment_of(task) == census.primary));
        let held = missed.min(service.desired_count.saturating_sub(census.keepers()));
        if let Some(until) = until {
            plan.wake_by(until);
        }
        let is_mass = frozen.iter().any(|task| in_mass(task));
        let held_former = count(frozen.iter()) - missed;
        let is_short = held > 0 || held_former > 0 && census.fallback.is_some();
        if let Some(mass) = mass.as_ref().filter(|_| is_mass && is_short) {
            plan.wake_by(now.plus_ms(LOOK_AGAIN_AFTER_MS));
            let silent = count(mass.silent.iter());
            plan.note(Note::LossHeld {
                lost: silent,
                instances: mass.instances,
                tasks: held.max(held_former),
            });
            messages.push(message::loss_held(&service.key, silent, mass.instances));
        } else if let Some(until) = until.filter(|_| is_short) {
            plan.note(Note::Waiting { tasks: held.max(held_former), until });
            messages.push(message::awaiting_agents(&service.key));
        }
        let held_tasks = frozen.iter().map(|task| task.id).collect();
        Self { held, held_former, frozen: count(frozen.iter()), is_mass, held_tasks }
    }

    /// Lost tasks that have to be given up so that `excess` fewer of the service should run: those of former
    /// deployments first, then those lost longest. As long as `maximumPercent` has room for a lost task and its
    /// replacement, none is: if its agent only lost its way, the container serves on.
    pub(crate) fn give_up<'a>(&self, state: &State, census: &Census<'a>, excess: u32) -> Vec<&'a Task> {
        let mut lost: Vec<&Task> =
            census.lost.iter().copied().filter(|task| !self.held_tasks.contains(&task.id)).collect();
        lost.sort_by_key(|task| {
            let since = state.instance_of(task).map(|instance| instance.connectivity_changed_at);
            (deployment_of(task) == census.primary, since, task.id)
        });
        lost.truncate(excess as usize);
        lost
    }
}
