//! An image that an agent fetches from its registry.

use barque_operations::Consistency;
use barque_proto::agent::v1::ImagePullWanted;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::Want;
use barque_proto::control::v1::{PullImageRequest, PullImageResponse};
use barque_streams::AgentStream;
use futures::StreamExt;
use futures::stream::BoxStream;
use tonic::Status;

use super::{broken, failed, unexpected};
use crate::call::{Api, in_time};
use crate::error::status;
use crate::input::{given, invalid};

/// The image, once it is there.
pub(crate) type Pulls = BoxStream<'static, Result<PullImageResponse, Status>>;

pub(crate) async fn open(api: &Api, request: PullImageRequest) -> Result<Pulls, Status> {
    let permit = api.admit_stream()?;
    let PullImageRequest { cluster, instance, reference } = request;
    if instance.is_empty() || reference.is_empty() {
        return Err(invalid("instance and reference are needed"));
    }
    let found = async {
        let found = api.operations.get_instance(given(&cluster), &instance, Consistency::Linearizable);
        Ok(found.await.map_err(status)?.instance.id)
    };
    let instance = in_time(found, "nobody answered in time").await?;
    let agent = api.open(instance, Want::ImagePull(ImagePullWanted { reference })).await?;
    let answer = async move {
        let _permit = permit;
        pulled(agent).await
    };
    Ok(futures::stream::once(answer).boxed())
}

async fn pulled(mut agent: AgentStream) -> Result<PullImageResponse, Status> {
    match agent.from_agent.recv().await.ok_or_else(broken)?.frame {
        Some(Frame::ImageLoaded(image)) => Ok(PullImageResponse { image: Some(image) }),
        Some(Frame::End(end)) if !end.error.is_empty() => Err(failed(end)),
        Some(_) | None => Err(unexpected()),
    }
}
