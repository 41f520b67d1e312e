//! Per-peer routing state: its address, its data directory, and what that directory has acknowledged.

use super::client::Peers;
use barque_storage::types::{LeaderId, TypeConfig};
use barque_storage::{LogId, Node};
use openraft::errors::{RPCError, Unreachable};
use openraft::raft::{StreamAppendError, StreamAppendResult};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Consulted on every call, because openraft keeps the [`Node`] of a replication stream for as long as a
/// leadership lasts.
#[derive(Default)]
pub(crate) struct Routes(Mutex<BTreeMap<u64, Route>>);

#[derive(Default)]
struct Route {
    /// The Raft address in the membership.
    recorded: String,
    /// The address at which the peer responded after the recorded one failed.
    redirect: Option<String>,
    directory_id: u64,
    /// The last entry that this directory acknowledged, and under which leadership of this node.
    acknowledged: Option<(LeaderId, LogId)>,
    /// An entry that this directory acknowledged and no longer has.
    lost: Option<LogId>,
}

impl Routes {
    /// Applies a membership change. Routes of removed members are kept, because openraft still replicates
    /// their removal to them.
    pub(crate) fn record<'a>(&self, members: impl IntoIterator<Item = (&'a u64, &'a Node)>) {
        let mut routes = self.0.lock();
        for (id, node) in members {
            let route = routes.entry(*id).or_default();
            if route.recorded != node.raft_addr {
                (route.recorded, route.redirect) = (node.raft_addr.clone(), None);
            }
            if route.directory_id != node.directory_id {
                (route.directory_id, route.acknowledged, route.lost) = (node.directory_id, None, None);
            }
        }
    }

    /// Sends calls for a member to `addr` until the membership records another address for it.
    pub(crate) fn redirect(&self, id: u64, addr: &str) {
        if let Some(route) = self.0.lock().get_mut(&id) {
            route.redirect = Some(addr.to_owned());
        }
    }

    /// Returns the current address of a member.
    pub(crate) fn address(&self, id: u64) -> Option<String> {
        self.0.lock().get(&id).map(|route| route.redirect.as_ref().unwrap_or(&route.recorded).clone())
    }

    /// Returns the recorded directory ID of a member, or 0.
    pub(crate) fn directory_id(&self, id: u64) -> u64 {
        self.0.lock().get(&id).map_or(0, |route| route.directory_id)
    }

    /// Returns an entry that a member acknowledged and later turned out not to have.
    pub(crate) fn lost_entry(&self, id: u64) -> Option<LogId> {
        self.0.lock().get(&id)?.lost
    }

    /// Called when the member has been informed of its lost entry.
    pub(crate) fn clear_lost_entry(&self, id: u64) {
        if let Some(route) = self.0.lock().get_mut(&id) {
            route.lost = None;
        }
    }
}

type AppendResult = StreamAppendResult<TypeConfig>;

/// Detects from the responses on one append stream that a member's disk was rolled back.
///
/// Under one leadership a follower never drops an entry that it acknowledged. A conflict at or below such an
/// entry is withheld from openraft, which would otherwise refill the log while the member kept its vote.
pub(super) struct RollbackCheck {
    peers: Arc<Peers>,
    target: u64,
    leader: LeaderId,
    directory_id: u64,
    /// As of the start of the stream: acknowledgements on another stream may overtake a legitimate conflict
    /// on this one.
    acknowledged: Option<LogId>,
}

impl RollbackCheck {
    pub(super) fn begin(peers: Arc<Peers>, target: u64, leader: LeaderId) -> Self {
        let known = peers.routes.0.lock().get(&target).map(|route| (route.directory_id, route.acknowledged));
        let (directory_id, acknowledged) = known.unwrap_or_default();
        let acknowledged =
            acknowledged.filter(|(leadership, _)| *leadership == leader).map(|(_, entry)| entry);
        Self { peers, target, leader, directory_id, acknowledged }
    }

    /// Checks the response to an append and records what it acknowledges.
    pub(super) fn check_append(&self, result: AppendResult) -> Result<AppendResult, RPCError<TypeConfig>> {
        if let Ok(Some(entry)) = result {
            self.update(|route| route.acknowledged = route.acknowledged.max(Some((self.leader, entry))));
        }
        self.check_heartbeat(result)
    }

    /// Checks the response to a heartbeat.
    pub(super) fn check_heartbeat(&self, result: AppendResult) -> Result<AppendResult, RPCError<TypeConfig>> {
        if let Err(StreamAppendError::Conflict(missing)) = result
            && self.acknowledged.is_some_and(|acknowledged| missing.index <= acknowledged.index)
        {
            self.update(|route| route.lost = self.acknowledged);
            let cause = std::io::Error::other("the master has lost entries that it acknowledged");
            return Err(RPCError::Unreachable(Unreachable::new(&cause)));
        }
        Ok(result)
    }

    fn update(&self, change: impl FnOnce(&mut Route)) {
        let mut routes = self.peers.routes.0.lock();
        if let Some(route) =
            routes.get_mut(&self.target).filter(|route| route.directory_id == self.directory_id)
        {
            change(route);
        }
    }
}
