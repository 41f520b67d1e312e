//! Upgrades masters one at a time.

use super::binary::Binary;
use super::plan::{Master, MastersSnapshot};
use crate::connection::Target;
use crate::error::Error;
use crate::wait::{self, Progress};
use barque_client::Channel;
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use barque_proto::control::v1::{
    GetStatusRequest, GetStatusResponse, ListReleasesRequest, TransferLeadershipRequest, UpdateMasterRequest,
};

/// How long to wait for an apparently missing master before treating it as missing.
const SETTLE_TIMEOUT_S: u64 = 10;

/// A client for the masters of an installation. It addresses each master directly and tolerates unreachable
/// ones.
pub(super) struct Masters {
    target: Target,
    timeout_s: u64,
    by_hand: bool,
}

impl Masters {
    pub(super) const fn new(target: Target, timeout_s: u64, by_hand: bool) -> Self {
        Self { target, timeout_s, by_hand }
    }

    async fn client_for(&self, grpc: &str) -> Result<MasterServiceClient<Channel>, Error> {
        let target = self.target.with_endpoints(grpc.to_owned())?;
        Ok(MasterServiceClient::new(target.connect().await?))
    }

    /// Fetches the leader's view of the masters.
    pub(super) async fn snapshot(&mut self) -> Result<MastersSnapshot, Error> {
        let mut client = MasterServiceClient::new(self.target.connect().await?);
        let status = client.get_status(GetStatusRequest { stale: false }).await?.into_inner();
        // Use all members as endpoints from now on, because any one of them may restart.
        let addresses: Vec<String> =
            status.masters.iter().map(|master| format!("http://{}", master.grpc)).collect();
        self.target = self.target.with_endpoints(addresses.join(","))?;
        let leader = status.masters.iter().find(|master| master.name == status.leader);
        let leader =
            leader.ok_or_else(|| Error::CheckFailed("the masters have no leader; try again".into()))?;
        let mut client = self.client_for(&leader.grpc).await?;
        let status = client.get_status(GetStatusRequest { stale: false }).await?.into_inner();
        if status.answered_by != status.leader {
            return Err(Error::CheckFailed("the leader has just changed; try again".into()));
        }
        let releases = client.list_releases(ListReleasesRequest {}).await?.into_inner().releases;
        Ok(view(status, |name| releases.iter().find(|release| release.master == name).cloned()))
    }

    /// Like `snapshot`, but waits briefly if a master seems to be missing, which an election or a busy host
    /// can also cause.
    pub(super) async fn stable_snapshot(&mut self) -> Result<MastersSnapshot, Error> {
        match self.wait_until_healthy(SETTLE_TIMEOUT_S).await {
            Ok(seen) => Ok(seen),
            Err(_) => self.snapshot().await,
        }
    }

    /// Upgrades one master and waits until it has rejoined and another master can safely restart. Returns a
    /// summary of the change.
    pub(super) async fn upgrade(&mut self, name: &str, binary: &Binary) -> Result<String, Error> {
        let seen = self.wait_until_healthy(self.timeout_s).await?;
        let master =
            seen.master(name).ok_or_else(|| Error::CheckFailed(format!("{name} is no longer a master")))?;
        self.transfer_leadership_from(name, binary).await?;
        let update = if self.by_hand {
            let grpc = &master.grpc;
            let version = &binary.release.version;
            eprintln!(
                "replace the binary of {name} ({grpc}) with that of release {version}, then restart it"
            );
            None
        } else {
            Some(self.send(&master.grpc, binary).await?)
        };
        let rejoined = wait::until(self.timeout_s, !self.by_hand, async || match self.snapshot().await {
            // The masters may be only briefly unavailable.
            Err(_) => Ok(Progress::NotYet(format!("the masters are not responding while {name} is down"))),
            Ok(seen) => has_rejoined(&seen, name, binary, update.as_deref()),
        });
        rejoined.await?;
        Ok(format!("{name}  {} -> {}", master.version(), binary.release.version))
    }

    /// Waits until a master can safely be restarted.
    async fn wait_until_healthy(&mut self, timeout_s: u64) -> Result<MastersSnapshot, Error> {
        wait::until(timeout_s, true, async || {
            Ok(match self.snapshot().await {
                Ok(seen) => match seen.check() {
                    Ok(()) => Progress::Reached(seen),
                    Err(error) => Progress::NotYet(error.to_string()),
                },
                Err(error) => Progress::NotYet(error.to_string()),
            })
        })
        .await
    }

    /// Transfers leadership away from `name`, preferably to a master that is already upgraded.
    async fn transfer_leadership_from(&mut self, name: &str, binary: &Binary) -> Result<(), Error> {
        wait::until(self.timeout_s, true, async || {
            let Ok(seen) = self.snapshot().await else {
                return Ok(Progress::NotYet("there is no leader".into()));
            };
            let others = || seen.masters.iter().filter(|master| master.is_voter && master.name != name);
            let successor = others().find(|master| master.runs(binary)).or_else(|| others().next());
            let Some(successor) = successor.filter(|_| seen.leader == name) else {
                return Ok(Progress::Reached(()));
            };
            let leader = seen.master(name).map(|master| master.grpc.as_str()).unwrap_or_default();
            let request = TransferLeadershipRequest { to: successor.name.clone() };
            let result = self.client_for(leader).await?.transfer_leadership(request).await;
            Ok(Progress::NotYet(
                result
                    .map_or_else(|status| status.message().to_owned(), |_| "transferring leadership".into()),
            ))
        })
        .await
    }

    async fn send(&self, grpc: &str, binary: &Binary) -> Result<String, Error> {
        let first = UpdateMasterRequest { sha256: binary.sha256.clone(), ..UpdateMasterRequest::default() };
        let chunk = |chunk| UpdateMasterRequest { chunk, ..UpdateMasterRequest::default() };
        let requests = crate::upload::requests(&binary.path, first, chunk).await?;
        Ok(self.client_for(grpc).await?.update_master(requests).await?.into_inner().update)
    }
}

fn view(
    status: GetStatusResponse,
    release: impl Fn(&str) -> Option<barque_proto::control::v1::Release>,
) -> MastersSnapshot {
    let masters = status.masters.into_iter().map(|master| Master {
        is_voter: master.role != "LEARNER",
        is_reachable: master.reachable,
        matched_index: master.matched_index,
        release: release(&master.name),
        fault: master.fault,
        grpc: master.grpc,
        name: master.name,
    });
    MastersSnapshot {
        level: status.feature_level.max(1),
        leader: status.leader,
        last_log_index: status.last_log_index,
        masters: masters.collect(),
    }
}

/// Checks whether a master runs the new binary and has rejoined. During its trial period a master has not
/// reported the update's result yet.
fn has_rejoined(
    seen: &MastersSnapshot,
    name: &str,
    binary: &Binary,
    update: Option<&str>,
) -> Result<Progress<()>, Error> {
    let not_yet = |reason: String| Ok(Progress::NotYet(reason));
    let Some(master) = seen.master(name) else { return not_yet(format!("{name} is no longer a master")) };
    let last_update = master.release.as_ref().map(|release| release.last_update.as_str()).unwrap_or_default();
    if let Some(update) = update {
        if let Some(reason) =
            last_update.strip_prefix("FAILED ").and_then(|last_update| last_update.strip_prefix(update))
        {
            return Err(Error::NotReached(format!(
                "{name} is still running {} because the new binary failed: {}",
                master.version(),
                reason.trim()
            )));
        }
        if last_update.strip_prefix("UPDATED ") != Some(update) {
            return not_yet(format!("waiting for {name} to rejoin"));
        }
    }
    if !master.runs(binary) {
        return not_yet(format!("{name} is still running release {}", master.version()));
    }
    seen.check().map_or_else(|error| not_yet(error.to_string()), |()| Ok(Progress::Reached(())))
}
