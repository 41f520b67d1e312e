//! Bootstraps a cluster, but only if none exists.
//!
//! An empty directory looks the same on first start and after a disk loss, and an unresponsive founder may be
//! the only one that holds data. A quorum is therefore not enough: **every** founder must report an empty
//! log. The founder with the lowest ID collects these reports and writes the first membership, which records
//! the directories that they came from.

use crate::core::Core;
use crate::error::MembershipError;
use crate::node::Consensus;
use crate::state_machine::StateMachine;
use barque_storage::Node;
use futures::future::join_all;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Delay between bootstrap attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How long a node waits before logging why it is blocked, so that founders that start together log nothing.
const FIRST_WARNING_AFTER: Duration = Duration::from_secs(3);
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// The reason the cluster cannot be bootstrapped now.
#[derive(Debug, thiserror::Error)]
enum Blocked {
    #[error(
        "the cluster already exists. This master does not vote; it rejoins as a learner once the others have a leader. If it was removed from the cluster, replace `[[masters]]` with `join` in its configuration. If a majority has lost its data, run `barque recover` on a master that has not"
    )]
    ClusterExists,
    #[error(
        "a new cluster is bootstrapped only when all founders have responded, because one of them may \
         hold data. No response from {}",
        .0.join("; ")
    )]
    Unreachable(Vec<String>),
    #[error("waiting for the cluster to be bootstrapped")]
    Waiting,
}

impl<S: StateMachine> Consensus<S> {
    /// Declares the founders, which include this node. Call it at every start on all of them. If every
    /// founder has an empty log, the cluster is bootstrapped in the background once all of them are running.
    /// Their addresses are also tried for members that no longer respond at the recorded ones. Returns
    /// whether this node's log is empty.
    ///
    /// # Errors
    ///
    /// Returns [`MembershipError::Rejected`] if the log is empty and this node is not a founder, and
    /// [`MembershipError::Halted`] if the node has halted.
    pub async fn initialize(&self, founders: BTreeMap<u64, Node>) -> Result<bool, MembershipError> {
        let core = Arc::clone(&self.core);
        core.discovery.set_founders(&founders);
        if core.has_log().await {
            return core.halted().map_or(Ok(false), |halt| Err(MembershipError::Halted(halt)));
        }
        if !founders.contains_key(&core.node_id) {
            return Err(MembershipError::Rejected(format!(
                "node {} is not among the founders",
                core.node_id
            )));
        }
        // A sole founder has no peers to wait for.
        if founders.len() > 1 || attempt(&core, &founders).await.is_err() {
            self.spawn("bootstraps the cluster", bootstrap(core, founders));
        }
        Ok(true)
    }
}

/// Retries the bootstrap until this node has a log, from any source.
async fn bootstrap(core: Arc<Core>, founders: BTreeMap<u64, Node>) {
    let mut warn_at = Instant::now() + FIRST_WARNING_AFTER;
    while !core.has_log().await && core.halted().is_none() {
        if let Err(reason) = attempt(&core, &founders).await
            && Instant::now() >= warn_at
        {
            tracing::warn!(dir = %core.directory.path.display(), "the data directory is empty: {reason}");
            warn_at = Instant::now() + WARNING_INTERVAL;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

async fn attempt(core: &Core, founders: &BTreeMap<u64, Node>) -> Result<(), Blocked> {
    // Members that joined later are not in the list, so a sole founder learns of them only when they call it.
    if founders.len() == 1 && !core.discovery.has_been_quiet() {
        return Err(Blocked::ClusterExists);
    }
    let others = founders.iter().filter(|(id, _)| **id != core.node_id);
    let responses =
        others.map(|(id, node)| async move { (*id, node, core.probe(*id, &node.raft_addr).await) });
    let mut directories = BTreeMap::from([(core.node_id, core.directory.identity().id)]);
    let mut unreachable = Vec::new();
    for (id, node, response) in join_all(responses).await {
        match response {
            Ok(peer) if peer.has_log => return Err(Blocked::ClusterExists),
            Ok(peer) => drop(directories.insert(id, peer.node.directory_id)),
            Err(status) => {
                unreachable.push(format!("{} at {}: {}", node.name, node.raft_addr, status.message()))
            }
        }
    }
    if !unreachable.is_empty() {
        return Err(Blocked::Unreachable(unreachable));
    }
    if founders.keys().next() != Some(&core.node_id) {
        return Err(Blocked::Waiting);
    }
    let members = founders.iter().zip(directories.into_values());
    let members: BTreeMap<u64, Node> =
        members.map(|((id, node), directory_id)| (*id, Node { directory_id, ..node.clone() })).collect();
    // The first vote requests are sent before the new membership is published.
    core.peers.routes.record(&members);
    core.raft.initialize(members).await.map_err(|_| Blocked::Waiting)
}
