//! Which members are reachable and how far they lag.
//!
//! The leader includes its view in every probe response (see `links`), so all members that can serve report
//! the same. A member without a working leader reports the results of its own probes.

use crate::core::Core;
use crate::node::Consensus;
use crate::readiness;
use crate::state_machine::StateMachine;
use barque_proto::raft::v1::{MemberProgress, PingResponse};
use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

/// The reachability and replication progress of one member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemberHealth {
    /// Whether the member responds to the leader or, without a working leader, to this node.
    pub is_reachable: bool,
    /// Index of the last entry known to be in the member's log; 0 if unknown.
    pub matched_index: u64,
    /// Number of committed entries that the member is not known to have.
    pub lag_entries: u64,
    /// Whether the member has confirmed that it holds its copies of the data outside the log.
    pub has_blobs: bool,
}

impl<S: StateMachine> Consensus<S> {
    /// Sets what this node reports as [`MemberHealth::has_blobs`], which is initially `true`.
    pub fn set_has_blobs(&self, has_blobs: bool) {
        self.core.has_blobs.store(has_blobs, Relaxed);
    }

    /// Returns the health of every member by node ID, from memory. Works on any node.
    pub fn member_health(&self) -> BTreeMap<u64, MemberHealth> {
        let core = &self.core;
        let leader = self.leader().filter(|_| self.is_ready());
        let reported = match leader {
            Some(leader) if leader == core.node_id => leader_view(core),
            Some(leader) => {
                let links = core.links.lock();
                links.by_member.get(&leader).map(|link| link.report.members.clone()).unwrap_or_default()
            }
            None => Vec::new(),
        };
        // The local view remains for members that the leader has not reported yet.
        let mut members = local_view(core);
        for MemberProgress { node_id, is_reachable, matched_index, lag_entries, has_blobs } in reported {
            if let Some(member) = members.get_mut(&node_id) {
                let has_blobs = has_blobs && (node_id != core.node_id || member.has_blobs);
                *member = MemberHealth { is_reachable, matched_index, lag_entries, has_blobs };
            }
        }
        members
    }
}

/// Builds the response to a probe from the member `caller`.
pub(crate) fn probe_response(core: &Core, caller: u64) -> PingResponse {
    let mut response = core.links.lock().report(caller);
    response.last_log_index = core.raft.metrics().borrow_watched().last_log_index.unwrap_or_default();
    response.clock = core.clock.get().map(|read| read());
    response.has_blobs = core.has_blobs.load(Relaxed);

    let is_leader = core.leadership.borrow().is_local;
    if is_leader {
        let age = readiness::quorum_ack_age(core).unwrap_or_default();
        response.quorum_ack_age_ms = u32::try_from(age.as_millis()).unwrap_or(u32::MAX);
        response.members = leader_view(core);
    }
    response
}

/// Returns the members as this node's probes show them.
fn local_view(core: &Core) -> BTreeMap<u64, MemberHealth> {
    let links = core.links.lock().by_member.clone();
    let metrics = core.raft.metrics();
    let metrics = metrics.borrow_watched();
    let committed = metrics.local_committed.map_or(0, |id| id.index);
    let health = |id: u64| {
        let (is_reachable, matched_index) = match links.get(&id) {
            Some(link) => (link.is_responsive(), link.last_log_index),
            None if id == core.node_id => (true, metrics.last_log_index.unwrap_or_default()),
            None => (false, 0),
        };
        let has_blobs = match links.get(&id) {
            Some(link) => link.report.has_blobs,
            None => id == core.node_id && core.has_blobs.load(Relaxed),
        };

        MemberHealth {
            is_reachable,
            matched_index,
            lag_entries: committed.saturating_sub(matched_index),
            has_blobs,
        }
    };
    metrics.membership_config.membership().nodes().map(|(id, _)| (*id, health(*id))).collect()
}

/// Returns the members as replication shows them to this node, which must be the leader.
fn leader_view(core: &Core) -> Vec<MemberProgress> {
    let mut local = local_view(core);

    // A former leader whose disk has stalled responds to probes, but cannot record this term.
    for (id, _) in core.links.lock().by_member.iter().filter(|(_, link)| link.claims_leadership()) {
        local.entry(*id).and_modify(|member| member.is_reachable = false);
    }

    let metrics = core.raft.metrics();
    let metrics = metrics.borrow_watched();
    let committed = metrics.local_committed.map_or(0, |id| id.index);
    let progress = |(node_id, probed): (u64, MemberHealth)| {
        // Probe results stand in for members that have not responded to this leader yet.
        let responded_at = metrics.heartbeat.as_ref().and_then(|times| times.get(&node_id)?.as_ref());
        let is_reachable = node_id == core.node_id
            || responded_at.map_or(probed.is_reachable, |at| at.elapsed() <= core.timing.silence_max());
        let matched = metrics.replication.as_ref().and_then(|matched| *matched.get(&node_id)?);
        let matched_index = matched.map_or(probed.matched_index, |id| id.index);
        let lag_entries = committed.saturating_sub(matched_index);
        MemberProgress { node_id, is_reachable, matched_index, lag_entries, has_blobs: probed.has_blobs }
    };
    local.into_iter().map(progress).collect()
}
