//! Exchanges the proxy's configuration and status with the master that holds the agent's session.

use crate::engine::Shared;
use crate::error::AgentError;
use crate::session_view::{Connections, SessionView};
use barque_model::{Port, Protocol};
use barque_proxy_api::proxy_service_client::ProxyServiceClient;
use barque_proxy_api::{
    CHALLENGE_NODE_ID, CHALLENGE_PORT, MAX_MESSAGE_BYTES, ProxyConfig, ProxyLink, ProxyStatus,
    SyncProxyRequest,
};
use futures::StreamExt;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;
use tonic::Status;
use tonic::transport::Channel;

/// Retry backoff before reopening an ended stream on the same connection.
const RETRY_BACKOFF: Duration = Duration::from_millis(500);
/// How long a task waits for the proxy to release a port. Its start then reports the conflict.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// Waits until the proxy has stopped answering ACME's challenges on one of a task's host `ports`. The masters withdraw
/// the challenges when they place the task, but its assignment may arrive first.
pub(crate) async fn wait_for_ports(link: &ProxyLink, ports: &[Port]) {
    if !ports.contains(&Port { protocol: Protocol::Tcp, number: CHALLENGE_PORT }) {
        return;
    }

    let is_released = |status: &ProxyStatus| {
        let is_withdrawn = |config: &Arc<ProxyConfig>| {
            !config.nodes.contains_key(CHALLENGE_NODE_ID) && status.applied_index >= config.index
        };
        !status.nodes.contains_key(CHALLENGE_NODE_ID)
            && link.config.borrow().as_ref().is_none_or(is_withdrawn)
    };
    let mut status = link.status.subscribe();
    drop(tokio::time::timeout(RELEASE_TIMEOUT, status.wait_for(is_released)).await);
}

/// The agent's `ProxyService` client.
pub(crate) struct ProxySync {
    pub(crate) link: ProxyLink,
    pub(crate) connections: watch::Receiver<Option<Connections>>,
    pub(crate) session: Arc<Mutex<SessionView>>,
}

impl ProxySync {
    /// Follows the current master until the agent stops.
    pub(crate) async fn run(self, shared: Arc<Shared>) -> Result<(), AgentError> {
        let mut connections = self.connections.clone();
        let follow = async {
            let mut newest = (0, 0);
            while connections.wait_for(Option::is_some).await.is_ok() {
                let Some(master) = connections.borrow_and_update().clone() else { continue };
                tokio::select! {
                    _ = connections.changed() => {}
                    () = self.follow_master(master.session, &mut newest) => {}
                }
            }
        };
        let forward_task_changes = async {
            let mut changes = shared.views.subscribe();
            while changes.changed().await.is_ok() {
                self.link.tasks_changed.notify_one();
            }
        };
        shared.stop.run_until_cancelled(futures::future::join(follow, forward_task_changes)).await;
        Ok(())
    }

    async fn follow_master(&self, channel: Channel, newest: &mut (u64, u64)) {
        let mut client = ProxyServiceClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
        loop {
            let error = self.exchange(&mut client, newest).await.err();
            tracing::debug!(?error, "proxy configuration stream ended");
            tokio::time::sleep(RETRY_BACKOFF.mul_f64(0.5 + rand::random::<f64>())).await;
        }
    }

    /// Returns the requests of a stream: the instance alone, and then each status.
    fn requests(&self, instance: String) -> impl futures::Stream<Item = SyncProxyRequest> + Send + use<> {
        // Index 0 means that the supervisor has nothing to report yet.
        let statuses = WatchStream::new(self.link.status.subscribe());
        let statuses = statuses.filter(|status| std::future::ready(status.applied_index > 0));
        let statuses = futures::stream::iter([None]).chain(statuses.map(Some));
        statuses.map(move |status| SyncProxyRequest { instance: instance.clone(), status })
    }

    /// Runs one stream. `newest` is the recovery point and the index of the newest configuration so far. An
    /// older one, which comes from a lagging master, is not passed on.
    async fn exchange(
        &self,
        client: &mut ProxyServiceClient<Channel>,
        newest: &mut (u64, u64),
    ) -> Result<(), Status> {
        let identity = self.session.lock().identity.clone();
        let instance = identity.instance.map(|id| id.to_string()).unwrap_or_default();
        let mut updates = client.sync_proxy(self.requests(instance)).await?.into_inner();
        let mut config = ProxyConfig::default();
        while let Some(update) = updates.message().await? {
            config.apply(update);
            if (identity.recovered_at, config.index) >= *newest {
                *newest = (identity.recovered_at, config.index);
                self.link.config.send_replace(Some(Arc::new(config.clone())));
            }
        }
        Ok(())
    }
}
