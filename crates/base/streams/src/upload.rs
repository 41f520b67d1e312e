//! Files and other input on their way to an agent.

use barque_proto::agent::v1::{InputEnd, StreamFrame, stream_frame::Frame};
use bytes::Bytes;
use futures::{Stream, StreamExt};
use tokio::sync::mpsc;

/// Bytes of one input frame: small enough that other frames get between.
const INPUT_BYTES_MAX: usize = 256 * 1024;

/// Input in frames of bounded size.
pub fn input_frames(mut input: Bytes) -> impl Iterator<Item = StreamFrame> {
    std::iter::from_fn(move || {
        let piece = input.split_to(input.len().min(INPUT_BYTES_MAX));
        (!piece.is_empty()).then(|| StreamFrame { frame: Some(Frame::Input(piece)) })
    })
}

/// Sends all pieces to an agent, then the end of input. An agent that takes no more of them is about to say why: that is no error.
///
/// # Errors
/// That of the first piece which cannot be had; then no end of input is sent.
pub async fn upload<E>(
    to_agent: &mpsc::Sender<StreamFrame>,
    pieces: impl Stream<Item = Result<Bytes, E>>,
) -> Result<(), E> {
    let mut pieces = std::pin::pin!(pieces);
    while let Some(piece) = pieces.next().await {
        for frame in input_frames(piece?) {
            if to_agent.send(frame).await.is_err() {
                return Ok(());
            }
        }
    }
    // A failure means that the agent has ended the stream already.
    let _ = to_agent.send(StreamFrame { frame: Some(Frame::InputEnd(InputEnd {})) }).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn pieces_are_cut_to_size_and_an_end_comes_only_after_all_of_them() {
        let (to_agent, mut frames) = mpsc::channel(16);
        let pieces = [Ok(Bytes::from(vec![1; INPUT_BYTES_MAX + 1])), Ok(Bytes::new()), Err("gone")];
        assert_eq!(upload(&to_agent, futures::stream::iter(pieces.clone())).await, Err("gone"));
        assert_eq!(upload(&to_agent, futures::stream::iter(pieces.into_iter().take(2))).await, Ok(()));
        drop(to_agent);
        let mut sizes = Vec::new();
        while let Some(StreamFrame { frame: Some(frame) }) = frames.recv().await {
            sizes.push(if let Frame::Input(piece) = frame { Some(piece.len()) } else { None });
        }
        let whole = [Some(INPUT_BYTES_MAX), Some(1)];
        assert_eq!(sizes, [&whole[..], &whole[..], &[None]].concat());
    }
}
