//! Streams a machine's configuration to its agent, and receives the status of its proxy.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use barque_context::Consistency;
use barque_identity::{Caller, Peer};
use barque_model::InstanceId;
use barque_proxy_api::proxy_service_server::ProxyService;
use barque_proxy_api::{ProxyConfig, ProxyUpdate, SyncProxyRequest};
use futures::{Stream, StreamExt};
use tonic::{Request, Response, Status, Streaming};

use crate::Traffic;
use crate::subscription::Subscription;

/// Timeout for the first message of a stream.
const HELLO_TIMEOUT: Duration = Duration::from_secs(10);

/// One agent's stream. The next update is computed only when the connection can take it, so nothing queues.
struct Session {
    traffic: Traffic,
    instance: InstanceId,
    requests: Streaming<SyncProxyRequest>,
    models: Subscription,
    sent: ProxyConfig,
}

#[tonic::async_trait]
impl ProxyService for Traffic {
    type SyncProxyStream = Pin<Box<dyn Stream<Item = Result<ProxyUpdate, Status>> + Send>>;

    async fn sync_proxy(
        &self,
        request: Request<Streaming<SyncProxyRequest>>,
    ) -> Result<Response<Self::SyncProxyStream>, Status> {
        let caller = request.extensions().get::<Peer>().map_or(Caller::Anonymous, |peer| peer.caller.clone());
        let mut requests = request.into_inner();
        let first = tokio::time::timeout(HELLO_TIMEOUT, requests.message()).await;
        let first =
            first.map_err(|_| Status::deadline_exceeded("timed out waiting for the first message"))??;
        let instance = authorize(&caller, &first.unwrap_or_default().instance)?;
        // The agent ignores a snapshot that is older than its configuration.
        let barrier = self.master.ready(Consistency::Linearizable).await;
        let index = self.compiled(barrier.map_err(|error| Status::unavailable(error.to_string()))?).await;
        let mut models = self.model.subscribe();
        let model = Arc::clone(&models.borrow_and_update());
        let sent = ProxyConfig { index: index.max(model.index), ..model.config_of(instance) };
        let snapshot = futures::stream::iter([Ok(sent.snapshot())]);
        let models = self.hosts.subscribe(instance, models);
        let session = Session { traffic: self.clone(), instance, requests, models, sent };
        let updates = futures::stream::unfold(session, async |mut session| {
            session.next_update().await.map(|update| (Ok(update), session))
        });
        Ok(Response::new(snapshot.chain(updates).boxed()))
    }
}

/// Returns the instance whose configuration the caller may receive. It contains private keys.
fn authorize(caller: &Caller, requested: &str) -> Result<InstanceId, Status> {
    let instance =
        requested.parse().map_err(|error| Status::invalid_argument(format!("instance: {error}")))?;
    match caller {
        Caller::Unchecked => Ok(instance),
        Caller::Authenticated(identity) if identity.name() == requested => Ok(instance),
        Caller::Authenticated(_) | Caller::Anonymous | Caller::Expired(_) | Caller::Revoked(_) => {
            Err(Status::permission_denied(format!("the caller's certificate is not for instance {instance}")))
        }
    }
}

impl Traffic {
    /// Returns the latest log index for which the configuration with `index` is still the current one. Masters compile
    /// at different indexes, so the leader could otherwise wait for an index that this master never sends.
    async fn current_until(&self, index: u64) -> u64 {
        let applied = *self.master.replica().applied().borrow();
        let compiled = self.compiled(applied).await;

        if self.model.borrow().index <= index { compiled.max(index) } else { index }
    }
}

impl Session {
    /// Records statuses until there is an update. Returns `None` when the stream ends.
    async fn next_update(&mut self) -> Option<ProxyUpdate> {
        loop {
            tokio::select! {
                () = self.traffic.stop.cancelled() => return None,
                request = self.requests.message() => {
                    if let Some(mut status) = request.ok()??.status {
                        status.applied_index = self.traffic.current_until(status.applied_index).await;
                        self.traffic.reports.record_local(self.instance, status);
                    }
                }
                model = self.models.next(!self.sent.nodes.is_empty()) => {
                    let next = model?.config_of(self.instance);
                    // A machine with nodes acknowledges every index, because drains wait for it.
                    if !(next.nodes.is_empty() && self.sent.nodes.is_empty()) {
                        let update = self.sent.diff(&next);
                        self.sent = next;
                        return Some(update);
                    }
                }
            }
        }
    }
}
