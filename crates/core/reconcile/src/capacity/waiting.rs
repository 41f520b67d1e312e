//! Tasks that wait for capacity: placed when it becomes available, and stopped after a timeout or as soon as
//! it is known that the machines cannot run them.

use super::assignment::{place_in_group, place_on_pool};
use super::launchable::new_machine_failure;
use crate::plan::{Note, Plan};
use crate::service_tasks::count;
use crate::view::Placer;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::container_definition::ResourceRequirement;
use barque_model::fargate::Machine;
use barque_model::limits::WAITING_TASK_MS_MAX;
use barque_model::task::ContainerOverride;
use barque_model::{LaunchType, StopCode, Task, TaskId, Timestamp};
use barque_placement::Request;
use barque_state::command::{PlaceTasks, StopTasks};
use barque_state::{Command, State};

/// Maximum number of waiting tasks, oldest first, that one plan examines. Keeps a plan short when thousands
/// are waiting.
const SCAN_MAX: usize = 1000;
/// Maximum number of tasks in one command, as for starting tasks.
const BATCH_MAX: u32 = 100;

/// Waiting tasks with identical placement requirements.
struct Batch<'a> {
    /// The instance group that the tasks need.
    group: String,
    tasks: Vec<&'a Task>,
}

impl Batch<'_> {
    fn accepts(&self, task: &Task) -> bool {
        self.tasks.first().is_some_and(|first| {
            first.cluster == task.cluster
                && first.launch_type == task.launch_type
                && first.capacity_provider == task.capacity_provider
                && first.definition == task.definition
                && first.reserved == task.reserved
                && first.group == task.group
                && first.placement == task.placement
                && first.overrides.task_role_arn == task.overrides.task_role_arn
                && override_requirements(first).eq(override_requirements(task))
                && first.overrides.ephemeral_storage_gib == task.overrides.ephemeral_storage_gib
                && first.network == task.network
        })
    }
}

/// Returns what a task's overrides require of an instance, other than CPU and memory.
fn override_requirements(task: &Task) -> impl Iterator<Item = (&str, bool, &[ResourceRequirement])> {
    let has_env_files =
        |container_override: &'_ ContainerOverride| !container_override.environment_files.is_empty();
    let requests = task.overrides.containers.iter();
    let requests = requests.map(move |container_override| {
        (
            container_override.name.as_str(),
            has_env_files(container_override),
            container_override.resource_requirements.as_slice(),
        )
    });
    requests.filter(|(_, has_files, devices)| *has_files || !devices.is_empty())
}

/// Plans for the waiting tasks. Only one batch per instance group is placed per plan, because its placements
/// are not charged to other batches; the next plan sees them.
pub(super) fn plan(placer: &dyn Placer, state: &State, now: Timestamp, seed: u64) -> Plan {
    let mut plan = Plan::default();
    let mut batches: Vec<Batch<'_>> = Vec::new();
    for task in state.waiting_tasks().take(SCAN_MAX) {
        match batches.iter_mut().find(|batch| batch.accepts(task)) {
            Some(batch) => batch.tasks.push(task),
            None => {
                batches.push(Batch { group: group_of(state, task), tasks: Vec::from([&**task]) });
            }
        }
    }
    let mut placed_groups: Vec<&str> = Vec::new();
    for batch in &batches {
        let mut placed = 0;
        if !placed_groups.contains(&batch.group.as_str()) {
            placed = place_batch(placer, state, &mut plan, batch, seed);
            if placed > 0 {
                placed_groups.push(&batch.group);
            } else if stop_unlaunchable(state, &mut plan, batch) {
                continue;
            }
        }
        stop_overdue(&mut plan, batch, placed, now);
    }
    plan
}

/// Returns the instance group that a task may be placed in.
fn group_of(state: &State, task: &Task) -> String {
    match task.launch_type {
        LaunchType::Fargate => Machine::required_by(task, state.network()).group(&task.cluster),
        LaunchType::Ec2 | LaunchType::External => {
            let provider = task.capacity_provider.as_ref().and_then(|name| state.capacity_provider(name));
            provider.map(|provider| provider.group_name().into()).unwrap_or_default()
        }
    }
}

/// Places a prefix of the batch and returns its length.
fn place_batch(placer: &dyn Placer, state: &State, plan: &mut Plan, batch: &Batch<'_>, seed: u64) -> usize {
    let Some(request) = request(state, batch) else { return 0 };
    let Some(first) = batch.tasks.first() else { return 0 };
    // A `FARGATE` task may have begun to wait before the machine driver was removed.
    let placement = if state.uses_pool_with(first.launch_type, request.volumes.is_some()) {
        place_on_pool(placer, state, &first.cluster, &request, seed)
    } else {
        place_in_group(placer, state, &first.cluster, (&request, request.count), &batch.group, seed)
    };
    if placement.placed.is_empty() {
        return 0;
    }
    let placements =
        batch.tasks.iter().zip(&placement.placed).map(|(task, placed)| (task.id, placed.instance));
    let command = PlaceTasks { cluster: first.cluster.clone(), placements: placements.collect() };
    plan.commands.push(Command::PlaceTasks(command));
    plan.note(Note::Starting(count(placement.placed.iter())));
    placement.placed.len()
}

fn request(state: &State, batch: &Batch<'_>) -> Option<Request> {
    let first = batch.tasks.first()?;
    let definition = state.task_definition(&first.definition)?;
    let number = count(batch.tasks.iter()).min(BATCH_MAX);
    let request = Request::new(&definition.spec, first.group.clone(), number).ok()?;
    let request = request.with_constraints(&first.placement.constraints).ok()?;
    let request = request
        .with_attributes(&definition.requires_attributes)
        .with_overrides(&definition.spec, &first.overrides);
    let network = first.network.as_ref();
    let request = request
        .with_zones(state.network().zones(network))
        .with_routing(first.routing.as_deref())
        .with_volumes(state.volume_constraint(&first.cluster, &definition.spec))
        .with_listeners(crate::listeners::avoided_instances(
            state,
            &definition.spec,
            first.routing.as_deref(),
            first.service.as_ref().map(|(name, _)| (&first.cluster, name)),
        ))
        .with_vpc(state.network().vpc_of(network))
        .with_encryption(state.is_network_encrypted())
        .with_security_group_filter(state.restricts_traffic(network));
    Some(request.with_strategies(first.placement.strategy.clone()))
}

/// Stops the batch if a new machine could not run its tasks, and returns whether it did.
fn stop_unlaunchable(state: &State, plan: &mut Plan, batch: &Batch<'_>) -> bool {
    let Some((first, request)) = batch.tasks.first().zip(request(state, batch)) else { return false };
    let failure = new_machine_failure(state, &first.cluster, &batch.group, &request);
    let Some(failure) = failure.filter(|_| !state.uses_pool(first.launch_type)) else {
        return false;
    };
    let code = failure.reason();
    let provider = provider_name(first);
    let reason = format!(
        "TaskFailedToStart: {code}: the machines of capacity provider {provider} cannot run the task: {failure}"
    );
    stop(plan, first, batch.tasks.iter().take(BATCH_MAX as usize).map(|task| task.id).collect(), reason);
    true
}

/// Stops the unplaced tasks that have waited too long, and schedules a wake-up for the next timeout.
fn stop_overdue(plan: &mut Plan, batch: &Batch<'_>, placed: usize, now: Timestamp) {
    let waiting = batch.tasks.iter().skip(placed);
    let overdue = |task: &&&Task| now.since_ms(task.times.created_at) >= WAITING_TASK_MS_MAX;
    let tasks: Vec<TaskId> =
        waiting.clone().filter(overdue).take(BATCH_MAX as usize).map(|task| task.id).collect();
    if let Some(next) = waiting.clone().find(|task| !overdue(task)) {
        plan.wake_by(next.times.created_at.plus_ms(WAITING_TASK_MS_MAX));
    }
    let Some(first) = batch.tasks.first().filter(|_| !tasks.is_empty()) else { return };
    let minutes = WAITING_TASK_MS_MAX / 60_000;
    let provider = provider_name(first);
    let reason = format!(
        "Timed out waiting for capacity: the capacity provider {provider} provided no capacity for the task within {minutes} minutes."
    );
    stop(plan, first, tasks, reason);
}

/// Stops tasks of the batch whose first task is `first`.
fn stop(plan: &mut Plan, first: &Task, tasks: Vec<TaskId>, reason: String) {
    plan.note(Note::Stopping(count(tasks.iter())));
    let cluster = first.cluster.clone();
    let stop_code = StopCode::TaskFailedToStart;
    plan.commands.push(Command::StopTasks(StopTasks { cluster, tasks, stop_code, reason }));
}

fn provider_name(task: &Task) -> &str {
    task.capacity_provider.as_ref().map_or("FARGATE", |provider| provider.as_str())
}
