//! Joins a new master to an existing cluster and determines the cluster ID.

use super::ServerConfig;
use crate::error::Error;
use crate::{authority, known_masters, systemd};
use barque_identity::{JoinToken, Security, fetch_ca};
use barque_proto::peer::v1::peer_service_client::PeerServiceClient;
use barque_proto::peer::v1::{GetReleaseRequest, JoinClusterRequest};
use barque_replica::Replica;
use barque_seal::Sealer;
use barque_storage::{Node, Owner, Storage, StorageConfig, wire};
use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

/// Retry backoff after all known masters have been tried.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);
/// Timeout for the other initial members to report their cluster ID. Startup continues without those that are
/// down or slow.
const CLUSTER_ID_QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of a request to one master. A join request completes only when the new master has nearly caught
/// up.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(90);

/// Fetches the CA file with the join token, if a token is configured and the file does not exist yet.
pub(super) async fn ensure_ca_file(config: &ServerConfig) -> Result<(), Error> {
    let Some(token) = &config.join_token else { return Ok(()) };
    let Some(file) = &config.authority else {
        return Err(
            "join_token is set but `authority` is not: set it to the path where this master should store \
         the CA"
                .into(),
        );
    };
    if file.exists() {
        return Ok(());
    }
    if config.join.is_empty() {
        return Err(
            "join_token is set but `join` is empty: set `join` to the addresses of existing masters".into()
        );
    }
    let token = JoinToken::parse(token)?;
    systemd::ready("waiting for a master to send the CA");
    loop {
        match fetch_ca(&config.join, &token).await {
            Ok(ca) => {
                let written = authority::write_new(file, &ca.to_pem());
                return written.map_err(|error| format!("{}: {error}", file.display()).into());
            }
            Err(error) => tracing::warn!(%error, "failed to fetch the CA; retrying"),
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
}

/// Removes the cluster ID from a data directory that never held an entry or a vote. That ID may be wrong if
/// the other masters were down when it was written, or have since been recovered. Blocks on disk I/O.
pub(super) fn release_unused(data_dir: &Path, node_id: u64, sealer: Sealer) -> Result<(), Error> {
    let Some(owner) = Owner::from_data_dir(data_dir)? else { return Ok(()) };
    // Checked first, so that a large log is not read twice.
    let raft = data_dir.join("raft");
    if std::fs::read_dir(raft.join("snapshot")).is_ok_and(|mut files| files.next().is_some()) {
        return Ok(());
    }
    let data_dir = data_dir.to_owned();
    let cluster_id = owner.cluster_id;
    let config = StorageConfig { data_dir, node_id, cluster_id, lock_timeout: Duration::ZERO };
    // The start that follows reports any failure to open the directory.
    let Ok(storage) = Storage::open_sealed(&config, sealer) else { return Ok(()) };
    if storage.log.is_pristine() {
        let file = raft.join("node.json");
        std::fs::remove_file(&file).map_err(|error| format!("{}: {error}", file.display()))?;
    }
    Ok(())
}

/// Returns the ID of this master's cluster. A joining master without data queries the other masters until one
/// responds.
pub(super) async fn cluster_id(config: &ServerConfig, security: &Security) -> Result<String, Error> {
    if config.cluster_id.is_none() && !config.masters.is_empty() {
        return initial_member_cluster_id(config, security).await;
    }
    if config.join.is_empty() || config.cluster_id.is_some() {
        return Ok(config.cluster_id());
    }
    if let Some(owner) = Owner::from_data_dir(&config.data_dir)? {
        return Ok(owner.cluster_id);
    }
    systemd::ready("waiting for a master to report the cluster ID");
    // The masters in `join` may all have been replaced since this one first joined.
    let mut masters = known_masters::read(&config.data_dir, &config.join);
    masters.retain(|address| *address != config.control_addr);
    loop {
        for address in &masters {
            match call_master(security, address, async |mut client| {
                client.get_release(GetReleaseRequest::default()).await
            })
            .await
            {
                Ok(response) => return Ok(response.into_inner().cluster_id),
                Err(status) => {
                    tracing::warn!(
                        address,
                        cause = status.message(),
                        "failed to fetch the cluster ID from master"
                    )
                }
            }
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
}

/// Returns the cluster ID of an initial member. The ID is derived from the addresses in `[[masters]]` at
/// bootstrap, and is retained if they change.
async fn initial_member_cluster_id(config: &ServerConfig, security: &Security) -> Result<String, Error> {
    let derived = config.cluster_id();
    let owner = Owner::from_data_dir(&config.data_dir)?;
    if owner
        .as_ref()
        .is_some_and(|owner| owner.cluster_id == derived || owner.former_cluster_ids.contains(&derived))
    {
        return Ok(derived);
    }
    let others = config.masters.iter().filter(|master| master.name != config.name);
    let reported_ids = others.map(|master| {
        let response = call_master(security, &master.control_addr, async |mut client| {
            client.get_release(GetReleaseRequest::default()).await
        });
        async {
            Some(
                tokio::time::timeout(CLUSTER_ID_QUERY_TIMEOUT, response)
                    .await
                    .ok()?
                    .ok()?
                    .into_inner()
                    .cluster_id,
            )
        }
    });
    let reported_ids: Vec<String> =
        futures::future::join_all(reported_ids).await.into_iter().flatten().collect();
    Ok(choose_cluster_id(derived, owner.map(|owner| owner.cluster_id), &reported_ids, config.masters.len()))
}

/// Chooses among the derived ID, a different ID in the data directory, and the IDs that the other initial
/// members reported.
fn choose_cluster_id(
    derived: String,
    stored: Option<String>,
    reported_ids: &[String],
    member_count: usize,
) -> String {
    let is_confirmed = 2 * reported_ids.iter().filter(|id| **id == derived).count() > member_count;
    if is_confirmed {
        // No address has changed. Storage rejects a directory that belongs to another cluster.
        return derived;
    }
    stored.or_else(|| reported_ids.iter().find(|id| **id != derived).cloned()).unwrap_or(derived)
}

/// Requests membership until this master has joined. A removed master does not rejoin automatically, because
/// its log already contains a membership.
pub(super) async fn request_membership(
    config: &ServerConfig,
    security: &Security,
    replica: &Replica,
) -> Infallible {
    let master = config.master();
    let node = Node { non_voter: config.non_voter, ..master.node() };
    while !config.join.is_empty() && replica.consensus().status().members.is_empty() {
        for address in &config.join {
            let request = JoinClusterRequest { node_id: master.id(), node: Some(wire::node(&node)) };
            match call_master(security, address, async |mut client| client.join_cluster(request).await).await
            {
                Ok(_) => {
                    tracing::info!(through = address, "joined the cluster");
                    break;
                }
                Err(status) => {
                    tracing::warn!(address, cause = status.message(), "failed to join the cluster; retrying")
                }
            }
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
    std::future::pending().await
}

async fn call_master<T>(
    security: &Security,
    address: &str,
    call: impl AsyncFnOnce(PeerServiceClient<Channel>) -> Result<T, Status>,
) -> Result<T, Status> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"));
    let endpoint = endpoint.map_err(|error| Status::invalid_argument(error.to_string()))?;
    let endpoint = endpoint.timeout(REQUEST_TIMEOUT);
    call(PeerServiceClient::new(security.connect_lazy(&endpoint))).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_storage::RaftLogStorage as _;

    #[tokio::test]
    async fn releases_only_unused_directory() {
        for has_voted in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            let data_dir = dir.path().to_owned();
            let cluster_id = "guessed".to_owned();
            let config = StorageConfig { data_dir, node_id: 1, cluster_id, lock_timeout: Duration::ZERO };
            let mut storage = Storage::open(&config).unwrap();
            if has_voted {
                storage.log.save_vote(&barque_storage::types::Vote::new(1, 1)).await.unwrap();
            }
            drop(storage);
            release_unused(dir.path(), 1, Sealer::default()).unwrap();
            assert_eq!(Owner::from_data_dir(dir.path()).unwrap().is_some(), has_voted);
        }
    }

    #[test]
    fn cluster_id_survives_address_change() {
        let choose = |stored: Option<&str>, reported_ids: &[&str]| {
            let reported_ids: Vec<String> = reported_ids.iter().map(|id| (*id).to_owned()).collect();
            choose_cluster_id("derived".to_owned(), stored.map(str::to_owned), &reported_ids, 3)
        };
        assert_eq!(choose(None, &[]), "derived", "the first start");
        assert_eq!(choose(Some("founded"), &[]), "founded", "all masters have moved");
        assert_eq!(choose(None, &["derived", "founded"]), "founded", "a disk was lost after a move");
        assert_eq!(
            choose(Some("foreign"), &["derived", "derived"]),
            "derived",
            "another cluster's directory"
        );
    }
}
