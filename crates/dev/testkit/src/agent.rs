//! An agent: follows what a master tells it, keeps one run of the real engine for each task, and reports.

use crate::master::{Down, Up};
use crate::world::{Event, World};
use barque_agent::simulation::{Gate, Orders};
use barque_model::{DesiredStatus, Task, TaskDefinition, TaskId, TaskReport, TaskStatus, Timestamp};
use barque_task_engine::{Action, Fact, Phase, Progress, Settings, TaskRun};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Shorter than an agent's own, so that a minute is long.
const SETTINGS: Settings = Settings {
    stop_timeout_ms: 3000,
    cleanup_wait_ms: 10_000,
    pull_deadline_ms: 5000,
    create_deadline_ms: 3000,
    start_deadline_ms: 3000,
    signal_deadline_ms: 2000,
    remove_deadline_ms: 3000,
    tries_max: 7,
};
/// How long an agent stays with a master that does not answer.
const SILENCE_MS: u64 = 4000;
/// How long a report waits for its acknowledgement before it is sent again.
const RESEND_MS: u64 = 3000;

/// What an agent has on its disk.
#[derive(Debug, Clone, Default)]
pub(crate) struct Disk {
    sessions: u64,
    /// Log index that was followed up to.
    pub(crate) seen: u64,
    pub(crate) tasks: BTreeMap<TaskId, Memory>,
}

/// What an agent remembers of a task.
#[derive(Debug, Clone)]
pub(crate) struct Memory {
    pub(crate) generation: u64,
    pub(crate) task: Arc<Task>,
    pub(crate) definition: Arc<TaskDefinition>,
    should_stop: bool,
    progress: Progress,
    end_is_committed: bool,
    /// A set was followed that does not name the task any more: no older one will be.
    is_let_go: bool,
}

impl Memory {
    /// Nothing of the task will be started any more.
    pub(crate) const fn is_ending(&self) -> bool {
        self.should_stop || self.progress.stop.is_some()
    }
}

pub(crate) struct Agent {
    gate: Gate,
    runs: BTreeMap<TaskId, Run>,
    /// Tasks that the runtime has and the agent does not remember.
    orphans: BTreeSet<TaskId>,
    /// Those that are nobody's, as long as the runtime has them.
    leftovers: BTreeSet<TaskId>,
    /// Reports that no master has committed yet, with a number that grows.
    reports: BTreeMap<TaskId, (u64, TaskReport)>,
    /// Batches on their way: when they were sent, and which reports they hold.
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
    heard_at: u64,
    is_open: bool,
    /// A set was not followed: the next pulse asks for a complete one. At once, two who repeat each other's messages would never end.
    lacks_all: bool,
}

impl World {
    /// An agent starts with what is on its disk and what its runtime has.
    pub(crate) fn start_agent(&mut self, at: usize) {
        let now = Timestamp(self.now);
        let machine = &mut self.machines[at];
        machine.life += 1;
        let found: BTreeSet<TaskId> = machine.containers.keys().map(|(task, _)| *task).collect();
        let mut runs = BTreeMap::new();
        for (id, memory) in &machine.disk.tasks {
            let containers = memory.definition.spec.containers.clone();
            let mut run = TaskRun::resume(*id, containers, SETTINGS, memory.progress.clone());
            let observed = machine.observed(*id);
            run.adopt(&observed, now);
            if memory.should_stop {
                run.observe(Fact::StopWanted, now);
            }
            runs.insert(*id, Run { run, reported: None, wake_at: None });
        }
        let generations = machine.disk.tasks.iter().map(|(id, memory)| (*id, memory.generation)).collect();
        let newest_container =
            machine.containers.values().map(|container| container.generation).max().unwrap_or(0);
        let orphans = found.into_iter().filter(|id| !runs.contains_key(id)).collect();
        let tasks: Vec<TaskId> = runs.keys().copied().collect();
        machine.agent = Some(Agent {
            gate: Gate::new(machine.disk.seen, generations, newest_container),
            runs,
            orphans,
            leftovers: BTreeSet::new(),
            reports: BTreeMap::new(),
            sent: BTreeMap::new(),
            number: 0,
            seconds: 0,
            link: None,
        });
        let life = machine.life;
        let wait = self.random.within(1..300);
        self.after(wait, Event::Pulse { machine: at, life });
        for task in tasks {
            self.step_task(at, task);
        }
    }

    /// Once a second: syncs the disk, looks for a master, sends a heartbeat, compares with the runtime.
    pub(crate) fn pulse(&mut self, at: usize, life: u64) {
        if self.machines[at].life != life {
            return;
        }
        self.after(1000, Event::Pulse { machine: at, life });
        let now = self.now;
        let machine = &mut self.machines[at];
        machine.synced = machine.disk.clone();
        let Some(agent) = &mut machine.agent else { return };
        agent.seconds += 1;
        let compares = agent.seconds % 5 == 0;
        agent.sent.retain(|_, (sent_at, _)| now - *sent_at < RESEND_MS);
        agent.link = agent.link.take().filter(|link| now - link.heard_at < SILENCE_MS);
        match &mut agent.link {
            Some(link) => {
                let (id, master) = (link.id, link.master);
                let lacks_all = std::mem::take(&mut link.lacks_all);
                self.tell_master(at, id, master, Up::Heartbeat);
                if lacks_all {
                    self.tell_master(at, id, master, Up::Resync);
                }
            }
            None => self.connect(at),
        }
        if compares {
            self.compare(at);
            self.remove_leftovers(at);
        }
        self.send_reports(at);
    }

    fn connect(&mut self, at: usize) {
        self.last_link += 1;
        let (id, master, now) = (self.last_link, self.any_master(), self.now);
        let machine = &mut self.machines[at];
        machine.disk.sessions += 1;
        machine.synced.sessions = machine.disk.sessions;
        let (number, generation) = (machine.disk.sessions, machine.disk.seen);
        if let Some(agent) = &mut machine.agent {
            agent.link = Some(Link { id, master, heard_at: now, is_open: false, lacks_all: false });
            agent.sent.clear();
        }
        self.tell_master(at, id, master, Up::Hello { number, generation });
    }

    fn tell_master(&mut self, machine: usize, link: u64, master: usize, message: Up) {
        if self.machines[machine].is_cut {
            self.broken.insert(link);
        } else {
            self.send(link, Event::Up { link, machine, master, message });
        }
    }

    fn compare(&mut self, at: usize) {
        let now = Timestamp(self.now);
        let machine = &mut self.machines[at];
        let ids: Vec<TaskId> = machine.agent.iter().flat_map(|agent| agent.runs.keys().copied()).collect();
        for id in ids {
            let observed = self.machines[at].observed(id);
            if let Some(run) = self.run(at, id) {
                run.run.reconcile(&observed, now);
            }
            self.step_task(at, id);
        }
    }

    /// Removes what is nobody's; what could not be removed is tried again.
    fn remove_leftovers(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        let (boot, life) = (machine.boot, machine.life);
        let Some(agent) = &mut machine.agent else { return };
        let is_there = |task: &TaskId| machine.containers.keys().any(|(of, _)| of == task);
        agent.leftovers.retain(|task| is_there(task) && !agent.runs.contains_key(task));
        if !agent.leftovers.is_empty() {
            // They tell how far the agent was. Before they are gone, its disk has to.
            machine.synced = machine.disk.clone();
        }
        for task in agent.leftovers.clone() {
            self.after(5, Event::Effect { machine: at, boot, life, task, action: Action::RemoveSandbox });
        }
    }

    fn run(&mut self, at: usize, task: TaskId) -> Option<&mut Run> {
        self.machines[at].agent.as_mut()?.runs.get_mut(&task)
    }

    pub(crate) fn hear_master(&mut self, link: u64, at: usize, message: Down) {
        let now = self.now;
        if self.is_broken(link, at) {
            return;
        }
        let Some(agent) = &mut self.machines[at].agent else { return };
        let Some(known) = agent.link.as_mut().filter(|known| known.id == link) else { return };
        known.heard_at = now;
        match message {
            Down::HeartbeatAck => {}
            Down::Welcome if known.is_open => {}
            Down::Welcome => {
                known.is_open = true;
                agent.gate.session_began();
                self.send_reports(at);
            }
            Down::Committed { batch } => self.committed(at, batch),
            Down::Assignments(set) => match agent.gate.judge(set) {
                Some(orders) => self.follow(at, orders),
                None => known.lacks_all = true,
            },
        }
    }

    fn follow(&mut self, at: usize, orders: Orders) {
        let Some(agent) = &mut self.machines[at].agent else { return };
        let seen = agent.gate.seen();
        let is_told_all = orders.only.is_some();
        let mut gone = orders.removed;
        let mut nobodys = Vec::new();
        if let Some(only) = &orders.only {
            gone.extend(agent.runs.keys().filter(|id| !only.contains(id)));
            nobodys.extend(agent.orphans.iter().copied().filter(|id| !only.contains(id)));
            agent.orphans.retain(|id| only.contains(id));
        }
        self.machines[at].disk.seen = seen;
        self.check_seen(at, seen);
        if is_told_all {
            self.excuse_no_longer(at);
        }
        for (generation, task, definition) in orders.assigned {
            self.check_followed(at, task.id, generation);
            self.assign(at, generation, task, definition);
        }
        if let Some(agent) = &mut self.machines[at].agent {
            agent.leftovers.extend(nobodys);
        }
        self.remove_leftovers(at);
        let now = Timestamp(self.now);
        for task in gone {
            if let Some(memory) = self.machines[at].disk.tasks.get_mut(&task) {
                memory.is_let_go = true;
            }
            if let Some(run) = self.run(at, task).filter(|run| !run.run.is_stopped()) {
                run.run.observe(Fact::StopWanted, now);
                run.run.observe(Fact::CleanUpWanted, now);
            }
            self.step_task(at, task);
        }
    }

    fn assign(&mut self, at: usize, generation: u64, task: Task, definition: TaskDefinition) {
        let (id, now) = (task.id, Timestamp(self.now));
        let should_stop = task.desired_status == DesiredStatus::Stopped;
        let observed = self.machines[at].observed(id);
        let machine = &mut self.machines[at];
        let Some(agent) = &mut machine.agent else { return };
        let run = agent.runs.entry(id).or_insert_with(|| {
            let mut run = TaskRun::new(id, definition.spec.containers.clone(), SETTINGS);
            // What the agent does not remember may run all the same.
            if agent.orphans.remove(&id) {
                run.adopt(&observed, now);
            }
            Run { run, reported: None, wake_at: None }
        });
        if should_stop {
            run.run.observe(Fact::StopWanted, now);
        }
        let memory = machine.disk.tasks.entry(id).or_insert_with(|| Memory {
            generation,
            task: Arc::new(task),
            definition: Arc::new(definition),
            should_stop,
            progress: Progress::default(),
            end_is_committed: false,
            is_let_go: false,
        });
        memory.generation = generation;
        memory.is_let_go = false;
        memory.should_stop |= should_stop;
        self.step_task(at, id);
    }

    pub(crate) fn wake_task(&mut self, at: usize, life: u64, task: TaskId) {
        let now = self.now;
        let is_meant = self.machines[at].life == life
            && self.run(at, task).is_some_and(|run| run.wake_at.is_some_and(|wake_at| wake_at <= now));
        if is_meant {
            self.step_task(at, task);
        }
    }

    pub(crate) fn learn(&mut self, at: usize, life: u64, task: TaskId, fact: Fact) {
        let now = Timestamp(self.now);
        if self.machines[at].life != life {
            return;
        }
        if let Some(run) = self.run(at, task) {
            run.run.observe(fact, now);
            self.step_task(at, task);
        }
    }

    /// Lets the engine say what is next, remembers, reports, and begins it.
    fn step_task(&mut self, at: usize, task: TaskId) {
        let now = self.now;
        let machine = &mut self.machines[at];
        let (life, boot) = (machine.life, machine.boot);
        let Some(agent) = &mut machine.agent else { return };
        let Some(run) = agent.runs.get_mut(&task) else { return };
        let step = run.run.step(Timestamp(now));
        let Some(memory) = machine.disk.tasks.get_mut(&task) else { return };
        let removes = step.actions.contains(&Action::RemoveSandbox);
        let mut ends = memory.progress.containers.iter().zip(&run.run.progress().containers);
        let is_undone = ends.any(|(before, now)| before.phase == Phase::Ended && now.phase != Phase::Ended);
        let has_stopped = run.run.is_stopped() && memory.progress.stopped_at.is_none();
        memory.progress.clone_from(run.run.progress());
        let report = run.run.report();
        let is_over = run.run.is_finished() && memory.end_is_committed && memory.is_let_go;
        let is_known = report.last_status == TaskStatus::Stopped && memory.end_is_committed;
        if run.reported.as_ref() != Some(&report) && !is_known {
            agent.number += 1;
            agent.reports.insert(task, (agent.number, report.clone()));
            run.reported = Some(report);
        }
        let wake_at = step.wake_at.map(|wake_at| wake_at.0.max(now + 1));
        let wakes_anew = wake_at != run.wake_at;
        run.wake_at = wake_at;
        if is_over {
            agent.runs.remove(&task);
            agent.gate.forget(task);
            machine.disk.tasks.remove(&task);
        } else if run.run.is_stopped() || removes {
            // The end is on the disk before it is reported, and whatever is known before containers are removed that tell the same.
            machine.synced = machine.disk.clone();
        }
        if let Some(wake_at) = wake_at.filter(|_| wakes_anew) {
            self.after(wake_at - now, Event::Step { machine: at, life, task });
        }
        for action in step.actions {
            let longest = if matches!(action, Action::Pull { .. }) { 900 } else { self.faults.action_ms_max };
            let takes_ms = self.random.within(1..longest);
            self.after(takes_ms, Event::Effect { machine: at, boot, life, task, action });
        }
        if is_undone {
            self.violate("an agent takes no end back", format!("{task} on machine {at}"));
        }
        if has_stopped {
            self.check_stopped(at, task);
        }
        self.send_reports(at);
    }

    /// Sends what no batch on its way holds.
    fn send_reports(&mut self, at: usize) {
        let now = self.now;
        let Some(agent) = &mut self.machines[at].agent else { return };
        let Some(link) = agent.link.as_ref().filter(|link| link.is_open) else { return };
        let (id, master) = (link.id, link.master);
        let on_its_way: BTreeSet<(TaskId, u64)> =
            agent.sent.values().flat_map(|(_, reports)| reports.iter().copied()).collect();
        let ready =
            agent.reports.iter().filter(|(task, (number, _))| !on_its_way.contains(&(**task, *number)));
        let (held, reports): (Vec<_>, Vec<_>) =
            ready.map(|(task, (number, report))| ((*task, *number), report.clone())).unzip();
        if reports.is_empty() {
            return;
        }
        agent.number += 1;
        let batch = agent.number;
        agent.sent.insert(batch, (now, held));
        self.tell_master(at, id, master, Up::Reports { batch, reports });
    }

    fn committed(&mut self, at: usize, batch: u64) {
        let machine = &mut self.machines[at];
        let Some(agent) = &mut machine.agent else { return };
        let Some((_, held)) = agent.sent.remove(&batch) else { return };
        let mut ended = Vec::new();
        for (task, number) in held {
            let is_last = agent.reports.get(&task).is_some_and(|(last, _)| *last == number);
            let report = if is_last { agent.reports.remove(&task) } else { None };
            if report.is_some_and(|(_, report)| report.last_status == TaskStatus::Stopped) {
                ended.push(task);
            }
        }
        for task in ended {
            if let Some(memory) = self.machines[at].disk.tasks.get_mut(&task) {
                memory.end_is_committed = true;
            }
            self.step_task(at, task);
        }
    }
}
