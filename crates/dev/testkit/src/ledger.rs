//! Invariants that must hold after every log entry, regardless of who proposed it or how stale its view was.

use crate::world::World;
use barque_codec::{ProposedEntry, encode_entry};
use barque_model::id::ServiceKey;
use barque_model::{
    DesiredStatus, SchedulingStrategy, Service, StopCode, TaskId, TaskStatus, Timestamp, limits,
};
use barque_seed_runner::bank;
use barque_state::command::StartTasks;
use barque_state::{Applied, Command, Entry, Event as Change, RequestId, State};
use std::collections::{BTreeMap, BTreeSet};

/// Number of entries between full state checks, which are expensive.
const SCAN_INTERVAL_ENTRIES: u64 = 50;
const ENTRY_BYTES_MAX: usize = 1 << 20;
const CONTROLLER: &str = "barque:controller";

/// Log history that the checks need.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// State digest and event count after each entry, from the first master that applied it.
    entries: Vec<(u64, usize)>,
    /// The state machine's clock after the last entry.
    now: Timestamp,
    requests: BTreeSet<RequestId>,
    /// Client tokens that started tasks, with the time of use.
    tokens: BTreeMap<String, Timestamp>,
    /// Each task's last status, stop code and stop reason.
    tasks: BTreeMap<TaskId, (TaskStatus, Option<StopCode>, String)>,
}

/// The healthy tasks of each service before a scheduler decision.
pub(crate) type HealthyTasks = BTreeMap<ServiceKey, BTreeSet<TaskId>>;

impl World {
    /// Returns the healthy tasks of all services if this master is the first to apply an entry in which the
    /// scheduler stops tasks.
    pub(crate) fn healthy_before(&self, master_index: usize, entry: &Entry) -> Option<HealthyTasks> {
        let is_first = self.ledger.entries.len() == self.position_of(entry.index);
        let stops = entry.principal == CONTROLLER && matches!(entry.command, Command::StopTasks(_));
        let state = &self.masters[master_index].state;
        (is_first && stops)
            .then(|| state.services().map(|service| (service.key.clone(), healthy(state, service))).collect())
    }

    fn position_of(&self, index: u64) -> usize {
        usize::try_from(index - self.log_begin - 1).unwrap_or_default()
    }

    pub(crate) fn check_applied(
        &mut self,
        master_index: usize,
        entry: &Entry,
        applied: &Applied,
        before: Option<HealthyTasks>,
    ) {
        let state = &self.masters[master_index].state;
        let digest = state.digest();
        let now = state.now();
        if let Some((known, _)) = self.ledger.entries.get(self.position_of(entry.index)) {
            if *known != digest {
                let found = format!("master {master_index} diverges after entry {}", entry.index);
                self.violate("replicas are equal", found);
            }
            return;
        }
        self.ledger.entries.push((digest, applied.events.len()));
        self.record_in_digest(digest);
        if now < std::mem::replace(&mut self.ledger.now, now) {
            self.violate("the state's clock never decreases", format!("{now} after entry {}", entry.index));
        }
        if !self.ledger.requests.insert(entry.request) && !applied.events.is_empty() {
            self.violate("nothing is applied twice", format!("{:?}", entry.command));
        }
        if let Some(before) = before {
            self.check_healthy(master_index, &before);
        }
        self.check_tasks(master_index, applied);
        if let Command::StartTasks(start) = &entry.command {
            self.check_placement(master_index, start, applied);
            self.check_total(master_index, start, applied);
            self.check_size(entry);
        }
        if matches!(entry.command, Command::Commit(_))
            && let Some((invariant, found)) = bank::find_violation(self.masters[master_index].state.store())
        {
            self.violate(invariant, found);
        }
        if entry.index.is_multiple_of(SCAN_INTERVAL_ENTRIES) {
            let errors = self.masters[master_index].state.check();
            if !errors.is_empty() {
                self.violate("the state is consistent", errors.join("; "));
            }
        }
    }

    /// Checks that the scheduler never leaves fewer RUNNING tasks than the lower bound, even with young tasks
    /// or a stale plan.
    fn check_healthy(&mut self, master_index: usize, before: &HealthyTasks) {
        let state = &self.masters[master_index].state;
        let fault = state.services().find_map(|service| {
            let previous = before.get(&service.key)?;
            let current = healthy(state, service);
            let percent = service.deployment_configuration.minimum_healthy_percent;
            let floor = (u64::from(service.desired_count) * u64::from(percent)).div_ceil(100);
            let count = current.len() as u64;
            (!current.is_superset(previous) && count < floor).then(|| {
                format!("{}: the scheduler reduced healthy tasks from {} to {count}, below the minimum of {floor}", service.key, previous.len())
            })
        });
        if let Some(found) = fault {
            self.violate("the scheduler respects minimumHealthyPercent", found);
        }
    }

    /// Checks that task status only advances, and that STOPPED and its reason are final.
    fn check_tasks(&mut self, master_index: usize, applied: &Applied) {
        for event in &applied.events {
            let (Change::TaskStarted(task)
            | Change::TaskStopRequested(task)
            | Change::TaskReachedRunning(task)
            | Change::TaskUpdated(task)
            | Change::TaskStopped(task)) = event
            else {
                continue;
            };
            let Some(task) = self.masters[master_index].state.task(task.task).cloned() else { continue };
            if task.is_stopped() {
                self.check_ended(task.id);
            }
            let current = (task.last_status, task.stop_code, task.stopped_reason.clone());
            let previous = self.ledger.tasks.insert(task.id, current.clone());
            let Some(previous) = previous else { continue };
            if current.0 < previous.0 || previous.0 == TaskStatus::Stopped && previous != current {
                self.violate(
                    "task status only advances",
                    format!("{}: {previous:?}, then {current:?}", task.id),
                );
            }
        }
    }

    /// Checks that each task is placed on an eligible instance as of the index of its entry, and that a
    /// repeated call starts nothing.
    fn check_placement(&mut self, master_index: usize, start: &StartTasks, applied: &Applied) {
        let state = &self.masters[master_index].state;
        let now = state.now();
        let placed =
            |event: &Change| if let Change::TaskStarted(task) = event { Some(task.task) } else { None };
        let started: Vec<TaskId> = applied.events.iter().filter_map(placed).collect();
        let fault = started.iter().filter_map(|id| state.task(*id)).find_map(|task| {
            let instance = state.instance_of(task)?;
            let is_distinct = start.tasks.iter().any(|new| new.id == task.id && new.distinct_instance);
            let mut others = state.tasks_on(instance.id).filter(|other| !other.is_stopped());
            let has_other = others.any(|other| other.id != task.id && other.group == task.group);
            if !instance.accepts_tasks() {
                return Some((
                    "tasks are placed only on eligible instances",
                    format!("{} does not accept tasks", instance.id),
                ));
            }
            let found = || format!("{} on {}", task.group, instance.id);
            (is_distinct && has_other).then(|| ("distinctInstance holds", found()))
        });
        if let Some((invariant, found)) = fault {
            self.violate(invariant, found);
        }
        if let Some(token) = start.token.as_ref().filter(|_| !started.is_empty()) {
            let previous = self.ledger.tokens.insert(token.token.clone(), now);
            if previous.is_some_and(|previous| now.since_ms(previous) <= limits::TOKEN_RETENTION_MS) {
                self.violate("a client token starts tasks once", token.token.clone());
            }
        }
    }

    /// Checks that starting tasks never takes a service above its upper bound. Side-by-side revisions have
    /// separate bounds and are skipped.
    fn check_total(&mut self, master_index: usize, start: &StartTasks, applied: &Applied) {
        let state = &self.masters[master_index].state;
        let Some((name, _)) = start.tasks.first().and_then(|task| task.service.clone()) else { return };
        let key = ServiceKey { cluster: start.cluster.clone(), name };
        // Daemon services are bounded by the number of instances.
        let is_bounded = |service: &Service| {
            service.side_by_side_deployment().is_none()
                && service.scheduling_strategy == SchedulingStrategy::Replica
        };
        let Some(service) = state.service(&key).filter(|service| is_bounded(service)) else { return };
        let desired =
            state.tasks_of_service(&key).filter(|task| task.desired_status == DesiredStatus::Running).count()
                as u64;
        let percent = service.deployment_configuration.maximum_percent;
        let upper_bound = u64::from(service.desired_count) * u64::from(percent) / 100;
        if desired > upper_bound && !applied.events.is_empty() {
            let found = format!("{key}: {desired} tasks, at most {upper_bound} allowed");
            self.violate("the scheduler respects maximumPercent", found);
        }
    }

    /// Checks the entry size, because the real log rejects larger entries.
    fn check_size(&mut self, entry: &Entry) {
        let Entry { proposed_at, request, principal, calls, command, .. } = entry.clone();
        let size_bytes =
            encode_entry(&ProposedEntry { proposed_at, request, principal, calls, command }).len();
        if size_bytes > ENTRY_BYTES_MAX {
            self.violate("every command fits into a log entry", format!("{size_bytes} bytes"));
        }
    }

    /// Checks that a watcher receives every event after its cursor, once and in order.
    pub(crate) fn check_watch(&mut self, cursor: u64, index: u64, events: usize) {
        let is_after_cursor = index > cursor;
        let between = self.position_of(cursor + 1)..self.position_of(index.max(cursor + 1));
        let skipped = self.ledger.entries.get(between).unwrap_or_default();
        let is_next = skipped.iter().all(|(_, events)| *events == 0);
        let is_complete =
            self.ledger.entries.get(self.position_of(index)).is_some_and(|(_, known)| *known == events);
        if !is_after_cursor || !is_next || !is_complete {
            let found = format!("received {events} events of entry {index} after cursor {cursor}");
            self.violate("watchers receive every event once and in order", found);
        }
    }
}

/// The tasks of a service that get traffic and that a user sees RUNNING and not UNHEALTHY.
fn healthy(state: &State, service: &Service) -> BTreeSet<TaskId> {
    let serves = |id| service.serves_traffic(id);
    let tasks = state.tasks_of_service(&service.key);
    let tasks = tasks.filter(|task| task.service.as_ref().is_none_or(|(_, id)| serves(*id)));
    tasks.filter(|task| crate::oracle::is_healthy(state, task)).map(|task| task.id).collect()
}
