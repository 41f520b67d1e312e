//! A master's part in a drill that another master may coordinate.

use crate::inner::Inner;
use barque_identity::{FAULT_DURATION_MAX, Traffic};
use barque_proto::peer::v1::{
    InjectFaultRequest, InjectFaultResponse, ReserveDrillRequest, ReserveDrillResponse,
};
use barque_replica::Consistency;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// A master that cannot complete a linearizable read within this time is unhealthy.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum lifetime of a reservation.
const TTL_MAX: Duration = Duration::from_secs(FAULT_DURATION_MAX.as_secs() + 60);

/// The response stream of `InjectFault`.
pub(crate) type FaultStream = ReceiverStream<Result<InjectFaultResponse, Status>>;

/// Applies a reservation request and reports this master's health.
pub(crate) async fn report_health(inner: &Inner, request: ReserveDrillRequest) -> ReserveDrillResponse {
    let ReserveDrillRequest { drill_id, ttl_ms } = request;
    let ttl = Duration::from_millis(ttl_ms.into()).min(TTL_MAX);
    let is_busy = !inner.replica.drill().reserve(drill_id, ttl, Instant::now());
    let is_release = drill_id != 0 && ttl.is_zero();
    let read = tokio::time::timeout(READ_TIMEOUT, inner.replica.ready(Consistency::Linearizable));
    ReserveDrillResponse {
        node_id: inner.config.node_id,
        is_busy,
        is_healthy: !is_release && !is_busy && matches!(read.await, Ok(Ok(_))),
        connected_node_ids: inner.replica.consensus().connected_members(),
    }
}

/// Blocks this master's traffic, except on the connection from `control`, until the duration has elapsed or
/// the returned stream is dropped.
pub(crate) fn inject(
    inner: &Inner,
    request: InjectFaultRequest,
    control: Option<SocketAddr>,
) -> Result<FaultStream, Status> {
    let InjectFaultRequest { drill_id, duration_ms, peers_only, caller } = request;
    if !inner.replica.drill().is_held_by(drill_id, Instant::now()) {
        return Err(Status::failed_precondition("it is not reserved for this drill"));
    }
    let isolation = inner.config.security.isolation();
    if let Some(address) = control {
        isolation.exempt(address);
    }
    let traffic = if peers_only { Traffic::Masters } else { Traffic::All };
    let fault = isolation.start(traffic, Duration::from_millis(duration_ms.into()));
    let fault = fault.ok_or_else(|| Status::failed_precondition("a fault is already in effect"))?;
    tracing::warn!(caller, duration_ms, peers_only, "a drill is blocking this master's traffic");
    let (responses, stream) = mpsc::channel(1);
    // The queue is empty, so the send succeeds.
    let _ = responses.try_send(Ok(InjectFaultResponse {}));
    let stop = inner.stop.clone();
    let replica = inner.replica.clone();
    inner.tasks.spawn(async move {
        let has_expired = stop.run_until_cancelled(fault.hold(responses.closed())).await == Some(true);
        // The coordinator's release may not arrive, because its connection to this master has timed out.
        replica.drill().reserve(drill_id, Duration::ZERO, Instant::now());
        tracing::warn!(has_expired, "the drill's fault has ended");
    });
    Ok(ReceiverStream::new(stream))
}
