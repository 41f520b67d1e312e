//! What must hold, and a fold of all that happened.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use barque_model::{DesiredStatus, Family, ServiceStatus, Task, TaskStatus, Timestamp};
use barque_seed_runner::Violation;
use barque_state::State;
use parking_lot::Mutex;

use crate::system;
use crate::world::Service;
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
    #[error(
        "tasks reported as running but not running: {missing:?}; running but not reported: {unreported:?}"
    )]
    Tasks { missing: Vec<(String, String)>, unreported: Vec<String> },
}

/// How far a master is.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Position {
    index: u64,
    digest: u64,
    /// What the state's clock shows.
    clock: Timestamp,
    /// What somebody wants and has not got.
    unmet: Option<String>,
    /// Tasks that are said to run, and where.
    running: BTreeMap<String, String>,
}

impl Position {
    pub(crate) fn of(state: &State) -> Self {
        let (index, digest, clock) = (state.last_applied(), state.digest(), state.now());
        Self { index, digest, clock, ..Self::default() }
    }

    /// With all by which it is judged once nothing goes wrong any more: that takes a while.
    pub(crate) fn in_full(state: &State) -> Self {
        let running = |task: &&Arc<Task>| task.last_status == TaskStatus::Running;
        let services = state.services().filter(|service| service.status == ServiceStatus::Active);
        let mut unmet = services.filter_map(|service| {
            let tasks = state.tasks_of_service(&service.key).filter(running);
            let count = tasks.filter(|task| task.desired_status == DesiredStatus::Running).count() as u64;
            let (wanted, deployments) = (service.desired_count, service.deployments.len());
            let is_met = count == u64::from(wanted) && deployments == 1;
            (!is_met).then(|| {
                let left: Vec<String> =
                    state.tasks_of_service(&service.key).filter_map(|task| left(state, task)).collect();
                let left = left.join(", ");
                format!("{}: {count} of {wanted}, {deployments} deployments; {left}", service.key)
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

/// A task that is not over, for people who look for what it waits for.
fn left(state: &State, task: &Task) -> Option<String> {
    let of = task.service.as_ref().map(|(_, deployment)| *deployment)?;
    let (id, host) = (task.id.to_string(), host(state, task));
    let id = id.get(..6)?;
    (!task.is_stopped())
        .then(|| format!("{id} of {of} {} to be {} {host}", task.last_status, task.desired_status))
}

/// The machine of a task, and whether its agent is heard.
fn host(state: &State, task: &Task) -> String {
    state.instance_of(task).map_or_else(
        || "nowhere".to_owned(),
        |host| format!("on {} {}", host.name, if host.connected { "here" } else { "silent" }),
    )
}

/// A master believes a clock that has been wrong for so long.
const DOUBTED: Duration = Duration::from_secs(600);
/// Clocks may be a minute ahead without having leapt.
const AHEAD_MS_MAX: u64 = 120_000;

/// Sees all machines. Clones see the same.
#[derive(Debug, Clone, Default)]
pub(crate) struct Oracle(Arc<Mutex<Seen>>);

#[derive(Debug, Default)]
struct Seen {
    now: Duration,
    digest: u64,
    violation: Option<Violation>,
    /// The state after an entry, as the first master had it that was seen there.
    states: BTreeMap<u64, u64>,
    /// By family: how often a revision was asked for, and the newest of which somebody was told.
    written: BTreeMap<Family, (u32, u32)>,
    /// The newest term and leader.
    leader: (u64, u64),
    /// By master: the last term in which it led.
    led: BTreeMap<u64, u64>,
    permits: BTreeMap<u64, Permit>,
    positions: BTreeMap<u64, Position>,
    /// Nothing goes wrong any more: masters that have taken a write since.
    mended: Option<BTreeSet<u64>>,
    /// Whether users hold back their writes.
    is_idle: bool,
    /// By master, since the last [`Oracle::take_service`].
    service: BTreeMap<u64, Service>,
    /// How many events each entry had that had any.
    events: BTreeMap<u64, usize>,
    /// Up to where somebody has heard of them.
    cursor: u64,
    /// By master: the id of its data directory, and whether it has a vote with it.
    directories: BTreeMap<u64, (u64, bool)>,
    /// Masters whose disks were rolled back, and which may therefore take a new directory id.
    rolled_back: BTreeSet<u64>,
    /// A master has begun with a wrong clock. It cannot know.
    has_begun_wrong: bool,
}

/// That a master may decide.
#[derive(Debug)]
struct Permit {
    term: u64,
    until: Instant,
    /// When it was first and last seen.
    since: Instant,
    seen: Instant,
}

impl Seen {
    fn fold(&mut self, happened: u64) {
        let now = u64::try_from(self.now.as_millis()).unwrap_or(u64::MAX);
        self.digest = mix(self.digest ^ mix(happened ^ now.rotate_left(32)));
    }

    fn violate(&mut self, invariant: &str, found: String) {
        let at_ms = u64::try_from(self.now.as_millis()).unwrap_or(u64::MAX);
        self.violation.get_or_insert(Violation { at_ms, invariant: invariant.to_owned(), found });
    }
}

impl Oracle {
    /// It is so late.
    pub(crate) fn set_time(&self, now: Duration) {
        self.0.lock().now = now;
    }

    pub(crate) fn violate(&self, invariant: &str, found: String) {
        self.0.lock().violate(invariant, found);
    }

    pub(crate) fn violation(&self) -> Option<Violation> {
        self.0.lock().violation.clone()
    }

    pub(crate) fn digest(&self) -> u64 {
        self.0.lock().digest
    }

    /// A master begins with a clock that is so far ahead.
    pub(crate) fn begins(&self, ahead_s: i64) {
        self.0.lock().has_begun_wrong |= ahead_s > 60;
    }

    /// A master is seen with this state.
    pub(crate) fn stands(&self, master: u64, position: Position) {
        let mut seen = self.0.lock();
        let Position { index, digest, clock, .. } = position;
        seen.fold(master ^ digest);
        if *seen.states.entry(index).or_insert(digest) != digest {
            let found = format!("master {master} differs after entry {index}");
            seen.violate("masters have one state", found);
        }
        let ahead_ms = clock.0.saturating_sub(system::right_clock_ms(seen.now));
        if ahead_ms > AHEAD_MS_MAX && !seen.has_begun_wrong && seen.now < DOUBTED {
            let found = format!("after entry {index} the state's clock is {ahead_ms} ms ahead");
            seen.violate("no clock is believed that leaps", found);
        }
        seen.positions.insert(master, position);
    }

    /// Whether nobody has seen the state after this entry yet.
    pub(crate) fn is_new(&self, index: u64) -> bool {
        !self.0.lock().states.contains_key(&index)
    }

    /// The newest leader.
    pub(crate) fn leader(&self) -> u64 {
        self.0.lock().leader.1
    }

    pub(crate) fn cursor(&self) -> u64 {
        self.0.lock().cursor
    }

    pub(crate) fn set_cursor(&self, cursor: u64) {
        self.0.lock().cursor = cursor;
    }

    /// Somebody who knew all up to `cursor` was told by a master how many events came next, by entry.
    pub(crate) fn told(&self, master: u64, mut cursor: u64, changes: &[(u64, usize)]) {
        let mut seen = self.0.lock();
        for (index, events) in changes {
            let is_next = *index > cursor && seen.events.range(cursor + 1..*index).next().is_none();
            let is_whole = *seen.events.entry(*index).or_insert(*events) == *events;
            if !is_next || !is_whole {
                let found = format!("master {master} told {events} events of entry {index} after {cursor}");
                seen.violate("watchers are told everything once and in order", found);
            }
            cursor = *index;
        }
    }

    /// Somebody asks for another revision. Answers with how often that has been done.
    pub(crate) fn asked(&self, family: &Family) -> u32 {
        let mut seen = self.0.lock();
        let (asked, _) = seen.written.entry(family.clone()).or_default();
        *asked += 1;
        *asked
    }

    /// Somebody was told the number of his revision.
    pub(crate) fn acknowledged(&self, master: u64, family: &Family, revision: u32) {
        let mut seen = self.0.lock();
        seen.fold(master ^ u64::from(revision).rotate_left(48));
        let (asked, last) = seen.written.get(family).copied().unwrap_or_default();
        if revision > asked {
            let found = format!("{family} has revision {revision} after {asked} calls");
            seen.violate("a call is carried out once", found);
        } else if revision <= last {
            let found = format!("{family} got revision {revision} after {last}");
            seen.violate("what is acknowledged is kept", found);
        }
        seen.written.insert(family.clone(), (asked, revision));
        seen.service.entry(master).or_default().has_written = true;
        if let Some(well) = &mut seen.mended {
            well.insert(master);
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
    pub(crate) fn unready(&self, master: u64) {
        self.0.lock().service.entry(master).or_default().was_unready = true;
    }

    /// Returns how each master has served since the previous call.
    pub(crate) fn take_service(&self) -> BTreeMap<u64, Service> {
        std::mem::take(&mut self.0.lock().service)
    }

    /// The newest revisions of which anybody was told: a read that begins now must see them.
    pub(crate) fn known(&self) -> Vec<(Family, u32)> {
        let seen = self.0.lock();
        seen.written.iter().map(|(family, (_, revision))| (family.clone(), *revision)).collect()
    }

    /// Somebody who knew these revisions when he began to read has seen those.
    pub(crate) fn has_read(&self, master: u64, known: &[(Family, u32)], read: Vec<u32>) {
        for ((family, known), read) in known.iter().zip(read) {
            if read < *known {
                let found = format!("master {master} showed revision {read} of {family} after {known}");
                self.violate("a read sees what was acknowledged", found);
            }
        }
    }

    /// A master leads. In one term another one may do so after it: only who decides is alone.
    pub(crate) fn leads(&self, master: u64, term: u64) {
        let mut seen = self.0.lock();
        seen.fold(master ^ term.rotate_left(16));
        seen.leader = seen.leader.max((term, master));
        seen.led.insert(master, term);
    }

    /// A master is in this term. Had it forgotten one in which it led, it could vote there again.
    pub(crate) fn is_in_term(&self, master: u64, term: u64) {
        let mut seen = self.0.lock();
        let led = seen.led.get(&master).copied().unwrap_or_default();
        if term < led {
            let found = format!("master {master} led in term {led}, and is in term {term}");
            seen.violate("a master never goes back to an earlier term", found);
        }
    }

    /// A master is seen while it may decide, until then.
    pub(crate) fn permitted(&self, master: u64, term: u64, until: Instant) {
        let mut seen = self.0.lock();
        let now = Instant::now();
        let before = seen.permits.get(&master).filter(|permit| permit.term == term);
        let since = before.map_or(now, |permit| permit.since);
        // Both could when the other one was seen last.
        let is_beside = |permit: &Permit| permit.until > now && permit.seen >= since;
        let other = seen.permits.iter().find(|(other, permit)| **other != master && is_beside(permit));
        if let Some((other, Permit { term: others_term, .. })) = other {
            let found = format!("master {other} of term {others_term} and master {master} of term {term}");
            seen.violate("one master decides at a time", found);
        }
        seen.permits.insert(master, Permit { term, until, since, seen: now });
    }

    /// A master decides nothing any more: it has handed over, perhaps.
    pub(crate) fn steps_down(&self, master: u64) {
        self.0.lock().permits.remove(&master);
    }

    /// A master runs no more.
    pub(crate) fn ended(&self, master: u64) {
        let mut seen = self.0.lock();
        seen.permits.remove(&master);
        seen.positions.remove(&master);
    }

    /// A master is seen with this data directory. It takes a new id only if a leader finds that it lost acknowledged entries.
    pub(crate) fn has_directory(&self, master: u64, directory_id: u64, has_vote: bool) {
        let mut seen = self.0.lock();
        let before = seen.directories.insert(master, (directory_id, has_vote));
        if before.is_some_and(|(id, _)| id != directory_id) && !seen.rolled_back.remove(&master) {
            seen.violate("acknowledged entries stay on disk", format!("master {master} has lost some"));
        }
    }

    /// The id of a master's data directory, if it was last seen to have a vote with it.
    pub(crate) fn voting_directory(&self, master: u64) -> Option<u64> {
        self.0.lock().directories.get(&master).and_then(|(id, has_vote)| has_vote.then_some(*id))
    }

    /// The disk of a stopped master was emptied or rolled back.
    pub(crate) fn disk_replaced(&self, master: u64, is_rollback: bool) {
        let mut seen = self.0.lock();
        seen.led.remove(&master);
        seen.directories.remove(&master);
        if is_rollback {
            seen.rolled_back.insert(master);
        }
    }

    /// The highest index that any master has applied.
    pub(crate) fn newest_index(&self) -> u64 {
        self.0.lock().states.keys().next_back().copied().unwrap_or_default()
    }

    /// Whether a master runs and has applied this index.
    pub(crate) fn has_applied(&self, master: u64, index: u64) -> bool {
        self.0.lock().positions.get(&master).is_some_and(|position| position.index >= index)
    }

    /// By family, how many writes have been requested. A higher revision stems from a later request.
    pub(crate) fn requested(&self) -> BTreeMap<Family, u32> {
        self.0.lock().written.iter().map(|(family, (asked, _))| (family.clone(), *asked)).collect()
    }

    /// Whether a master runs and has a state.
    pub(crate) fn sees(&self, master: u64) -> bool {
        self.0.lock().positions.contains_key(&master)
    }

    /// Nothing goes wrong any more.
    pub(crate) fn mended(&self) {
        self.0.lock().mended = Some(BTreeSet::new());
    }

    pub(crate) fn is_mended(&self) -> bool {
        self.0.lock().mended.is_some()
    }

    /// Whether nothing goes wrong any more and this master has taken a write since.
    pub(crate) fn is_content(&self, master: u64) -> bool {
        self.0.lock().mended.as_ref().is_some_and(|well| well.contains(&master))
    }

    /// Whether all is well: each of these masters has taken a write, all are in one state, everybody has got what he wants, and
    /// what is said to run does. Else what is missing.
    pub(crate) fn is_well(&self, masters: &[u64], running: &BTreeSet<String>) -> Result<(), NotConverged> {
        let seen = self.0.lock();
        let takes_writes = |master: &&u64| seen.mended.as_ref().is_some_and(|well| well.contains(master));
        let well = masters.iter().filter(takes_writes).count();
        if well < masters.len() {
            return Err(NotConverged::Writes { accepting: well, total: masters.len() });
        }
        let mut positions = seen.positions.values();
        let first = positions.next().cloned().unwrap_or_default();
        if seen.positions.len() != masters.len() || positions.any(|position| *position != first) {
            let indexes: Vec<u64> = seen.positions.values().map(|position| position.index).collect();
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
