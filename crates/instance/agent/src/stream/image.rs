//! Receives an image archive into a temporary file and loads it into the runtime's image store.

use super::error::StreamError;
use super::frames::{CallerSender, Outcome};
use super::spool_dir::receive;
use crate::config::ImageLoader;
use barque_proto::agent::v1::{ImageLoaded, StreamFrame, stream_frame::Frame};
use std::path::Path;
use tonic::Streaming;

pub(super) async fn serve(
    loader: Option<&dyn ImageLoader>,
    spool: &Path,
    input: &mut Streaming<StreamFrame>,
    caller: &CallerSender,
) -> Outcome {
    let loader = loader.ok_or(StreamError::ImageLoadUnsupported)?;
    let archive = receive(spool, "image-", ".tar", input).await?;
    for image in loader.load(&archive).await.map_err(StreamError::Provider)? {
        let loaded =
            ImageLoaded { reference: image.reference, image_id: image.image_id, volumes: Vec::new() };
        caller.send(Frame::ImageLoaded(loaded)).await?;
    }
    Ok(0)
}
