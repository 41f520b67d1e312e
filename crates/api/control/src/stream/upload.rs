//! An archive on its way from a caller to an agent.

use std::time::Duration;

use barque_proto::agent::v1::stream_frame::Frame;
use barque_streams::AgentStream;
use bytes::Bytes;
use tonic::{Status, Streaming};

use super::{broken, failed, pieces, unexpected};

/// How long the agent may unpack after the last byte: layers of some gigabytes on a slow disk.
const UNPACK_TIME_MAX: Duration = Duration::from_secs(600);

/// Sends an archive until its end and waits until the agent has unpacked it. `hear` takes what the agent says before that.
pub(super) async fn upload<T>(
    agent: AgentStream,
    (first, rest): (Bytes, Streaming<T>),
    chunk_of: fn(T) -> Bytes,
    mut hear: impl FnMut(Frame) -> Result<(), Status>,
) -> Result<(), Status> {
    let AgentStream { to_agent, mut from_agent } = agent;
    let mut sending = std::pin::pin!(barque_streams::upload(&to_agent, pieces(first, rest, chunk_of)));
    let mut sent = false;
    loop {
        let received = if sent {
            tokio::time::timeout(UNPACK_TIME_MAX, from_agent.recv())
                .await
                .map_err(|_| Status::deadline_exceeded("the agent did not unpack the archive in time"))?
        } else {
            tokio::select! {
                biased;
                received = from_agent.recv() => received,
                all = &mut sending => {
                    all?;
                    sent = true;
                    continue;
                }
            }
        };
        let said = received.ok_or_else(broken)?.frame.ok_or_else(unexpected)?;
        if let Frame::End(end) = said {
            return if end.error.is_empty() { Ok(()) } else { Err(failed(end)) };
        }
        hear(said)?;
    }
}
