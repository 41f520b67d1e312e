//! Application messages to the leader, sent over the Raft port.
//!
//! Agent liveness reports must get through regardless of client load. Otherwise an overloaded master would
//! lose all of its agents at once, which adds more load. The handler has its own thread because it takes
//! locks that other threads hold, and consensus must never wait for those.

use crate::core::Core;
use crate::node::Consensus;
use crate::state_machine::StateMachine;
use crate::transport::Lane;
use barque_proto::raft::v1::SendToLeaderRequest;
use bytes::Bytes;
use std::time::Duration;
use tokio::runtime::Handle;
use tonic::{Request, Status};

impl<S: StateMachine> Consensus<S> {
    /// Registers the handler for messages from other nodes. It is called whether or not this node is the
    /// leader. Only the first registration takes effect.
    pub fn set_message_handler(&self, handler: impl Fn(Bytes) -> Bytes + Send + Sync + 'static) {
        let _ = self.core.message_handler.set(Box::new(handler));
    }

    /// Returns the leader if it is another node. A node whose disk has stalled cannot record a new term, so one that is
    /// not ready prefers the leader that its probes show.
    pub fn remote_leader(&self) -> Option<u64> {
        let core = &self.core;
        let recorded = self.leader().filter(|leader| *leader != core.node_id);
        if self.is_ready() {
            return recorded;
        }

        let links = core.links.lock();
        let probed = links.by_member.iter().find(|(_, link)| {
            link.claims_leadership()
                && link.confirmed_at.is_some_and(|at| at.elapsed() <= core.timing.confirmation_timeout())
        });
        probed.map(|(id, _)| *id).or(recorded)
    }

    /// Sends a message to the leader, which must be another node, and returns its response.
    ///
    /// # Errors
    ///
    /// Returns an error if no other node is known to be the leader, or if the call fails or times out.
    pub async fn send_to_leader(&self, message: Bytes, deadline: Duration) -> Result<Bytes, Status> {
        let leader =
            self.remote_leader().ok_or_else(|| Status::unavailable("no other node is the leader"))?;
        let response = tokio::time::timeout(deadline, send(&self.core, leader, message, deadline)).await;
        response.unwrap_or_else(|_| Err(Status::deadline_exceeded("the leader did not respond in time")))
    }

    /// Returns the message handler's runtime, a thread that is independent of both clients and consensus. A
    /// task spawned here that holds this node keeps it alive until [`Consensus::shutdown`].
    pub fn handler_runtime(&self) -> &Handle {
        &self.core.handler_runtime
    }
}

async fn send(core: &Core, leader: u64, message: Bytes, deadline: Duration) -> Result<Bytes, Status> {
    let node =
        core.member(leader).ok_or_else(|| Status::unavailable("the leader is not in the membership"))?;
    let mut client = core.peers.client(leader, &node.raft_addr, Lane::Message)?;
    let mut request = Request::new(SendToLeaderRequest { message });
    request.set_timeout(deadline);
    Ok(client.send_to_leader(request).await?.into_inner().response)
}
