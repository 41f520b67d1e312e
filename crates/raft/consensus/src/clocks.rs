//! Collects the members' clocks from the probe responses. Consensus itself never depends on them.

use crate::links::Link;
use crate::node::Consensus;
use crate::state_machine::StateMachine;
use barque_proto::raft::v1::ClockReading;

/// Reads this node's clock. It must not call the node.
pub(crate) type ClockSource = Box<dyn Fn() -> ClockReading + Send + Sync>;

/// The clocks of the members that have responded since this node started.
#[derive(Debug, Clone)]
pub struct Clocks {
    /// Node IDs with their latest readings, advanced to the present. A reading lags by up to a round trip.
    pub members: Vec<(u64, ClockReading)>,
    /// The readings of the voters among them.
    pub voters: Vec<ClockReading>,
    /// Number of voters that form a majority.
    pub majority: usize,
    /// Whether the readings include a majority of the voters, or a leader other than this node.
    pub is_representative: bool,
}

impl<S: StateMachine> Consensus<S> {
    /// Sets the clock that this node reports to the others. Only the first call has an effect.
    pub fn set_clock(&self, source: impl Fn() -> ClockReading + Send + Sync + 'static) {
        self.core.clock.get_or_init(|| Box::new(source));
    }

    /// Returns the members' clocks from memory, with `own` as this node's.
    pub fn clocks(&self, own: ClockReading) -> Clocks {
        let links = self.core.links.lock();
        let remote = links.by_member.iter().filter_map(|(id, link)| {
            let (reading, received_at) = link.clock?;
            let age_ms = u64::try_from(received_at.elapsed().as_millis()).ok()?;

            let wall_ms = reading.wall_ms.saturating_add(age_ms);
            let settled_ms = reading.settled_ms.saturating_add(age_ms);
            Some((*id, ClockReading { wall_ms, settled_ms }))
        });
        let members: Vec<_> = remote.chain([(self.core.node_id, own)]).collect();

        let voter_ids = links.voters.first();
        let majority = voter_ids.map_or(0, |ids| ids.len()) / 2 + 1;
        let voters = members.iter().filter(|(id, _)| voter_ids.is_some_and(|ids| ids.contains(id)));
        let voters: Vec<_> = voters.map(|(_, reading)| *reading).collect();

        // A follower may have no link to any other voter.
        let has_leader = links.by_member.values().any(Link::claims_leadership);
        let is_representative = voters.len() >= majority || has_leader;
        Clocks { members, voters, majority, is_representative }
    }
}
