//! What this crate decides without a clock and a network, for the simulated world of `barque-testkit`: the same code as in
//! a master, driven by virtual time.

use crate::assignment::Told;
use crate::liveness::Liveness;
use barque_buggify::buggify;
use barque_model::InstanceId;
use barque_proto::agent::v1::AssignmentSet;
use barque_state::State;
use std::time::{Duration, Instant};

/// Remembers what one session was told.
#[derive(Debug, Default)]
pub struct Teller {
    told: Told,
}

impl Teller {
    /// Everything that the instance should run or stop; `None` if there is no such instance.
    pub fn complete(&mut self, state: &State, instance: InstanceId) -> Option<AssignmentSet> {
        self.told = Told::default();
        self.whole_set(state, instance)
    }

    /// What has changed for the instance since; `None` if nothing.
    pub fn incremental(&mut self, state: &State, instance: InstanceId) -> Option<AssignmentSet> {
        if buggify!(TellsAll) {
            return self.complete(state, instance);
        }
        self.whole_set(state, instance)
    }

    /// Joins the parts of a large set: the simulated network has no message limit.
    fn whole_set(&mut self, state: &State, instance: InstanceId) -> Option<AssignmentSet> {
        let mut set = self.told.tell(&self.told.news(state, instance)?)?;
        set.assignments.retain(|assignment| assignment.definition.is_some());
        while self.told.has_backlog() {
            set.assignments.extend(self.told.tell(&self.told.news(state, instance)?)?.assignments);
        }
        Some(set)
    }
}

/// What a master thinks of who is alive, while it leads.
#[derive(Debug, Default)]
pub struct Judge {
    liveness: Liveness,
}

impl Judge {
    /// This master leads from now on, or does not any more.
    pub fn lead(&mut self, leads: bool) {
        self.liveness.lead(leads);
    }

    /// A master vouches for a session. Says whether it is the newest of its instance.
    pub fn hear(&mut self, instance: InstanceId, at: Instant, session_number: u64, node_id: u64) -> bool {
        self.liveness.note(instance, at, session_number, node_id)
    }

    /// Instances of which the state says what is not so any more, with what is so.
    pub fn judge(&mut self, state: &State, now: Instant, lost_after: Duration) -> Vec<(InstanceId, bool)> {
        let known = state.instances().map(|instance| (instance.id, instance.connected));
        let verdicts = self.liveness.judge(known, now, lost_after);
        let connected = verdicts.connected.into_iter().map(|id| (id, true));
        connected.chain(verdicts.lost.into_iter().map(|id| (id, false))).collect()
    }

    /// The state has come to call an instance lost.
    pub fn recorded_lost(&mut self, instance: InstanceId) {
        self.liveness.recorded_lost(instance);
    }
}
