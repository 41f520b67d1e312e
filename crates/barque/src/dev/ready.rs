//! When everything works: a leader, all agents connected, the cluster `default`.

use super::layout::Layout;
use crate::error::Error;
use barque_proto::control::v1::clusters_client::ClustersClient;
use barque_proto::control::v1::masters_client::MastersClient;
use barque_proto::control::v1::{CreateClusterRequest, GetStatusRequest, GetStatusResponse};
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

/// How long everything may take. A first start takes about a second; a machine that is busy compiling takes its time.
const TIMEOUT: Duration = Duration::from_secs(90);
/// How long one call may take.
pub(super) const CALL_TIME_MAX: Duration = Duration::from_secs(5);
/// How often to look.
const LOOK: Duration = Duration::from_millis(50);

/// Waits until the installation is ready, creating the cluster on the way.
pub(super) async fn wait(layout: &Layout) -> Result<(), Error> {
    let ready = async {
        let channels = channels(layout, CALL_TIME_MAX)?;
        until(async || all_follow_one_leader(&channels).await).await;
        let first = channels.first().ok_or("there is no master")?.clone();
        until(async || create_cluster(first.clone()).await).await;
        let agents = u32::try_from(layout.agents.len()).unwrap_or(u32::MAX);
        until(async || {
            status(first.clone()).await.is_some_and(|status| status.connected_instance_count >= agents)
        })
        .await;
        Ok::<(), Error>(())
    };
    match tokio::time::timeout(TIMEOUT, ready).await {
        Ok(ready) => ready,
        Err(_) => Err(format!(
            "not everything was ready within {} seconds: see {}",
            TIMEOUT.as_secs(),
            layout.data_dir.join("logs").display()
        )
        .into()),
    }
}

/// Connections to all masters, on which no call may take longer than this.
pub(super) fn channels(layout: &Layout, call_time_max: Duration) -> Result<Vec<Channel>, Error> {
    let security = layout.tls.as_ref().map(|tls| tls.security.clone()).unwrap_or_default();
    let connect = |address: &str| -> Result<Channel, Error> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
        let endpoint = endpoint.connect_timeout(Duration::from_millis(500)).timeout(call_time_max);
        Ok(security.connect_lazy(&endpoint))
    };
    layout.masters.iter().map(|master| connect(&master.config.control_addr)).collect()
}

async fn until(mut holds: impl AsyncFnMut() -> bool) {
    while !holds().await {
        tokio::time::sleep(LOOK).await;
    }
}

async fn status(channel: Channel) -> Option<GetStatusResponse> {
    let answer = MastersClient::new(channel).get_status(GetStatusRequest { stale: true }).await;
    answer.ok().map(tonic::Response::into_inner)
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

async fn create_cluster(channel: Channel) -> bool {
    let request = CreateClusterRequest { name: "default".into(), tags: Vec::new() };
    ClustersClient::new(channel).create_cluster(request).await.is_ok()
}
