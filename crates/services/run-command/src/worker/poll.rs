//! One exchange with an agent, which starts, polls or cancels a script.

use std::time::Duration;

use barque_context::MasterContext;
use barque_model::InstanceId;
use barque_proto::agent::v1::InvocationRequest;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_service_kit::{Error, View};

use crate::command::{STDERR_CHARS_MAX, STDOUT_CHARS_MAX, truncate};
use crate::document::Arguments;
use crate::lifecycle::Report;
use crate::stored::{Command, Invocation, Output, State};

/// Long enough to try a relay through each of several masters.
const TIMEOUT: Duration = Duration::from_secs(45);
/// How long an agent remembers a command after its expiry. This covers delayed requests and clock differences
/// between masters.
const RECORD_MARGIN_MS: u64 = 60 * 60 * 1000;

/// Builds the request for an active invocation. It contains the script only while that may still be started.
pub(super) fn request(
    view: &View<'_>,
    invocation: &Invocation,
    wait_ms: u32,
) -> Result<InvocationRequest, Error> {
    let command = Command::find(view, &invocation.command_id)?;
    let now_ms = view.now().0;
    let may_start = invocation.state() == State::Sent && now_ms < command.delivery_deadline_ms();
    let arguments = if may_start { Arguments::load(view, &command.command_id)? } else { None };
    Ok(InvocationRequest {
        script: arguments.map(|arguments| arguments.script()).transpose()?,
        cancel: invocation.state() == State::Cancelling,
        wait_ms,
        expires_at_ms: command.expires_at_ms() + RECORD_MARGIN_MS,
        sent_at_ms: now_ms,
        command_id: command.command_id,
        caller: command.requested_by,
    })
}

/// Sends the request. A failure yields an empty report, and the request is repeated later.
pub(super) async fn send(
    master: &MasterContext,
    invocation: &Invocation,
    request: InvocationRequest,
) -> Report {
    let exchange = async {
        let instance = invocation.container_instance_id.parse::<InstanceId>().ok()?;
        let mut stream = master.streams().open(instance, StreamRequest::Invocation(request)).await.ok()?;
        stream.from_agent.recv().await?.frame
    };
    let frame = tokio::time::timeout(TIMEOUT, exchange).await.ok().flatten();
    let Some(Frame::Invocation(status)) = frame else {
        let error = if let Some(Frame::End(end)) = &frame { end.error.as_str() } else { "no response" };
        tracing::debug!(invocation.command_id, invocation.instance_id, error, "failed to poll an invocation");
        return Report::default();
    };
    let text = |bytes: &[u8], chars_max| truncate(&String::from_utf8_lossy(bytes), chars_max);
    Report {
        state: status.state(),
        exit_code: status.exit_code,
        started_at_ms: status.started_at_ms,
        ended_at_ms: status.ended_at_ms,
        output: Output {
            stdout: text(&status.stdout, STDOUT_CHARS_MAX),
            stderr: text(&status.stderr, STDERR_CHARS_MAX),
        },
    }
}
