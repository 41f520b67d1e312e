//! `barque upgrade`: a rolling upgrade of a whole installation.
//!
//! ```text
//! agents, in waves -> followers, one at a time -> the leader, after a leadership transfer -> later: the feature level
//!                     each must rejoin and catch up before the next one restarts              (irreversible)
//! ```
//!
//! The command is stateless and inspects the masters before each step, so running it again resumes an
//! interrupted upgrade.

mod agents;
mod binary;
mod masters;
mod plan;

use crate::connection::Target;
use crate::error::Error;
use crate::output::print;
use barque_proto::control::v1::RaiseFeatureLevelRequest;
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use binary::Binary;
use clap::Args;
use masters::Masters;
use plan::MastersSnapshot;
use std::path::PathBuf;

/// Options of `barque upgrade`.
#[derive(Debug, Args)]
pub struct Upgrade {
    /// Upgrade only these masters, and no agents
    #[arg(value_name = "MASTER")]
    masters: Vec<String>,
    /// New `barque` binary; defaults to the one running this command
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Print the plan without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Replace the masters' binaries yourself, for example with packages; the command prompts for each master
    /// and verifies it
    #[arg(long)]
    by_hand: bool,
    /// Do not upgrade agents
    #[arg(long)]
    skip_agents: bool,
    /// Number of agents to upgrade at a time
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=256))]
    wave: u16,
    /// Seconds to wait for a master or agent to reconnect; on timeout, the upgrade stops
    #[arg(long, value_name = "SECONDS", default_value_t = 300)]
    timeout: u64,
    /// Enable the new features of the release that all masters run. This prevents downgrading
    #[arg(long, conflicts_with_all = ["masters", "binary", "dry_run", "by_hand", "skip_agents"])]
    finalize: bool,
    #[command(flatten)]
    target: Target,
}

impl Upgrade {
    pub(super) async fn run(self) -> Result<(), Error> {
        if self.finalize {
            let mut client = MasterServiceClient::new(self.target.connect().await?);
            let raised = client.raise_feature_level(RaiseFeatureLevelRequest {}).await?.into_inner();
            return print(&format!("feature level {} is active", raised.feature_level));
        }
        let program = Binary::read(self.binary.as_deref()).await?;
        let mut masters = Masters::new(self.target.clone(), self.timeout, self.by_hand);
        let view = masters.stable_snapshot().await?;
        let steps = plan::steps(&view, &program, &self.masters)
            .map_err(|error| Error::CheckFailed(error.to_string()))?;
        let agents = if self.skip_agents || !self.masters.is_empty() {
            Vec::new()
        } else {
            agents::outdated(self.target.connect().await?, &program.release.version).await?
        };
        if self.dry_run {
            return print(&plan::render(&view, &program, &agents::describe(&agents), &steps));
        }
        for cluster in agents {
            cluster.update(&program, self.wave, self.timeout, &self.target).await?;
        }
        for name in &steps {
            print(&masters.upgrade(name, &program).await?)?;
        }
        print(&summary(&masters.stable_snapshot().await?, &program))
    }
}

/// Summarizes the result and the possible next steps.
fn summary(view: &MastersSnapshot, program: &Binary) -> String {
    let version = &program.release.version;
    let outdated_count = view.masters.iter().filter(|master| !master.runs(program)).count();
    if outdated_count > 0 {
        return format!(
            "{outdated_count} masters do not run release {version} yet; run `barque upgrade` again to \
             upgrade them"
        );
    }
    let highest = *program.release.levels.end();
    let done = format!("all masters run release {version}");
    if highest <= view.level {
        return done;
    }
    format!(
        "{done}, at feature level {}\nuntil `barque upgrade --finalize` raises it to {highest}, \
         features that need it are rejected and you can downgrade with `barque upgrade --binary OLD`",
        view.level
    )
}
