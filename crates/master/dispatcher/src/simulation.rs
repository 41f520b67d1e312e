//! The dispatcher's pure logic, for `barque-testkit`'s simulation: the same code as in a master, driven by
//! virtual time.

use crate::assignment::SentAssignments;
use crate::liveness::Liveness;
use barque_buggify::buggify;
use barque_model::InstanceId;
use barque_proto::agent::v1::AssignmentSet;
use barque_state::State;
use std::time::{Duration, Instant};

/// Tracks the assignments sent in one session.
#[derive(Debug, Default)]
pub struct AssignmentTracker {
    sent: SentAssignments,
}

impl AssignmentTracker {
    /// Returns the complete assignment set of an instance, or `None` if the instance does not exist.
    pub fn complete(&mut self, state: &State, instance: InstanceId) -> Option<AssignmentSet> {
        self.sent = SentAssignments::default();
        self.joined_set(state, instance)
    }

    /// Returns the changes since the last set, or `None` if there are none.
    pub fn incremental(&mut self, state: &State, instance: InstanceId) -> Option<AssignmentSet> {
        if buggify!(SendsFullSync) {
            return self.complete(state, instance);
        }
        self.joined_set(state, instance)
    }

    /// Joins the parts of a large set: the simulated network has no message limit.
    fn joined_set(&mut self, state: &State, instance: InstanceId) -> Option<AssignmentSet> {
        let mut set = self.sent.next_set(&self.sent.delta(state, instance)?)?;
        set.assignments.retain(|assignment| assignment.definition.is_some());
        while self.sent.has_backlog() {
            set.assignments.extend(self.sent.next_set(&self.sent.delta(state, instance)?)?.assignments);
        }
        Some(set)
    }
}

/// A master's view of agent liveness while it is the leader.
#[derive(Debug, Default)]
pub struct FailureDetector {
    liveness: Liveness,
}

impl FailureDetector {
    /// Sets whether this master is the leader.
    pub fn set_leader(&mut self, is_leader: bool) {
        self.liveness.set_leader(is_leader);
    }

    /// Records a session from a liveness report. Returns whether it is the newest session of its instance.
    pub fn record_heartbeat(
        &mut self,
        instance: InstanceId,
        at: Instant,
        session_number: u64,
        node_id: u64,
    ) -> bool {
        self.liveness.record_heartbeat(instance, at, session_number, node_id)
    }

    /// Returns the instances whose `connected` flag in the state is out of date, with the correct value.
    pub fn evaluate(
        &mut self,
        state: &State,
        now: Instant,
        heartbeat_timeout: Duration,
    ) -> Vec<(InstanceId, bool)> {
        let known = state.instances().map(|instance| (instance.id, instance.connected));
        let changes = self.liveness.evaluate(known, now, heartbeat_timeout);
        let connected = changes.connected.into_iter().map(|id| (id, true));
        connected.chain(changes.lost.into_iter().map(|id| (id, false))).collect()
    }

    /// Records that the state now marks an instance as lost.
    pub fn mark_lost(&mut self, instance: InstanceId) {
        self.liveness.mark_lost(instance);
    }
}
