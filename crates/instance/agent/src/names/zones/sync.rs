//! Subscribes to the zones of this host's tasks.

use crate::error::AgentError;
use crate::names::Names;
use crate::names::client::Client;
use crate::session_view::Connections;
use barque_model::TaskStatus;
use barque_model::task_definition::NetworkMode;
use barque_proxy_api::MAX_MESSAGE_BYTES;
use barque_proxy_api::dns::zone_service_client::ZoneServiceClient;
use barque_proxy_api::dns::{PUBLIC_ZONE, WatchZonesRequest};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::transport::Channel;

/// Retry backoff before reopening an ended stream on the same connection.
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// Keeps the zones up to date.
pub(crate) struct ZoneSync {
    pub(crate) names: Arc<Names>,
    pub(crate) connections: watch::Receiver<Option<Connections>>,
    /// Whether the host serves the public zone even without tasks.
    pub(crate) serves_resolvers: bool,
}

impl ZoneSync {
    /// Follows the current master until the agent stops.
    pub(crate) async fn run(self, stop: CancellationToken) -> Result<(), AgentError> {
        let mut connections = self.connections.clone();
        let follow = async {
            while connections.wait_for(Option::is_some).await.is_ok() {
                let Some(master) = connections.borrow_and_update().clone() else { continue };
                tokio::select! {
                    _ = connections.changed() => {}
                    () = self.follow_master(master.session) => {}
                }
                self.names.expect_zones(false);
            }
        };
        stop.run_until_cancelled(follow).await;
        stop.cancelled().await;
        Ok(())
    }

    async fn follow_master(&self, channel: Channel) {
        let mut client = ZoneServiceClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
        self.names.expect_zones(true);
        loop {
            let Err(error) = self.subscribe(&mut client).await else { continue };
            tracing::debug!(%error, "DNS zone stream ended");
            self.names.expect_zones(false);
            tokio::time::sleep(RETRY_BACKOFF.mul_f64(0.5 + rand::random::<f64>())).await;
        }
    }

    /// Applies a master's updates. Returns when a task needs a zone that the subscription lacks.
    async fn subscribe(&self, client: &mut ZoneServiceClient<Channel>) -> Result<(), Status> {
        let mut tasks = self.names.views.subscribe();
        let wanted = self.wanted();
        let outgrown = async { while tasks.changed().await.is_ok() && self.wanted().is_subset(&wanted) {} };
        let receive = async {
            if wanted.is_empty() {
                return std::future::pending().await;
            }
            let request = WatchZonesRequest { zones: wanted.iter().cloned().collect() };
            let mut updates = client.watch_zones(request).await?.into_inner();
            while let Some(update) = updates.message().await? {
                let mut stored = self.names.zones.write();
                stored.zones.retain(|id, _| wanted.contains(id));
                for (id, zone) in update.zones {
                    stored.zones.entry(id).or_default().apply(zone);
                }
                drop(stored);
                self.names.expect_zones(true);
            }
            Err(Status::unavailable("the master closed the stream"))
        };
        tokio::select! {
            () = outgrown => Ok(()),
            result = receive => result,
        }
    }

    /// Returns the zones of the tasks that can send queries to this agent.
    fn wanted(&self) -> BTreeSet<String> {
        let mut wanted: BTreeSet<String> =
            self.serves_resolvers.then(|| PUBLIC_ZONE.to_owned()).into_iter().collect();
        for view in self.names.views.all() {
            let has_network =
                matches!(view.state.definition.spec.network_mode, NetworkMode::Awsvpc | NetworkMode::Bridge);
            if has_network && view.last_status != TaskStatus::Stopped {
                wanted.extend(Client::of(&view).zones().map(str::to_owned));
            }
        }
        wanted
    }
}
