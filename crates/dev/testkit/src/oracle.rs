//! What must hold of machines and what runs there, checked after each step that could break it, and what all must come to.

use crate::machine::{Container, Machine};
use crate::world::World;
use barque_model::{
    DesiredStatus, HealthStatus, InstanceStatus, Port, Resources, RolloutState, Task, TaskId, TaskStatus,
    Timestamp,
};
use barque_state::State;
use barque_task_engine::ObservedState;
use std::collections::{BTreeMap, BTreeSet};

/// What is remembered to judge by.
#[derive(Debug, Default)]
pub(crate) struct Oracle {
    /// Containers that were started, ever, by machine.
    started: BTreeSet<(usize, TaskId, String)>,
    /// Log index that each machine's agent followed last.
    seen: BTreeMap<usize, u64>,
    /// Highest generation that an agent followed, by machine and task.
    followed: BTreeMap<(usize, TaskId), u64>,
}

impl Oracle {
    /// A machine has got an earlier disk: what has run there may run once more, for nobody there knows of it, and masters may not have heard.
    pub(crate) fn disk_is_older(&mut self, machine: usize) {
        self.started.retain(|(at, ..)| *at != machine);
    }

    /// An agent has lost what it had not synced, and cannot be held to it.
    pub(crate) fn agent_forgot(&mut self, at: usize) {
        self.seen.remove(&at);
        self.followed.retain(|(machine, _), _| *machine != at);
    }
}

impl World {
    /// A container has begun to run: nobody else may run the task, it never ran before, and the machine has room for it. A machine
    /// whose disk is not its own any more may do what it did before.
    pub(crate) fn check_started(&mut self, at: usize, task: TaskId, name: &str) {
        let id = self.machines[at].id;
        let runs = |((of, _), container): (&(TaskId, String), &Container)| *of == task && container.is_live();
        let mut others = self.machines.iter().filter(|machine| machine.id != id);
        if let Some(other) = others.find(|machine| machine.containers.iter().any(runs)) {
            let found = format!("{task} on {} and {id}", other.id);
            return self.violate("at most one live container per task", found);
        }
        let is_new = self.oracle.started.insert((at, task, name.to_owned()));
        if self.now < self.machines[at].excused_until {
            return;
        }
        if !is_new {
            self.violate("no container is started twice", format!("{task} on machine {at}"));
        }
        let machine = &self.machines[at];
        let mut live: BTreeMap<TaskId, (Resources, Vec<Port>)> = BTreeMap::new();
        for ((id, _), container) in machine.containers.iter().filter(|(_, container)| container.is_live()) {
            live.insert(*id, (container.reserved, container.ports.clone()));
        }
        let taken = live.values().fold(Resources::default(), |sum, (reserved, _)| sum.plus(*reserved));
        let mut ports = BTreeSet::new();
        let twice = live.values().flat_map(|(_, ports)| ports).find(|port| !ports.insert(**port)).copied();
        if machine.resources.minus(taken).is_none() {
            self.violate("no machine runs more than it has room for", format!("machine {at}: {taken:?}"));
        }
        if let Some(port) = twice {
            self.violate("no port is taken twice", format!("port {port} on machine {at}"));
        }
    }

    /// Containers are about to be removed. If they have run, the disk says so too: a machine that loses its power now must not run them again.
    pub(crate) fn check_removed(&mut self, at: usize, task: TaskId) {
        let machine = &self.machines[at];
        let mut containers = machine.containers.iter().filter(|((of, _), _)| *of == task);
        let is_noted = match machine.synced.tasks.get(&task) {
            Some(memory) => memory.is_ending(),
            None => containers.clone().all(|(_, container)| container.generation <= machine.synced.seen),
        };
        let is_excused = self.now < machine.excused_until;
        if !is_noted
            && !is_excused
            && containers.any(|(_, container)| container.state != ObservedState::Created)
        {
            self.violate("what has run is noted before it is removed", format!("{task} on machine {at}"));
        }
    }

    /// An agent calls a task STOPPED: nothing of it runs there.
    pub(crate) fn check_stopped(&mut self, at: usize, task: TaskId) {
        let mut containers = self.machines[at].containers.iter();
        if containers.any(|((of, _), container)| *of == task && container.is_live()) {
            self.violate("nothing runs of what an agent calls STOPPED", format!("{task} on machine {at}"));
        }
    }

    /// A task is STOPPED: nothing of it runs, so that others may have its place.
    pub(crate) fn check_ended(&mut self, task: TaskId) {
        let is_held = |machine: &&Machine| self.now >= machine.excused_until;
        let runs = |machine: &&Machine| {
            machine.containers.iter().any(|((of, _), container)| *of == task && container.is_live())
        };
        if let Some(machine) = self.machines.iter().filter(is_held).find(runs) {
            let found = format!("{task} on {}", machine.id);
            self.violate("nothing runs of a task that is STOPPED", found);
        }
    }

    /// An agent follows the log up to here.
    pub(crate) fn check_seen(&mut self, at: usize, seen: u64) {
        let last = self.oracle.seen.entry(at).or_default();
        let is_older = seen < *last && self.now >= self.machines[at].excused_until;
        let found = format!("machine {at} followed entry {seen} after {last}");
        *last = seen;
        if is_older {
            self.violate("agents never act on what is older than they know", found);
        }
    }

    pub(crate) fn check_followed(&mut self, at: usize, task: TaskId, generation: u64) {
        let last = self.oracle.followed.entry((at, task)).or_default();
        let is_older = generation < *last && self.now >= self.machines[at].excused_until;
        *last = generation.max(*last);
        if is_older {
            let found = format!("machine {at} followed generation {generation} of {task}");
            self.violate("agents never act on an older generation", found);
        }
    }

    /// What is desired and not so; `None` if all is well.
    pub(crate) fn unmet(&self) -> Option<String> {
        let Some(leader) = self.leader else { return Some("nobody leads".to_owned()) };
        let end = self.log_begin + self.log.len() as u64;
        if let Some(behind) = self.masters.iter().position(|master| master.state.last_applied() < end) {
            return Some(format!("master {behind} is behind"));
        }
        let state = &self.masters[leader].state;
        for service in self.live_services().iter().filter_map(|key| state.service(key)) {
            let healthy = state.tasks_of_service(&service.key).filter(|task| is_healthy(state, task)).count();
            let is_done = |deployment: &barque_model::Deployment| {
                deployment.rollout_state == RolloutState::Completed
                    && Some(&deployment.definition) == service.definition.as_ref()
            };
            let rest = service.deployments.len() != 1 || !service.deployments.iter().all(is_done);
            if healthy as u64 != u64::from(service.desired_count) || rest {
                let event = service.events.first().map(|event| event.message.clone()).unwrap_or_default();
                let (key, desired) = (&service.key, service.desired_count);
                let deployments = service.deployments.len();
                let now = Timestamp(self.clock_of(leader));
                let report = barque_reconcile::plan(state, key, now, 0).report;
                return Some(format!(
                    "{key}: {healthy} of {desired}, {deployments} deployments; {event}; next: {report}"
                ));
            }
        }
        if let Some(left) = self.left_behind() {
            return Some(left);
        }
        let running = |task: &&std::sync::Arc<Task>| task.last_status == TaskStatus::Running;
        let told: BTreeSet<TaskId> = state.tasks().filter(running).map(|task| task.id).collect();
        let containers = self.machines.iter().flat_map(|machine| &machine.containers);
        let live = containers.filter(|(_, container)| container.is_live()).map(|((task, _), _)| *task);
        let live: BTreeSet<TaskId> = live.collect();
        let differing: Vec<String> = live.symmetric_difference(&told).map(ToString::to_string).collect();
        (!differing.is_empty()).then(|| format!("masters and machines disagree on {}", differing.join(", ")))
    }

    /// Tasks of services on DRAINING instances, and containers that no agent knows of.
    fn left_behind(&self) -> Option<String> {
        let state = self.state();
        let stays = |task: &&std::sync::Arc<Task>| {
            let instance = state.instance_of(task);
            let is_draining = instance.is_some_and(|it| it.status == InstanceStatus::Draining);
            is_draining && task.service.is_some() && !task.is_stopped()
        };
        if let Some(task) = state.tasks().find(stays) {
            return Some(format!("{} stays on an instance that is DRAINING", task.id));
        }
        let mut machines = self.machines.iter();
        let nobodys = machines.find_map(|machine| {
            let mut tasks = machine.containers.keys().map(|(task, _)| task);
            tasks.find(|task| !machine.disk.tasks.contains_key(task))
        });
        nobodys.map(|task| format!("containers of {task} are left, and no agent knows of them"))
    }
}

pub(crate) fn is_healthy(state: &State, task: &Task) -> bool {
    let is_heard = task.instance.and_then(|id| state.instance(id)).is_some_and(|instance| instance.connected);
    let runs = task.last_status == TaskStatus::Running && task.desired_status == DesiredStatus::Running;
    is_heard && runs && task.health != HealthStatus::Unhealthy
}
