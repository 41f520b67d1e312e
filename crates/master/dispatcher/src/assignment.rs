//! What an agent is told: sets of assignments, computed from the applied state.

use barque_model::id::{ServiceKey, ServiceName};
use barque_model::security_group::groups_of;
use barque_model::{InstanceId, SecurityGroup, SecurityGroupId, Service, Task, TaskDefinition, TaskId};
use barque_model_codec::{ToProto, batch};
use barque_proto::agent::v1::{Assignment, AssignmentSet, assignment_set::Kind};
use barque_proto::types::v1 as wire;
use barque_state::State;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Assignments in one set take at most this much. Heartbeat acknowledgements share the stream and wait behind a set.
const SET_BYTES_MAX: usize = 256 * 1024;

/// What the state says of an instance that its agent was not told yet. Values are shared, so that taking it out of the state is
/// quick; it is turned into messages when the state is free again.
#[derive(Debug)]
pub(crate) struct News {
    /// Index of the entry that it is true for.
    index: u64,
    /// Tasks to run or to stop.
    tasks: Vec<WantedTask>,
    /// Tasks that are STOPPED or gone.
    removed: Vec<TaskId>,
    /// Groups that the tasks there with an interface of their own are in, the others too.
    pub(crate) security_groups: Vec<Arc<SecurityGroup>>,
}

/// A task with what it runs, and the service that it belongs to.
#[derive(Debug)]
struct WantedTask {
    task: Arc<Task>,
    definition: Arc<TaskDefinition>,
    service: Option<Arc<Service>>,
}

/// What an agent was told in a session. What it was told once is not told again.
#[derive(Debug, Default)]
pub(crate) struct Told {
    tasks: BTreeMap<TaskId, ToldTask>,
    /// Index that the last set was true for; `None` before the first.
    index: Option<u64>,
    has_backlog: bool,
}

#[derive(Debug)]
struct ToldTask {
    /// 0 if the agent has only a placeholder.
    generation: u64,
    security_groups: Vec<SecurityGroupId>,
}

impl Told {
    /// What the state has for an instance beyond this; `None` if there is no such instance (any more). A machine may have hundreds of
    /// tasks and is looked at for each that comes or goes: of the others no more than the generation is read.
    pub(crate) fn news(&self, state: &State, instance: InstanceId) -> Option<News> {
        state.instance(instance)?;
        let is_news = |id: &TaskId, generation: u64| match self.tasks.get(id) {
            Some(told) => told.generation != generation,
            None => true,
        };
        let assigned: BTreeMap<TaskId, u64> = state.assigned_to(instance).collect();
        let new = assigned.iter().filter(|(id, generation)| is_news(id, **generation));
        let mut tasks: Vec<_> = new.filter_map(|(id, _)| WantedTask::of(state, *id)).collect();
        // Newest first: starts and stops must not wait behind assignments that a reconnecting agent already has.
        tasks.sort_by_key(|wanted| Reverse(wanted.task.generation));
        let removed = self.tasks.keys().filter(|id| !assigned.contains_key(id)).copied().collect();
        let known = self.tasks.iter().filter(|(id, _)| assigned.contains_key(id));
        let mut groups: BTreeSet<_> =
            known.flat_map(|(_, told)| told.security_groups.iter().copied()).collect();
        groups.extend(tasks.iter().flat_map(WantedTask::security_groups));
        let security_groups = groups.into_iter().filter_map(|id| state.security_group(id).cloned()).collect();
        Some(News { index: state.last_applied(), tasks, removed, security_groups })
    }

    /// Whether the last set left assignments for later sets.
    pub(crate) const fn has_backlog(&self) -> bool {
        self.has_backlog
    }

    /// The next set, with as many assignments as fit; the others remain news. The first set is COMPLETE and always exists. `None` if
    /// nothing is new since.
    pub(crate) fn tell(&mut self, news: &News) -> Option<AssignmentSet> {
        let mut assignments = batch::take(&mut news.tasks.iter().map(assignment).peekable(), SET_BYTES_MAX);
        let (sent, deferred) = news.tasks.split_at(assignments.len());
        self.has_backlog = !deferred.is_empty();
        if self.index.is_some() && sent.is_empty() && news.removed.is_empty() {
            return None;
        }
        for id in &news.removed {
            self.tasks.remove(id);
        }
        for wanted in sent {
            let (generation, security_groups) = (wanted.task.generation, wanted.security_groups());
            self.tasks.insert(wanted.task.id, ToldTask { generation, security_groups });
        }
        if self.index.is_none() {
            // An agent stops the tasks that a COMPLETE set does not name.
            for wanted in deferred {
                self.tasks.insert(wanted.task.id, ToldTask { generation: 0, security_groups: Vec::new() });
                assignments.push(placeholder(wanted.task.id));
            }
        }
        let before = self.index.replace(news.index);
        Some(AssignmentSet {
            kind: if before.is_some() { Kind::Incremental } else { Kind::Complete }.into(),
            applies_to: before.unwrap_or_default(),
            results_in: news.index,
            assignments,
            removed: news.removed.iter().map(ToString::to_string).collect(),
        })
    }
}

impl WantedTask {
    fn of(state: &State, id: TaskId) -> Option<Self> {
        let task = state.task(id)?;
        // Definitions are never removed while a task uses them.
        let definition = Arc::clone(state.task_definition(&task.definition)?);
        let key = |name: &ServiceName| ServiceKey { cluster: task.cluster.clone(), name: name.clone() };
        let service = task.service.as_ref().and_then(|(name, _)| state.service(&key(name))).cloned();
        Some(Self { task: Arc::clone(task), definition, service })
    }

    fn security_groups(&self) -> Vec<SecurityGroupId> {
        let is_connected = self.task.interface.is_some();
        if is_connected { groups_of(self.task.network.as_ref()) } else { Vec::new() }
    }
}

/// Agents of earlier releases cannot decode a placeholder, and keep a task whose assignment they cannot decode.
fn placeholder(task: TaskId) -> Assignment {
    Assignment {
        task: Some(wire::Task { id: task.to_string(), ..wire::Task::default() }),
        ..Assignment::default()
    }
}

fn assignment(WantedTask { task, definition, service }: &WantedTask) -> Assignment {
    let deployment = task.service.as_ref().map(|(_, deployment)| *deployment);
    let revision = service.as_ref().zip(deployment).and_then(|(service, id)| service.revision(id));
    Assignment {
        generation: task.generation,
        task: Some(task.to_proto()),
        definition: Some(definition.to_proto()),
        image_digests: revision.map(|revision| revision.image_digests.clone()).unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_model::TaskStatus;
    use barque_state::builder::Builder;
    use expect_test::expect;

    /// A set in one line: kind, the indexes it spans, assignments with what is wanted of them, what is removed.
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
    fn sets_follow_each_other_and_say_each_thing_once() {
        let mut world = Builder::new("default");
        let (here, there) = (world.instance(1, "a", 2048, 4096), world.instance(2, "a", 2048, 4096));
        let web = world.definition("web", 128, 64, &[]);
        let first = world.task(11, &web, here);
        world.task(12, &web, there);
        let mut told = Told::default();
        let mut tell = |world: &Builder| {
            let news = told.news(world.state(), here).expect("it is registered");
            told.tell(&news).map_or_else(|| "nothing".to_owned(), |set| line(&set))
        };
        expect!["Complete 0..6 [b RUNNING g5] removed []"].assert_eq(&tell(&world));
        expect!["nothing"].assert_eq(&tell(&world));
        world.report(first, TaskStatus::Running);
        // The agent said so itself.
        expect!["nothing"].assert_eq(&tell(&world));

        world.task(13, &web, here);
        world.stop(first);
        expect!["Incremental 6..9 [b STOPPED g9, d RUNNING g8] removed []"].assert_eq(&tell(&world));
        world.report(first, TaskStatus::Stopped);
        expect!["Incremental 9..10 [] removed [b]"].assert_eq(&tell(&world));
        told = Told::default();
        let again = told.news(world.state(), here).and_then(|news| told.tell(&news)).expect("the first one");
        expect!["Complete 0..10 [d RUNNING g8] removed []"].assert_eq(&line(&again));
    }

    #[test]
    fn nothing_is_wanted_of_an_instance_that_is_not_there() {
        assert!(Told::default().news(Builder::new("default").state(), InstanceId(1)).is_none());
    }
}
