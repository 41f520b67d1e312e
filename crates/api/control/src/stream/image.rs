//! Uploads an image archive from the caller to an agent.

use barque_proto::agent::v1::ImageLoadRequest;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::control::v1::{LoadImageRequest, LoadImageResponse};
use tonic::{Status, Streaming};

use super::upload::upload;
use super::{first_message, unexpected_frame};
use crate::call::Api;
use crate::input::{invalid, non_empty};

/// Maximum images per archive. A `docker save` of many tags contains only tens.
const IMAGES_MAX: usize = 1000;

pub(crate) async fn load(
    api: &Api,
    mut chunks: Streaming<LoadImageRequest>,
) -> Result<LoadImageResponse, Status> {
    let _permit = api.admit_stream()?;
    let LoadImageRequest { cluster, instance, chunk } = first_message(&mut chunks).await?;
    if instance.is_empty() {
        return Err(invalid("the first message must specify the instance"));
    }
    let instance = api.instance("barque:LoadImage", non_empty(&cluster), &instance, None).await?.instance.id;
    let agent = api.open(instance, StreamRequest::Image(ImageLoadRequest {})).await?;
    let mut images = Vec::new();
    let chunk_of = |request: LoadImageRequest| request.chunk;
    upload(agent, (chunk, chunks), chunk_of, |frame| {
        let Frame::ImageLoaded(image) = frame else { return Err(unexpected_frame()) };
        images.push(image);
        if images.len() > IMAGES_MAX { Err(unexpected_frame()) } else { Ok(()) }
    })
    .await?;
    Ok(LoadImageResponse { images })
}
