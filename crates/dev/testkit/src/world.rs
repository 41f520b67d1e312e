//! Time and events.

use crate::fault::{Faults, Incident};
use crate::ledger::Ledger;
use crate::log::Proposal;
use crate::machine::Machine;
use crate::master::{Down, Master, Up};
use crate::oracle::Oracle;
use crate::user;
use crate::user::{Catalogue, USER};
use crate::watch::WATCHERS;
use barque_buggify::Chance;
use barque_model::TaskId;
use barque_rng::{Random, mix};
use barque_seed_runner::{Outcome, Violation};
use barque_state::{Entry, RequestId, State};
use barque_task_engine::{Action, Fact};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long things go wrong, where nobody says for how long.
const SAFETY_MS: Range = (20_000, 120_000);
/// How long everything may take to be well after that.
const LIVENESS_MS: u64 = 60_000;

type Range = (u64, u64);

/// Something that happens at its time.
#[derive(Debug, Clone)]
pub(crate) enum Event {
    /// A proposal reaches the leader.
    Append(Box<Proposal>),
    /// A master looks whether a proposal of its own was applied.
    Retry { master: usize, life: u64, request: RequestId },
    /// A master applies what it lacks.
    Apply(usize),
    /// Somebody is elected if nobody leads.
    Elect,
    /// The leader looks at what is due.
    Drive { master: usize, term: u64 },
    /// Masters vouch for their agents, the leader judges.
    Beat,
    /// From an agent to a master.
    Up { link: u64, machine: usize, master: usize, message: Up },
    /// From a master to an agent.
    Down { link: u64, machine: usize, message: Down },
    /// An agent's second is over.
    Pulse { machine: usize, life: u64 },
    /// A task has something to do.
    Step { machine: usize, life: u64, task: TaskId },
    /// A runtime does what it was asked to.
    Effect { machine: usize, boot: u64, life: u64, task: TaskId, action: Action },
    /// An agent learns of it.
    Learn { machine: usize, life: u64, task: TaskId, fact: Fact },
    /// A container ends.
    Exit { machine: usize, boot: u64, task: TaskId, container: String, exit_code: i32 },
    /// Something goes wrong.
    Incident(Incident, u64),
    /// A master starts again, or reaches the others again.
    MendMaster { master: usize, life: u64 },
    /// An agent starts again.
    MendAgent { machine: usize, life: u64 },
    /// An agent reaches no master for a while.
    CutLink { machine: usize, outage_ms: u64 },
    /// An agent reaches the masters again.
    MendLink { machine: usize },
    /// Somebody wants something.
    User,
    /// A watcher asks what is new.
    Watch(usize),
}

/// Everything there is.
pub(crate) struct World {
    /// Milliseconds, as nobody's clock shows them.
    pub(crate) now: u64,
    pub(crate) random: Random,
    pub(crate) faults: Faults,
    /// What the code does seldom, and here often.
    rare: Arc<Chance>,
    pub(crate) catalogue: Catalogue,
    /// Entries after those that made the first state.
    pub(crate) log: Vec<Entry>,
    /// The last index before them.
    pub(crate) log_begin: u64,
    pub(crate) term: u64,
    pub(crate) leader: Option<usize>,
    pub(crate) masters: Vec<Master>,
    pub(crate) machines: Vec<Machine>,
    /// How many of them are no copies.
    pub(crate) fleet: usize,
    /// Index up to which each watcher knows everything.
    pub(crate) cursors: [u64; WATCHERS],
    /// Connections on which a message was lost.
    pub(crate) broken: BTreeSet<u64>,
    pub(crate) last_link: u64,
    pub(crate) oracle: Oracle,
    pub(crate) ledger: Ledger,
    events: BTreeMap<(u64, u64), Event>,
    sequence: u64,
    begin: (u64, Instant),
    healed_after_ms: u64,
    counts: BTreeMap<&'static str, u64>,
    digest: u64,
    violation: Option<Violation>,
    trace: bool,
}

impl World {
    pub(crate) fn new(seed: u64, trace: bool) -> Self {
        let rare = Chance::of(seed);
        rare.enter();
        let mut random = Random::new(seed);
        let (state, catalogue) = user::first_state(&mut random);
        let faults = Faults::draw(&mut random);
        let masters = if random.chance(800) { 3 } else { 5 };
        let machines: Vec<Machine> =
            (0..random.within(3..8)).map(|number| Machine::new(number, &mut random)).collect();
        let now = state.now().0;
        let mut world = Self {
            now,
            faults,
            rare,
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
            begin: (now, Instant::now()),
            healed_after_ms: 0,
            counts: BTreeMap::new(),
            digest: seed,
            violation: None,
            trace,
            random,
        };
        world.say(|world| format!("{:?}", world.faults));
        world
    }

    /// From the first fault to the last wish fulfilled. Things go wrong for `span`, or for as long as the seed says.
    pub(crate) fn live(&mut self, span: Option<Duration>) {
        self.elect();
        self.after(1000, Event::Beat);
        self.after(100, Event::User);
        for watcher in 0..WATCHERS {
            self.after(200, Event::Watch(watcher));
        }
        for machine in 0..self.machines.len() {
            self.start_agent(machine);
        }
        self.schedule_incidents();
        let drawn_ms = self.random.within(SAFETY_MS.0..SAFETY_MS.1);
        let wanted_ms = span.map(|span| u64::try_from(span.as_millis()).unwrap_or(u64::MAX));
        let heal_at = self.now + wanted_ms.unwrap_or(drawn_ms);
        self.pass_until(heal_at);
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
                self.pass_until(self.now + 1000);
                continue;
            };
            if self.healed_after_ms >= LIVENESS_MS {
                return self.violate("all that is desired is so within a minute", unmet);
            }
            self.pass_until(self.now + 1000);
        }
    }

    pub(crate) fn pass_until(&mut self, end: u64) {
        while self.violation.is_none()
            && let Some(((at, sequence), event)) = self.events.pop_first()
        {
            if at > end {
                self.events.insert((at, sequence), event);
                break;
            }
            self.now = at;
            self.happen(event);
        }
        self.now = self.now.max(end);
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Append(proposal) => self.append(*proposal),
            Event::Retry { master, life, request } => self.retry(master, life, request),
            Event::Apply(master) => self.apply(master),
            Event::Elect if self.leader.is_none() => self.elect(),
            Event::Elect => {}
            Event::Drive { master, term } => self.drive(master, term),
            Event::Beat => self.beat(),
            Event::Up { link, machine, master, message } => self.hear_agent(link, machine, master, message),
            Event::Down { link, machine, message } => self.hear_master(link, machine, message),
            Event::Pulse { machine, life } => self.pulse(machine, life),
            Event::Step { machine, life, task } => self.wake_task(machine, life, task),
            Event::Effect { machine, boot, life, task, action } => {
                self.effect(machine, boot, life, task, action);
            }
            Event::Learn { machine, life, task, fact } => self.learn(machine, life, task, fact),
            Event::Exit { machine, boot, task, container, exit_code } => {
                self.exit(machine, boot, task, container, exit_code);
            }
            Event::Incident(incident, mean_ms) => self.incident(incident, mean_ms),
            Event::MendMaster { master, life } => self.mend_master(master, life),
            Event::MendAgent { machine, life } if self.machines[machine].life == life => {
                self.start_agent(machine);
            }
            Event::MendAgent { .. } => {}
            Event::MendLink { machine } => self.machines[machine].is_cut = false,
            Event::CutLink { machine, outage_ms } => self.cut_agent(machine, outage_ms),
            Event::User => self.wish(),
            Event::Watch(watcher) => self.watch(watcher),
        }
    }

    fn heal(&mut self) {
        self.say(|_| "everything is mended".to_owned());
        self.faults = Faults::none();
        self.rare.end();
        // What users wished before must not be heard after their last wish.
        let is_wish = |proposal: &Proposal| proposal.entry.principal == USER;
        self.events.retain(|_, event| {
            let is_late = matches!(event, Event::Append(proposal) if is_wish(proposal));
            !is_late && !matches!(event, Event::Incident(..) | Event::CutLink { .. } | Event::User)
        });
        for master in 0..self.masters.len() {
            self.masters[master].waiting.retain(|_, waiting| !is_wish(&waiting.proposal));
            self.masters[master].skew_ms = 0;
            self.mend_master(master, self.masters[master].life);
        }
        if self.leader.is_none() {
            self.elect();
        }
        self.end_clones();
        for machine in 0..self.fleet {
            self.machines[machine].is_cut = false;
            self.machines[machine].is_broken = false;
            if self.machines[machine].agent.is_none() {
                self.start_agent(machine);
            }
        }
        (0..self.masters.len()).for_each(|master| self.apply(master));
        self.wish_for_the_best();
    }

    pub(crate) fn after(&mut self, wait_ms: u64, event: Event) {
        self.sequence += 1;
        self.events.insert((self.now + wait_ms, self.sequence), event);
    }

    /// This moment for code that wants an `Instant`: only distances matter to it.
    pub(crate) fn instant(&self, at: u64) -> Instant {
        self.begin.1 + Duration::from_millis(at.saturating_sub(self.begin.0))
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

    /// Counts what went wrong on purpose.
    pub(crate) fn count(&mut self, fault: &'static str) {
        *self.counts.entry(fault).or_default() += 1;
        self.note(fault.len() as u64);
        self.say(|_| fault.to_owned());
    }

    /// Makes something part of what two runs of a seed must agree on.
    pub(crate) fn note(&mut self, what: u64) {
        self.digest = mix(self.digest ^ mix(what ^ self.now.rotate_left(32)));
    }

    pub(crate) fn say(&mut self, what: impl FnOnce(&Self) -> String) {
        if self.trace {
            println!("{:>9} {}", self.now - self.begin.0, what(self));
        }
    }

    /// The first thing that should never have happened ends the world.
    pub(crate) fn violate(&mut self, invariant: &'static str, found: String) {
        self.say(|_| format!("VIOLATION {invariant}: {found}"));
        let at_ms = self.now - self.begin.0;
        self.violation.get_or_insert(Violation { invariant: invariant.to_owned(), found, at_ms });
    }

    pub(crate) fn outcome(mut self, seed: u64) -> Outcome {
        self.rare.end();
        self.counts.extend(self.rare.counts());
        Outcome {
            seed,
            digest: self.digest,
            simulated_ms: self.now - self.begin.0,
            healed_after_ms: self.healed_after_ms,
            faults: self.counts.into_iter().map(|(fault, count)| (fault.to_owned(), count)).collect(),
            violation: self.violation,
        }
    }
}
