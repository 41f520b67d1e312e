//! `barque upgrade`: another program for a whole installation.
//!
//! ```text
//! agents in waves -> followers one after the other -> the leader, once it has handed over -> some day: the feature level
//!                    each is back, votes and has all entries before the next one goes        no way back after that
//! ```
//! It looks at the masters before each step and remembers nothing: interrupted, it goes on where it was when it is called again.

mod agents;
mod masters;
mod plan;
mod program;

use crate::connection::Target;
use crate::error::Error;
use crate::output::print;
use barque_proto::control::v1::RaiseFeatureLevelRequest;
use barque_proto::control::v1::masters_client::MastersClient;
use clap::Args;
use masters::Masters;
use plan::Seen;
use program::Program;
use std::path::PathBuf;

/// Options of `barque upgrade`.
#[derive(Debug, Args)]
pub struct Upgrade {
    /// Only these masters, and no agents
    #[arg(value_name = "MASTER")]
    masters: Vec<String>,
    /// The new program, a `barque`; the one that runs this command if unset
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Say what would be done, and do nothing
    #[arg(long)]
    dry_run: bool,
    /// Leave the masters' programs to you, or to packages: say when to replace which, wait for it and check it
    #[arg(long)]
    by_hand: bool,
    /// Leave the agents as they are
    #[arg(long)]
    skip_agents: bool,
    /// How many agents at a time
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=256))]
    wave: u16,
    /// How long a master or an agent may take to be back; if one takes longer, no other is touched
    #[arg(long, value_name = "SECONDS", default_value_t = 300)]
    timeout: u64,
    /// Allow what is new in the release that all masters run. There is no way back to the one before
    #[arg(long, conflicts_with_all = ["masters", "binary", "dry_run", "by_hand", "skip_agents"])]
    finalize: bool,
    #[command(flatten)]
    target: Target,
}

impl Upgrade {
    pub(super) async fn run(self) -> Result<(), Error> {
        if self.finalize {
            let mut client = MastersClient::new(self.target.connect().await?);
            let raised = client.raise_feature_level(RaiseFeatureLevelRequest {}).await?.into_inner();
            return print(&format!("feature level {} is in force", raised.feature_level));
        }
        let program = Program::read(self.binary.as_deref()).await?;
        let mut masters = Masters::new(self.target.clone(), self.timeout, self.by_hand);
        let seen = masters.look_twice().await?;
        let steps =
            plan::steps(&seen, &program, &self.masters).map_err(|error| Error::Untrue(error.to_string()))?;
        let agents = if self.skip_agents || !self.masters.is_empty() {
            Vec::new()
        } else {
            agents::outdated(self.target.connect().await?, &program.release.version).await?
        };
        if self.dry_run {
            return print(&plan::words(&seen, &program, &agents::words(&agents), &steps));
        }
        for cluster in agents {
            cluster.update(&program, self.wave, self.timeout, &self.target).await?;
        }
        for name in &steps {
            print(&masters.renew(name, &program).await?)?;
        }
        print(&verdict(&masters.look_twice().await?, &program))
    }
}

/// What is so now, and what may come next.
fn verdict(seen: &Seen, program: &Program) -> String {
    let version = &program.release.version;
    let others = seen.masters.iter().filter(|master| !master.runs(program)).count();
    if others > 0 {
        return format!(
            "{others} masters are not of release {version} yet; `barque upgrade` goes on with them"
        );
    }
    let highest = *program.release.levels.end();
    let done = format!("all masters are of release {version}");
    if highest <= seen.level {
        return done;
    }
    format!(
        "{done}, at feature level {}\nuntil `barque upgrade --finalize` raises it to {highest}, what needs that is refused, and there is a way \
         back: `barque upgrade --binary OLD`",
        seen.level
    )
}
