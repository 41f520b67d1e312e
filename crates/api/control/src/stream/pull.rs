//! Instructs an agent to pull an image from its registry.

use barque_proto::agent::v1::ImagePullRequest;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::control::v1::{PullImageRequest, PullImageResponse};
use barque_streams::AgentStream;
use futures::StreamExt;
use futures::stream::BoxStream;
use tonic::Status;

use super::{agent_error, connection_lost, unexpected_frame};
use crate::call::Api;
use crate::input::{invalid, non_empty};

/// The response stream, which yields one message when the pull completes.
pub(crate) type Pulls = BoxStream<'static, Result<PullImageResponse, Status>>;

pub(crate) async fn open(api: &Api, request: PullImageRequest) -> Result<Pulls, Status> {
    let permit = api.admit_stream()?;
    let PullImageRequest { cluster, instance, reference } = request;
    if instance.is_empty() || reference.is_empty() {
        return Err(invalid("instance and reference are required"));
    }
    let instance = api.instance("barque:PullImage", non_empty(&cluster), &instance, None).await?.instance.id;
    let agent = api.open(instance, StreamRequest::ImagePull(ImagePullRequest { reference })).await?;
    let response = async move {
        let _permit = permit;
        wait_for_pull(agent).await
    };
    Ok(futures::stream::once(response).boxed())
}

async fn wait_for_pull(mut agent: AgentStream) -> Result<PullImageResponse, Status> {
    match agent.from_agent.recv().await.ok_or_else(connection_lost)?.frame {
        Some(Frame::ImageLoaded(image)) => Ok(PullImageResponse { image: Some(image) }),
        Some(Frame::End(end)) if !end.error.is_empty() => Err(agent_error(end)),
        Some(_) | None => Err(unexpected_frame()),
    }
}
