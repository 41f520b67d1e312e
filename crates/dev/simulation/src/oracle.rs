//! Checks the global invariants and computes the digest of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use barque_model::{DesiredStatus, Family, ServiceStatus, Task, TaskStatus, Timestamp};
use barque_seed_runner::Violation;
use barque_state::State;
use parking_lot::Mutex;

use crate::system;
use crate::world::Availability;
use barque_rng::mix;

/// A reason why the simulated installation has not yet recovered from its faults.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotConverged {
    #[error("a membership change is still pending")]
    Membership,
    #[error("{accepting} of {total} masters accept writes")]
    Writes { accepting: usize, total: usize },
    #[error("the masters differ; their applied indexes are {0:?}")]
    Replicas(Vec<u64>),
    #[error("a service is not in its desired state: {0}")]
    Service(String),
    #[error("{0}")]
    Scenario(String),
    #[error(
        "tasks reported as running but not running: {missing:?}; running but not reported: {unreported:?}"
    )]
    Tasks { missing: Vec<(String, String)>, unreported: Vec<String> },
}

/// A master's applied state, summarized.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Position {
    index: u64,
    digest: u64,
    /// The state machine's clock.
    clock: Timestamp,
    /// Description of a service that has not converged.
    unmet: Option<String>,
    /// Tasks that the state reports as running, with their hosts.
    running: BTreeMap<String, String>,
}

impl Position {
    pub(crate) fn of(state: &State) -> Self {
        let index = state.last_applied();
        let digest = state.digest();
        let clock = state.now();
        Self { index, digest, clock, ..Self::default() }
    }

    /// Like `of`, but also computes the convergence data, which is expensive.
    pub(crate) fn with_convergence(state: &State) -> Self {
        let running = |task: &&Arc<Task>| task.last_status == TaskStatus::Running;
        // Other clusters have no instances.
        let services = state.services().filter(|service| {
            service.status == ServiceStatus::Active && service.key.cluster.as_str() == crate::user::CLUSTER
        });
        let mut unmet = services.filter_map(|service| {
            let tasks = state.tasks_of_service(&service.key).filter(running);
            let count = tasks.filter(|task| task.desired_status == DesiredStatus::Running).count() as u64;
            let desired = service.desired_count;
            let deployments = service.deployments.len();
            let is_met = count == u64::from(desired) && deployments == 1;
            (!is_met).then(|| {
                let unfinished: Vec<String> = state
                    .tasks_of_service(&service.key)
                    .filter_map(|task| describe_task(state, task))
                    .collect();
                let unfinished = unfinished.join(", ");
                format!("{}: {count} of {desired}, {deployments} deployments; {unfinished}", service.key)
            })
        });
        Self {
            unmet: unmet.next(),
            running: state
                .tasks()
                .filter(running)
                .map(|task| (task.id.to_string(), host(state, task)))
                .collect(),
            ..Self::of(state)
        }
    }
}

/// Describes a service task that has not stopped, for diagnostics.
fn describe_task(state: &State, task: &Task) -> Option<String> {
    let deployment = task.service.as_ref().map(|(_, deployment)| *deployment)?;
    let id = task.id.to_string();
    let host = host(state, task);
    let id = id.get(..6)?;
    (!task.is_stopped()).then(|| {
        format!("{id} of {deployment} {}, desired {}, {host}", task.last_status, task.desired_status)
    })
}

/// Describes a task's instance and its connectivity.
fn host(state: &State, task: &Task) -> String {
    state.instance_of(task).map_or_else(
        || "nowhere".to_owned(),
        |host| format!("on {} {}", host.name, if host.connected { "connected" } else { "disconnected" }),
    )
}

/// Time after which a master accepts a clock jump.
const CLOCK_JUMP_ACCEPTED_AFTER: Duration = Duration::from_secs(600);
/// Tolerated clock lead. Up to a minute of skew does not count as a jump.
const AHEAD_MS_MAX: u64 = 120_000;

/// Observer of all machines. Clones share the same observations.
#[derive(Debug, Clone, Default)]
pub struct Oracle(Arc<Mutex<Observations>>);

#[derive(Debug, Default)]
struct Observations {
    now: Duration,
    digest: u64,
    violation: Option<Violation>,
    /// State digest by log index, as first observed on any master.
    states: BTreeMap<u64, u64>,
    /// By family: the number of write requests and the latest acknowledged revision.
    written: BTreeMap<Family, (u32, u32)>,
    /// The latest term and its leader.
    leader: (u64, u64),
    /// By master: the last term in which it was leader.
    led: BTreeMap<u64, u64>,
    leases: BTreeMap<u64, Lease>,
    /// Number of read indexes that a lease has confirmed.
    lease_confirmations: u64,
    positions: BTreeMap<u64, Position>,
    /// Set once faults are repaired: the masters that have acknowledged a write since.
    repaired: Option<BTreeSet<u64>>,
    /// Whether user writes are suspended.
    is_idle: bool,
    /// By master, since the last [`Oracle::take_service`].
    service: BTreeMap<u64, Availability>,
    /// Event count by log index, for entries that had events.
    events: BTreeMap<u64, usize>,
    /// The simulated watcher's cursor.
    cursor: u64,
    /// By master: the ID of its data directory, and whether it is a voter with that directory.
    directories: BTreeMap<u64, (u64, bool)>,
    /// Masters whose disks were rolled back, and which may therefore take a new directory id.
    rolled_back: BTreeSet<u64>,
    /// Whether a master started with a wrong clock that the others may have shared.
    has_started_with_wrong_clock: bool,
    /// Whether the majority's clocks are known to be right.
    has_right_majority: bool,
}

/// An observed leader lease.
#[derive(Debug)]
struct Lease {
    term: u64,
    until: Instant,
    /// When the lease was first and last observed.
    since: Instant,
    last_seen: Instant,
}

impl Observations {
    fn fold(&mut self, event: u64) {
        let now = u64::try_from(self.now.as_millis()).unwrap_or(u64::MAX);
        self.digest = mix(self.digest ^ mix(event ^ now.rotate_left(32)));
    }

    fn violate(&mut self, invariant: &str, found: String) {
        let at_ms = u64::try_from(self.now.as_millis()).unwrap_or(u64::MAX);
        self.violation.get_or_insert(Violation { at_ms, invariant: invariant.to_owned(), found });
    }
}

impl Oracle {
    /// Sets the current virtual time.
    pub(crate) fn set_time(&self, now: Duration) {
        self.0.lock().now = now;
    }

    /// Ends the run with a violation, unless it has one already.
    pub fn violate(&self, invariant: &str, found: String) {
        self.0.lock().violate(invariant, found);
    }

    pub(crate) fn violation(&self) -> Option<Violation> {
        self.0.lock().violation.clone()
    }

    pub(crate) fn digest(&self) -> u64 {
        self.0.lock().digest
    }

    /// Records that a master starts with its clock `ahead_s` seconds ahead.
    pub(crate) fn record_start(&self, ahead_s: i64) {
        let mut observed = self.0.lock();
        observed.has_started_with_wrong_clock |= ahead_s > 60 && !observed.has_right_majority;
    }

    /// Declares that only a minority will have wrong clocks, which must not move the state's clock.
    pub(crate) fn expect_right_majority(&self) {
        self.0.lock().has_right_majority = true;
    }

    /// Records a master's applied state and checks it against the other masters.
    pub(crate) fn record_position(&self, master: u64, position: Position) {
        let mut observed = self.0.lock();
        let Position { index, digest, clock, .. } = position;
        observed.fold(master ^ digest);
        if *observed.states.entry(index).or_insert(digest) != digest {
            let found = format!("master {master} diverges after entry {index}");
            observed.violate("all masters have the same state", found);
        }
        let ahead_ms = clock.0.saturating_sub(system::true_clock_ms(observed.now));
        if ahead_ms > AHEAD_MS_MAX
            && !observed.has_started_with_wrong_clock
            && observed.now < CLOCK_JUMP_ACCEPTED_AFTER
        {
            let found = format!("after entry {index} the state's clock is {ahead_ms} ms ahead");
            observed.violate("clock jumps are not accepted", found);
        }
        observed.positions.insert(master, position);
    }

    /// Returns whether no master has been observed at this index yet.
    pub(crate) fn is_new(&self, index: u64) -> bool {
        !self.0.lock().states.contains_key(&index)
    }

    /// Returns the latest leader.
    pub(crate) fn leader(&self) -> u64 {
        self.0.lock().leader.1
    }

    pub(crate) fn cursor(&self) -> u64 {
        self.0.lock().cursor
    }

    pub(crate) fn set_cursor(&self, cursor: u64) {
        self.0.lock().cursor = cursor;
    }

    /// Checks the (index, event count) pairs that a master returned to a watcher at `cursor`.
    pub(crate) fn record_watch(&self, master: u64, mut cursor: u64, changes: &[(u64, usize)]) {
        let mut observed = self.0.lock();
        for (index, events) in changes {
            let is_next = *index > cursor && observed.events.range(cursor + 1..*index).next().is_none();
            let is_complete = *observed.events.entry(*index).or_insert(*events) == *events;
            if !is_next || !is_complete {
                let found = format!(
                    "master {master} returned {events} events for entry {index} after cursor {cursor}"
                );
                observed.violate("watchers receive every event once and in order", found);
            }
            cursor = *index;
        }
    }

    /// Records a write request and returns the number of requests for this family.
    pub(crate) fn record_request(&self, family: &Family) -> u32 {
        let mut observed = self.0.lock();
        let (attempts, _) = observed.written.entry(family.clone()).or_default();
        *attempts += 1;
        *attempts
    }

    /// Records that a write was acknowledged with `revision`.
    pub(crate) fn record_acknowledgement(&self, master: u64, family: &Family, revision: u32) {
        let mut observed = self.0.lock();
        observed.fold(master ^ u64::from(revision).rotate_left(48));
        let (request_count, last) = observed.written.get(family).copied().unwrap_or_default();
        if revision > request_count {
            let found = format!("{family} has revision {revision} after {request_count} calls");
            observed.violate("a call is applied at most once", found);
        } else if revision <= last {
            let found = format!("{family} got revision {revision} after {last}");
            observed.violate("acknowledged writes are durable", found);
        }
        observed.written.insert(family.clone(), (request_count, revision));
        observed.service.entry(master).or_default().has_written = true;
        if let Some(writable) = &mut observed.repaired {
            writable.insert(master);
        }
    }

    /// Suspends or resumes the writes of users.
    pub(crate) fn set_idle(&self, is_idle: bool) {
        self.0.lock().is_idle = is_idle;
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.0.lock().is_idle
    }

    /// Records that a master reports itself unready.
    pub(crate) fn record_unready(&self, master: u64) {
        self.0.lock().service.entry(master).or_default().was_unready = true;
    }

    /// Returns how each master has served since the previous call.
    pub(crate) fn take_service(&self) -> BTreeMap<u64, Availability> {
        std::mem::take(&mut self.0.lock().service)
    }

    /// Returns the latest acknowledged revisions, which a read that starts now must see.
    pub(crate) fn acknowledged_revisions(&self) -> Vec<(Family, u32)> {
        let observed = self.0.lock();
        observed.written.iter().map(|(family, (_, revision))| (family.clone(), *revision)).collect()
    }

    /// Checks that a read returned at least the revisions that were `acknowledged_revisions` when it started.
    pub(crate) fn check_read(&self, master: u64, known: &[(Family, u32)], read: Vec<u32>) {
        for ((family, known), read) in known.iter().zip(read) {
            if read < *known {
                let found = format!(
                    "master {master} returned revision {read} of {family} after {known} was acknowledged"
                );
                self.violate("reads see all acknowledged writes", found);
            }
        }
    }

    /// Records a leader. A term may have successive leaders; only the leader lease is exclusive.
    pub(crate) fn record_leader(&self, master: u64, term: u64) {
        let mut observed = self.0.lock();
        observed.fold(master ^ term.rotate_left(16));
        observed.leader = observed.leader.max((term, master));
        observed.led.insert(master, term);
    }

    /// Checks that a master has not forgotten a term in which it led, because it could then vote in it again.
    pub(crate) fn check_term(&self, master: u64, term: u64) {
        let mut observed = self.0.lock();
        let led = observed.led.get(&master).copied().unwrap_or_default();
        if term < led {
            let found = format!("master {master} led in term {led} but is now in term {term}");
            observed.violate("a master's term never decreases", found);
        }
    }

    /// Records that a master holds the leader lease until `until`, and checks that no other master does.
    pub(crate) fn record_lease(&self, master: u64, term: u64, until: Instant) {
        let mut observed = self.0.lock();
        let now = Instant::now();
        let before = observed.leases.get(&master).filter(|lease| lease.term == term);
        let since = before.map_or(now, |lease| lease.since);
        // The leases overlap if both were valid when the other one was last observed.
        let overlaps = |lease: &Lease| lease.until > now && lease.last_seen >= since;
        let other = observed.leases.iter().find(|(other, lease)| **other != master && overlaps(lease));
        if let Some((other, Lease { term: other_term, .. })) = other {
            let found = format!("master {other} of term {other_term} and master {master} of term {term}");
            observed.violate("at most one master holds the leader lease", found);
        }
        observed.leases.insert(master, Lease { term, until, since, last_seen: now });
    }

    pub(crate) fn add_lease_confirmations(&self, count: u64) {
        self.0.lock().lease_confirmations += count;
    }

    pub(crate) fn lease_confirmations(&self) -> u64 {
        self.0.lock().lease_confirmations
    }

    /// Records that a master no longer holds the leader lease.
    pub(crate) fn record_step_down(&self, master: u64) {
        self.0.lock().leases.remove(&master);
    }

    /// Records that a master has stopped.
    pub(crate) fn record_exit(&self, master: u64) {
        let mut observed = self.0.lock();
        observed.leases.remove(&master);
        observed.positions.remove(&master);
    }

    /// Checks a master's directory ID, which changes only if a leader finds that it lost acknowledged
    /// entries.
    pub(crate) fn check_directory(&self, master: u64, directory_id: u64, has_vote: bool) {
        let mut observed = self.0.lock();
        let before = observed.directories.insert(master, (directory_id, has_vote));
        if before.is_some_and(|(id, _)| id != directory_id) && !observed.rolled_back.remove(&master) {
            observed.violate("acknowledged entries stay on disk", format!("master {master} lost entries"));
        }
    }

    /// Returns the ID of a master's data directory, if it was last observed as a voter with it.
    pub(crate) fn voting_directory(&self, master: u64) -> Option<u64> {
        self.0.lock().directories.get(&master).and_then(|(id, has_vote)| has_vote.then_some(*id))
    }

    /// Records that the disk of a stopped master was emptied or rolled back.
    pub(crate) fn disk_replaced(&self, master: u64, is_rollback: bool) {
        let mut observed = self.0.lock();
        observed.led.remove(&master);
        observed.directories.remove(&master);
        if is_rollback {
            observed.rolled_back.insert(master);
        }
    }

    /// Returns the highest index that any master has applied.
    pub(crate) fn newest_index(&self) -> u64 {
        self.0.lock().states.keys().next_back().copied().unwrap_or_default()
    }

    /// Returns whether a master is running and has applied `index`.
    pub(crate) fn has_applied(&self, master: u64, index: u64) -> bool {
        self.0.lock().positions.get(&master).is_some_and(|position| position.index >= index)
    }

    /// Returns the number of write requests by family. A higher revision must come from a later request.
    pub(crate) fn requested(&self) -> BTreeMap<Family, u32> {
        self.0
            .lock()
            .written
            .iter()
            .map(|(family, (request_count, _))| (family.clone(), *request_count))
            .collect()
    }

    /// Returns whether a master is running and its state has been observed.
    pub(crate) fn is_observed(&self, master: u64) -> bool {
        self.0.lock().positions.contains_key(&master)
    }

    /// Records that all faults have been repaired.
    pub(crate) fn record_repair(&self) {
        self.0.lock().repaired = Some(BTreeSet::new());
    }

    /// Returns whether all faults have been repaired.
    pub fn is_repaired(&self) -> bool {
        self.0.lock().repaired.is_some()
    }

    /// Returns whether this master has acknowledged a write since the faults were repaired.
    pub(crate) fn has_written_since_repair(&self, master: u64) -> bool {
        self.0.lock().repaired.as_ref().is_some_and(|writable| writable.contains(&master))
    }

    /// Checks convergence: every master has acknowledged a write, all have the same state, all services are
    /// steady, and the reported tasks match the running containers. The error describes what is missing.
    pub(crate) fn check_converged(
        &self,
        masters: &[u64],
        running: &BTreeSet<String>,
    ) -> Result<(), NotConverged> {
        let observed = self.0.lock();
        let accepts_writes =
            |master: &&u64| observed.repaired.as_ref().is_some_and(|writable| writable.contains(master));
        let writable = masters.iter().filter(accepts_writes).count();
        if writable < masters.len() {
            return Err(NotConverged::Writes { accepting: writable, total: masters.len() });
        }
        let mut positions = observed.positions.values();
        let first = positions.next().cloned().unwrap_or_default();
        if observed.positions.len() != masters.len() || positions.any(|position| *position != first) {
            let indexes: Vec<u64> = observed.positions.values().map(|position| position.index).collect();
            return Err(NotConverged::Replicas(indexes));
        }
        if let Some(unmet) = first.unmet {
            return Err(NotConverged::Service(unmet));
        }
        let unreported: Vec<_> =
            running.iter().filter(|task| !first.running.contains_key(*task)).cloned().collect();
        let missing: Vec<_> = first.running.into_iter().filter(|(task, _)| !running.contains(task)).collect();
        if !missing.is_empty() || !unreported.is_empty() {
            return Err(NotConverged::Tasks { missing, unreported });
        }
        Ok(())
    }
}
