//! Virtual time and the event loop.

use crate::fault::{Faults, Incident};
use crate::ledger::Ledger;
use crate::log::Proposal;
use crate::machine::Machine;
use crate::master::{Down, Master, Up};
use crate::oracle::Oracle;
use crate::user;
use crate::user::{Catalogue, USER};
use crate::watch::WATCHERS;
use barque_buggify::Injector;
use barque_model::TaskId;
use barque_rng::{Random, mix};
use barque_seed_runner::{Outcome, Violation};
use barque_state::{Entry, RequestId, State};
use barque_task_engine::{Action, Fact};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Range of the default fault injection duration.
const SAFETY_MS: Range = (20_000, 120_000);
/// Deadline for convergence after all faults are repaired.
const LIVENESS_MS: u64 = 60_000;

type Range = (u64, u64);

/// A scheduled event.
#[derive(Debug, Clone)]
pub(crate) enum Event {
    /// A proposal reaches the leader.
    Append(Box<Proposal>),
    /// A master checks whether its proposal was applied.
    Retry { master: usize, incarnation: u64, request: RequestId },
    /// A master applies pending entries.
    Apply(usize),
    /// A leader is elected if there is none.
    Elect,
    /// The leader runs its due jobs.
    Drive { master: usize, term: u64 },
    /// Masters send liveness reports and the leader evaluates them.
    ReportLiveness,
    /// A message from an agent arrives at a master.
    Up { link: u64, machine: usize, master: usize, message: Up },
    /// A message from a master arrives at an agent.
    Down { link: u64, machine: usize, message: Down },
    /// An agent's once-per-second tick.
    Tick { machine: usize, incarnation: u64 },
    /// A task's timer fires.
    Step { machine: usize, incarnation: u64, task: TaskId },
    /// A runtime executes an action.
    Effect { machine: usize, boot: u64, incarnation: u64, task: TaskId, action: Action },
    /// An agent observes the result of an action.
    Observe { machine: usize, incarnation: u64, task: TaskId, fact: Fact },
    /// A container exits.
    Exit { machine: usize, boot: u64, task: TaskId, container: String, exit_code: i32 },
    /// A fault is injected.
    Incident(Incident, u64),
    /// A master restarts or reconnects.
    RepairMaster { master: usize, incarnation: u64 },
    /// An agent restarts.
    RestartAgent { machine: usize, incarnation: u64 },
    /// An agent is partitioned from all masters.
    CutLink { machine: usize, outage_ms: u64 },
    /// An agent's partition heals.
    RepairLink { machine: usize },
    /// A user sends a request.
    User,
    /// Users commit to the resource store.
    Commit,
    /// A watcher polls.
    Watch(usize),
}

/// The state of one simulation.
pub(crate) struct World {
    /// True virtual time in milliseconds, without clock skew.
    pub(crate) now: u64,
    pub(crate) random: Random,
    pub(crate) faults: Faults,
    /// The buggify source, which makes rare code paths frequent.
    buggify: Arc<Injector>,
    pub(crate) catalogue: Catalogue,
    /// Log entries after the initial state.
    pub(crate) log: Vec<Entry>,
    /// Last index of the initial state.
    pub(crate) log_begin: u64,
    pub(crate) term: u64,
    pub(crate) leader: Option<usize>,
    pub(crate) masters: Vec<Master>,
    pub(crate) machines: Vec<Machine>,
    /// Number of machines, excluding clones.
    pub(crate) fleet: usize,
    /// Each watcher's cursor.
    pub(crate) cursors: [u64; WATCHERS],
    /// Connections on which a message was lost.
    pub(crate) broken: BTreeSet<u64>,
    pub(crate) last_link: u64,
    pub(crate) oracle: Oracle,
    pub(crate) ledger: Ledger,
    events: BTreeMap<(u64, u64), Event>,
    sequence: u64,
    start: (u64, Instant),
    healed_after_ms: u64,
    counts: BTreeMap<&'static str, u64>,
    digest: u64,
    violation: Option<Violation>,
    trace: bool,
}

impl World {
    pub(crate) fn new(seed: u64, trace: bool) -> Self {
        let buggify = Injector::from_seed(seed);
        buggify.enter();
        let mut random = Random::new(seed);
        let (state, catalogue) = user::initial_state(&mut random);
        let faults = Faults::generate(&mut random);
        let masters = if random.chance(800) { 3 } else { 5 };
        let machines: Vec<Machine> =
            (0..random.within(3..8)).map(|number| Machine::new(number, &mut random)).collect();
        let now = state.now().0;
        let mut world = Self {
            now,
            faults,
            buggify,
            catalogue,
            log: Vec::new(),
            log_begin: state.last_applied(),
            term: 0,
            leader: None,
            masters: (0..masters).map(|_| Master::new(state.clone())).collect(),
            fleet: machines.len(),
            machines,
            cursors: [state.last_applied(); WATCHERS],
            broken: BTreeSet::new(),
            last_link: 0,
            oracle: Oracle::default(),
            ledger: Ledger::default(),
            events: BTreeMap::new(),
            sequence: 0,
            start: (now, Instant::now()),
            healed_after_ms: 0,
            counts: BTreeMap::new(),
            digest: seed,
            violation: None,
            trace,
            random,
        };
        // Half of the runs use the resource store, so that the others keep a log with idle periods.
        if seed.is_multiple_of(2) {
            world.schedule(100, Event::Commit);
        }
        world.log_trace(|world| format!("{:?}", world.faults));
        world
    }

    /// Injects faults for `span`, or for a duration derived from the seed, then repairs them and checks
    /// convergence.
    pub(crate) fn run_to_end(&mut self, span: Option<Duration>) {
        self.elect();
        self.schedule(1000, Event::ReportLiveness);
        self.schedule(100, Event::User);
        for watcher in 0..WATCHERS {
            self.schedule(200, Event::Watch(watcher));
        }
        for machine in 0..self.machines.len() {
            self.start_agent(machine);
        }
        self.schedule_incidents();
        let default_ms = self.random.within(SAFETY_MS.0..SAFETY_MS.1);
        let requested_ms = span.map(|span| u64::try_from(span.as_millis()).unwrap_or(u64::MAX));
        let heal_at = self.now + requested_ms.unwrap_or(default_ms);
        self.run_until(heal_at);
        if self.violation.is_some() {
            return;
        }
        self.heal();
        let mut has_drained = false;
        while self.violation.is_none() {
            let unmet = self.unmet();
            self.healed_after_ms = self.now - heal_at;
            let Some(unmet) = unmet else {
                if std::mem::replace(&mut has_drained, true) {
                    return self.check_guarantees();
                }
                self.drain_one();
                self.run_until(self.now + 1000);
                continue;
            };
            if self.healed_after_ms >= LIVENESS_MS {
                return self.violate("the desired state is reached within a minute", unmet);
            }
            self.run_until(self.now + 1000);
        }
    }

    pub(crate) fn run_until(&mut self, end: u64) {
        while self.violation.is_none()
            && let Some(((time, sequence), event)) = self.events.pop_first()
        {
            if time > end {
                self.events.insert((time, sequence), event);
                break;
            }
            self.now = time;
            self.handle(event);
        }
        self.now = self.now.max(end);
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Append(proposal) => self.append(*proposal),
            Event::Retry { master, incarnation, request } => self.retry(master, incarnation, request),
            Event::Apply(master) => self.apply(master),
            Event::Elect if self.leader.is_none() => self.elect(),
            Event::Elect => {}
            Event::Drive { master, term } => self.drive(master, term),
            Event::ReportLiveness => self.report_liveness(),
            Event::Up { link, machine, master, message } => {
                self.receive_from_agent(link, machine, master, message)
            }
            Event::Down { link, machine, message } => self.receive_from_master(link, machine, message),
            Event::Tick { machine, incarnation } => self.tick(machine, incarnation),
            Event::Step { machine, incarnation, task } => self.wake_task(machine, incarnation, task),
            Event::Effect { machine, boot, incarnation, task, action } => {
                self.execute_action(machine, boot, incarnation, task, action);
            }
            Event::Observe { machine, incarnation, task, fact } => {
                self.observe_fact(machine, incarnation, task, fact)
            }
            Event::Exit { machine, boot, task, container, exit_code } => {
                self.exit(machine, boot, task, container, exit_code);
            }
            Event::Incident(incident, mean_ms) => self.incident(incident, mean_ms),
            Event::RepairMaster { master, incarnation } => self.repair_master(master, incarnation),
            Event::RestartAgent { machine, incarnation }
                if self.machines[machine].incarnation == incarnation =>
            {
                self.start_agent(machine);
            }
            Event::RestartAgent { .. } => {}
            Event::RepairLink { machine } => self.machines[machine].is_cut = false,
            Event::CutLink { machine, outage_ms } => self.cut_agent(machine, outage_ms),
            Event::User => self.random_request(),
            Event::Commit => self.random_commits(),
            Event::Watch(watcher) => self.watch(watcher),
        }
    }

    fn heal(&mut self) {
        self.log_trace(|_| "all faults are repaired".to_owned());
        self.faults = Faults::none();
        self.buggify.end();
        // Drop in-flight user requests, so that none overrides the final desired state.
        let is_user_request = |proposal: &Proposal| proposal.entry.principal == USER;
        self.events.retain(|_, event| {
            let is_late = matches!(event, Event::Append(proposal) if is_user_request(proposal));
            !is_late
                && !matches!(event, Event::Incident(..) | Event::CutLink { .. } | Event::User | Event::Commit)
        });
        for master in 0..self.masters.len() {
            self.masters[master].pending.retain(|_, waiting| !is_user_request(&waiting.proposal));
            self.masters[master].skew_ms = 0;
            self.repair_master(master, self.masters[master].incarnation);
        }
        if self.leader.is_none() {
            self.elect();
        }
        self.stop_clones();
        for machine in 0..self.fleet {
            self.machines[machine].is_cut = false;
            self.machines[machine].is_broken = false;
            if self.machines[machine].agent.is_none() {
                self.start_agent(machine);
            }
        }
        (0..self.masters.len()).for_each(|master| self.apply(master));
        self.request_satisfiable_state();
    }

    pub(crate) fn schedule(&mut self, wait_ms: u64, event: Event) {
        self.sequence += 1;
        self.events.insert((self.now + wait_ms, self.sequence), event);
    }

    /// Converts a virtual time to an `Instant`. Only differences between instants are meaningful.
    pub(crate) fn instant(&self, time: u64) -> Instant {
        self.start.1 + Duration::from_millis(time.saturating_sub(self.start.0))
    }

    pub(crate) fn any_master(&mut self) -> usize {
        usize::try_from(self.random.below(self.masters.len() as u64)).unwrap_or_default()
    }

    pub(crate) fn any_machine(&mut self) -> usize {
        usize::try_from(self.random.below(self.machines.len() as u64)).unwrap_or_default()
    }

    pub(crate) fn state(&self) -> &State {
        &self.masters[self.leader.unwrap_or_default()].state
    }

    /// Counts an injected fault.
    pub(crate) fn count(&mut self, fault: &'static str) {
        *self.counts.entry(fault).or_default() += 1;
        self.record_in_digest(fault.len() as u64);
        self.log_trace(|_| fault.to_owned());
    }

    /// Mixes a value into the digest, on which two runs of a seed must agree.
    pub(crate) fn record_in_digest(&mut self, value: u64) {
        self.digest = mix(self.digest ^ mix(value ^ self.now.rotate_left(32)));
    }

    pub(crate) fn log_trace(&mut self, message: impl FnOnce(&Self) -> String) {
        if self.trace {
            println!("{:>9} {}", self.now - self.start.0, message(self));
        }
    }

    /// Records a violation. The first one ends the run.
    pub(crate) fn violate(&mut self, invariant: &'static str, found: String) {
        self.log_trace(|_| format!("VIOLATION {invariant}: {found}"));
        let at_ms = self.now - self.start.0;
        self.violation.get_or_insert(Violation { invariant: invariant.to_owned(), found, at_ms });
    }

    pub(crate) fn outcome(mut self, seed: u64) -> Outcome {
        self.buggify.end();
        self.counts.extend(self.buggify.counts());
        Outcome {
            seed,
            digest: self.digest,
            simulated_ms: self.now - self.start.0,
            healed_after_ms: self.healed_after_ms,
            faults: self.counts.into_iter().map(|(fault, count)| (fault.to_owned(), count)).collect(),
            violation: self.violation,
        }
    }
}
