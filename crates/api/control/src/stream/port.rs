//! Forwards a connection to a container port.

use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::{InputEnd, PortForwardRequest, StreamFrame};
use barque_proto::control::v1::connect_port_response::Message as Reply;
use barque_proto::control::v1::{ConnectPortRequest, ConnectPortResponse};
use bytes::Bytes;
use futures::StreamExt;
use tokio::sync::mpsc;
use tonic::{Request, Status, Streaming};

use super::duplex::Duplex;
use super::{AGENT_TIMEOUT_MESSAGE, Port, agent_error, first_message, frame, send_input, unexpected_frame};
use crate::call::{Api, with_timeout};
use crate::error::status;

pub(crate) async fn open(api: &Api, request: Request<Streaming<ConnectPortRequest>>) -> Result<Port, Status> {
    let permit = api.admit_stream()?;
    let caller = api.caller().clone();
    let mut inbound = request.into_inner();
    let ConnectPortRequest { cluster, task, container, port, input } = first_message(&mut inbound).await?;
    let task = api.task("barque:ConnectPort", &cluster, &task).await?;
    let port_request = PortForwardRequest { task: task.id.to_string(), container, port };
    let opened = async { api.operations.connect_port(&caller, &task, port_request).await.map_err(status) };
    let agent = with_timeout(opened, AGENT_TIMEOUT_MESSAGE).await?;
    let mut duplex = Duplex::new(agent, permit, |to_agent| forward(input, inbound, to_agent));
    // The call succeeds only once the agent has connected to the port.
    let first_frame = with_timeout(duplex.next(), AGENT_TIMEOUT_MESSAGE).await?;
    if let Frame::End(end) = first_frame {
        return Err(agent_error(end));
    }
    if !matches!(first_frame, Frame::Connected(_)) {
        return Err(unexpected_frame());
    }
    Ok(futures::stream::unfold(Some(duplex), next).boxed())
}

type State = Option<Duplex>;

async fn next(state: State) -> Option<(Result<ConnectPortResponse, Status>, State)> {
    let mut duplex = state?;
    let message = match duplex.next().await {
        Ok(Frame::Output(output)) => Ok(Reply::Output(output.data)),
        Ok(Frame::OutputEnd(end)) => Ok(Reply::OutputEnd(end)),
        Ok(Frame::End(end)) if end.error.is_empty() => return None,
        Ok(Frame::End(end)) => Err(agent_error(end)),
        Ok(_) => Err(unexpected_frame()),
        Err(error) => Err(error),
    };
    let next_state = message.is_ok().then_some(duplex);
    Some((message.map(|message| ConnectPortResponse { message: Some(message) }), next_state))
}

/// Relays the caller's input until its stream ends. If a send fails, the agent is about to send its final
/// frame.
async fn forward(
    mut input: Bytes,
    mut inbound: Streaming<ConnectPortRequest>,
    to_agent: mpsc::Sender<StreamFrame>,
) -> Result<(), Status> {
    while send_input(&to_agent, input).await {
        match inbound.message().await? {
            Some(request) => input = request.input,
            None => {
                let _ = to_agent.send(frame(Frame::InputEnd(InputEnd {}))).await;
                break;
            }
        }
    }
    Ok(())
}
