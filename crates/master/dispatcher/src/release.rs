//! Reports this master's release and collects those of the other masters.

use crate::inner::Inner;
use barque_model_codec::Release;
use barque_proto::peer::v1::{GetReleaseRequest, GetReleaseResponse};
use barque_streams::MasterRelease;
use sha2::{Digest, Sha256};
use std::io;
use std::time::Duration;
use tokio::task::JoinSet;

/// Path of the running binary, which stays valid after the file is replaced.
const CURRENT_BINARY: &str = "/proc/self/exe";
/// Timeout for another master's response. On the first request it hashes its whole binary.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// Returns this master's release.
pub(crate) async fn local(inner: &Inner, with_digest: bool) -> io::Result<GetReleaseResponse> {
    let digest = async || tokio::task::spawn_blocking(binary_digest).await.map_err(io::Error::other)?;
    let program_sha256 =
        if with_digest { inner.binary_sha256.get_or_try_init(digest).await?.clone() } else { String::new() };
    let Release { version, levels } = Release::current().clone();
    Ok(GetReleaseResponse {
        node_id: inner.config.node_id,
        version,
        feature_level_min: *levels.start(),
        feature_level_max: *levels.end(),
        program_sha256,
        last_update: inner.config.last_update.clone(),
        cluster_id: inner.config.cluster_id.clone(),
        alarms: inner.replica.health().alarms.into_iter().map(Into::into).collect(),
    })
}

fn binary_digest() -> io::Result<String> {
    let mut digest = Sha256::new();
    io::copy(&mut std::fs::File::open(CURRENT_BINARY)?, &mut digest)?;
    Ok(hex::encode(digest.finalize()))
}

/// Returns the releases of all masters that respond, ordered by node ID.
pub(crate) async fn all(inner: &Inner, with_digest: bool) -> Vec<MasterRelease> {
    let members = inner.replica.consensus().status().members;
    let mut requests = JoinSet::new();
    for (_, node) in members.iter().filter(|(id, _)| **id != inner.config.node_id) {
        let Some(mut client) = inner.peers.client(&node.control_addr) else { continue };
        requests.spawn(async move {
            tokio::time::timeout(RESPONSE_TIMEOUT, client.get_release(GetReleaseRequest { with_digest }))
                .await
        });
    }
    let mut releases: Vec<MasterRelease> =
        local(inner, with_digest).await.ok().into_iter().map(from_response).collect();
    while let Some(result) = requests.join_next().await {
        match result {
            Ok(Ok(Ok(response))) => releases.push(from_response(response.into_inner())),
            failure => tracing::debug!(?failure, "failed to fetch a master's release"),
        }
    }
    releases.sort_by_key(|release| release.node_id);
    releases
}

fn from_response(response: GetReleaseResponse) -> MasterRelease {
    MasterRelease {
        node_id: response.node_id,
        version: response.version,
        levels: response.feature_level_min..=response.feature_level_max,
        sha256: response.program_sha256,
        last_update: response.last_update,
    }
}
