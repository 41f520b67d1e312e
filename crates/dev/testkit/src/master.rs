//! A master: its replica of the state, and its sessions with agents.

use crate::driver::{Driver, Job};
use crate::log::Proposal;
use crate::watch::CHANGES_KEPT;
use crate::world::{Event, World};
use barque_codec::{decode_snapshot, encode_snapshot};
use barque_dispatcher::simulation::{Judge, Teller};
use barque_model::{InstanceId, TaskReport, Timestamp};
use barque_proto::agent::v1::AssignmentSet;
use barque_replica::simulation::Memory;
use barque_state::clock::MasterClock;
use barque_state::command::ReportTasks;
use barque_state::{Applied, Command, Entry, Event as Change, Output, RequestId, State, StateParts};
use std::collections::{BTreeMap, BTreeSet};

/// A snapshot is taken each so many entries.
const SNAPSHOT_EVERY: u64 = 100;
/// How long a master may not have been heard by the leader and still tell its agents that they are heard.
const HEARD_WITHIN_MS: u64 = 3000;

pub(crate) struct Master {
    pub(crate) state: State,
    /// What a restart begins with.
    saved: StateParts,
    is_up: bool,
    /// The other masters cannot reach it; its agents can.
    is_cut: bool,
    /// Counts its starts.
    pub(crate) life: u64,
    /// What its clock shows too much.
    pub(crate) skew_ms: i64,
    clock: MasterClock,
    pub(crate) sessions: BTreeMap<InstanceId, Session>,
    pub(crate) waiting: BTreeMap<RequestId, Waiting>,
    /// While it leads.
    pub(crate) driver: Option<Driver>,
    /// When the leader heard it last.
    pub(crate) heard_at: u64,
    /// What it thinks of who is alive, while it leads.
    pub(crate) judge: Judge,
    /// What it can tell watchers.
    pub(crate) memory: Memory,
}

/// A session with an agent.
pub(crate) struct Session {
    pub(crate) link: u64,
    pub(crate) machine: usize,
    pub(crate) number: u64,
    pub(crate) heard_at: u64,
    teller: Teller,
}

/// A proposal whose outcome is not known yet.
pub(crate) struct Waiting {
    pub(crate) proposal: Proposal,
    pub(crate) purpose: Purpose,
    pub(crate) tries: u32,
}

/// What an outcome is for.
#[derive(Debug, Clone)]
pub(crate) enum Purpose {
    /// The next command of a plan follows.
    Plan(Job),
    /// An agent is welcomed.
    Hello { link: u64, machine: usize, number: u64 },
    /// Its reports are acknowledged.
    Reports { link: u64, machine: usize, batch: u64 },
    /// These were called lost.
    Lost(Vec<InstanceId>),
    /// Nobody waits.
    Nothing,
}

/// From an agent.
#[derive(Debug, Clone)]
pub(crate) enum Up {
    Hello { number: u64, generation: u64 },
    Heartbeat,
    Reports { batch: u64, reports: Vec<TaskReport> },
    Resync,
}

/// To an agent.
#[derive(Debug, Clone)]
pub(crate) enum Down {
    Welcome,
    HeartbeatAck,
    Assignments(AssignmentSet),
    Committed { batch: u64 },
}

impl Master {
    pub(crate) fn new(state: State) -> Self {
        Self {
            saved: state.to_parts(),
            memory: Memory::after_snapshot(state.last_applied(), CHANGES_KEPT),
            judge: Judge::default(),
            state,
            is_up: true,
            is_cut: false,
            life: 0,
            skew_ms: 0,
            clock: MasterClock::default(),
            sessions: BTreeMap::new(),
            waiting: BTreeMap::new(),
            driver: None,
            heard_at: 0,
        }
    }

    pub(crate) const fn is_up(&self) -> bool {
        self.is_up
    }

    pub(crate) fn stop_leading(&mut self) {
        self.driver = None;
        self.judge.lead(false);
    }

    /// Whether it takes part.
    pub(crate) fn is_linked(&self) -> bool {
        self.is_up && !self.is_cut
    }
}

impl World {
    /// The time by which a master proposes and plans.
    pub(crate) fn clock_of(&self, master: usize) -> u64 {
        self.masters[master].clock.now(self.wall_of(master), self.now).0
    }

    /// What a master's own clock shows.
    fn wall_of(&self, master: usize) -> Timestamp {
        Timestamp(self.now.saturating_add_signed(self.masters[master].skew_ms))
    }

    pub(crate) fn crash_master(&mut self, at: usize, outage_ms: u64) {
        let master = &mut self.masters[at];
        master.is_up = false;
        master.life += 1;
        master.sessions.clear();
        master.waiting.clear();
        master.driver = None;
        master.judge = Judge::default();
        let life = master.life;
        self.after(outage_ms, Event::MendMaster { master: at, life });
        self.lose_leader(at);
    }

    /// A new master takes the place of one that is gone for good, and begins with the snapshot of another.
    pub(crate) fn replace_master(&mut self, at: usize, outage_ms: u64) {
        self.crash_master(at, outage_ms);
        let other = self.any_master();
        self.masters[at].saved = self.masters[other].saved.clone();
    }

    pub(crate) fn cut_master(&mut self, at: usize, outage_ms: u64) {
        self.masters[at].is_cut = true;
        let life = self.masters[at].life;
        self.after(outage_ms, Event::MendMaster { master: at, life });
        self.lose_leader(at);
    }

    fn lose_leader(&mut self, at: usize) {
        if self.leader == Some(at) {
            self.leader = None;
            self.masters[at].stop_leading();
            let wait = self.random.within(150..1000);
            self.after(wait, Event::Elect);
        }
    }

    /// A master that was down begins with its last snapshot, as the codec gives it back.
    pub(crate) fn mend_master(&mut self, at: usize, life: u64) {
        let master = &mut self.masters[at];
        if master.life != life {
            return;
        }
        master.is_cut = false;
        if !master.is_up {
            master.is_up = true;
            let mut bytes = Vec::new();
            let read =
                encode_snapshot(&master.saved, &mut bytes).and_then(|()| decode_snapshot(&mut &*bytes));
            match read {
                Ok(parts) => {
                    master.state = State::from_parts(parts);
                    master.memory = Memory::after_snapshot(master.state.last_applied(), CHANGES_KEPT);
                }
                Err(error) => return self.violate("a snapshot can be read again", error.to_string()),
            }
        }
        self.after(1, Event::Apply(at));
    }

    /// Applies everything that is in the log.
    pub(crate) fn apply(&mut self, at: usize) {
        let mut changed = BTreeSet::new();
        while self.masters[at].is_linked() {
            let next = self.masters[at].state.last_applied() - self.log_begin;
            let Some(entry) = usize::try_from(next).ok().and_then(|next| self.log.get(next)).cloned() else {
                break;
            };
            let applied = self.apply_entry(at, &entry);
            changed.extend(applied.events.iter().filter_map(instance_of));
            self.wake_services(at, &applied);
            if let Some(waiting) = self.masters[at].waiting.remove(&entry.request) {
                self.answered(at, waiting.purpose, &applied);
            }
        }
        for instance in changed {
            let master = &mut self.masters[at];
            let Some(session) = master.sessions.get_mut(&instance) else { continue };
            if let Some(set) = session.teller.incremental(&master.state, instance) {
                let (link, machine) = (session.link, session.machine);
                self.tell_agent(link, machine, Down::Assignments(set));
            }
        }
    }

    fn apply_entry(&mut self, at: usize, entry: &Entry) -> Applied {
        let before = self.before(at, entry);
        let (now, wall) = (self.now, self.wall_of(at));
        let master = &mut self.masters[at];
        let applied = master.state.apply(entry);
        master.clock.follow(master.state.now(), wall, now);
        master.memory.push(entry.index, &applied.events);
        if entry.index.is_multiple_of(SNAPSHOT_EVERY) {
            master.saved = master.state.to_parts();
        }
        self.check_applied(at, entry, &applied, before);
        applied
    }

    fn answered(&mut self, at: usize, purpose: Purpose, applied: &Applied) {
        let is_accepted = match &applied.outcome {
            Ok(Output::Tasks { refused, .. }) => refused.is_empty(),
            outcome => outcome.is_ok(),
        };
        match purpose {
            Purpose::Plan(job) => self.go_on(at, job, is_accepted),
            Purpose::Hello { link, machine, number } if is_accepted => {
                self.welcome(at, link, machine, number)
            }
            Purpose::Reports { link, machine, batch } => {
                self.tell_agent(link, machine, Down::Committed { batch });
            }
            Purpose::Lost(instances) => {
                let judge = &mut self.masters[at].judge;
                instances.into_iter().for_each(|instance| judge.recorded_lost(instance));
            }
            Purpose::Hello { .. } | Purpose::Nothing => {}
        }
    }

    /// Nobody said what became of a proposal.
    pub(crate) fn given_up(&mut self, at: usize, purpose: Purpose) {
        if let Purpose::Plan(job) = purpose {
            self.go_on(at, job, false);
        }
    }

    fn welcome(&mut self, at: usize, link: u64, machine: usize, number: u64) {
        let (now, instance) = (self.now, self.machines[machine].id);
        let master = &mut self.masters[at];
        if master.sessions.get(&instance).is_some_and(|known| known.number > number) {
            return;
        }
        let mut teller = Teller::default();
        let complete = teller.complete(&master.state, instance);
        master.sessions.insert(instance, Session { link, machine, number, heard_at: now, teller });
        self.tell_agent(link, machine, Down::Welcome);
        if let Some(complete) = complete {
            self.tell_agent(link, machine, Down::Assignments(complete));
        }
    }

    pub(crate) fn hear_agent(&mut self, link: u64, machine: usize, at: usize, message: Up) {
        if !self.masters[at].is_up || self.is_broken(link, machine) {
            return;
        }
        let instance = self.machines[machine].id;
        let who = format!("barque:agent/{instance}");
        let is_heard = self.leader == Some(at) || self.now - self.masters[at].heard_at <= HEARD_WITHIN_MS;
        if let Up::Hello { number, generation } = message {
            let description = self.machines[machine].description();
            let state = &self.masters[at].state;
            if is_heard && state.last_applied() >= generation && state.has_registered(&description) {
                return self.welcome(at, link, machine, number);
            }
            let command = Command::RegisterInstance(description);
            return self.propose(at, &who, command, Purpose::Hello { link, machine, number });
        }
        let now = self.now;
        let master = &mut self.masters[at];
        let Some(session) = master.sessions.get_mut(&instance).filter(|session| session.link == link) else {
            return;
        };
        session.heard_at = now;
        match message {
            Up::Heartbeat if is_heard => self.tell_agent(link, machine, Down::HeartbeatAck),
            Up::Hello { .. } | Up::Heartbeat => {}
            Up::Resync => {
                if let Some(set) = session.teller.complete(&master.state, instance) {
                    self.tell_agent(link, machine, Down::Assignments(set));
                }
            }
            Up::Reports { batch, reports } => {
                let command = Command::ReportTasks(ReportTasks { instance, reports });
                self.propose(at, &who, command, Purpose::Reports { link, machine, batch });
            }
        }
    }

    fn tell_agent(&mut self, link: u64, machine: usize, message: Down) {
        self.send(link, Event::Down { link, machine, message });
    }

    /// Whether nothing arrives over a connection any more. What meets a cut is lost, and breaks it.
    pub(crate) fn is_broken(&mut self, link: u64, machine: usize) -> bool {
        if self.machines[machine].is_cut {
            self.broken.insert(link);
        }
        self.broken.contains(&link)
    }

    /// Sends over a connection. What is lost breaks it, as it breaks a stream.
    pub(crate) fn send(&mut self, link: u64, event: Event) {
        if self.random.chance(self.faults.lost) {
            self.broken.insert(link);
            return;
        }
        let longest = if self.faults.reordered { self.faults.delay_ms_max } else { 1 };
        if self.random.chance(self.faults.repeated) {
            let delay = self.random.below(longest);
            self.after(delay, event.clone());
        }
        let delay = self.random.below(longest);
        self.after(delay, event);
    }
}

/// The instance whose agent may have something to do or to leave.
fn instance_of(change: &Change) -> Option<InstanceId> {
    if let Change::TaskStarted(task) | Change::TaskStopRequested(task) | Change::TaskStopped(task) = change {
        return task.instance;
    }
    None
}
