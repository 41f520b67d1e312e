//! Runs one session: authentication, authorization, handshake, then the command's terminal.

use super::transcript::Transcript;
use barque_operations::OperationError;
use barque_operations::exec::ExecTarget;
use bytes::Bytes;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::sync::mpsc::Sender;

use barque_identity::{CallerPermit, ConnectionSlot};
use barque_operations::access::Requester;
use barque_operations::{Caller, Operations};
use barque_proto::agent::v1::stream_frame::Frame as AgentFrame;
use barque_proto::agent::v1::{ContainerExecRequest, Resize, StreamFrame};
use barque_streams::AgentStream;
use futures::StreamExt as _;
use serde::Deserialize;
use serde_json::json;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_util::sync::CancellationToken;

use super::client::{Client, Disconnected, close_socket};
use super::frame::{Frame, payload};
use super::ticket::Opened;
use super::{Origin, Shared, Ticket};
use crate::error::ApiError;

/// Timeout for presenting the ticket, and separately for responding to the handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(15);
/// Idle timeout of a session, the same as on ECS.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20 * 60);
/// Maximum input frames queued for the agent. The client retransmits those that do not fit.
const INPUTS_MAX: usize = 64;
/// Maximum output per frame, the same as in Amazon's agent.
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
    /// 1 if the action succeeded.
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
    /// A message for the client to display. Empty on success.
    message: String,
}

impl End {
    fn with_message(message: impl Into<String>) -> Self {
        Self { exit_code: None, message: message.into() }
    }
}

pub(super) async fn serve<S: AsyncRead + AsyncWrite + Unpin>(
    mut socket: WebSocketStream<S>,
    (origin, permit, slot): (Origin, CallerPermit, Option<ConnectionSlot>),
    sessions: &Shared,
) {
    let opened = permit.run(timeout(HANDSHAKE_TIMEOUT, open(&mut socket, sessions))).await;
    let Some(Opened { ticket, caller, access_key_id }) = opened.and_then(Result::ok).flatten() else {
        tracing::debug!("a data channel was opened without a valid ticket");
        // Send no explanation, because a real plugin always has a ticket.
        close_socket(&mut socket).await;
        return;
    };
    drop(permit);
    if let Some(slot) = slot {
        slot.mark_authenticated();
    }
    let principal = caller.arn;
    let Some(active) = sessions.begin(&ticket.session, &principal) else {
        close_socket(&mut socket).await;
        return;
    };
    let mut client = Client::new(socket);
    let Some(slot) = sessions.slots.acquire(&caller.principal.payer(), 1) else {
        client.close(&ticket.session, "This master has too many open terminal sessions.").await;
        return;
    };
    let Origin { source, is_tls } = origin;
    let requester =
        Requester { principal: caller.principal, access_key_id: Some(access_key_id), source, is_tls };
    let ended = slot.run(run_authorized(&mut client, &ticket, &requester, sessions, &active.end)).await;
    let ended = ended.unwrap_or_else(|| Ok(End::with_message("You have too many open terminal sessions.")));
    let Ticket { session, task, container, .. } = &ticket;
    match ended {
        Ok(End { exit_code, message }) => {
            let reason = &message;
            tracing::info!(session, principal, task, container, exit_code, reason, "terminal session closed");
            client.close(session, &message).await;
        }
        Err(Disconnected) => {
            tracing::info!(session, principal, task, container, "client disconnected from a terminal session")
        }
    }
}

/// Reads and verifies the client's ticket.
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

/// Runs the session for as long as the caller is authorized.
async fn run_authorized<S: AsyncRead + AsyncWrite + Unpin>(
    client: &mut Client<S>,
    ticket: &Ticket,
    requester: &Requester,
    sessions: &Shared,
    end: &CancellationToken,
) -> Result<End, Disconnected> {
    let operations = match admit(&sessions.operations, requester, ticket).await {
        Ok(operations) => operations,
        Err(denial) => return Ok(End::with_message(denial.0.message)),
    };
    tokio::select! {
        ended = run_session(client, ticket, requester, sessions, end) => ended,
        denial = operations.until_denied() => Ok(End::with_message(denial.message)),
    }
}

/// Authorizes the call again, because the caller may have lost permission since the ticket was issued, or may
/// have forged it. Returns the operations of the call.
async fn admit(
    operations: &Operations,
    requester: &Requester,
    ticket: &Ticket,
) -> Result<Operations, ApiError> {
    const ACTION: &str = "ecs:ExecuteCommand";
    let call = operations.begin_action(requester, ACTION, Vec::new());
    let operations = operations.for_call(call.handle(requester.clone()));

    let admitted = async {
        operations.check_rate_limit(&requester.principal, ACTION)?;
        operations.exec_target(Some(&ticket.cluster), &ticket.task, Some(&ticket.container)).await
    };
    let admitted = admitted.await.map_err(ApiError::from);
    call.end(admitted.as_ref().err().map(|denial| denial.code.json_name()));
    admitted.map(|_| operations)
}

async fn run_session<S: AsyncRead + AsyncWrite + Unpin>(
    client: &mut Client<S>,
    ticket: &Ticket,
    requester: &Requester,
    sessions: &Shared,
    end: &CancellationToken,
) -> Result<End, Disconnected> {
    let started_at = Instant::now();
    client.send(payload::HANDSHAKE_REQUEST, handshake_request().to_string().into()).await?;
    let Ok(accepted) = timeout(HANDSHAKE_TIMEOUT, await_handshake_response(client)).await else {
        return Ok(End::with_message("The client did not respond to the handshake."));
    };
    if !accepted? {
        return Ok(End::with_message("The client does not support interactive sessions."));
    }
    let took_ns = u64::try_from(started_at.elapsed().as_nanos()).unwrap_or(u64::MAX);
    let complete = json!({"HandshakeTimeToComplete": took_ns, "CustomerMessage": ""});
    client.send(payload::HANDSHAKE_COMPLETE, complete.to_string().into()).await?;

    match start(ticket, requester, sessions).await {
        Ok((stream, transcript)) => relay(client, stream, transcript, end).await,
        Err(error) => Ok(End::with_message(error.message)),
    }
}

/// Starts the transcript, if the cluster requires one, and then the command.
async fn start(
    ticket: &Ticket,
    requester: &Requester,
    sessions: &Shared,
) -> Result<(AgentStream, Option<Sender<Bytes>>), OperationError> {
    let operations = &sessions.operations;
    let target = operations.exec_target(Some(&ticket.cluster), &ticket.task, Some(&ticket.container));
    let ExecTarget { task, container, log_group, .. } = target.await?;

    let mut transcript = None;
    if let Some(group) = log_group {
        let master = operations.to_context();
        let log = Transcript {
            master,
            services: sessions.services.clone(),
            group: group.clone(),
            stream: ticket.session.clone(),
        };
        let started = Box::pin(log.start(&task.task, requester, &sessions.tasks)).await;
        transcript = Some(started.map_err(|error| {
            OperationError::invalid(format!(
                "The cluster logs sessions to {group}, but neither the task's role nor you can write there: {}",
                error.message
            ))
        })?);
    }

    let request = ContainerExecRequest {
        task: task.task.id.to_string(),
        container,
        command: ticket.command.clone(),
        tty: true,
        // The client sends its size right after the handshake.
        columns: 0,
        rows: 0,
    };
    let caller = Caller { principal: operations.identify(&requester.principal).0 };
    let stream = operations.exec(&caller, &task.task, request).await?;
    Ok((stream, transcript))
}

/// Builds the handshake request for an interactive session.
fn handshake_request() -> serde_json::Value {
    json!({
        "AgentVersion": concat!(env!("CARGO_PKG_VERSION"), ".0"),
        "RequestedClientActions": [{
            "ActionType": "SessionType",
            "ActionParameters": {"SessionType": "InteractiveCommands", "Properties": null},
        }],
    })
}

/// Waits for the handshake response and returns whether all requested actions succeeded.
async fn await_handshake_response<S: AsyncRead + AsyncWrite + Unpin>(
    client: &mut Client<S>,
) -> Result<bool, Disconnected> {
    loop {
        let message = client.socket.next().await;
        let Some(frame) = client.receive(message, true).await? else { continue };
        if frame.payload_type == payload::HANDSHAKE_RESPONSE {
            let response = serde_json::from_slice::<HandshakeResponse>(&frame.payload);
            let succeeded = |action: &ProcessedAction| action.action_status == 1;
            return Ok(response.is_ok_and(|response| response.processed_client_actions.iter().all(succeeded)));
        }
    }
}

/// Relays data in both directions until the command has exited and the client has acknowledged all output.
async fn relay<S: AsyncRead + AsyncWrite + Unpin>(
    client: &mut Client<S>,
    stream: AgentStream,
    transcript: Option<Sender<Bytes>>,
    end: &CancellationToken,
) -> Result<End, Disconnected> {
    let AgentStream { to_agent, mut from_agent } = stream;
    let mut inputs: VecDeque<StreamFrame> = VecDeque::new();
    let mut ended: Option<End> = None;
    let mut idle_deadline = Instant::now() + IDLE_TIMEOUT;
    loop {
        if client.delivery.is_fully_acknowledged()
            && let Some(end) = ended.take()
        {
            return Ok(end);
        }
        let wake_at = client.delivery.wake_at().map_or(idle_deadline, |at| at.min(idle_deadline));
        tokio::select! {
            () = end.cancelled() => return Ok(End::with_message("The session was ended.")),
            message = client.socket.next() => {
                let Some(frame) = client.receive(message, inputs.len() < INPUTS_MAX).await? else { continue };
                idle_deadline = Instant::now() + IDLE_TIMEOUT;
                if is_terminate(&frame) {
                    return Ok(End::with_message(""));
                }
                inputs.extend(input(frame).map(|agent_frame| StreamFrame { frame: Some(agent_frame) }));
            }
            agent_frame = from_agent.recv(), if ended.is_none() && client.delivery.has_capacity() => {
                idle_deadline = Instant::now() + IDLE_TIMEOUT;
                match agent_frame.and_then(|agent_frame| agent_frame.frame) {
                    Some(AgentFrame::Output(mut output)) => while !output.data.is_empty() {
                        let chunk = output.data.split_to(output.data.len().min(OUTPUT_BYTES_MAX));
                        if let Some(transcript) = &transcript && transcript.send(chunk.clone()).await.is_err() {
                            return Ok(End::with_message("The session ended because its transcript cannot be written."));
                        }
                        client.send(payload::OUTPUT, chunk).await?;
                    },
                    Some(AgentFrame::End(end)) => {
                        ended = Some(End { exit_code: Some(end.exit_code), message: end.error });
                    }
                    Some(
                        AgentFrame::Open(_)
                        | AgentFrame::Input(_)
                        | AgentFrame::InputEnd(_)
                        | AgentFrame::Resize(_)
                        | AgentFrame::Signal(_)
                        | AgentFrame::LogLine(_)
                        | AgentFrame::ImageLoaded(_)
                        | AgentFrame::Invocation(_)
                        | AgentFrame::Volume(_)
                        | AgentFrame::VolumeProgress(_)
                        | AgentFrame::File(_)
                        | AgentFrame::Connected(_)
                        | AgentFrame::OutputEnd(_),
                    )
                    | None => ended = Some(End::with_message("The connection to the container was lost.")),
                }
            }
            permit = to_agent.reserve(), if !inputs.is_empty() => match (permit, inputs.pop_front()) {
                (Ok(permit), Some(input)) => permit.send(input),
                // The command has exited, so its unread input is discarded.
                _ => inputs.clear(),
            },
            () = tokio::time::sleep_until(wake_at) => {
                if Instant::now() >= idle_deadline {
                    return Ok(End::with_message("The session timed out after 20 minutes of inactivity."));
                }
                client.retransmit().await?;
            }
        }
    }
}

fn is_terminate(frame: &Frame) -> bool {
    frame.payload_type == payload::FLAG && frame.payload[..] == payload::TERMINATE.to_be_bytes()
}

/// Converts a client frame to an agent frame, if it has an equivalent.
fn input(frame: Frame) -> Option<AgentFrame> {
    match frame.payload_type {
        payload::OUTPUT => Some(AgentFrame::Input(frame.payload)),
        payload::SIZE => {
            let Size { cols: columns, rows } = serde_json::from_slice(&frame.payload).ok()?;
            Some(AgentFrame::Resize(Resize { columns, rows }))
        }
        _ => None,
    }
}
