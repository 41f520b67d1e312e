//! Runs a command in a container, relaying input to the agent and output to the caller.

use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::{ContainerExecRequest, InputEnd, StreamFrame};
use barque_proto::control::v1::exec_request::Message as ClientMessage;
use barque_proto::control::v1::exec_response::Message as Reply;
use barque_proto::control::v1::{ExecOpen, ExecRequest, ExecResponse};
use futures::StreamExt;
use tokio::sync::mpsc;
use tonic::{Request, Status, Streaming};

use super::duplex::Duplex;
use super::{AGENT_TIMEOUT_MESSAGE, Exec, first_message, frame, send_input, unexpected_frame};
use crate::call::{Api, with_timeout};
use crate::error::status;
use crate::input::{invalid, non_empty};

pub(crate) async fn open(api: &Api, request: Request<Streaming<ExecRequest>>) -> Result<Exec, Status> {
    let permit = api.admit_stream()?;
    let caller = api.caller().clone();
    let mut inbound = request.into_inner();
    let Some(ClientMessage::Open(open_message)) = first_message(&mut inbound).await?.message else {
        return Err(invalid("the first message must be `open`"));
    };
    let ExecOpen { cluster, task, container, command, tty, columns, rows } = open_message;
    let authorized = api.operations.authorize_exec(non_empty(&cluster), &task, Some(&container));
    let task =
        with_timeout(async { authorized.await.map_err(status) }, "timed out looking up the task").await?;
    let exec_request =
        ContainerExecRequest { task: task.id.to_string(), container, command, tty, columns, rows };
    let opened = async { api.operations.exec(&caller, &task, exec_request).await.map_err(status) };
    let agent = with_timeout(opened, AGENT_TIMEOUT_MESSAGE).await?;
    let duplex = Duplex::new(agent, permit, |to_agent| forward(inbound, to_agent));
    Ok(futures::stream::unfold(Some(duplex), next).boxed())
}

type State = Option<Duplex>;

async fn next(state: State) -> Option<(Result<ExecResponse, Status>, State)> {
    let mut duplex = state?;
    let respond = |message| Ok(ExecResponse { message: Some(message) });
    match duplex.next().await {
        Ok(Frame::Output(output)) => Some((respond(Reply::Output(output)), Some(duplex))),
        Ok(Frame::End(end)) => Some((respond(Reply::End(end)), None)),
        Ok(_) => Some((Err(unexpected_frame()), None)),
        Err(error) => Some((Err(error), None)),
    }
}

/// Relays the caller's messages until its stream ends. If a send fails, the agent is about to send its final
/// frame.
async fn forward(
    mut inbound: Streaming<ExecRequest>,
    to_agent: mpsc::Sender<StreamFrame>,
) -> Result<(), Status> {
    let mut ended = false;
    while let Some(ExecRequest { message }) = inbound.message().await? {
        let sent = match message {
            Some(ClientMessage::Input(_) | ClientMessage::InputEnd(_)) if ended => {
                return Err(invalid("received input after the end of input"));
            }
            Some(ClientMessage::Input(input)) => send_input(&to_agent, input).await,
            Some(ClientMessage::InputEnd(end)) => {
                ended = true;
                to_agent.send(frame(Frame::InputEnd(end))).await.is_ok()
            }
            Some(ClientMessage::Resize(resize)) => to_agent.send(frame(Frame::Resize(resize))).await.is_ok(),
            Some(ClientMessage::Signal(signal)) => to_agent.send(frame(Frame::Signal(signal))).await.is_ok(),
            Some(ClientMessage::Open(_)) => return Err(invalid("`open` is only valid as the first message")),
            None => return Err(invalid("unknown message type; the client may be newer than this master")),
        };
        if !sent {
            return Ok(());
        }
    }
    if !ended {
        // An error means that the agent has already ended the stream.
        let _ = to_agent.send(frame(Frame::InputEnd(InputEnd {}))).await;
    }
    Ok(())
}
