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

/// Tells an agent until it goes or this master stops. One that is cut off from the others loses its agents, and their questions with
/// them.
pub(crate) fn watch(inner: &Arc<Inner>, request: WatchNamesRequest) -> Result<NameStream, Status> {
    let wanted = request.services.into_iter();
    let wanted: BTreeSet<Name> =
        wanted.map(|name| (name.cluster.to_ascii_lowercase(), name.name.to_ascii_lowercase())).collect();
    if wanted.len() > limits::NAMED_SERVICES_MAX {
        return Err(Status::invalid_argument(format!(
            "an agent may ask for {} services at a time",
            limits::NAMED_SERVICES_MAX
        )));
    }
    let (down, rx) = mpsc::channel(DOWN_MAX);
    let inner = Arc::clone(inner);
    inner.tasks.clone().spawn(async move {
        let stop = inner.stop.clone();
        stop.run_until_cancelled(tell_agent(&inner, &wanted, &down)).await;
    });
    Ok(Box::pin(ReceiverStream::new(rx)))
}

pub(super) async fn tell_agent(
    inner: &Inner,
    wanted: &BTreeSet<Name>,
    down: &mpsc::Sender<Result<NamedServices, Status>>,
) {
    loop {
        let (now, mut listener) = inner.replica.with_state(|state| inner.names.listen(state, wanted));
        if !send(down, now).await {
            return;
        }
        loop {
            let news = tokio::select! {
                () = down.closed() => return,
                news = listener.next() => news,
            };
            let services = match news {
                Ok(services) => services,
                Err(broadcast::error::RecvError::Lagged(_)) => break,
                Err(broadcast::error::RecvError::Closed) => return,
            };
            if !send(down, services).await {
                return;
            }
        }
    }
}

/// Returns false if the agent has gone.
pub(super) async fn send(
    down: &mpsc::Sender<Result<NamedServices, Status>>,
    services: Vec<NamedService>,
) -> bool {
    for message in messages(services) {
        if down.send(Ok(message)).await.is_err() {
            return false;
        }
    }
    true
}

/// Messages that may wait for an agent's connection.
pub(super) const DOWN_MAX: usize = 4;
