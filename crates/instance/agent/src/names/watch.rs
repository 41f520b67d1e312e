//! Streams service address updates from the master that holds the agent's session.

use super::Names;
use crate::error::AgentError;
use crate::session_view::Connections;
use barque_proto::agent::v1::WatchNamesRequest;
use barque_proto::agent::v1::name_service_client::NameServiceClient;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::transport::Channel;

/// Maximum message size. A service with thousands of tasks takes several hundred kilobytes.
const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Retry backoff before reopening an ended stream on the same connection.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);
/// Minimum delay before resubscribing with new services. The master resends all services on each
/// subscription.
const DEBOUNCE: Duration = Duration::from_millis(10);
/// Resubscription delay per subscribed service, which limits the load that a container querying random names
/// puts on masters.
const DEBOUNCE_PER_SERVICE: Duration = Duration::from_millis(1);

/// Keeps the DNS cache up to date.
pub(crate) struct Watch {
    pub(crate) names: Arc<Names>,
    pub(crate) connections: watch::Receiver<Option<Connections>>,
}

impl Watch {
    /// Follows the current master until the agent stops.
    pub(crate) async fn run(mut self, stop: CancellationToken) -> Result<(), AgentError> {
        let follow = async {
            // The agent keeps reconnecting for as long as it runs.
            while self.connections.wait_for(Option::is_some).await.is_ok() {
                let Some(master) = self.connections.borrow_and_update().clone() else { continue };
                tokio::select! {
                    _ = self.connections.changed() => {}
                    () = follow_master(&self.names, master.session) => {}
                }
            }
        };
        stop.run_until_cancelled(follow).await;
        stop.cancelled().await;
        Ok(())
    }
}

/// Applies updates from one master, reopening the stream whenever it ends.
async fn follow_master(names: &Names, channel: Channel) {
    let mut client = NameServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
    loop {
        let error = stream_updates(names, &mut client).await.err();
        tracing::debug!(?error, "service address stream ended");
        tokio::time::sleep(RETRY_BACKOFF.mul_f64(0.5 + rand::random::<f64>())).await;
    }
}

async fn stream_updates(names: &Names, client: &mut NameServiceClient<Channel>) -> Result<(), Status> {
    let mut subscriptions_changed = names.requests.subscribe();
    loop {
        let services = names.table.lock().subscriptions();
        let delay = DEBOUNCE.max(DEBOUNCE_PER_SERVICE * u32::try_from(services.len()).unwrap_or(u32::MAX));
        if services.is_empty() {
            // The sender lives as long as `names`.
            let _ = subscriptions_changed.changed().await;
            continue;
        }
        let mut stream = client.watch_names(WatchNamesRequest { services }).await?.into_inner();
        loop {
            let message = tokio::select! {
                message = stream.message() => message?,
                _ = subscriptions_changed.changed() => break,
            };
            let Some(update) = message else { return Ok(()) };
            names.table.lock().apply_update(update);
            names.updates.send_replace(());
        }
        // Batch new subscriptions, because a starting application usually resolves several names.
        tokio::time::sleep(delay).await;
    }
}
