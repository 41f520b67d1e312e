//! An image that somebody wants here before a task does.

use super::error::StreamError;
use super::frames::{Outcome, ToCaller, gone};
use crate::engine::Shared;
use barque_proto::agent::v1::{ImageLoaded, ImagePullWanted, StreamFrame, stream_frame::Frame};
use tonic::Streaming;

pub(super) async fn serve(
    shared: &Shared,
    wanted: ImagePullWanted,
    input: &mut Streaming<StreamFrame>,
    caller: &ToCaller,
) -> Outcome {
    let reference = wanted.reference;
    let pull = async {
        let _turn = shared.pulls.turn(&reference).await;
        let credentials = shared.registry_users.of_image(&reference);
        shared.runtime.pull(&reference, shared.pull_behavior, credentials).await
    };
    let image = tokio::select! {
        image = pull => image?,
        () = gone(input) => return Err(StreamError::CallerDisconnected),
    };
    caller.send(Frame::ImageLoaded(ImageLoaded { reference, image_id: image.image_id })).await?;
    Ok(0)
}
