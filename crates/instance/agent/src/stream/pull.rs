//! Pulls an image on request, before any task needs it.

use super::error::StreamError;
use super::frames::{CallerSender, Outcome, wait_for_disconnect};
use crate::engine::Shared;
use barque_proto::agent::v1::{ImageLoaded, ImagePullRequest, StreamFrame, stream_frame::Frame};
use tonic::Streaming;

pub(super) async fn serve(
    shared: &Shared,
    request: ImagePullRequest,
    input: &mut Streaming<StreamFrame>,
    caller: &CallerSender,
) -> Outcome {
    let reference = request.reference;
    // The address policy exempts the relay's host, on which the services of all addresses also listen.
    if shared.builtin_registry.find(&reference).is_some_and(|image| image.names_relay()) {
        return Err(StreamError::RelayImage(reference));
    }

    let pull = async {
        let _permit = shared.pulls.permit(&reference).await;
        let credentials = shared.registry_auth.for_image(&reference);
        shared.runtime.pull(&reference, shared.pull_behavior, credentials).await
    };
    let image = tokio::select! {
        image = pull => image?,
        () = wait_for_disconnect(input) => return Err(StreamError::CallerDisconnected),
    };
    let volumes = shared.runtime.image_volumes(&reference).await?;
    caller.send(Frame::ImageLoaded(ImageLoaded { reference, image_id: image.image_id, volumes })).await?;
    Ok(0)
}
