//! Uploads files and other input to an agent.

use barque_proto::agent::v1::{InputEnd, StreamFrame, stream_frame::Frame};
use bytes::Bytes;
use futures::{Stream, StreamExt};
use tokio::sync::mpsc;

/// Maximum size of an input frame, small enough to interleave with other frames.
const INPUT_BYTES_MAX: usize = 256 * 1024;

/// Splits input into frames of bounded size.
pub fn input_frames(mut input: Bytes) -> impl Iterator<Item = StreamFrame> {
    std::iter::from_fn(move || {
        let chunk = input.split_to(input.len().min(INPUT_BYTES_MAX));
        (!chunk.is_empty()).then(|| StreamFrame { frame: Some(Frame::Input(chunk)) })
    })
}

/// Sends all chunks to an agent, followed by the end of input. It is not an error if the agent stops reading,
/// because the agent then reports its reason.
///
/// # Errors
///
/// Returns the first error from `chunks`, without sending the end of input.
pub async fn upload<E>(
    to_agent: &mpsc::Sender<StreamFrame>,
    chunks: impl Stream<Item = Result<Bytes, E>>,
) -> Result<(), E> {
    let mut chunks = std::pin::pin!(chunks);
    while let Some(chunk) = chunks.next().await {
        for frame in input_frames(chunk?) {
            if to_agent.send(frame).await.is_err() {
                return Ok(());
            }
        }
    }
    // A failure means that the agent has already ended the stream.
    let _ = to_agent.send(StreamFrame { frame: Some(Frame::InputEnd(InputEnd {})) }).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn splits_chunks_and_sends_end_only_on_success() {
        let (to_agent, mut frames) = mpsc::channel(16);
        let chunks = [Ok(Bytes::from(vec![1; INPUT_BYTES_MAX + 1])), Ok(Bytes::new()), Err("gone")];
        assert_eq!(upload(&to_agent, futures::stream::iter(chunks.clone())).await, Err("gone"));
        assert_eq!(upload(&to_agent, futures::stream::iter(chunks.into_iter().take(2))).await, Ok(()));
        drop(to_agent);
        let mut sizes = Vec::new();
        while let Some(StreamFrame { frame: Some(frame) }) = frames.recv().await {
            sizes.push(if let Frame::Input(chunk) = frame { Some(chunk.len()) } else { None });
        }
        let whole = [Some(INPUT_BYTES_MAX), Some(1)];
        assert_eq!(sizes, [&whole[..], &whole[..], &[None]].concat());
    }
}
