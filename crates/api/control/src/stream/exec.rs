//! A command in a container: what the caller types goes to the agent, what the command says comes back.

use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::{ExecWanted, InputEnd, StreamFrame};
use barque_proto::control::v1::exec_request::Message as Said;
use barque_proto::control::v1::exec_response::Message as Answer;
use barque_proto::control::v1::{ExecOpen, ExecRequest, ExecResponse};
use futures::StreamExt;
use tokio::sync::mpsc;
use tonic::{Request, Status, Streaming};

use super::conversation::Conversation;
use super::{Exec, LATE, first, frame, send_input, unexpected};
use crate::call::{Api, in_time};
use crate::error::status;
use crate::input::invalid;

pub(crate) async fn open(api: &Api, request: Request<Streaming<ExecRequest>>) -> Result<Exec, Status> {
    let permit = api.admit_stream()?;
    let caller = api.caller().clone();
    let mut said = request.into_inner();
    let Some(Said::Open(wanted)) = first(&mut said).await?.message else {
        return Err(invalid("the first message must be `open`"));
    };
    let ExecOpen { cluster, task, container, command, tty, columns, rows } = wanted;
    if command.is_empty() {
        return Err(invalid("command is missing"));
    }
    let task = api.task(&cluster, &task).await?;
    let want = ExecWanted { task: task.id.to_string(), container, command, tty, columns, rows };
    let opened = async { api.operations.exec(&caller, &task, want).await.map_err(status) };
    let agent = in_time(opened, LATE).await?;
    let conversation = Conversation::new(agent, permit, |to_agent| forward(said, to_agent));
    Ok(futures::stream::unfold(Some(conversation), next).boxed())
}

type State = Option<Conversation>;

async fn next(state: State) -> Option<(Result<ExecResponse, Status>, State)> {
    let mut conversation = state?;
    let answer = |message| Ok(ExecResponse { message: Some(message) });
    match conversation.next().await {
        Ok(Frame::Output(output)) => Some((answer(Answer::Output(output)), Some(conversation))),
        Ok(Frame::End(end)) => Some((answer(Answer::End(end)), None)),
        Ok(_) => Some((Err(unexpected()), None)),
        Err(error) => Some((Err(error), None)),
    }
}

/// What the caller says, until he has no more to say. An agent that takes nothing any more is about to send its end.
async fn forward(
    mut said: Streaming<ExecRequest>,
    to_agent: mpsc::Sender<StreamFrame>,
) -> Result<(), Status> {
    let mut ended = false;
    while let Some(ExecRequest { message }) = said.message().await? {
        let sent = match message {
            Some(Said::Input(_) | Said::InputEnd(_)) if ended => {
                return Err(invalid("input after the end of input"));
            }
            Some(Said::Input(input)) => send_input(&to_agent, input).await,
            Some(Said::InputEnd(end)) => {
                ended = true;
                to_agent.send(frame(Frame::InputEnd(end))).await.is_ok()
            }
            Some(Said::Resize(resize)) => to_agent.send(frame(Frame::Resize(resize))).await.is_ok(),
            Some(Said::Signal(signal)) => to_agent.send(frame(Frame::Signal(signal))).await.is_ok(),
            Some(Said::Open(_)) => return Err(invalid("`open` may only come first")),
            None => return Err(invalid("a message of a later release")),
        };
        if !sent {
            return Ok(());
        }
    }
    if !ended {
        // A failure means that the agent has ended the stream already.
        let _ = to_agent.send(frame(Frame::InputEnd(InputEnd {}))).await;
    }
    Ok(())
}
