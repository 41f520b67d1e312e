//! Blocks the agent's connections to the masters during a failover drill.

use super::error::StreamError;
use super::frames::{CallerSender, Outcome};
use barque_identity::{Isolation, Traffic};
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::{Connected, FaultRequest, StreamFrame};
use std::time::Duration;
use tonic::Streaming;

/// Waits for the start signal, then holds the fault until it expires or the stream closes.
pub(super) async fn serve(
    isolation: &Isolation,
    request: FaultRequest,
    input: &mut Streaming<StreamFrame>,
    caller: &CallerSender,
) -> Outcome {
    let FaultRequest { caller: principal, duration_ms } = request;
    caller.send(Frame::Connected(Connected {})).await?;
    let Ok(Some(_start)) = input.message().await else { return Err(StreamError::CallerDisconnected) };
    let fault = isolation.start(Traffic::All, Duration::from_millis(duration_ms.into()));
    let fault = fault.ok_or(StreamError::FaultInEffect)?;
    tracing::warn!(principal, duration_ms, "a drill is blocking this agent's traffic to the masters");
    let closed = async {
        if caller.send(Frame::Connected(Connected {})).await.is_ok() {
            while let Ok(Some(_)) = input.message().await {}
        }
    };
    let has_expired = fault.hold(closed).await;
    tracing::warn!(has_expired, "the drill's fault has ended");
    Ok(0)
}
