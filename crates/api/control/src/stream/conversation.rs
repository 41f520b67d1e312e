//! Both directions of a stream to an agent, for callers who speak while they listen.

use crate::quota::Permit;
use barque_proto::agent::v1::StreamFrame;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_streams::AgentStream;
use futures::future::BoxFuture;
use tokio::sync::mpsc;
use tonic::Status;

use super::{broken, unexpected};

/// Driven by whoever reads the answers: no task of its own could outlive the caller.
pub(super) struct Conversation {
    /// `None` once the caller has no more to say.
    input: Option<BoxFuture<'static, Result<(), Status>>>,
    from_agent: mpsc::Receiver<StreamFrame>,
    /// Kept because dropping it ends the stream: the agent may go on after the input.
    _to_agent: mpsc::Sender<StreamFrame>,
    _permit: Permit,
}

impl Conversation {
    /// `forward` passes on what the caller says.
    pub(super) fn new<F>(
        agent: AgentStream,
        permit: Permit,
        forward: impl FnOnce(mpsc::Sender<StreamFrame>) -> F,
    ) -> Self
    where
        F: Future<Output = Result<(), Status>> + Send + 'static,
    {
        let AgentStream { to_agent, from_agent } = agent;
        let input = Some(Box::pin(forward(to_agent.clone())) as BoxFuture<'static, _>);
        Self { input, from_agent, _to_agent: to_agent, _permit: permit }
    }

    /// What the agent says next, or what is wrong with what the caller says.
    pub(super) async fn next(&mut self) -> Result<Frame, Status> {
        let received = loop {
            let Some(input) = &mut self.input else { break self.from_agent.recv().await };
            tokio::select! {
                biased;
                received = self.from_agent.recv() => break received,
                ended = input => {
                    ended?;
                    self.input = None;
                }
            }
        };
        received.ok_or_else(broken)?.frame.ok_or_else(unexpected)
    }
}
