//! Invariants of machines and their containers, checked after every step that could violate them, and the
//! convergence condition.

use crate::machine::{Container, Machine};
use crate::world::World;
use barque_model::{
    DesiredStatus, InstanceStatus, Port, Resources, RolloutState, Task, TaskId, TaskStatus, Timestamp,
};
use barque_state::State;
use barque_task_engine::ObservedState;
use std::collections::{BTreeMap, BTreeSet};

/// History that the checks need.
#[derive(Debug, Default)]
pub(crate) struct Oracle {
    /// Every container that was ever started, by machine.
    started: BTreeSet<(usize, TaskId, String)>,
    /// Log index that each machine's agent last applied.
    seen: BTreeMap<usize, u64>,
    /// Highest generation that an agent applied, by machine and task.
    generations: BTreeMap<(usize, TaskId), u64>,
}

impl Oracle {
    /// Records a disk rollback. Containers may start again there, because the agent has no record of them and
    /// the masters may not have received a report.
    pub(crate) fn record_disk_rollback(&mut self, machine: usize) {
        self.started.retain(|(machine_index, ..)| *machine_index != machine);
    }

    /// Records that an agent lost its unsynced state, so that it is not checked against it.
    pub(crate) fn record_lost_state(&mut self, machine_index: usize) {
        self.seen.remove(&machine_index);
        self.generations.retain(|(machine, _), _| *machine != machine_index);
    }
}

impl World {
    /// Checks a container start: the task runs nowhere else, the container never ran before, and the machine
    /// has capacity. A machine with a cloned or rolled-back disk is exempt from the last two.
    pub(crate) fn check_started(&mut self, machine_index: usize, task: TaskId, name: &str) {
        let id = self.machines[machine_index].id;
        let runs =
            |((owner, _), container): (&(TaskId, String), &Container)| *owner == task && container.is_live();
        let mut others = self.machines.iter().filter(|machine| machine.id != id);
        if let Some(other) = others.find(|machine| machine.containers.iter().any(runs)) {
            let found = format!("{task} on {} and {id}", other.id);
            return self.violate("at most one live container per task", found);
        }
        let is_new = self.oracle.started.insert((machine_index, task, name.to_owned()));
        if self.now < self.machines[machine_index].exempt_until {
            return;
        }
        if !is_new {
            self.violate("no container is started twice", format!("{task} on machine {machine_index}"));
        }
        let machine = &self.machines[machine_index];
        let mut live: BTreeMap<TaskId, (Resources, Vec<Port>)> = BTreeMap::new();
        for ((id, _), container) in machine.containers.iter().filter(|(_, container)| container.is_live()) {
            live.insert(*id, (container.reserved, container.ports.clone()));
        }
        let taken =
            live.values().fold(Resources::default(), |sum, (reserved, _)| sum.saturating_add(*reserved));
        let mut ports = BTreeSet::new();
        let duplicate =
            live.values().flat_map(|(_, ports)| ports).find(|port| !ports.insert(**port)).copied();
        if machine.resources.checked_sub(taken).is_none() {
            self.violate("no machine is overcommitted", format!("machine {machine_index}: {taken:?}"));
        }
        if let Some(port) = duplicate {
            self.violate("no port is allocated twice", format!("port {port} on machine {machine_index}"));
        }
    }

    /// Checks that containers that have run are recorded on disk before their removal, so that a power loss
    /// cannot cause them to run again.
    pub(crate) fn check_removed(&mut self, machine_index: usize, task: TaskId) {
        let machine = &self.machines[machine_index];
        let mut containers = machine.containers.iter().filter(|((owner, _), _)| *owner == task);
        let is_persisted = match machine.synced.tasks.get(&task) {
            Some(record) => record.is_ending(),
            None => containers.clone().all(|(_, container)| container.generation <= machine.synced.seen),
        };
        let is_exempt = self.now < machine.exempt_until;
        if !is_persisted
            && !is_exempt
            && containers.any(|(_, container)| container.state != ObservedState::Created)
        {
            self.violate(
                "a container's run is persisted before its removal",
                format!("{task} on machine {machine_index}"),
            );
        }
    }

    /// Checks that no container is running when an agent reports a task as STOPPED.
    pub(crate) fn check_stopped(&mut self, machine_index: usize, task: TaskId) {
        let mut containers = self.machines[machine_index].containers.iter();
        if containers.any(|((owner, _), container)| *owner == task && container.is_live()) {
            self.violate(
                "a task that an agent reports as STOPPED has no running containers",
                format!("{task} on machine {machine_index}"),
            );
        }
    }

    /// Checks that a STOPPED task has no running containers, so that its resources can be reused.
    pub(crate) fn check_ended(&mut self, task: TaskId) {
        let is_checked = |machine: &&Machine| self.now >= machine.exempt_until;
        let runs = |machine: &&Machine| {
            machine.containers.iter().any(|((owner, _), container)| *owner == task && container.is_live())
        };
        if let Some(machine) = self.machines.iter().filter(is_checked).find(runs) {
            let found = format!("{task} on {}", machine.id);
            self.violate("a STOPPED task has no running containers", found);
        }
    }

    /// Checks that an agent's applied log index never decreases.
    pub(crate) fn check_seen(&mut self, machine_index: usize, seen: u64) {
        let last = self.oracle.seen.entry(machine_index).or_default();
        let is_older = seen < *last && self.now >= self.machines[machine_index].exempt_until;
        let found = format!("machine {machine_index} applied entry {seen} after {last}");
        *last = seen;
        if is_older {
            self.violate("agents never apply an older assignment set", found);
        }
    }

    pub(crate) fn check_generation(&mut self, machine_index: usize, task: TaskId, generation: u64) {
        let last = self.oracle.generations.entry((machine_index, task)).or_default();
        let is_older = generation < *last && self.now >= self.machines[machine_index].exempt_until;
        *last = generation.max(*last);
        if is_older {
            let found = format!("machine {machine_index} applied generation {generation} of {task}");
            self.violate("agents never act on an older generation", found);
        }
    }

    /// Describes the first difference from the desired state, or returns `None` if the system has converged.
    pub(crate) fn unmet(&self) -> Option<String> {
        let Some(leader) = self.leader else { return Some("no leader is elected".to_owned()) };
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
            let is_deploying = service.deployments.len() != 1 || !service.deployments.iter().all(is_done);
            if healthy as u64 != u64::from(service.desired_count) || is_deploying {
                let event = service.events.first().map(|event| event.message.clone()).unwrap_or_default();
                let key = &service.key;
                let desired = service.desired_count;
                let deployments = service.deployments.len();
                let now = Timestamp(self.clock_of(leader));
                let report = barque_reconcile::plan(state, key, now, 0).report;
                return Some(format!(
                    "{key}: {healthy} of {desired}, {deployments} deployments; {event}; next: {report}"
                ));
            }
        }
        if let Some(leftover) = self.find_leftover() {
            return Some(leftover);
        }
        let running = |task: &&std::sync::Arc<Task>| task.last_status == TaskStatus::Running;
        let reported: BTreeSet<TaskId> = state.tasks().filter(running).map(|task| task.id).collect();
        let containers = self.machines.iter().flat_map(|machine| &machine.containers);
        let live = containers.filter(|(_, container)| container.is_live()).map(|((task, _), _)| *task);
        let live: BTreeSet<TaskId> = live.collect();
        let differing: Vec<String> = live.symmetric_difference(&reported).map(ToString::to_string).collect();
        (!differing.is_empty()).then(|| format!("masters and machines disagree on {}", differing.join(", ")))
    }

    /// Finds service tasks on DRAINING instances, and containers that no agent tracks.
    fn find_leftover(&self) -> Option<String> {
        let state = self.state();
        let stays = |task: &&std::sync::Arc<Task>| {
            let instance = state.instance_of(task);
            let is_draining = instance.is_some_and(|instance| instance.status == InstanceStatus::Draining);
            is_draining && task.service.is_some() && !task.is_stopped()
        };
        if let Some(task) = state.tasks().find(stays) {
            return Some(format!("{} remains on a DRAINING instance", task.id));
        }
        let mut machines = self.machines.iter();
        let untracked = machines.find_map(|machine| {
            let mut tasks = machine.containers.keys().map(|(task, _)| task);
            tasks.find(|task| !machine.disk.tasks.contains_key(task))
        });
        untracked.map(|task| format!("containers of {task} remain, but no agent tracks them"))
    }
}

pub(crate) fn is_healthy(state: &State, task: &Task) -> bool {
    let is_connected =
        task.instance.and_then(|id| state.instance(id)).is_some_and(|instance| instance.connected);
    let runs = task.last_status == TaskStatus::Running && task.desired_status == DesiredStatus::Running;
    is_connected && runs && !task.is_unhealthy()
}
