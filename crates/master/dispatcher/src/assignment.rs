//! Computes the assignment sets sent to an agent from the applied state.

use barque_model::id::{ServiceKey, ServiceName};
use barque_model::{InstanceId, SecurityGroup, SecurityGroupId, Service, Task, TaskDefinition, TaskId};
use barque_model_codec::{ToProto, batch};
use barque_proto::agent::v1::{Assignment, AssignmentSet, LocalVpcs, assignment_set::Kind};
use barque_proto::types::v1 as wire;
use barque_state::{State, routes};
use barque_telemetry::RequestId;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Maximum size of the assignments in one set. Heartbeat acknowledgements share the stream and queue behind a
/// set.
const SET_BYTES_MAX: usize = 256 * 1024;

/// The changes to an instance's assignments that its agent has not received yet. Values are shared, so it is
/// cheap to build under the state lock; messages are encoded after the lock is released.
#[derive(Debug)]
pub(crate) struct AssignmentDelta {
    /// The log index that the delta reflects.
    index: u64,
    /// Tasks to run or stop.
    tasks: Vec<AssignedTask>,
    /// Tasks that are STOPPED or no longer exist.
    removed: Vec<TaskId>,
    /// Security groups of all of the instance's tasks that have their own interface, including unchanged
    /// tasks.
    pub(crate) security_groups: Vec<Arc<SecurityGroup>>,
    /// The instance's part of the VPCs, if it supports them.
    pub(crate) vpcs: Option<LocalVpcs>,
}

impl AssignmentDelta {
    /// Adds the API request that caused each assignment.
    pub(crate) fn with_requests(mut self, request_of: impl Fn(&Task) -> Option<RequestId>) -> Self {
        for assigned_task in &mut self.tasks {
            assigned_task.request = request_of(&assigned_task.task);
        }
        self
    }
}

/// A task with its definition and service.
#[derive(Debug)]
struct AssignedTask {
    task: Arc<Task>,
    definition: Arc<TaskDefinition>,
    service: Option<Arc<Service>>,
    request: Option<RequestId>,
    excluded_host_ports: BTreeSet<u16>,
}

/// Assignments already sent in a session, used to compute deltas.
#[derive(Debug, Default)]
pub(crate) struct SentAssignments {
    tasks: BTreeMap<TaskId, SentTask>,
    /// The index of the last set, or `None` before the first.
    index: Option<u64>,
    has_backlog: bool,
}

#[derive(Debug)]
struct SentTask {
    /// The generation sent, or 0 if the agent has only a placeholder.
    generation: u64,
    security_groups: Vec<SecurityGroupId>,
}

impl SentAssignments {
    /// Returns the delta between the state and what was sent, or `None` if the instance does not exist. This
    /// runs for every task change on a host that may have hundreds, so only the generation of unchanged tasks
    /// is read.
    pub(crate) fn delta(&self, state: &State, instance: InstanceId) -> Option<AssignmentDelta> {
        let vpcs = crate::vpcs::local_vpcs(state, state.instance(instance)?);
        let is_changed = |id: &TaskId, generation: u64| match self.tasks.get(id) {
            Some(sent_task) => sent_task.generation != generation,
            None => true,
        };
        let assigned: BTreeMap<TaskId, u64> = state.assigned_to(instance).collect();
        let new = assigned.iter().filter(|(id, generation)| is_changed(id, **generation));
        let mut tasks: Vec<_> = new.filter_map(|(id, _)| AssignedTask::from_state(state, *id)).collect();
        // Newest first: starts and stops must not wait behind assignments that a reconnecting agent already
        // has.
        tasks.sort_by_key(|assigned_task| Reverse(assigned_task.task.generation));
        let removed = self.tasks.keys().filter(|id| !assigned.contains_key(id)).copied().collect();
        let known = self.tasks.iter().filter(|(id, _)| assigned.contains_key(id));
        let mut groups: BTreeSet<_> =
            known.flat_map(|(_, sent_task)| sent_task.security_groups.iter().copied()).collect();
        groups.extend(tasks.iter().flat_map(AssignedTask::security_groups));
        let managed = state.network().interfaces().filter(|interface| interface.instance == instance);
        groups.extend(managed.flat_map(|interface| &interface.security_groups));
        let security_groups = groups.into_iter().filter_map(|id| state.security_group(id).cloned()).collect();
        Some(AssignmentDelta { index: state.last_applied(), tasks, removed, security_groups, vpcs })
    }

    /// Returns whether the last set deferred assignments to later sets.
    pub(crate) const fn has_backlog(&self) -> bool {
        self.has_backlog
    }

    /// Builds the next set with as many assignments as fit; the rest stay in the next delta. The first set is
    /// COMPLETE and is always returned. Later calls return `None` if nothing has changed.
    pub(crate) fn next_set(&mut self, delta: &AssignmentDelta) -> Option<AssignmentSet> {
        let mut assignments = batch::take(&mut delta.tasks.iter().map(assignment).peekable(), SET_BYTES_MAX);
        let (sent, deferred) = delta.tasks.split_at(assignments.len());
        self.has_backlog = !deferred.is_empty();
        if self.index.is_some() && sent.is_empty() && delta.removed.is_empty() {
            return None;
        }
        for id in &delta.removed {
            self.tasks.remove(id);
        }
        for assigned_task in sent {
            let generation = assigned_task.task.generation;
            let security_groups = assigned_task.security_groups();
            self.tasks.insert(assigned_task.task.id, SentTask { generation, security_groups });
        }
        if self.index.is_none() {
            // An agent stops the tasks that a COMPLETE set does not name.
            for assigned_task in deferred {
                self.tasks
                    .insert(assigned_task.task.id, SentTask { generation: 0, security_groups: Vec::new() });
                assignments.push(placeholder(assigned_task.task.id));
            }
        }
        let before = self.index.replace(delta.index);
        Some(AssignmentSet {
            kind: if before.is_some() { Kind::Incremental } else { Kind::Complete }.into(),
            applies_to: before.unwrap_or_default(),
            results_in: delta.index,
            assignments,
            removed: delta.removed.iter().map(ToString::to_string).collect(),
        })
    }
}

impl AssignedTask {
    fn from_state(state: &State, id: TaskId) -> Option<Self> {
        let task = state.task(id)?;
        // Definitions are never removed while a task uses them.
        let definition = with_relocated_ports(state, task, state.task_definition(&task.definition)?);
        let key = |name: &ServiceName| ServiceKey { cluster: task.cluster.clone(), name: name.clone() };
        let service = task.service.as_ref().and_then(|(name, _)| state.service(&key(name))).cloned();

        let claimant = task.service.as_ref().map(|(name, _)| (&task.cluster, name));
        let host = task.instance.filter(|_| task.interface.is_none() && task.times.started_at.is_none());
        let excluded_host_ports = host.map(|id| routes::host_ports(state, id, claimant)).unwrap_or_default();

        Some(Self { task: Arc::clone(task), definition, service, request: None, excluded_host_ports })
    }

    fn security_groups(&self) -> Vec<SecurityGroupId> {
        self.task.security_groups()
    }
}

/// Returns the definition by which the agent runs a task, in which the [relocated](routes::relocated_ports) host ports are
/// dynamic.
fn with_relocated_ports(state: &State, task: &Task, definition: &Arc<TaskDefinition>) -> Arc<TaskDefinition> {
    let mut definition = Arc::clone(definition);

    for port in routes::relocated_ports(state, &definition.spec, task.routing.as_deref()) {
        let containers = &mut Arc::make_mut(&mut definition).spec.containers;
        for mapping in containers.iter_mut().flat_map(|container| &mut container.port_mappings) {
            if (mapping.protocol, mapping.host_port) == (port.protocol, port.number) {
                mapping.host_port = 0;
            }
        }
    }
    definition
}

/// Returns an assignment that contains only the task's ID.
fn placeholder(task: TaskId) -> Assignment {
    Assignment {
        task: Some(wire::Task { id: task.to_string(), ..wire::Task::default() }),
        ..Assignment::default()
    }
}

/// Encodes a task for its agent, which must keep running a draining task and so does not see its stop.
fn for_agent(task: &Task) -> wire::Task {
    let encoded = task.to_proto();
    if task.drain.is_none() {
        return encoded;
    }
    wire::Task {
        desired_status: barque_model::DesiredStatus::Running.as_str().to_owned(),
        stop_code: String::new(),
        stopped_reason: String::new(),
        stopping_at_ms: 0,
        drain: None,
        ..encoded
    }
}

fn assignment(
    AssignedTask { task, definition, service, request, excluded_host_ports }: &AssignedTask,
) -> Assignment {
    let deployment = task.service.as_ref().map(|(_, deployment)| *deployment);
    let revision = service.as_ref().zip(deployment).and_then(|(service, id)| service.revision(id));
    Assignment {
        generation: task.generation,
        task: Some(for_agent(task)),
        definition: Some(definition.to_proto()),
        image_digests: revision.map(|revision| revision.image_digests.clone()).unwrap_or_default(),
        excluded_host_ports: excluded_host_ports.iter().copied().map(u32::from).collect(),
        request_id: request.map(|request| request.to_bytes().to_vec().into()).unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_model::TaskStatus;
    use barque_state::builder::Builder;
    use expect_test::expect;

    /// Formats a set on one line: kind, index range, assignments with their desired status, and removals.
    fn line(set: &AssignmentSet) -> String {
        let short = |id: &str| id.trim_start_matches('0').to_owned();
        let assignments = set.assignments.iter().map(|assignment| {
            let task = assignment.task.as_ref().expect("an assignment has its task");
            assert!(assignment.definition.is_some());
            format!("{} {} g{}", short(&task.id), task.desired_status, assignment.generation)
        });
        let removed = set.removed.iter().map(|id| short(id));
        format!(
            "{:?} {}..{} [{}] removed [{}]",
            set.kind(),
            set.applies_to,
            set.results_in,
            assignments.collect::<Vec<_>>().join(", "),
            removed.collect::<Vec<_>>().join(", ")
        )
    }

    #[test]
    fn sets_are_contiguous_and_contain_only_changes() {
        let mut world = Builder::new("default");
        let instance = world.instance(1, "a", 2048, 4096);
        let other_instance = world.instance(2, "a", 2048, 4096);
        let web = world.definition("web", 128, 64, &[]);
        let first = world.task(11, &web, instance);
        world.task(12, &web, other_instance);
        let mut sent = SentAssignments::default();
        let mut next_set = |world: &Builder| {
            let delta = sent.delta(world.state(), instance).expect("the instance is registered");
            sent.next_set(&delta).map_or_else(|| "nothing".to_owned(), |set| line(&set))
        };
        expect!["Complete 0..6 [b RUNNING g5] removed []"].assert_eq(&next_set(&world));
        expect!["nothing"].assert_eq(&next_set(&world));
        world.report(first, TaskStatus::Running);
        // The agent reported this change itself.
        expect!["nothing"].assert_eq(&next_set(&world));

        world.task(13, &web, instance);
        world.stop(first);
        expect!["Incremental 6..9 [b STOPPED g9, d RUNNING g8] removed []"].assert_eq(&next_set(&world));
        world.report(first, TaskStatus::Stopped);
        expect!["Incremental 9..10 [] removed [b]"].assert_eq(&next_set(&world));
        sent = SentAssignments::default();
        let again = sent
            .delta(world.state(), instance)
            .and_then(|delta| sent.next_set(&delta))
            .expect("the first set is always sent");
        expect!["Complete 0..10 [d RUNNING g8] removed []"].assert_eq(&line(&again));
    }

    #[test]
    fn stop_is_withheld_until_the_drain_is_released() {
        let mut world = Builder::new("default");
        let instance = world.instance(1, "a", 2048, 4096);
        let server = world.server_definition("server");
        world.service("site", &server, 1);
        let task = world.service_task(11, "site", instance);
        let next_set = |sent: &mut SentAssignments, world: &Builder| {
            let delta = sent.delta(world.state(), instance).expect("the instance is registered");
            sent.next_set(&delta).map_or_else(|| "nothing".to_owned(), |set| line(&set))
        };
        let mut sent = SentAssignments::default();
        expect!["Complete 0..5 [b RUNNING g5] removed []"].assert_eq(&next_set(&mut sent, &world));
        world.report(task, TaskStatus::Running).stop(task);
        expect!["nothing"].assert_eq(&next_set(&mut sent, &world));
        let reconnected = next_set(&mut SentAssignments::default(), &world);
        expect!["Complete 0..7 [b RUNNING g5] removed []"].assert_eq(&reconnected);
        world.wait_ms(barque_model::routing::NAME_DRAIN_MS).release_drain(task);
        expect!["Incremental 5..8 [b STOPPED g8] removed []"].assert_eq(&next_set(&mut sent, &world));
    }

    #[test]
    fn unknown_instance_has_no_delta() {
        assert!(SentAssignments::default().delta(Builder::new("default").state(), InstanceId(1)).is_none());
    }
}
