//! The latest status of each proxy. Followers pass the statuses of their agents to the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use barque_model::InstanceId;
use barque_proxy_api::proxy_report_service_client::ProxyReportServiceClient;
use barque_proxy_api::proxy_report_service_server::ProxyReportService;
use barque_proxy_api::{ProxyStatus, ReportProxiesRequest, ReportProxiesResponse};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Response, Status};

use crate::Traffic;

/// The age at which a status is discarded. Proxies with nodes report at least every 5 seconds.
pub(crate) const REPORT_TTL: Duration = Duration::from_secs(15);
/// Timeout of a call to the leader.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(3);
/// Retry backoff while the leader is unreachable.
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// The statuses that are not older than [`REPORT_TTL`].
pub(crate) type Statuses = BTreeMap<InstanceId, Arc<ProxyStatus>>;

#[derive(Default)]
pub(crate) struct Reports {
    latest: Mutex<BTreeMap<InstanceId, Report>>,
    /// The instances whose status the leader has not received.
    unsent: Mutex<BTreeSet<InstanceId>>,
    pub(crate) changed: watch::Sender<()>,
}

struct Report {
    status: Arc<ProxyStatus>,
    received_at: Instant,
    /// Whether it came from an agent rather than from another master.
    is_local: bool,
}

impl Reports {
    pub(crate) fn record_local(&self, instance: InstanceId, status: ProxyStatus) {
        // Most machines have no nodes, and the leader needs nothing from them.
        if status.nodes.is_empty()
            && status.config_error.is_empty()
            && !self.latest.lock().contains_key(&instance)
        {
            return;
        }
        self.record(instance, status, true);
        self.unsent.lock().insert(instance);
        self.changed.send_replace(());
    }

    fn record(&self, instance: InstanceId, status: ProxyStatus, is_local: bool) {
        self.latest
            .lock()
            .insert(instance, Report { status: Arc::new(status), received_at: Instant::now(), is_local });
    }

    pub(crate) fn statuses(&self) -> Statuses {
        let mut latest = self.latest.lock();
        latest.retain(|_, report| report.received_at.elapsed() < REPORT_TTL);
        latest.iter().map(|(instance, report)| (*instance, Arc::clone(&report.status))).collect()
    }

    fn mark_all_unsent(&self) {
        let latest = self.latest.lock();
        let local =
            latest.iter().filter(|(_, report)| report.is_local && report.received_at.elapsed() < REPORT_TTL);
        self.unsent.lock().extend(local.map(|(instance, _)| *instance));
    }

    fn take_unsent(&self) -> BTreeMap<String, ProxyStatus> {
        let unsent = std::mem::take(&mut *self.unsent.lock());
        let latest = self.latest.lock();
        unsent
            .iter()
            .filter_map(|id| Some((id.to_string(), ProxyStatus::clone(&latest.get(id)?.status))))
            .collect()
    }
}

impl Traffic {
    /// Sends every new status to the leader, and all of them to a new leader.
    pub(crate) async fn forward_reports(&self) -> Infallible {
        let forward = |address: String| async move {
            match Endpoint::from_shared(format!("http://{address}")) {
                Ok(endpoint) => {
                    self.forward_to(self.security.connect_lazy(&endpoint.tcp_nodelay(true))).await
                }
                Err(_) => tokio::time::sleep(REPORT_TTL).await,
            }
        };
        barque_controller::follow_leader(self.master.replica(), forward).await
    }

    /// Returns after a failed call, so that the next one uses a new connection and the leader's current address.
    async fn forward_to(&self, channel: Channel) {
        let mut client = ProxyReportServiceClient::new(channel);
        let mut changed = self.reports.changed.subscribe();
        self.reports.mark_all_unsent();
        loop {
            let statuses = self.reports.take_unsent();
            if !statuses.is_empty() {
                let call = client.report_proxies(ReportProxiesRequest { statuses });
                let result = tokio::time::timeout(FORWARD_TIMEOUT, call).await;
                if let Err(status) = result.unwrap_or_else(|_| Err(Status::deadline_exceeded("no response")))
                {
                    tracing::debug!(%status, "failed to pass proxy statuses to the leader");
                    return tokio::time::sleep(RETRY_BACKOFF).await;
                }
            }
            // The sender is a part of `self`.
            let _ = changed.changed().await;
        }
    }
}

#[tonic::async_trait]
impl ProxyReportService for Traffic {
    async fn report_proxies(
        &self,
        request: Request<ReportProxiesRequest>,
    ) -> Result<Response<ReportProxiesResponse>, Status> {
        for (instance, status) in request.into_inner().statuses {
            let instance =
                instance.parse().map_err(|error| Status::invalid_argument(format!("instance: {error}")))?;
            self.reports.record(instance, status, false);
        }
        self.reports.changed.send_replace(());
        Ok(Response::new(ReportProxiesResponse {}))
    }
}
