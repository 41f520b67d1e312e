//! Reports the active alarms of a running installation.

use super::finding::Finding;
use barque_identity::Security;
use barque_proto::peer::v1::GetReleaseRequest;
use barque_proto::peer::v1::peer_service_client::PeerServiceClient;
use barque_replica::{AlarmKind, HealthAlarm};
use futures::future::join_all;
use std::time::Duration;
use tonic::transport::Endpoint;

/// Timeout for one master's response.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the alarms known to the first master of `addresses` that responds. Returns nothing if none does,
/// which is normal before the first start.
pub(super) async fn check(addresses: &[&str], security: &Security) -> Vec<Finding> {
    let responses = join_all(addresses.iter().map(|address| fetch(address, security))).await;
    match responses.into_iter().flatten().next() {
        None => Vec::new(),
        Some(alarms) if alarms.is_empty() => vec![Finding::ok("alarms", "none is active")],
        Some(alarms) => alarms.into_iter().map(to_finding).collect(),
    }
}

async fn fetch(address: &str, security: &Security) -> Option<Vec<HealthAlarm>> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).ok()?;
    let mut client = PeerServiceClient::new(security.connect_lazy(&endpoint));
    let response = tokio::time::timeout(TIMEOUT, client.get_release(GetReleaseRequest::default())).await;
    Some(response.ok()?.ok()?.into_inner().alarms.into_iter().map(Into::into).collect())
}

/// Backup alarms are failures, because no other check covers backups. The other alarms are warnings: they
/// concern other hosts, or have a check of their own.
fn to_finding(alarm: HealthAlarm) -> Finding {
    if matches!(alarm.kind, AlarmKind::BackupFailed | AlarmKind::BackupOverdue) {
        let advice = "make sure that the master's service can write to the `[backup]` destination, then run \
                      `barque backup create`";
        Finding::failure("backup", alarm.message, advice.into())
    } else {
        Finding::warning("alarm", alarm.message, "see deploy/docs/how-to/monitor.md".into())
    }
}
