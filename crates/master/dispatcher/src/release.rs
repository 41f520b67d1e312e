//! Which program each master is: this one knows itself, and asks the others.

use crate::inner::Inner;
use barque_model_codec::Release;
use barque_proto::peer::v1::{GetReleaseRequest, GetReleaseResponse};
use barque_streams::MasterRelease;
use sha2::{Digest, Sha256};
use std::io;
use std::time::Duration;
use tokio::task::JoinSet;

/// The program that runs, also when another one is installed by now.
const OWN_PROGRAM: &str = "/proc/self/exe";
/// How long another master may take to answer: the first time it reads its whole program.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(15);

/// What this master says of itself.
pub(crate) async fn own(inner: &Inner, with_digest: bool) -> io::Result<GetReleaseResponse> {
    let digest = async || tokio::task::spawn_blocking(digest_of_program).await.map_err(io::Error::other)?;
    let program_sha256 =
        if with_digest { inner.program_sha256.get_or_try_init(digest).await?.clone() } else { String::new() };
    let Release { version, levels } = Release::own().clone();
    Ok(GetReleaseResponse {
        node_id: inner.config.node_id,
        version,
        feature_level_min: *levels.start(),
        feature_level_max: *levels.end(),
        program_sha256,
        last_update: inner.config.last_update.clone(),
        cluster_id: inner.config.cluster_id.clone(),
    })
}

fn digest_of_program() -> io::Result<String> {
    let mut digest = Sha256::new();
    io::copy(&mut std::fs::File::open(OWN_PROGRAM)?, &mut digest)?;
    Ok(hex::encode(digest.finalize()))
}

/// All masters that answer, in order of their ids.
pub(crate) async fn all(inner: &Inner, with_digest: bool) -> Vec<MasterRelease> {
    let members = inner.replica.consensus().status().members;
    let mut asked = JoinSet::new();
    for (_, node) in members.iter().filter(|(id, _)| **id != inner.config.node_id) {
        let Some(mut client) = inner.peers.client(&node.control_addr) else { continue };
        asked.spawn(async move {
            tokio::time::timeout(ANSWER_TIME_MAX, client.get_release(GetReleaseRequest { with_digest })).await
        });
    }
    let mut releases: Vec<MasterRelease> = own(inner, with_digest).await.ok().into_iter().map(read).collect();
    while let Some(answer) = asked.join_next().await {
        match answer {
            Ok(Ok(Ok(response))) => releases.push(read(response.into_inner())),
            missing => tracing::debug!(?missing, "a master does not say which program it is"),
        }
    }
    releases.sort_by_key(|release| release.node_id);
    releases
}

fn read(answer: GetReleaseResponse) -> MasterRelease {
    MasterRelease {
        node_id: answer.node_id,
        version: answer.version,
        levels: answer.feature_level_min..=answer.feature_level_max,
        sha256: answer.program_sha256,
        last_update: answer.last_update,
    }
}
