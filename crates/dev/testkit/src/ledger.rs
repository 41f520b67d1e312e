//! What must hold after each entry of the log, whoever wrote it and however old his view was.

use crate::world::World;
use barque_codec::{ProposedEntry, encode_entry};
use barque_model::id::ServiceKey;
use barque_model::{
    DesiredStatus, SchedulingStrategy, Service, StopCode, TaskId, TaskStatus, Timestamp, limits,
};
use barque_state::command::StartTasks;
use barque_state::{Applied, Command, Entry, Event as Change, RequestId, State};
use std::collections::{BTreeMap, BTreeSet};

/// The state is looked through as a whole each so many entries: that costs a scan.
const SCAN_EVERY: u64 = 50;
const ENTRY_BYTES_MAX: usize = 1 << 20;
const CONTROLLER: &str = "barque:controller";

/// What is remembered of the log to judge by.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// The digest after each entry and the number of its events, as the first master that applied it had them.
    entries: Vec<(u64, usize)>,
    /// What the state's clock showed.
    now: Timestamp,
    requests: BTreeSet<RequestId>,
    /// Client tokens that started tasks, and when.
    tokens: BTreeMap<String, Timestamp>,
    /// How far each task has come, and why it stopped.
    tasks: BTreeMap<TaskId, (TaskStatus, Option<StopCode>, String)>,
}

/// The healthy tasks of services before one of our own decisions.
pub(crate) type Before = BTreeMap<ServiceKey, BTreeSet<TaskId>>;

impl World {
    /// How services stand, if this master is the first to apply an entry that stops tasks for them.
    pub(crate) fn before(&self, at: usize, entry: &Entry) -> Option<Before> {
        let is_first = self.ledger.entries.len() == self.place_of(entry.index);
        let stops = entry.principal == CONTROLLER && matches!(entry.command, Command::StopTasks(_));
        let state = &self.masters[at].state;
        (is_first && stops)
            .then(|| state.services().map(|service| (service.key.clone(), healthy(state, service))).collect())
    }

    fn place_of(&self, index: u64) -> usize {
        usize::try_from(index - self.log_begin - 1).unwrap_or_default()
    }

    pub(crate) fn check_applied(
        &mut self,
        at: usize,
        entry: &Entry,
        applied: &Applied,
        before: Option<Before>,
    ) {
        let state = &self.masters[at].state;
        let (digest, now) = (state.digest(), state.now());
        if let Some((known, _)) = self.ledger.entries.get(self.place_of(entry.index)) {
            if *known != digest {
                let found = format!("master {at} differs after entry {}", entry.index);
                self.violate("replicas are equal", found);
            }
            return;
        }
        self.ledger.entries.push((digest, applied.events.len()));
        self.note(digest);
        if now < std::mem::replace(&mut self.ledger.now, now) {
            self.violate("the state's clock never goes back", format!("{now} after entry {}", entry.index));
        }
        if !self.ledger.requests.insert(entry.request) && !applied.events.is_empty() {
            self.violate("nothing is applied twice", format!("{:?}", entry.command));
        }
        if let Some(before) = before {
            self.check_healthy(at, &before);
        }
        self.check_tasks(at, applied);
        if let Command::StartTasks(start) = &entry.command {
            self.check_places(at, start, applied);
            self.check_total(at, start, applied);
            self.check_size(entry);
        }
        if entry.index.is_multiple_of(SCAN_EVERY) {
            let wrong = self.masters[at].state.check();
            if !wrong.is_empty() {
                self.violate("the state is sound", wrong.join("; "));
            }
        }
    }

    /// The scheduler never leaves fewer RUNNING tasks than the lower bound, however young they are and however old the plan is.
    fn check_healthy(&mut self, at: usize, before: &Before) {
        let state = &self.masters[at].state;
        let fault = state.services().find_map(|service| {
            let (was, is) = (before.get(&service.key)?, healthy(state, service));
            let percent = service.deployment_configuration.minimum_healthy_percent;
            let floor = (u64::from(service.desired_count) * u64::from(percent)).div_ceil(100);
            let count = is.len() as u64;
            (!is.is_superset(was) && count < floor).then(|| {
                format!("{}: {} healthy, then {count} by our own action, of {floor}", service.key, was.len())
            })
        });
        if let Some(found) = fault {
            self.violate("min healthy is never violated by our own action", found);
        }
    }

    /// Tasks only come further; STOPPED is final, and so is why.
    fn check_tasks(&mut self, at: usize, applied: &Applied) {
        for event in &applied.events {
            let (Change::TaskStarted(task)
            | Change::TaskStopRequested(task)
            | Change::TaskCameToRun(task)
            | Change::TaskUpdated(task)
            | Change::TaskStopped(task)) = event
            else {
                continue;
            };
            let Some(task) = self.masters[at].state.task(task.task).cloned() else { continue };
            if task.is_stopped() {
                self.check_ended(task.id);
            }
            let is = (task.last_status, task.stop_code, task.stopped_reason.clone());
            let was = self.ledger.tasks.insert(task.id, is.clone());
            let Some(was) = was else { continue };
            if is.0 < was.0 || was.0 == TaskStatus::Stopped && was != is {
                self.violate("tasks only come further", format!("{}: {was:?}, then {is:?}", task.id));
            }
        }
    }

    /// A task goes where tasks are taken and nothing is against it, at the very index at which it is placed; and a call that comes
    /// again starts nothing.
    fn check_places(&mut self, at: usize, start: &StartTasks, applied: &Applied) {
        let state = &self.masters[at].state;
        let now = state.now();
        let placed =
            |event: &Change| if let Change::TaskStarted(task) = event { Some(task.task) } else { None };
        let started: Vec<TaskId> = applied.events.iter().filter_map(placed).collect();
        let fault = started.iter().filter_map(|id| state.task(*id)).find_map(|task| {
            let instance = state.instance_of(task)?;
            let is_distinct = start.tasks.iter().any(|new| new.id == task.id && new.distinct_instance);
            let mut others = state.tasks_on(instance.id).filter(|other| !other.is_stopped());
            let has_other = others.any(|other| other.id != task.id && other.group == task.group);
            if !instance.takes_tasks() {
                return Some(("tasks go only where they are taken", format!("{} is not open", instance.id)));
            }
            let found = || format!("{} on {}", task.group, instance.id);
            (is_distinct && has_other).then(|| ("distinctInstance holds", found()))
        });
        if let Some((invariant, found)) = fault {
            self.violate(invariant, found);
        }
        if let Some(token) = start.token.as_ref().filter(|_| !started.is_empty()) {
            let before = self.ledger.tokens.insert(token.token.clone(), now);
            if before.is_some_and(|before| now.since_ms(before) <= limits::TOKEN_KEPT_MS) {
                self.violate("a client token starts tasks once", token.token.clone());
            }
        }
    }

    /// Nothing that we start brings a service above its upper bound. Revisions beside each other have one each.
    fn check_total(&mut self, at: usize, start: &StartTasks, applied: &Applied) {
        let state = &self.masters[at].state;
        let Some((name, _)) = start.tasks.first().and_then(|task| task.service.clone()) else { return };
        let key = ServiceKey { cluster: start.cluster.clone(), name };
        // Daemons are bounded by their instances.
        let is_bounded =
            |it: &Service| it.apart().is_none() && it.scheduling_strategy == SchedulingStrategy::Replica;
        let Some(service) = state.service(&key).filter(|service| is_bounded(service)) else { return };
        let wanted =
            state.tasks_of_service(&key).filter(|task| task.desired_status == DesiredStatus::Running).count()
                as u64;
        let percent = service.deployment_configuration.maximum_percent;
        let most = u64::from(service.desired_count) * u64::from(percent) / 100;
        if wanted > most && !applied.events.is_empty() {
            let found = format!("{key}: {wanted} tasks, {most} may exist");
            self.violate("max percent is never exceeded by our own action", found);
        }
    }

    /// The real log refuses a larger entry.
    fn check_size(&mut self, entry: &Entry) {
        let Entry { proposed_at, request, principal, calls, command, .. } = entry.clone();
        let size_bytes =
            encode_entry(&ProposedEntry { proposed_at, request, principal, calls, command }).len();
        if size_bytes > ENTRY_BYTES_MAX {
            self.violate("every command fits into a log entry", format!("{size_bytes} bytes"));
        }
    }

    /// Whoever watches from a cursor on is told of everything after it, once and in order.
    pub(crate) fn check_told(&mut self, cursor: u64, index: u64, events: usize) {
        let is_news = index > cursor;
        let between = self.place_of(cursor + 1)..self.place_of(index.max(cursor + 1));
        let passed_over = self.ledger.entries.get(between).unwrap_or_default();
        let is_next = passed_over.iter().all(|(_, events)| *events == 0);
        let is_whole =
            self.ledger.entries.get(self.place_of(index)).is_some_and(|(_, known)| *known == events);
        if !is_news || !is_next || !is_whole {
            let found = format!("the {events} events of entry {index} after those of {cursor}");
            self.violate("watchers are told everything once and in order", found);
        }
    }
}

/// The tasks of a service that get traffic and that a user sees RUNNING and not UNHEALTHY.
fn healthy(state: &State, service: &Service) -> BTreeSet<TaskId> {
    let serves = |id| service.serves(id);
    let tasks = state.tasks_of_service(&service.key);
    let tasks = tasks.filter(|task| task.service.as_ref().is_none_or(|(_, id)| serves(*id)));
    tasks.filter(|task| crate::oracle::is_healthy(state, task)).map(|task| task.id).collect()
}
