//! A new master asks the others to be one of them.

use super::ServerConfig;
use crate::authority;
use crate::error::Error;
use barque_identity::{JoinToken, Security, ask_for_authority};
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

/// Pause between two rounds over the masters that it knows.
const PAUSE: Duration = Duration::from_secs(1);
/// How long a start waits for the other founders to name their cluster. It goes on without those that are down or slower.
const FOUNDER_ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long one master may take. It answers when the new one has nearly all entries.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(90);

/// Sees to it that a master that came with a token has the file of the authority.
pub(super) async fn authority(config: &ServerConfig) -> Result<(), Error> {
    let Some(token) = &config.join_token else { return Ok(()) };
    let Some(file) = &config.authority else {
        return Err("join_token is there, and `authority` is not: set it to the file that this master is to keep it in".into());
    };
    if file.exists() {
        return Ok(());
    }
    if config.join.is_empty() {
        return Err(
            "join_token is there, and nobody to show it to: set `join` to the addresses of some masters"
                .into(),
        );
    }
    let token = JoinToken::read(token)?;
    loop {
        match ask_for_authority(&config.join, &token).await {
            Ok(given) => {
                let written = authority::write_new(file, &given.to_pem());
                return written.map_err(|error| format!("{}: {error}", file.display()).into());
            }
            Err(error) => tracing::warn!(%error, "trying again"),
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Releases a data directory that never held an entry or a vote from the cluster id that an earlier start wrote into it. That id was a
/// guess if the other masters were down, or have since been recovered. Blocks on the disk.
pub(super) fn release_unused(data_dir: &Path, node_id: u64, sealer: Sealer) -> Result<(), Error> {
    let Some(owner) = Owner::of(data_dir)? else { return Ok(()) };
    // Checked first, so that a large log is not read twice.
    let raft = data_dir.join("raft");
    if std::fs::read_dir(raft.join("snapshot")).is_ok_and(|mut files| files.next().is_some()) {
        return Ok(());
    }
    let (data_dir, cluster_id) = (data_dir.to_owned(), owner.cluster_id);
    let config = StorageConfig { data_dir, node_id, cluster_id, lock_timeout: Duration::ZERO };
    // The start that follows reports any failure to open the directory.
    let Ok(storage) = Storage::open_sealed(&config, sealer) else { return Ok(()) };
    if storage.log.is_pristine() {
        let file = raft.join("node.json");
        std::fs::remove_file(&file).map_err(|error| format!("{}: {error}", file.display()))?;
    }
    Ok(())
}

/// The cluster that this master belongs to. One that joins and has no data yet hears it from the others, and waits for them.
pub(super) async fn cluster_id(config: &ServerConfig, security: &Security) -> Result<String, Error> {
    if config.cluster_id.is_none() && !config.masters.is_empty() {
        return founders_cluster_id(config, security).await;
    }
    if config.join.is_empty() || config.cluster_id.is_some() {
        return Ok(config.cluster_id());
    }
    if let Some(owner) = Owner::of(&config.data_dir)? {
        return Ok(owner.cluster_id);
    }
    loop {
        for address in &config.join {
            match ask(security, address, async |mut client| {
                client.get_release(GetReleaseRequest::default()).await
            })
            .await
            {
                Ok(answer) => return Ok(answer.into_inner().cluster_id),
                Err(status) => {
                    tracing::warn!(address, %status, "this master does not say which cluster there is to join")
                }
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// The cluster of a founder. Its id is derived from the addresses in `[[masters]]` at the founding, and stays when those change.
async fn founders_cluster_id(config: &ServerConfig, security: &Security) -> Result<String, Error> {
    let derived = config.cluster_id();
    let owner = Owner::of(&config.data_dir)?;
    if owner
        .as_ref()
        .is_some_and(|owner| owner.cluster_id == derived || owner.former_cluster_ids.contains(&derived))
    {
        return Ok(derived);
    }
    let others = config.masters.iter().filter(|master| master.name != config.name);
    let answers = others.map(|master| {
        let answer = ask(security, &master.control_addr, async |mut client| {
            client.get_release(GetReleaseRequest::default()).await
        });
        async {
            Some(
                tokio::time::timeout(FOUNDER_ANSWER_TIMEOUT, answer)
                    .await
                    .ok()?
                    .ok()?
                    .into_inner()
                    .cluster_id,
            )
        }
    });
    let answers: Vec<String> = futures::future::join_all(answers).await.into_iter().flatten().collect();
    Ok(choose_cluster_id(derived, owner.map(|owner| owner.cluster_id), &answers, config.masters.len()))
}

/// Chooses between the derived id, a different one in the data directory, and those that the other founders answered with.
fn choose_cluster_id(derived: String, stored: Option<String>, answers: &[String], founders: usize) -> String {
    let is_confirmed = 2 * answers.iter().filter(|id| **id == derived).count() > founders;
    if is_confirmed {
        // No address has changed. Storage refuses a directory of another cluster.
        return derived;
    }
    stored.or_else(|| answers.iter().find(|id| **id != derived).cloned()).unwrap_or(derived)
}

/// Asks to be a member until this master is one. Whoever was taken out again does not come back by himself: he has their log.
pub(super) async fn keep_asking(config: &ServerConfig, security: &Security, replica: &Replica) -> Infallible {
    let own = config.master();
    let node = Node { non_voter: config.non_voter, ..own.node() };
    while !config.join.is_empty() && replica.consensus().status().members.is_empty() {
        for address in &config.join {
            let request = JoinClusterRequest { node_id: own.id(), node: Some(wire::node(&node)) };
            match ask(security, address, async |mut client| client.join_cluster(request).await).await {
                Ok(_) => {
                    tracing::info!(through = address, "this master has joined");
                    break;
                }
                Err(status) => tracing::warn!(address, %status, "this master cannot join yet"),
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
    std::future::pending().await
}

async fn ask<T>(
    security: &Security,
    address: &str,
    call: impl AsyncFnOnce(PeerServiceClient<Channel>) -> Result<T, Status>,
) -> Result<T, Status> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"));
    let endpoint = endpoint.map_err(|error| Status::invalid_argument(error.to_string()))?;
    let endpoint = endpoint.timeout(ANSWER_TIME_MAX);
    call(PeerServiceClient::new(security.connect_lazy(&endpoint))).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_storage::RaftLogStorage as _;

    #[tokio::test]
    async fn only_a_directory_that_was_never_used_is_released_from_its_cluster() {
        for has_voted in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            let (data_dir, cluster_id) = (dir.path().to_owned(), "guessed".to_owned());
            let config = StorageConfig { data_dir, node_id: 1, cluster_id, lock_timeout: Duration::ZERO };
            let mut storage = Storage::open(&config).unwrap();
            if has_voted {
                storage.log.save_vote(&barque_storage::types::Vote::new(1, 1)).await.unwrap();
            }
            drop(storage);
            release_unused(dir.path(), 1, Sealer::default()).unwrap();
            assert_eq!(Owner::of(dir.path()).unwrap().is_some(), has_voted);
        }
    }

    #[test]
    fn the_cluster_id_outlives_the_addresses_that_it_was_derived_from() {
        let choose = |stored: Option<&str>, answers: &[&str]| {
            let answers: Vec<String> = answers.iter().map(|id| (*id).to_owned()).collect();
            choose_cluster_id("derived".to_owned(), stored.map(str::to_owned), &answers, 3)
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
