//! An image archive that comes in: to a file first, then into the runtime's store.

use super::error::StreamError;
use super::frames::{Outcome, ToCaller};
use super::spool::receive;
use crate::config::ImageLoader;
use barque_proto::agent::v1::{ImageLoaded, StreamFrame, stream_frame::Frame};
use std::path::Path;
use tonic::Streaming;

pub(super) async fn serve(
    loader: Option<&dyn ImageLoader>,
    spool: &Path,
    input: &mut Streaming<StreamFrame>,
    caller: &ToCaller,
) -> Outcome {
    let loader = loader.ok_or(StreamError::ImageLoadUnsupported)?;
    let archive = receive(spool, "image-", ".tar", input).await?;
    for image in loader.load(&archive).await.map_err(StreamError::Provider)? {
        caller
            .send(Frame::ImageLoaded(ImageLoaded { reference: image.reference, image_id: image.image_id }))
            .await?;
    }
    Ok(0)
}
