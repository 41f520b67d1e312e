//! A model of the Raft log: a single log that only a quorum can append to. The protocol is not modelled, only
//! its effects on proposals, which may be delayed, duplicated or lost.

use crate::master::{PendingProposal, Purpose};
use crate::world::{Event, World};
use barque_model::Timestamp;
use barque_state::{Command, Entry, RequestId};

/// How long a proposal waits for a leader.
const PROPOSAL_TIMEOUT_MS: u64 = 5000;
/// Time after which the proposer retries an unapplied proposal.
const RETRY_MS: u64 = 1500;

/// A command in flight to the log.
#[derive(Debug, Clone)]
pub(crate) struct Proposal {
    from: usize,
    /// Time after which the proposal is dropped.
    deadline: u64,
    /// If set, the only term in which the proposal may be appended.
    required_term: Option<u64>,
    pub(crate) entry: Entry,
}

impl World {
    /// Proposes a command on behalf of `principal`. `purpose` determines how the outcome is handled.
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
        // A leader's plan is valid only in its own term.
        let required_term = matches!(purpose, Purpose::Plan(_)).then_some(self.term);
        let proposal =
            Proposal { from: master, deadline: self.now + PROPOSAL_TIMEOUT_MS, required_term, entry };
        let waiting = PendingProposal { proposal: proposal.clone(), purpose, tries: 0 };
        self.masters[master].pending.insert(request, waiting);
        self.send_proposal(master, proposal);
    }

    fn send_proposal(&mut self, master: usize, proposal: Proposal) {
        let incarnation = self.masters[master].incarnation;
        let request = proposal.entry.request;
        self.schedule(RETRY_MS, Event::Retry { master, incarnation, request });
        let copies = 1 + u64::from(self.random.chance(self.faults.repeated));
        for _ in 0..copies {
            if !self.random.chance(self.faults.lost) {
                let delay = self.random.below(self.faults.delay_ms_max);
                self.schedule(delay, Event::Append(Box::new(proposal.clone())));
            }
        }
    }

    /// Resends an unapplied proposal with the same request ID, and gives up after a few attempts.
    pub(crate) fn retry(&mut self, master: usize, incarnation: u64, request: RequestId) {
        if self.masters[master].incarnation != incarnation {
            return;
        }
        let Some(waiting) = self.masters[master].pending.get_mut(&request) else { return };
        waiting.tries += 1;
        if waiting.tries < 4 {
            let proposal = Proposal { deadline: self.now + PROPOSAL_TIMEOUT_MS, ..waiting.proposal.clone() };
            self.send_proposal(master, proposal);
        } else if let Some(waiting) = self.masters[master].pending.remove(&request) {
            self.handle_timeout(master, waiting.purpose);
        }
    }

    pub(crate) fn append(&mut self, proposal: Proposal) {
        let is_reachable = self.masters[proposal.from].is_linked() && self.has_quorum();
        if !is_reachable || self.leader.is_none() {
            if self.now < proposal.deadline {
                self.schedule(100, Event::Append(Box::new(proposal)));
            }
            return;
        }
        if proposal.required_term.is_some_and(|term| term != self.term) {
            return;
        }
        let index = self.log_begin + self.log.len() as u64 + 1;
        self.log.push(Entry { index, ..proposal.entry });
        for master in 0..self.masters.len() {
            let lag = self.random.below(self.faults.lag_ms_max);
            self.schedule(lag, Event::Apply(master));
        }
    }

    pub(crate) fn has_quorum(&self) -> bool {
        self.masters.iter().filter(|master| master.is_linked()).count() > self.masters.len() / 2
    }

    /// Elects a leader if a quorum is available. The former leader has already lost its leader lease.
    pub(crate) fn elect(&mut self) {
        if let Some(former) = self.leader.take() {
            self.masters[former].stop_leading();
        }
        let candidates: Vec<usize> =
            (0..self.masters.len()).filter(|index| self.masters[*index].is_linked()).collect();
        let chosen = self.random.pick(&candidates).filter(|_| self.has_quorum());
        let Some(chosen) = chosen else {
            self.schedule(300, Event::Elect);
            return;
        };
        self.term += 1;
        self.leader = Some(chosen);
        self.log_trace(|world| format!("master {chosen} is leader in term {}", world.term));
        self.become_leader(chosen);
    }
}
