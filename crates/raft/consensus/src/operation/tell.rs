//! Word from other parts of a master to the leader, on the way that is kept free for Raft: who is alive has to come through
//! whatever clients do, or a master with too much to do loses all agents at once, which is more to do. Who listens has a thread of
//! his own: he needs locks that others hold, and consensus must wait for none.

use crate::core::Core;
use crate::node::Consensus;
use crate::state_machine::StateMachine;
use crate::transport::Lane;
use barque_proto::raft::v1::TellRequest;
use bytes::Bytes;
use std::time::Duration;
use tokio::runtime::Handle;
use tonic::{Request, Status};

impl<S: StateMachine> Consensus<S> {
    /// Has `listener` answer what other nodes tell this one, whether it leads or not. The first one stays.
    pub fn listen(&self, listener: impl Fn(Bytes) -> Bytes + Send + Sync + 'static) {
        let _ = self.core.listener.set(Box::new(listener));
    }

    /// Tells the node that leads, which is another one, and gives its answer.
    ///
    /// # Errors
    /// No other node leads as far as this one knows, or it did not answer in time.
    pub async fn tell_leader(&self, message: Bytes, deadline: Duration) -> Result<Bytes, Status> {
        let told = tokio::time::timeout(deadline, tell(&self.core, message, deadline)).await;
        told.unwrap_or_else(|_| Err(Status::deadline_exceeded("the leader did not answer in time")))
    }

    /// Where the listener answers: a thread that neither clients nor consensus wait for, and which waits for neither.
    /// What is spawned here and holds this node keeps it from ending by itself: it takes a [`Consensus::shutdown`] then.
    pub fn listening(&self) -> &Handle {
        &self.core.listening
    }
}

async fn tell(core: &Core, message: Bytes, deadline: Duration) -> Result<Bytes, Status> {
    let leader = core.leadership.borrow().leader.filter(|leader| *leader != core.node_id);
    let leader = leader.ok_or_else(|| Status::unavailable("no other node leads"))?;
    let node = core.member(leader).ok_or_else(|| Status::unavailable("the leader is no member"))?;
    let mut client = core.peers.client(leader, &node.raft_addr, Lane::Tell)?;
    let mut request = Request::new(TellRequest { message });
    request.set_timeout(deadline);
    Ok(client.tell(request).await?.into_inner().answer)
}
