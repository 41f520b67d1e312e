//! Relays an archive from a caller to an agent.

use std::time::Duration;

use barque_proto::agent::v1::stream_frame::Frame;
use barque_streams::AgentStream;
use bytes::Bytes;
use tonic::{Status, Streaming};

use super::{agent_error, connection_lost, unexpected_frame, upload_chunks};

/// Timeout for unpacking after the last byte. Allows for several gigabytes of layers on a slow disk.
const UNPACK_TIMEOUT: Duration = Duration::from_secs(600);

/// Sends an archive and waits until the agent has unpacked it. `on_frame` handles each frame before the final
/// one.
pub(super) async fn upload<T>(
    agent: AgentStream,
    (first, rest): (Bytes, Streaming<T>),
    chunk_of: fn(T) -> Bytes,
    mut on_frame: impl FnMut(Frame) -> Result<(), Status>,
) -> Result<(), Status> {
    let AgentStream { to_agent, mut from_agent } = agent;
    let mut sending = std::pin::pin!(barque_streams::upload(&to_agent, upload_chunks(first, rest, chunk_of)));
    let mut sent = false;
    loop {
        let received = if sent {
            tokio::time::timeout(UNPACK_TIMEOUT, from_agent.recv())
                .await
                .map_err(|_| Status::deadline_exceeded("the agent did not unpack the archive in time"))?
        } else {
            tokio::select! {
                biased;
                received = from_agent.recv() => received,
                result = &mut sending => {
                    result?;
                    sent = true;
                    continue;
                }
            }
        };
        let frame = received.ok_or_else(connection_lost)?.frame.ok_or_else(unexpected_frame)?;
        if let Frame::End(end) = frame {
            return if end.error.is_empty() { Ok(()) } else { Err(agent_error(end)) };
        }
        on_frame(frame)?;
    }
}
