//! A connection to a port of a container.

use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::{InputEnd, PortWanted, StreamFrame};
use barque_proto::control::v1::connect_port_response::Message as Answer;
use barque_proto::control::v1::{ConnectPortRequest, ConnectPortResponse};
use bytes::Bytes;
use futures::StreamExt;
use tokio::sync::mpsc;
use tonic::{Request, Status, Streaming};

use super::conversation::Conversation;
use super::{LATE, Port, failed, first, frame, send_input, unexpected};
use crate::call::{Api, in_time};
use crate::error::status;

pub(crate) async fn open(api: &Api, request: Request<Streaming<ConnectPortRequest>>) -> Result<Port, Status> {
    let permit = api.admit_stream()?;
    let caller = api.caller().clone();
    let mut said = request.into_inner();
    let ConnectPortRequest { cluster, task, container, port, input } = first(&mut said).await?;
    let task = api.task(&cluster, &task).await?;
    let want = PortWanted { task: task.id.to_string(), container, port };
    let opened = async { api.operations.connect_port(&caller, &task, want).await.map_err(status) };
    let agent = in_time(opened, LATE).await?;
    let mut conversation = Conversation::new(agent, permit, |to_agent| forward(input, said, to_agent));
    // Whether somebody listens is the answer to the call.
    let answer = in_time(conversation.next(), LATE).await?;
    if let Frame::End(end) = answer {
        return Err(failed(end));
    }
    if !matches!(answer, Frame::Connected(_)) {
        return Err(unexpected());
    }
    Ok(futures::stream::unfold(Some(conversation), next).boxed())
}

type State = Option<Conversation>;

async fn next(state: State) -> Option<(Result<ConnectPortResponse, Status>, State)> {
    let mut conversation = state?;
    let message = match conversation.next().await {
        Ok(Frame::Output(output)) => Ok(Answer::Output(output.data)),
        Ok(Frame::OutputEnd(end)) => Ok(Answer::OutputEnd(end)),
        Ok(Frame::End(end)) if end.error.is_empty() => return None,
        Ok(Frame::End(end)) => Err(failed(end)),
        Ok(_) => Err(unexpected()),
        Err(error) => Err(error),
    };
    let goes_on = message.is_ok().then_some(conversation);
    Some((message.map(|message| ConnectPortResponse { message: Some(message) }), goes_on))
}

/// What the caller says, until he has no more to say. An agent that takes nothing any more is about to send its end.
async fn forward(
    mut input: Bytes,
    mut said: Streaming<ConnectPortRequest>,
    to_agent: mpsc::Sender<StreamFrame>,
) -> Result<(), Status> {
    while send_input(&to_agent, input).await {
        match said.message().await? {
            Some(request) => input = request.input,
            None => {
                let _ = to_agent.send(frame(Frame::InputEnd(InputEnd {}))).await;
                break;
            }
        }
    }
    Ok(())
}
