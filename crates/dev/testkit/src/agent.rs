//! A simulated agent, which applies assignments, runs the real task engine for each task and reports task
//! status.

use crate::master::{Down, Up};
use crate::world::{Event, World};
use barque_agent::simulation::{AssignmentGate, AssignmentUpdate};
use barque_model::{DesiredStatus, Task, TaskDefinition, TaskId, TaskReport, TaskStatus, Timestamp};
use barque_task_engine::{Action, Fact, Phase, Progress, Reservations, Settings, TaskRun};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Shorter timeouts than a real agent's, so that much happens within a simulated minute.
const SETTINGS: Settings = Settings {
    stop_timeout_ms: 3000,
    cleanup_wait_ms: 10_000,
    pull_deadline_ms: 5000,
    create_deadline_ms: 3000,
    start_deadline_ms: 3000,
    signal_deadline_ms: 2000,
    remove_deadline_ms: 3000,
    attempts_max: 7,
};
/// Time without a message after which an agent abandons its master.
const MASTER_TIMEOUT_MS: u64 = 4000;
/// Time after which an unacknowledged report is resent.
const RESEND_AFTER_MS: u64 = 3000;

/// An agent's persistent state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Disk {
    sessions: u64,
    /// Log index of the latest applied assignment set.
    pub(crate) seen: u64,
    pub(crate) tasks: BTreeMap<TaskId, TaskRecord>,
}

/// An agent's persistent record of a task.
#[derive(Debug, Clone)]
pub(crate) struct TaskRecord {
    pub(crate) generation: u64,
    pub(crate) task: Arc<Task>,
    pub(crate) definition: Arc<TaskDefinition>,
    should_stop: bool,
    progress: Progress,
    end_is_committed: bool,
    /// Whether an applied set no longer includes the task. Older sets are never applied afterwards.
    is_unassigned: bool,
}

impl TaskRecord {
    /// Returns whether the task is stopping, so that no more containers will start.
    pub(crate) const fn is_ending(&self) -> bool {
        self.should_stop || self.progress.stop.is_some()
    }
}

pub(crate) struct Agent {
    gate: AssignmentGate,
    runs: BTreeMap<TaskId, Run>,
    reservations: Reservations,
    /// Tasks that the runtime has but the agent has no record of.
    orphans: BTreeSet<TaskId>,
    /// Unassigned tasks that must be removed from the runtime.
    leftovers: BTreeSet<TaskId>,
    /// Uncommitted reports, each with a sequence number.
    reports: BTreeMap<TaskId, (u64, TaskReport)>,
    /// In-flight batches: their send time and the reports that they contain.
    sent: BTreeMap<u64, (u64, Vec<(TaskId, u64)>)>,
    number: u64,
    seconds: u64,
    link: Option<Link>,
}

struct Run {
    run: TaskRun,
    reported: Option<TaskReport>,
    wake_at: Option<u64>,
}

/// A connection to a master.
struct Link {
    id: u64,
    master: usize,
    last_seen_at: u64,
    is_open: bool,
    /// Whether a set was rejected, so that the next tick requests a complete one. An immediate request could
    /// loop forever when messages are duplicated.
    needs_resync: bool,
}

impl World {
    /// Starts an agent from its disk and the runtime's containers.
    pub(crate) fn start_agent(&mut self, machine_index: usize) {
        let now = Timestamp(self.now);
        let machine = &mut self.machines[machine_index];
        machine.incarnation += 1;
        let found: BTreeSet<TaskId> = machine.containers.keys().map(|(task, _)| *task).collect();
        let mut runs = BTreeMap::new();
        let mut reservations = Reservations::new(machine.resources);
        for (id, record) in &machine.disk.tasks {
            let containers = record.definition.spec.containers.clone();
            let mut run = TaskRun::resume(*id, containers, SETTINGS, record.progress.clone());
            let observed = machine.observed(*id);
            run.adopt(&observed, now);
            if record.should_stop {
                run.observe(Fact::StopRequested, now);
            }
            reservations.restore(&record.task, &run);
            runs.insert(*id, Run { run, reported: None, wake_at: None });
        }
        let generations = machine.disk.tasks.iter().map(|(id, record)| (*id, record.generation)).collect();
        let newest_container =
            machine.containers.values().map(|container| container.generation).max().unwrap_or(0);
        let orphans = found.into_iter().filter(|id| !runs.contains_key(id)).collect();
        let tasks: Vec<TaskId> = runs.keys().copied().collect();
        machine.agent = Some(Agent {
            gate: AssignmentGate::new(machine.disk.seen, generations, newest_container),
            runs,
            reservations,
            orphans,
            leftovers: BTreeSet::new(),
            reports: BTreeMap::new(),
            sent: BTreeMap::new(),
            number: 0,
            seconds: 0,
            link: None,
        });
        let incarnation = machine.incarnation;
        let wait = self.random.within(1..300);
        self.schedule(wait, Event::Tick { machine: machine_index, incarnation });
        for task in tasks {
            self.step_task(machine_index, task);
        }
    }

    /// Runs once a second: syncs the disk, reconnects or sends a heartbeat, and periodically reconciles with
    /// the runtime.
    pub(crate) fn tick(&mut self, machine_index: usize, incarnation: u64) {
        if self.machines[machine_index].incarnation != incarnation {
            return;
        }
        self.schedule(1000, Event::Tick { machine: machine_index, incarnation });
        let now = self.now;
        let machine = &mut self.machines[machine_index];
        machine.synced = machine.disk.clone();
        let Some(agent) = &mut machine.agent else { return };
        agent.seconds += 1;
        let should_reconcile = agent.seconds % 5 == 0;
        agent.sent.retain(|_, (sent_at, _)| now - *sent_at < RESEND_AFTER_MS);
        agent.link = agent.link.take().filter(|link| now - link.last_seen_at < MASTER_TIMEOUT_MS);
        match &mut agent.link {
            Some(link) => {
                let id = link.id;
                let master = link.master;
                let needs_resync = std::mem::take(&mut link.needs_resync);
                self.send_to_master(machine_index, id, master, Up::Heartbeat);
                if needs_resync {
                    self.send_to_master(machine_index, id, master, Up::Resync);
                }
            }
            None => self.connect(machine_index),
        }
        if should_reconcile {
            self.reconcile_with_runtime(machine_index);
            self.remove_leftovers(machine_index);
        }
        self.send_reports(machine_index);
    }

    fn connect(&mut self, machine_index: usize) {
        self.last_link += 1;
        let id = self.last_link;
        let master = self.any_master();
        let now = self.now;
        let machine = &mut self.machines[machine_index];
        machine.disk.sessions += 1;
        machine.synced.sessions = machine.disk.sessions;
        let number = machine.disk.sessions;
        let generation = machine.disk.seen;
        if let Some(agent) = &mut machine.agent {
            agent.link = Some(Link { id, master, last_seen_at: now, is_open: false, needs_resync: false });
            agent.sent.clear();
        }
        self.send_to_master(machine_index, id, master, Up::Hello { number, generation });
    }

    fn send_to_master(&mut self, machine: usize, link: u64, master: usize, message: Up) {
        if self.machines[machine].is_cut {
            self.broken.insert(link);
        } else {
            self.send(link, Event::Up { link, machine, master, message });
        }
    }

    fn reconcile_with_runtime(&mut self, machine_index: usize) {
        let now = Timestamp(self.now);
        let machine = &mut self.machines[machine_index];
        let ids: Vec<TaskId> = machine.agent.iter().flat_map(|agent| agent.runs.keys().copied()).collect();
        for id in ids {
            let observed = self.machines[machine_index].observed(id);
            if let Some(run) = self.run(machine_index, id) {
                run.run.reconcile(&observed, now);
            }
            self.step_task(machine_index, id);
        }
    }

    /// Removes unassigned containers, retrying earlier failures.
    fn remove_leftovers(&mut self, machine_index: usize) {
        let machine = &mut self.machines[machine_index];
        let boot = machine.boot;
        let incarnation = machine.incarnation;
        let Some(agent) = &mut machine.agent else { return };
        let has_containers = |task: &TaskId| machine.containers.keys().any(|(owner, _)| owner == task);
        agent.leftovers.retain(|task| has_containers(task) && !agent.runs.contains_key(task));
        if !agent.leftovers.is_empty() {
            // Their generations record the agent's progress, so sync the disk before removing them.
            machine.synced = machine.disk.clone();
        }
        for task in agent.leftovers.clone() {
            self.schedule(
                5,
                Event::Effect {
                    machine: machine_index,
                    boot,
                    incarnation,
                    task,
                    action: Action::RemoveSandbox,
                },
            );
        }
    }

    fn run(&mut self, machine_index: usize, task: TaskId) -> Option<&mut Run> {
        self.machines[machine_index].agent.as_mut()?.runs.get_mut(&task)
    }

    pub(crate) fn receive_from_master(&mut self, link: u64, machine_index: usize, message: Down) {
        let now = self.now;
        if self.is_broken(link, machine_index) {
            return;
        }
        let Some(agent) = &mut self.machines[machine_index].agent else { return };
        let Some(current_link) = agent.link.as_mut().filter(|current_link| current_link.id == link) else {
            return;
        };
        current_link.last_seen_at = now;
        match message {
            Down::HeartbeatAck => {}
            Down::Welcome if current_link.is_open => {}
            Down::Welcome => {
                current_link.is_open = true;
                agent.gate.start_session();
                self.send_reports(machine_index);
            }
            Down::Committed { batch } => self.handle_committed(machine_index, batch),
            Down::Assignments(set) => match agent.gate.evaluate(set) {
                Some(orders) => self.apply_orders(machine_index, orders),
                None => current_link.needs_resync = true,
            },
        }
    }

    fn apply_orders(&mut self, machine_index: usize, orders: AssignmentUpdate) {
        let Some(agent) = &mut self.machines[machine_index].agent else { return };
        let seen = agent.gate.applied_index();
        let is_complete_set = orders.complete_set.is_some();
        let mut gone = orders.removed;
        let mut unowned = Vec::new();
        if let Some(only) = &orders.complete_set {
            gone.extend(agent.runs.keys().filter(|id| !only.contains(id)));
            unowned.extend(agent.orphans.iter().copied().filter(|id| !only.contains(id)));
            agent.orphans.retain(|id| only.contains(id));
        }
        self.machines[machine_index].disk.seen = seen;
        self.check_seen(machine_index, seen);
        if is_complete_set {
            self.start_exemption_countdown(machine_index);
        }
        // Tasks that already have containers hold their reservations before any new task is admitted.
        let mut assigned = orders.assigned;
        assigned.sort_by_cached_key(|(_, task, _)| self.machines[machine_index].observed(task.id).is_empty());
        for (generation, task, definition) in assigned {
            self.check_generation(machine_index, task.id, generation);
            self.assign(machine_index, generation, task, definition);
        }
        if let Some(agent) = &mut self.machines[machine_index].agent {
            agent.leftovers.extend(unowned);
        }
        self.remove_leftovers(machine_index);
        let now = Timestamp(self.now);
        for task in gone {
            if let Some(record) = self.machines[machine_index].disk.tasks.get_mut(&task) {
                record.is_unassigned = true;
            }
            if let Some(run) = self.run(machine_index, task).filter(|run| !run.run.is_stopped()) {
                run.run.observe(Fact::StopRequested, now);
                run.run.observe(Fact::CleanUpRequested, now);
            }
            self.step_task(machine_index, task);
        }
    }

    fn assign(&mut self, machine_index: usize, generation: u64, task: Task, definition: TaskDefinition) {
        let id = task.id;
        let now = Timestamp(self.now);
        let should_stop = task.desired_status == DesiredStatus::Stopped;
        let observed = self.machines[machine_index].observed(id);
        let machine = &mut self.machines[machine_index];
        let Some(agent) = &mut machine.agent else { return };
        let run = agent.runs.entry(id).or_insert_with(|| {
            let mut run = TaskRun::new(id, definition.spec.containers.clone(), SETTINGS);
            // A task without a record may still have running containers.
            if agent.orphans.remove(&id) {
                run.adopt(&observed, now);
            }
            Run { run, reported: None, wake_at: None }
        });
        agent.reservations.restore(&task, &run.run);
        if should_stop {
            run.run.observe(Fact::StopRequested, now);
        }
        let record = machine.disk.tasks.entry(id).or_insert_with(|| TaskRecord {
            generation,
            task: Arc::new(task),
            definition: Arc::new(definition),
            should_stop,
            progress: Progress::default(),
            end_is_committed: false,
            is_unassigned: false,
        });
        record.generation = generation;
        record.is_unassigned = false;
        record.should_stop |= should_stop;
        self.step_task(machine_index, id);
    }

    pub(crate) fn wake_task(&mut self, machine_index: usize, incarnation: u64, task: TaskId) {
        let now = self.now;
        let is_due = self.machines[machine_index].incarnation == incarnation
            && self
                .run(machine_index, task)
                .is_some_and(|run| run.wake_at.is_some_and(|wake_at| wake_at <= now));
        if is_due {
            self.step_task(machine_index, task);
        }
    }

    pub(crate) fn observe_fact(&mut self, machine_index: usize, incarnation: u64, task: TaskId, fact: Fact) {
        let now = Timestamp(self.now);
        if self.machines[machine_index].incarnation != incarnation {
            return;
        }
        if let Some(run) = self.run(machine_index, task) {
            run.run.observe(fact, now);
            self.step_task(machine_index, task);
        }
    }

    /// Steps the task engine, records its progress, reports it and starts the resulting actions.
    fn step_task(&mut self, machine_index: usize, task: TaskId) {
        let now = self.now;
        let machine = &mut self.machines[machine_index];
        let incarnation = machine.incarnation;
        let boot = machine.boot;
        let Some(agent) = &mut machine.agent else { return };
        let Some(run) = agent.runs.get_mut(&task) else { return };
        let Some(record) = machine.disk.tasks.get_mut(&task) else { return };
        agent.reservations.admit(&record.task, &mut run.run);
        let step = run.run.step(Timestamp(now));
        let has_released = agent.reservations.release(&run.run);
        let removes = step.actions.contains(&Action::RemoveSandbox);
        let mut ends = record.progress.containers.iter().zip(&run.run.progress().containers);
        let is_reverted = ends.any(|(before, now)| before.phase == Phase::Ended && now.phase != Phase::Ended);
        let has_stopped = run.run.is_stopped() && record.progress.stopped_at.is_none();
        record.progress.clone_from(run.run.progress());
        let report = run.run.report();
        let is_over = run.run.is_finished() && record.end_is_committed && record.is_unassigned;
        let is_known = report.last_status == TaskStatus::Stopped && record.end_is_committed;
        if run.reported.as_ref() != Some(&report) && !is_known {
            agent.number += 1;
            agent.reports.insert(task, (agent.number, report.clone()));
            run.reported = Some(report);
        }
        let wake_at = step.wake_at.map(|wake_at| wake_at.0.max(now + 1));
        let is_rescheduled = wake_at != run.wake_at;
        run.wake_at = wake_at;
        if is_over {
            agent.runs.remove(&task);
            agent.gate.remove_task(task);
            machine.disk.tasks.remove(&task);
        } else if run.run.is_stopped() || removes {
            // Persist the stop before reporting it, and persist all progress before removing the containers
            // that evidence it.
            machine.synced = machine.disk.clone();
        }
        if let Some(wake_at) = wake_at.filter(|_| is_rescheduled) {
            self.schedule(wake_at - now, Event::Step { machine: machine_index, incarnation, task });
        }
        for action in step.actions {
            let longest = if matches!(action, Action::Pull { .. }) { 900 } else { self.faults.action_ms_max };
            let takes_ms = self.random.within(1..longest);
            self.schedule(
                takes_ms,
                Event::Effect { machine: machine_index, boot, incarnation, task, action },
            );
        }
        if is_reverted {
            self.violate(
                "an agent never reverts a container's exit",
                format!("{task} on machine {machine_index}"),
            );
        }
        if has_stopped {
            self.check_stopped(machine_index, task);
        }
        self.send_reports(machine_index);
        if has_released {
            self.step_queued_tasks(machine_index);
        }
    }

    fn step_queued_tasks(&mut self, machine_index: usize) {
        let runs = self.machines[machine_index].agent.iter().flat_map(|agent| &agent.runs);
        let queued: Vec<TaskId> = runs.filter(|(_, run)| run.run.is_queued()).map(|(id, _)| *id).collect();
        for task in queued {
            self.step_task(machine_index, task);
        }
    }

    /// Sends the reports that are not in an in-flight batch.
    fn send_reports(&mut self, machine_index: usize) {
        let now = self.now;
        let Some(agent) = &mut self.machines[machine_index].agent else { return };
        let Some(link) = agent.link.as_ref().filter(|link| link.is_open) else { return };
        let id = link.id;
        let master = link.master;
        let in_flight: BTreeSet<(TaskId, u64)> =
            agent.sent.values().flat_map(|(_, reports)| reports.iter().copied()).collect();
        let ready =
            agent.reports.iter().filter(|(task, (number, _))| !in_flight.contains(&(**task, *number)));
        let (contents, reports): (Vec<_>, Vec<_>) =
            ready.map(|(task, (number, report))| ((*task, *number), report.clone())).unzip();
        if reports.is_empty() {
            return;
        }
        agent.number += 1;
        let batch = agent.number;
        agent.sent.insert(batch, (now, contents));
        self.send_to_master(machine_index, id, master, Up::Reports { batch, reports });
    }

    fn handle_committed(&mut self, machine_index: usize, batch: u64) {
        let machine = &mut self.machines[machine_index];
        let Some(agent) = &mut machine.agent else { return };
        let Some((_, contents)) = agent.sent.remove(&batch) else { return };
        let mut ended = Vec::new();
        for (task, number) in contents {
            let is_last = agent.reports.get(&task).is_some_and(|(last, _)| *last == number);
            let report = if is_last { agent.reports.remove(&task) } else { None };
            if report.is_some_and(|(_, report)| report.last_status == TaskStatus::Stopped) {
                ended.push(task);
            }
        }
        for task in ended {
            if let Some(record) = self.machines[machine_index].disk.tasks.get_mut(&task) {
                record.end_is_committed = true;
            }
            self.step_task(machine_index, task);
        }
    }
}
