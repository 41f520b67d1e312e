//! The log: one, and only a majority can write it. What Raft does to get there is not played; what it may do to a proposal is:
//! late, twice, or never.

use crate::master::{Purpose, Waiting};
use crate::world::{Event, World};
use barque_model::Timestamp;
use barque_state::{Command, Entry, RequestId};

/// How long a proposal looks for a leader.
const PATIENCE_MS: u64 = 5000;
/// When its master looks what became of it.
const RETRY_MS: u64 = 1500;

/// A command on its way to the log.
#[derive(Debug, Clone)]
pub(crate) struct Proposal {
    from: usize,
    /// After that it is given up where it is.
    until: u64,
    /// Only this leadership may take it.
    under: Option<u64>,
    pub(crate) entry: Entry,
}

impl World {
    /// Proposes in the name of a component or a user; `purpose` says what to do with the outcome.
    pub(crate) fn propose(&mut self, master: usize, principal: &str, command: Command, purpose: Purpose) {
        let request = RequestId(self.random.next_u128());
        let entry = Entry {
            index: 0,
            proposed_at: Timestamp(self.clock_of(master)),
            request,
            principal: principal.to_owned(),
            calls: Vec::new(),
            command,
        };
        // What a leader decides is good only as long as it leads.
        let under = matches!(purpose, Purpose::Plan(_)).then_some(self.term);
        let proposal = Proposal { from: master, until: self.now + PATIENCE_MS, under, entry };
        let waiting = Waiting { proposal: proposal.clone(), purpose, tries: 0 };
        self.masters[master].waiting.insert(request, waiting);
        self.send_proposal(master, proposal);
    }

    fn send_proposal(&mut self, master: usize, proposal: Proposal) {
        let (life, request) = (self.masters[master].life, proposal.entry.request);
        self.after(RETRY_MS, Event::Retry { master, life, request });
        let copies = 1 + u64::from(self.random.chance(self.faults.repeated));
        for _ in 0..copies {
            if !self.random.chance(self.faults.lost) {
                let delay = self.random.below(self.faults.delay_ms_max);
                self.after(delay, Event::Append(Box::new(proposal.clone())));
            }
        }
    }

    /// Nothing was heard of a proposal: it is made again under the same request, and given up after a few times.
    pub(crate) fn retry(&mut self, master: usize, life: u64, request: RequestId) {
        if self.masters[master].life != life {
            return;
        }
        let Some(waiting) = self.masters[master].waiting.get_mut(&request) else { return };
        waiting.tries += 1;
        if waiting.tries < 4 {
            let proposal = Proposal { until: self.now + PATIENCE_MS, ..waiting.proposal.clone() };
            self.send_proposal(master, proposal);
        } else if let Some(waiting) = self.masters[master].waiting.remove(&request) {
            self.given_up(master, waiting.purpose);
        }
    }

    pub(crate) fn append(&mut self, proposal: Proposal) {
        let is_reachable = self.masters[proposal.from].is_linked() && self.has_quorum();
        if !is_reachable || self.leader.is_none() {
            if self.now < proposal.until {
                self.after(100, Event::Append(Box::new(proposal)));
            }
            return;
        }
        if proposal.under.is_some_and(|term| term != self.term) {
            return;
        }
        let index = self.log_begin + self.log.len() as u64 + 1;
        self.log.push(Entry { index, ..proposal.entry });
        for master in 0..self.masters.len() {
            let lag = self.random.below(self.faults.lag_ms_max);
            self.after(lag, Event::Apply(master));
        }
    }

    pub(crate) fn has_quorum(&self) -> bool {
        self.masters.iter().filter(|master| master.is_linked()).count() > self.masters.len() / 2
    }

    /// Somebody leads from now on, if a majority can agree on it. A former leader has lost its lease before.
    pub(crate) fn elect(&mut self) {
        if let Some(former) = self.leader.take() {
            self.masters[former].stop_leading();
        }
        let able: Vec<usize> = (0..self.masters.len()).filter(|at| self.masters[*at].is_linked()).collect();
        let chosen = self.random.pick(&able).filter(|_| self.has_quorum());
        let Some(chosen) = chosen else {
            self.after(300, Event::Elect);
            return;
        };
        self.term += 1;
        self.leader = Some(chosen);
        self.say(|world| format!("master {chosen} leads in term {}", world.term));
        self.lead(chosen);
    }
}
