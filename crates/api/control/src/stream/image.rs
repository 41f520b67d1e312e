//! An image archive from the caller to an agent.

use barque_operations::Consistency;
use barque_proto::agent::v1::ImageWanted;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::Want;
use barque_proto::control::v1::{LoadImageRequest, LoadImageResponse};
use tonic::{Status, Streaming};

use super::upload::upload;
use super::{first, unexpected};
use crate::call::{Api, in_time};
use crate::error::status;
use crate::input::{given, invalid};

/// Images in one archive at most: `docker save` of many tags has tens.
const IMAGES_MAX: usize = 1000;

pub(crate) async fn load(
    api: &Api,
    mut chunks: Streaming<LoadImageRequest>,
) -> Result<LoadImageResponse, Status> {
    let _permit = api.admit_stream()?;
    let LoadImageRequest { cluster, instance, chunk } = first(&mut chunks).await?;
    if instance.is_empty() {
        return Err(invalid("the first message must name the instance"));
    }
    let found = async {
        let found = api.operations.get_instance(given(&cluster), &instance, Consistency::Linearizable);
        Ok(found.await.map_err(status)?.instance.id)
    };
    let instance = in_time(found, "nobody answered in time").await?;
    let agent = api.open(instance, Want::Image(ImageWanted {})).await?;
    let mut images = Vec::new();
    let chunk_of = |request: LoadImageRequest| request.chunk;
    upload(agent, (chunk, chunks), chunk_of, |said| {
        let Frame::ImageLoaded(image) = said else { return Err(unexpected()) };
        images.push(image);
        if images.len() > IMAGES_MAX { Err(unexpected()) } else { Ok(()) }
    })
    .await?;
    Ok(LoadImageResponse { images })
}
