//! A simulated master: its replica of the state and its agent sessions.

use crate::driver::{Driver, Job};
use crate::log::Proposal;
use crate::watch::CHANGES_KEPT;
use crate::world::{Event, World};
use barque_codec::{decode_snapshot, encode_snapshot};
use barque_dispatcher::simulation::{AssignmentTracker, FailureDetector};
use barque_model::{InstanceId, TaskReport, Timestamp};
use barque_proto::agent::v1::AssignmentSet;
use barque_replica::simulation::ChangeHistory;
use barque_state::clock::MasterClock;
use barque_state::command::ReportTasks;
use barque_state::{Applied, Command, Entry, Event as Change, Output, RequestId, State, StateParts};
use std::collections::{BTreeMap, BTreeSet};

/// Number of entries between snapshots.
const SNAPSHOT_INTERVAL_ENTRIES: u64 = 100;
/// Maximum time since the last contact with the leader for which a master still acknowledges heartbeats.
const LEADER_CONTACT_MAX_MS: u64 = 3000;

pub(crate) struct Master {
    pub(crate) state: State,
    /// The snapshot that a restart loads.
    saved: StateParts,
    is_up: bool,
    /// Whether the master is partitioned from the other masters. Its agents can still reach it.
    is_cut: bool,
    /// Number of restarts.
    pub(crate) incarnation: u64,
    /// Clock skew.
    pub(crate) skew_ms: i64,
    clock: MasterClock,
    pub(crate) sessions: BTreeMap<InstanceId, Session>,
    pub(crate) pending: BTreeMap<RequestId, PendingProposal>,
    /// Set while the master is leader.
    pub(crate) driver: Option<Driver>,
    /// Time of the last contact with the leader.
    pub(crate) last_seen_at: u64,
    /// Agent liveness tracking, active while the master is leader.
    pub(crate) liveness: FailureDetector,
    /// Recent changes, for watchers.
    pub(crate) changes: ChangeHistory,
}

/// A session with an agent.
pub(crate) struct Session {
    pub(crate) link: u64,
    pub(crate) machine: usize,
    pub(crate) number: u64,
    pub(crate) last_seen_at: u64,
    assignments: AssignmentTracker,
}

/// A proposal whose outcome is pending.
pub(crate) struct PendingProposal {
    pub(crate) proposal: Proposal,
    pub(crate) purpose: Purpose,
    pub(crate) tries: u32,
}

/// What to do with a proposal's outcome.
#[derive(Debug, Clone)]
pub(crate) enum Purpose {
    /// Propose the plan's next command.
    Plan(Job),
    /// Welcome the agent.
    Hello { link: u64, machine: usize, number: u64 },
    /// Acknowledge the agent's reports.
    Reports { link: u64, machine: usize, batch: u64 },
    /// Record that these instances were marked lost.
    Lost(Vec<InstanceId>),
    /// Ignore the outcome.
    Nothing,
}

/// A message from an agent.
#[derive(Debug, Clone)]
pub(crate) enum Up {
    Hello { number: u64, generation: u64 },
    Heartbeat,
    Reports { batch: u64, reports: Vec<TaskReport> },
    Resync,
}

/// A message to an agent.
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
            changes: ChangeHistory::after_snapshot(state.last_applied(), CHANGES_KEPT),
            liveness: FailureDetector::default(),
            state,
            is_up: true,
            is_cut: false,
            incarnation: 0,
            skew_ms: 0,
            clock: MasterClock::default(),
            sessions: BTreeMap::new(),
            pending: BTreeMap::new(),
            driver: None,
            last_seen_at: 0,
        }
    }

    pub(crate) const fn is_up(&self) -> bool {
        self.is_up
    }

    pub(crate) fn stop_leading(&mut self) {
        self.driver = None;
        self.liveness.set_leader(false);
    }

    /// Returns whether the master is running and connected to its peers.
    pub(crate) fn is_linked(&self) -> bool {
        self.is_up && !self.is_cut
    }
}

impl World {
    /// Returns the time that a master uses for proposals and plans.
    pub(crate) fn clock_of(&self, master: usize) -> u64 {
        self.masters[master].clock.now(self.wall_of(master), self.now).0
    }

    /// Returns a master's wall clock.
    fn wall_of(&self, master: usize) -> Timestamp {
        Timestamp(self.now.saturating_add_signed(self.masters[master].skew_ms))
    }

    pub(crate) fn crash_master(&mut self, master_index: usize, outage_ms: u64) {
        let master = &mut self.masters[master_index];
        master.is_up = false;
        master.incarnation += 1;
        master.sessions.clear();
        master.pending.clear();
        master.driver = None;
        master.liveness = FailureDetector::default();
        let incarnation = master.incarnation;
        self.schedule(outage_ms, Event::RepairMaster { master: master_index, incarnation });
        self.lose_leader(master_index);
    }

    /// Replaces a master with a new one that starts from another master's snapshot.
    pub(crate) fn replace_master(&mut self, master_index: usize, outage_ms: u64) {
        self.crash_master(master_index, outage_ms);
        let other = self.any_master();
        self.masters[master_index].saved = self.masters[other].saved.clone();
    }

    pub(crate) fn cut_master(&mut self, master_index: usize, outage_ms: u64) {
        self.masters[master_index].is_cut = true;
        let incarnation = self.masters[master_index].incarnation;
        self.schedule(outage_ms, Event::RepairMaster { master: master_index, incarnation });
        self.lose_leader(master_index);
    }

    fn lose_leader(&mut self, master_index: usize) {
        if self.leader == Some(master_index) {
            self.leader = None;
            self.masters[master_index].stop_leading();
            let wait = self.random.within(150..1000);
            self.schedule(wait, Event::Elect);
        }
    }

    /// Reconnects a master. If it was down, restarts it from its last snapshot, round-tripped through the
    /// codec.
    pub(crate) fn repair_master(&mut self, master_index: usize, incarnation: u64) {
        let master = &mut self.masters[master_index];
        if master.incarnation != incarnation {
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
                    master.changes = ChangeHistory::after_snapshot(master.state.last_applied(), CHANGES_KEPT);
                }
                Err(error) => return self.violate("snapshots round-trip", error.to_string()),
            }
        }
        self.schedule(1, Event::Apply(master_index));
    }

    /// Applies all pending log entries.
    pub(crate) fn apply(&mut self, master_index: usize) {
        let mut changed = BTreeSet::new();
        while self.masters[master_index].is_linked() {
            let next = self.masters[master_index].state.last_applied() - self.log_begin;
            let Some(entry) = usize::try_from(next).ok().and_then(|next| self.log.get(next)).cloned() else {
                break;
            };
            let applied = self.apply_entry(master_index, &entry);
            changed.extend(applied.events.iter().filter_map(instance_of));
            self.wake_services(master_index, &applied);
            if let Some(pending) = self.masters[master_index].pending.remove(&entry.request) {
                self.handle_outcome(master_index, pending.purpose, &applied);
            }
        }
        for instance in changed {
            let master = &mut self.masters[master_index];
            let Some(session) = master.sessions.get_mut(&instance) else { continue };
            if let Some(set) = session.assignments.incremental(&master.state, instance) {
                let link = session.link;
                let machine = session.machine;
                self.send_to_agent(link, machine, Down::Assignments(set));
            }
        }
    }

    fn apply_entry(&mut self, master_index: usize, entry: &Entry) -> Applied {
        let before = self.healthy_before(master_index, entry);
        let now = self.now;
        let wall = self.wall_of(master_index);
        let master = &mut self.masters[master_index];
        let applied = master.state.apply(entry);
        master.clock.observe(master.state.now(), wall, now);
        master.changes.push(entry.index, &applied.events);
        if entry.index.is_multiple_of(SNAPSHOT_INTERVAL_ENTRIES) {
            master.saved = master.state.to_parts();
        }
        self.check_applied(master_index, entry, &applied, before);
        applied
    }

    fn handle_outcome(&mut self, master_index: usize, purpose: Purpose, applied: &Applied) {
        let is_accepted = match &applied.outcome {
            Ok(Output::Tasks { rejected, .. }) => rejected.is_empty(),
            outcome => outcome.is_ok(),
        };
        match purpose {
            Purpose::Plan(job) => self.continue_plan(master_index, job, is_accepted),
            Purpose::Hello { link, machine, number } if is_accepted => {
                self.welcome(master_index, link, machine, number)
            }
            Purpose::Reports { link, machine, batch } => {
                self.send_to_agent(link, machine, Down::Committed { batch });
            }
            Purpose::Lost(instances) => {
                let liveness = &mut self.masters[master_index].liveness;
                instances.into_iter().for_each(|instance| liveness.mark_lost(instance));
            }
            Purpose::Hello { .. } | Purpose::Nothing => {}
        }
    }

    /// Handles a proposal whose outcome stayed unknown.
    pub(crate) fn handle_timeout(&mut self, master_index: usize, purpose: Purpose) {
        if let Purpose::Plan(job) = purpose {
            self.continue_plan(master_index, job, false);
        }
    }

    fn welcome(&mut self, master_index: usize, link: u64, machine: usize, number: u64) {
        let now = self.now;
        let instance = self.machines[machine].id;
        let master = &mut self.masters[master_index];
        if master.sessions.get(&instance).is_some_and(|known| known.number > number) {
            return;
        }
        let mut assignments = AssignmentTracker::default();
        let complete = assignments.complete(&master.state, instance);
        master.sessions.insert(instance, Session { link, machine, number, last_seen_at: now, assignments });
        self.send_to_agent(link, machine, Down::Welcome);
        if let Some(complete) = complete {
            self.send_to_agent(link, machine, Down::Assignments(complete));
        }
    }

    pub(crate) fn receive_from_agent(&mut self, link: u64, machine: usize, master_index: usize, message: Up) {
        if !self.masters[master_index].is_up || self.is_broken(link, machine) {
            return;
        }
        let instance = self.machines[machine].id;
        let principal = format!("barque:agent/{instance}");
        let has_leader_contact = self.leader == Some(master_index)
            || self.now - self.masters[master_index].last_seen_at <= LEADER_CONTACT_MAX_MS;
        if let Up::Hello { number, generation } = message {
            let description = self.machines[machine].description();
            let state = &self.masters[master_index].state;
            if has_leader_contact && state.last_applied() >= generation && state.has_registered(&description)
            {
                return self.welcome(master_index, link, machine, number);
            }
            let command = Command::RegisterInstance(description);
            return self.propose(master_index, &principal, command, Purpose::Hello { link, machine, number });
        }
        let now = self.now;
        let master = &mut self.masters[master_index];
        let Some(session) = master.sessions.get_mut(&instance).filter(|session| session.link == link) else {
            return;
        };
        session.last_seen_at = now;
        match message {
            Up::Heartbeat if has_leader_contact => self.send_to_agent(link, machine, Down::HeartbeatAck),
            Up::Hello { .. } | Up::Heartbeat => {}
            Up::Resync => {
                if let Some(set) = session.assignments.complete(&master.state, instance) {
                    self.send_to_agent(link, machine, Down::Assignments(set));
                }
            }
            Up::Reports { batch, reports } => {
                let command = Command::ReportTasks(ReportTasks { instance, reports });
                self.propose(master_index, &principal, command, Purpose::Reports { link, machine, batch });
            }
        }
    }

    fn send_to_agent(&mut self, link: u64, machine: usize, message: Down) {
        self.send(link, Event::Down { link, machine, message });
    }

    /// Returns whether a connection is broken. A message that hits a partition is lost and breaks it.
    pub(crate) fn is_broken(&mut self, link: u64, machine: usize) -> bool {
        if self.machines[machine].is_cut {
            self.broken.insert(link);
        }
        self.broken.contains(&link)
    }

    /// Sends a message over a connection. A lost message breaks the connection, as on a real stream.
    pub(crate) fn send(&mut self, link: u64, event: Event) {
        if self.random.chance(self.faults.lost) {
            self.broken.insert(link);
            return;
        }
        let longest = if self.faults.reordered { self.faults.delay_ms_max } else { 1 };
        if self.random.chance(self.faults.repeated) {
            let delay = self.random.below(longest);
            self.schedule(delay, event.clone());
        }
        let delay = self.random.below(longest);
        self.schedule(delay, event);
    }
}

/// Returns the instance whose assignments a change may affect.
fn instance_of(change: &Change) -> Option<InstanceId> {
    if let Change::TaskStarted(task)
    | Change::TaskStopRequested(task)
    | Change::TaskUpdated(task)
    | Change::TaskStopped(task) = change
    {
        return task.instance;
    }
    None
}
