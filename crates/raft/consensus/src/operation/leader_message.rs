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

    /// Sends a message to the leader, which must be another node, and returns its response.
    ///
    /// # Errors
    ///
    /// Returns an error if no other node is known to be the leader, or if the call fails or times out.
    pub async fn send_to_leader(&self, message: Bytes, deadline: Duration) -> Result<Bytes, Status> {
        let response = tokio::time::timeout(deadline, send(&self.core, message, deadline)).await;
        response.unwrap_or_else(|_| Err(Status::deadline_exceeded("the leader did not respond in time")))
    }

    /// Returns the message handler's runtime, a thread that is independent of both clients and consensus. A
    /// task spawned here that holds this node keeps it alive until [`Consensus::shutdown`].
    pub fn handler_runtime(&self) -> &Handle {
        &self.core.handler_runtime
    }
}

async fn send(core: &Core, message: Bytes, deadline: Duration) -> Result<Bytes, Status> {
    let leader = core.leadership.borrow().leader.filter(|leader| *leader != core.node_id);
    let leader = leader.ok_or_else(|| Status::unavailable("no other node is the leader"))?;
    let node =
        core.member(leader).ok_or_else(|| Status::unavailable("the leader is not in the membership"))?;
    let mut client = core.peers.client(leader, &node.raft_addr, Lane::Message)?;
    let mut request = Request::new(SendToLeaderRequest { message });
    request.set_timeout(deadline);
    Ok(client.send_to_leader(request).await?.into_inner().response)
}
