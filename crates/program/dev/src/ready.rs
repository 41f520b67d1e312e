//! Waits for readiness: a leader is elected, all agents are connected, the `default` cluster exists and a new
//! installation has its feature level.

use super::layout::Layout;
use barque_daemon::error::Error;
use barque_proto::control::v1::cluster_service_client::ClusterServiceClient;
use barque_proto::control::v1::console_service_client::ConsoleServiceClient;
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use barque_proto::control::v1::{
    CreateClusterRequest, GetSigninTokenRequest, GetStatusRequest, GetStatusResponse,
    RaiseFeatureLevelRequest,
};
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

/// Readiness timeout. A first start takes about a second, but much longer on a host that is busy compiling.
const TIMEOUT: Duration = Duration::from_secs(90);
/// How long to wait for the masters to see each other, so that a first `barque status` is not degraded. On an
/// overloaded host they may never all do so at once.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of one RPC.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between readiness checks.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Creates the `default` cluster and waits until the installation is ready.
pub(super) async fn wait(layout: &Layout) -> Result<(), Error> {
    let ready = async {
        let channels = channels(layout, CALL_TIMEOUT)?;
        poll_until(async || all_follow_one_leader(&channels).await).await;
        let first = channels.first().ok_or("no master is configured")?.clone();
        poll_until(async || create_cluster(first.clone()).await).await;
        poll_until(async || set_feature_level(first.clone()).await).await;
        let agents = u32::try_from(layout.agents.len()).unwrap_or(u32::MAX);
        poll_until(async || {
            status(first.clone()).await.is_some_and(|status| status.connected_instance_count >= agents)
        })
        .await;
        let settled = poll_until(async || all_report_healthy_masters(&channels).await);
        let _ = tokio::time::timeout(SETTLE_TIMEOUT, settled).await;
        Ok::<(), Error>(())
    };
    match tokio::time::timeout(TIMEOUT, ready).await {
        Ok(ready) => ready,
        Err(_) => Err(format!(
            "the installation was not ready within {} seconds: see {}",
            TIMEOUT.as_secs(),
            layout.data_dir.join("logs").display()
        )
        .into()),
    }
}

/// Returns a sign-in link to the console of the first master.
pub(super) async fn console_link(layout: &Layout) -> Result<String, Error> {
    let channel = channels(layout, CALL_TIMEOUT)?.into_iter().next().ok_or("no master is configured")?;
    let token = ConsoleServiceClient::new(channel).get_signin_token(GetSigninTokenRequest {}).await;
    let token = token.map_err(|status| status.message().to_owned())?.into_inner();
    Ok(format!("{}{}", token.endpoint, token.path))
}

/// Returns a channel to each master, with the given RPC timeout.
pub(super) fn channels(layout: &Layout, call_timeout: Duration) -> Result<Vec<Channel>, Error> {
    let security = layout.tls.as_ref().map(|tls| tls.security.clone()).unwrap_or_default();
    let connect = |address: &str| -> Result<Channel, Error> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
        let endpoint = endpoint.connect_timeout(Duration::from_millis(500)).timeout(call_timeout);
        Ok(security.connect_lazy(&endpoint))
    };
    layout.masters.iter().map(|master| connect(&master.config.control_addr)).collect()
}

async fn poll_until(mut condition: impl AsyncFnMut() -> bool) {
    while !condition().await {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn status(channel: Channel) -> Option<GetStatusResponse> {
    let response = MasterServiceClient::new(channel).get_status(GetStatusRequest { stale: true }).await;
    response.ok().map(tonic::Response::into_inner)
}

async fn all_follow_one_leader(channels: &[Channel]) -> bool {
    let mut leaders = Vec::new();
    for channel in channels {
        match status(channel.clone()).await {
            Some(status) if !status.leader.is_empty() => leaders.push(status.leader),
            _ => return false,
        }
    }
    leaders.windows(2).all(|pair| pair[0] == pair[1])
}

async fn all_report_healthy_masters(channels: &[Channel]) -> bool {
    let is_healthy = |status: GetStatusResponse| {
        status.has_quorum && status.masters.iter().filter(|master| master.reachable).count() >= channels.len()
    };
    let statuses = futures::future::join_all(channels.iter().cloned().map(status)).await;
    statuses.into_iter().all(|status| status.is_some_and(is_healthy))
}

async fn create_cluster(channel: Channel) -> bool {
    let request = CreateClusterRequest { name: "default".into(), tags: Vec::new(), ..Default::default() };
    ClusterServiceClient::new(channel).create_cluster(request).await.is_ok()
}

/// Raises the feature level of a new installation, unless its leader has already done so.
async fn set_feature_level(channel: Channel) -> bool {
    let Some(status) = status(channel.clone()).await else { return false };
    status.feature_level > 0
        || MasterServiceClient::new(channel).raise_feature_level(RaiseFeatureLevelRequest {}).await.is_ok()
}
