//! Masters that change their program, one at a time.

use super::plan::{Master, Seen};
use super::program::Program;
use crate::connection::Target;
use crate::error::Error;
use crate::wait::{self, Progress};
use barque_proto::control::v1::masters_client::MastersClient;
use barque_proto::control::v1::{
    GetStatusRequest, GetStatusResponse, ListReleasesRequest, TransferLeadershipRequest, UpdateMasterRequest,
};
use tonic::transport::Channel;

/// How long masters may look as if somebody were missing before that is believed.
const CALM_S: u64 = 10;

/// The masters of an installation. Each is spoken to at its own address, and any of them may be away.
pub(super) struct Masters {
    target: Target,
    timeout_s: u64,
    by_hand: bool,
}

impl Masters {
    pub(super) const fn new(target: Target, timeout_s: u64, by_hand: bool) -> Self {
        Self { target, timeout_s, by_hand }
    }

    async fn at(&self, grpc: &str) -> Result<MastersClient<Channel>, Error> {
        let target = Target { endpoint: format!("http://{grpc}"), ..self.target.clone() };
        Ok(MastersClient::new(target.connect().await?))
    }

    /// What their leader sees.
    pub(super) async fn look(&mut self) -> Result<Seen, Error> {
        let mut client = MastersClient::new(self.target.connect().await?);
        let status = client.get_status(GetStatusRequest { stale: false }).await?.into_inner();
        // From now on whoever is there can be asked.
        let addresses: Vec<String> =
            status.masters.iter().map(|master| format!("http://{}", master.grpc)).collect();
        self.target.endpoint = addresses.join(",");
        let leader = status.masters.iter().find(|master| master.name == status.leader);
        let leader = leader.ok_or_else(|| Error::Untrue("the masters have no leader: try again".into()))?;
        let mut client = self.at(&leader.grpc).await?;
        let status = client.get_status(GetStatusRequest { stale: false }).await?.into_inner();
        if status.answered_by != status.leader {
            return Err(Error::Untrue("the masters have just changed their leader: try again".into()));
        }
        let releases = client.list_releases(ListReleasesRequest {}).await?.into_inner().releases;
        Ok(seen(status, |name| releases.iter().find(|release| release.master == name).cloned()))
    }

    /// The same, after a moment if somebody seems to be missing: an election and a busy machine look like that too.
    pub(super) async fn look_twice(&mut self) -> Result<Seen, Error> {
        match self.settled(CALM_S).await {
            Ok(seen) => Ok(seen),
            Err(_) => self.look().await,
        }
    }

    /// Lets a master change to the program, and waits until it is back and the masters can do without another one; what has changed, in
    /// words.
    pub(super) async fn renew(&mut self, name: &str, program: &Program) -> Result<String, Error> {
        let seen = self.settled(self.timeout_s).await?;
        let master =
            seen.master(name).ok_or_else(|| Error::Untrue(format!("{name} is no master any more")))?;
        self.hand_over(name, program).await?;
        let update = if self.by_hand {
            let (grpc, version) = (&master.grpc, &program.release.version);
            eprintln!(
                "replace the program of {name} ({grpc}) by that of release {version}, and start it again"
            );
            None
        } else {
            Some(self.send(&master.grpc, program).await?)
        };
        let back = wait::until(self.timeout_s, !self.by_hand, async || match self.look().await {
            // Those that cannot answer now may in a moment.
            Err(_) => Ok(Progress::NotYet(format!("the masters do not answer without {name}"))),
            Ok(seen) => is_back(&seen, name, program, update.as_deref()),
        });
        back.await?;
        Ok(format!("{name}  {} -> {}", master.version(), program.release.version))
    }

    /// Waits until a master may be taken away.
    async fn settled(&mut self, timeout_s: u64) -> Result<Seen, Error> {
        wait::until(timeout_s, true, async || {
            Ok(match self.look().await {
                Ok(seen) => match seen.check() {
                    Ok(()) => Progress::Reached(seen),
                    Err(error) => Progress::NotYet(error.to_string()),
                },
                Err(error) => Progress::NotYet(error.to_string()),
            })
        })
        .await
    }

    /// Sees to it that another master leads: one that runs the program already, if there is one.
    async fn hand_over(&mut self, name: &str, program: &Program) -> Result<(), Error> {
        wait::until(self.timeout_s, true, async || {
            let Ok(seen) = self.look().await else {
                return Ok(Progress::NotYet("there is no leader".into()));
            };
            let others = || seen.masters.iter().filter(|master| master.has_vote && master.name != name);
            let to = others().find(|master| master.runs(program)).or_else(|| others().next());
            let Some(to) = to.filter(|_| seen.leader == name) else { return Ok(Progress::Reached(())) };
            let leader = seen.master(name).map(|master| master.grpc.as_str()).unwrap_or_default();
            let request = TransferLeadershipRequest { to: to.name.clone() };
            let moved = self.at(leader).await?.transfer_leadership(request).await;
            Ok(Progress::NotYet(
                moved.map_or_else(|status| status.message().to_owned(), |_| "it moves".into()),
            ))
        })
        .await
    }

    async fn send(&self, grpc: &str, program: &Program) -> Result<String, Error> {
        let first = UpdateMasterRequest { sha256: program.sha256.clone(), ..UpdateMasterRequest::default() };
        let chunk = |chunk| UpdateMasterRequest { chunk, ..UpdateMasterRequest::default() };
        let requests = crate::upload::requests(&program.path, first, chunk).await?;
        Ok(self.at(grpc).await?.update_master(requests).await?.into_inner().update)
    }
}

fn seen(
    status: GetStatusResponse,
    release: impl Fn(&str) -> Option<barque_proto::control::v1::Release>,
) -> Seen {
    let masters = status.masters.into_iter().map(|master| Master {
        has_vote: master.role != "LEARNER",
        is_reachable: master.reachable,
        matched_index: master.matched_index,
        release: release(&master.name),
        grpc: master.grpc,
        name: master.name,
    });
    Seen {
        level: status.feature_level.max(1),
        leader: status.leader,
        last_log_index: status.last_log_index,
        masters: masters.collect(),
    }
}

/// Whether a master runs the program and is one among the others again. While it only tries the program out, it has not said how the
/// update went.
fn is_back(seen: &Seen, name: &str, program: &Program, update: Option<&str>) -> Result<Progress<()>, Error> {
    let not_yet = |why: String| Ok(Progress::NotYet(why));
    let Some(master) = seen.master(name) else { return not_yet(format!("{name} is no master any more")) };
    let told = master.release.as_ref().map(|release| release.last_update.as_str()).unwrap_or_default();
    if let Some(update) = update {
        if let Some(why) = told.strip_prefix("FAILED ").and_then(|told| told.strip_prefix(update)) {
            return Err(Error::NotReached(format!(
                "{name} goes on with {}, for the new program failed: {}",
                master.version(),
                why.trim()
            )));
        }
        if told.strip_prefix("UPDATED ") != Some(update) {
            return not_yet(format!("{name} is not back yet"));
        }
    }
    if !master.runs(program) {
        return not_yet(format!("{name} still is of release {}", master.version()));
    }
    seen.check().map_or_else(|error| not_yet(error.to_string()), |()| Ok(Progress::Reached(())))
}
