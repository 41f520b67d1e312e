//! A bidirectional stream between a caller and an agent.

use crate::quota::Permit;
use barque_proto::agent::v1::StreamFrame;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_streams::AgentStream;
use futures::future::BoxFuture;
use tokio::sync::mpsc;
use tonic::Status;

use super::{connection_lost, unexpected_frame};

/// Driven by polling the response stream, so that no spawned task can outlive the caller.
pub(super) struct Duplex {
    /// `None` once the caller's input has ended.
    input: Option<BoxFuture<'static, Result<(), Status>>>,
    from_agent: mpsc::Receiver<StreamFrame>,
    /// Dropping the sender ends the stream, and the agent may still send output after the input ends.
    _to_agent: mpsc::Sender<StreamFrame>,
    _permit: Permit,
}

impl Duplex {
    /// Creates the stream. `forward` relays the caller's input to the agent.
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

    /// Returns the agent's next frame, or the error that ended the caller's input.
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
        received.ok_or_else(connection_lost)?.frame.ok_or_else(unexpected_frame)
    }
}
