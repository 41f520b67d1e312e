//! Serves the stream on which an agent watches service names.

use super::{Name, NameStream, messages};
use crate::inner::Inner;
use barque_model::limits;
use barque_proto::agent::v1::{NamedService, NamedServices, WatchNamesRequest};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::{broadcast, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// Streams updates to an agent until it disconnects or this master stops. A partitioned master loses its
/// agents, and their subscriptions with them.
pub(crate) fn watch(inner: &Arc<Inner>, request: WatchNamesRequest) -> Result<NameStream, Status> {
    let requested = request.services.into_iter();
    let requested: BTreeSet<Name> =
        requested.map(|name| (name.cluster.to_ascii_lowercase(), name.name.to_ascii_lowercase())).collect();
    if requested.len() > limits::NAMED_SERVICES_MAX {
        return Err(Status::invalid_argument(format!(
            "an agent may subscribe to at most {} services at a time",
            limits::NAMED_SERVICES_MAX
        )));
    }
    let (outbound, rx) = mpsc::channel(OUTBOUND_CAPACITY);
    let inner = Arc::clone(inner);
    inner.tasks.clone().spawn(async move {
        let stop = inner.stop.clone();
        stop.run_until_cancelled(stream_to_agent(&inner, &requested, &outbound)).await;
    });
    Ok(Box::pin(ReceiverStream::new(rx)))
}

pub(super) async fn stream_to_agent(
    inner: &Inner,
    requested: &BTreeSet<Name>,
    outbound: &mpsc::Sender<Result<NamedServices, Status>>,
) {
    loop {
        let (current, mut subscription) =
            inner.replica.with_state(|state| inner.names.subscribe(state, requested));
        if !send(outbound, current).await {
            return;
        }
        loop {
            let updates = tokio::select! {
                () = outbound.closed() => return,
                updates = subscription.next() => updates,
            };
            let services = match updates {
                Ok(services) => services,
                Err(broadcast::error::RecvError::Lagged(_)) => break,
                Err(broadcast::error::RecvError::Closed) => return,
            };
            if !send(outbound, services).await {
                return;
            }
        }
    }
}

/// Returns `false` if the agent has disconnected.
pub(super) async fn send(
    outbound: &mpsc::Sender<Result<NamedServices, Status>>,
    services: Vec<NamedService>,
) -> bool {
    for message in messages(services) {
        if outbound.send(Ok(message)).await.is_err() {
            return false;
        }
    }
    true
}

/// Capacity of the message queue to an agent.
pub(super) const OUTBOUND_CAPACITY: usize = 4;
