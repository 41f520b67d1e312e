//! Linearizable reads: the leader says how far, the local state machine gets there.

use crate::core::Core;
use crate::error::ReadError;
use crate::node::Consensus;
use crate::state_machine::StateMachine;
use crate::transport::Lane;
use barque_proto::raft::v1 as proto;
use barque_storage::types::LeaderId;
use barque_storage::wire;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Request;

impl<S: StateMachine> Consensus<S> {
    /// Waits, on any node, until the local state machine has applied everything that was acknowledged anywhere before
    /// the call: what is read from it afterwards is linearizable. Returns the index up to which that is.
    ///
    /// A quorum confirms that the leader still leads: this node and the leader where they are one, else a round of heartbeats. No clock
    /// is trusted. One question that is asked after all of them have come does for any number of reads.
    ///
    /// # Errors
    /// [`ReadError`], at the deadline.
    pub async fn read_barrier(&self, deadline: Duration) -> Result<u64, ReadError> {
        let until = Instant::now() + deadline;
        let core = &self.core;
        let ask = || core.calls.spawn_brief("asks for read indexes", ask_for_all(Arc::clone(core)));
        let index = core.reads.add((), ask);
        let reached = async {
            // It is told, or this node has ended.
            let Ok(index) = index.await else { return std::future::pending().await };
            let reached = tokio::time::timeout_at(until, core.progress.reaches(index)).await;
            reached.map(|()| index).map_err(|_elapsed| ReadError::Behind)
        };
        tokio::select! {
            biased;
            halt = core.until_halted() => Err(ReadError::Halted(halt)),
            reached = tokio::time::timeout_at(until, reached) => reached.unwrap_or(Err(ReadError::NoLeader)),
        }
    }
}

/// Asks the leader for all who wait, until nobody does.
async fn ask_for_all(core: Arc<Core>) {
    while let Some(mut waiting) = core.reads.next() {
        while !waiting.is_empty() {
            if let Some(index) = read_index(&core).await {
                for ((), waiting) in waiting.drain(..) {
                    // Who asked may have gone away.
                    let _ = waiting.send(index);
                }
            } else {
                core.pause(Instant::now() + core.timing.call_timeout()).await;
                waiting.retain(|((), waiting)| !waiting.is_closed());
            }
        }
    }
}

async fn read_index(core: &Core) -> Option<u64> {
    let leader = core.established_leader(Instant::now() + core.timing.call_timeout()).await?;
    core.under(leader, ask(core, leader)).await?
}

async fn ask(core: &Core, leader: LeaderId) -> Option<u64> {
    if leader.node_id == core.node_id {
        return Some(core.read_index().await.ok()?.ok()?.index);
    }
    let node = core.member(leader.node_id)?;
    let mut client = core.peers.client(leader.node_id, &node.raft_addr, Lane::Forward).ok()?;
    let follows = core.follows().await.as_ref().map(wire::leadership);
    let mut request = Request::new(proto::ReadIndexRequest { node_id: core.node_id, follows });
    request.set_timeout(core.timing.call_timeout());
    match client.read_index(request).await.ok()?.into_inner().result? {
        proto::read_index_response::Result::ReadLogId(log_id) => Some(wire::read_log_id(log_id).ok()?.index),
        proto::read_index_response::Result::NotLeader(_) => None,
    }
}
