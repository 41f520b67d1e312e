//! One session: who are you, what can you do, then a command and its terminal.

use std::collections::VecDeque;
use std::time::Duration;

use barque_identity::{ConnectionSlot, Place};
use barque_operations::access::{Asker, Attempt};
use barque_operations::{Caller, Consistency, Operations};
use barque_proto::agent::v1::stream_frame::Frame as Said;
use barque_proto::agent::v1::{ExecWanted, Resize, StreamFrame};
use barque_streams::AgentStream;
use futures::StreamExt as _;
use serde::Deserialize;
use serde_json::json;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_util::sync::CancellationToken;

use super::client::{Client, Gone, hang_up};
use super::frame::{Frame, payload};
use super::ticket::Opened;
use super::{Origin, Shared, Ticket};
use crate::error::ApiError;
use crate::service::ecs;

/// How long a client may take to show its ticket, and again to answer the handshake.
const GREETING_TIME_MAX: Duration = Duration::from_secs(15);
/// A session in which nobody says anything ends, as on ECS.
const IDLE_TIME_MAX: Duration = Duration::from_secs(20 * 60);
/// Pieces of input that may wait for the agent; what finds no room comes again.
const INPUTS_MAX: usize = 64;
/// Bytes of output in one frame, as Amazon's agent cuts it.
const OUTPUT_BYTES_MAX: usize = 1024;

/// The first message of a client.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct OpenDataChannel {
    token_value: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HandshakeResponse {
    #[serde(default)]
    processed_client_actions: Vec<ProcessedAction>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ProcessedAction {
    /// 1 if it was done.
    action_status: i32,
}

#[derive(Deserialize)]
struct Size {
    cols: u32,
    rows: u32,
}

/// How a command ended.
struct End {
    exit_code: Option<i32>,
    /// For the client to show; empty if all went well.
    message: String,
}

impl End {
    fn because(message: impl Into<String>) -> Self {
        Self { exit_code: None, message: message.into() }
    }
}

pub(super) async fn serve<S: AsyncRead + AsyncWrite + Unpin>(
    mut socket: WebSocketStream<S>,
    (origin, place, slot): (Origin, Place, Option<ConnectionSlot>),
    sessions: &Shared,
) {
    let opened = timeout(GREETING_TIME_MAX, open(&mut socket, sessions)).await;
    let Some(Opened { ticket, caller, access_key_id }) = opened.ok().flatten() else {
        tracing::debug!("a data channel was opened without a valid ticket");
        // Nobody to explain it to: a plugin always has one.
        hang_up(&mut socket).await;
        return;
    };
    drop(place);
    if let Some(slot) = slot {
        slot.mark_authenticated();
    }
    let principal = caller.arn;
    let Some(live) = sessions.begin(&ticket.session, &principal) else {
        hang_up(&mut socket).await;
        return;
    };
    let mut client = Client::new(socket);
    let Ok(_slot) = sessions.slots.try_acquire() else {
        client.close(&ticket.session, "This master has too many terminals already.").await;
        return;
    };
    let Origin { source, is_tls } = origin;
    let asker = Asker { principal: caller.principal, access_key_id: Some(access_key_id), source, is_tls };
    let ended = permitted(&mut client, &ticket, &asker, sessions, &live.end).await;
    let Ticket { session, task, container, .. } = &ticket;
    match ended {
        Ok(End { exit_code, message }) => {
            let said = &message;
            tracing::info!(session, principal, task, container, exit_code, said, "a terminal was closed");
            client.close(session, &message).await;
        }
        Err(Gone) => tracing::info!(session, principal, task, container, "a terminal was left"),
    }
}

/// The ticket that the client shows, if it is valid.
async fn open<S: AsyncRead + AsyncWrite + Unpin>(
    socket: &mut WebSocketStream<S>,
    sessions: &Shared,
) -> Option<Opened> {
    loop {
        let message = socket.next().await?.ok()?;
        if let Message::Text(text) = message {
            let OpenDataChannel { token_value } = serde_json::from_str(&text).ok()?;
            return sessions.tickets.open(&token_value).await;
        }
        if matches!(message, Message::Close(_)) {
            return None;
        }
    }
}

/// The conversation, for as long as the caller may run commands there.
async fn permitted<S: AsyncRead + AsyncWrite + Unpin>(
    client: &mut Client<S>,
    ticket: &Ticket,
    asker: &Asker,
    sessions: &Shared,
    end: &CancellationToken,
) -> Result<End, Gone> {
    let Ticket { cluster, task, container, .. } = ticket;
    let input = json!({"cluster": cluster, "task": task, "container": container});
    let attempts: Vec<_> = ecs::attempt("ExecuteCommand", asker, &input).into_iter().collect();
    let operations = &sessions.operations;
    if let Err(refusal) = admit(operations, &attempts).await {
        return Ok(End::because(refusal.message));
    }
    let caller = Caller { principal: asker.principal.arn(operations.scope()) };
    tokio::select! {
        ended = converse(client, ticket, &caller, sessions, end) => ended,
        refusal = operations.until_denied(&attempts) => Ok(End::because(refusal.message)),
    }
}

/// Lets in who may: he may have lost the right since he got the ticket, or have made it himself.
async fn admit(operations: &Operations, attempts: &[Attempt<'_>]) -> Result<(), ApiError> {
    let call = operations.begin(attempts);
    let admitted = async {
        for attempt in attempts {
            operations.count_call(&attempt.asker.principal, attempt.rule.action)?;
        }
        call.admit(attempts, Consistency::Linearizable).await
    };
    let admitted = admitted.await.map_err(ApiError::from);
    call.end(admitted.as_ref().err().map(|refusal| refusal.code.json_name()));
    admitted
}

async fn converse<S: AsyncRead + AsyncWrite + Unpin>(
    client: &mut Client<S>,
    ticket: &Ticket,
    caller: &Caller,
    sessions: &Shared,
    end: &CancellationToken,
) -> Result<End, Gone> {
    let begun = Instant::now();
    client.say(payload::HANDSHAKE_REQUEST, request().to_string().into()).await?;
    let Ok(answered) = timeout(GREETING_TIME_MAX, answer(client)).await else {
        return Ok(End::because("The client did not answer the handshake."));
    };
    if !answered? {
        return Ok(End::because("The client cannot show a terminal."));
    }
    let took_ns = u64::try_from(begun.elapsed().as_nanos()).unwrap_or(u64::MAX);
    let complete = json!({"HandshakeTimeToComplete": took_ns, "CustomerMessage": ""});
    client.say(payload::HANDSHAKE_COMPLETE, complete.to_string().into()).await?;

    let started = async {
        let operations = &sessions.operations;
        let (cluster, container) = (Some(ticket.cluster.as_str()), Some(ticket.container.as_str()));
        let target = operations.exec_target(cluster, &ticket.task, container).await?;
        let wanted = ExecWanted {
            task: target.task.task.id.to_string(),
            container: target.container,
            command: ticket.command.clone(),
            tty: true,
            // The client tells its size as soon as it has begun.
            columns: 0,
            rows: 0,
        };
        operations.exec(caller, &target.task.task, wanted).await
    };
    match started.await {
        Ok(stream) => relay(client, stream, end).await,
        Err(error) => Ok(End::because(error.message)),
    }
}

/// What the client is asked to do: to show a terminal.
fn request() -> serde_json::Value {
    json!({
        "AgentVersion": concat!(env!("CARGO_PKG_VERSION"), ".0"),
        "RequestedClientActions": [{
            "ActionType": "SessionType",
            "ActionParameters": {"SessionType": "InteractiveCommands", "Properties": null},
        }],
    })
}

/// Whether the client does everything that it was asked to.
async fn answer<S: AsyncRead + AsyncWrite + Unpin>(client: &mut Client<S>) -> Result<bool, Gone> {
    loop {
        let message = client.socket.next().await;
        let Some(frame) = client.hear(message, true).await? else { continue };
        if frame.payload_type == payload::HANDSHAKE_RESPONSE {
            let response = serde_json::from_slice::<HandshakeResponse>(&frame.payload);
            let done = |action: &ProcessedAction| action.action_status == 1;
            return Ok(response.is_ok_and(|response| response.processed_client_actions.iter().all(done)));
        }
    }
}

/// Carries bytes both ways until the command has ended and its client has heard all of it.
async fn relay<S: AsyncRead + AsyncWrite + Unpin>(
    client: &mut Client<S>,
    stream: AgentStream,
    end: &CancellationToken,
) -> Result<End, Gone> {
    let AgentStream { to_agent, mut from_agent } = stream;
    let mut inputs: VecDeque<StreamFrame> = VecDeque::new();
    let mut ended: Option<End> = None;
    let mut idle_at = Instant::now() + IDLE_TIME_MAX;
    loop {
        if client.delivery.is_settled()
            && let Some(end) = ended.take()
        {
            return Ok(end);
        }
        let wake_at = client.delivery.wake_at().map_or(idle_at, |at| at.min(idle_at));
        tokio::select! {
            () = end.cancelled() => return Ok(End::because("The session was ended.")),
            message = client.socket.next() => {
                let Some(frame) = client.hear(message, inputs.len() < INPUTS_MAX).await? else { continue };
                idle_at = Instant::now() + IDLE_TIME_MAX;
                if wants_to_leave(&frame) {
                    return Ok(End::because(""));
                }
                inputs.extend(input(frame).map(|said| StreamFrame { frame: Some(said) }));
            }
            said = from_agent.recv(), if ended.is_none() && client.delivery.has_room() => {
                idle_at = Instant::now() + IDLE_TIME_MAX;
                match said.and_then(|said| said.frame) {
                    Some(Said::Output(mut output)) => while !output.data.is_empty() {
                        let piece = output.data.split_to(output.data.len().min(OUTPUT_BYTES_MAX));
                        client.say(payload::OUTPUT, piece).await?;
                    },
                    Some(Said::End(end)) => {
                        ended = Some(End { exit_code: Some(end.exit_code), message: end.error });
                    }
                    Some(
                        Said::Open(_)
                        | Said::Input(_)
                        | Said::InputEnd(_)
                        | Said::Resize(_)
                        | Said::Signal(_)
                        | Said::LogLine(_)
                        | Said::ImageLoaded(_)
                        | Said::File(_)
                        | Said::Connected(_)
                        | Said::OutputEnd(_),
                    )
                    | None => ended = Some(End::because("The connection to the container broke.")),
                }
            }
            room = to_agent.reserve(), if !inputs.is_empty() => match (room, inputs.pop_front()) {
                (Ok(room), Some(input)) => room.send(input),
                // The command has ended: what it did not read is read by nobody.
                _ => inputs.clear(),
            },
            () = tokio::time::sleep_until(wake_at) => {
                if Instant::now() >= idle_at {
                    return Ok(End::because("The session timed out: nobody said anything for 20 minutes."));
                }
                client.say_again().await?;
            }
        }
    }
}

fn wants_to_leave(frame: &Frame) -> bool {
    frame.payload_type == payload::FLAG && frame.payload[..] == payload::TERMINATE.to_be_bytes()
}

/// What a frame means for the command, if anything.
fn input(frame: Frame) -> Option<Said> {
    match frame.payload_type {
        payload::OUTPUT => Some(Said::Input(frame.payload)),
        payload::SIZE => {
            let Size { cols: columns, rows } = serde_json::from_slice(&frame.payload).ok()?;
            Some(Said::Resize(Resize { columns, rows }))
        }
        _ => None,
    }
}
