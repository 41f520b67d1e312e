//! Which masters change their program, in which order, and what speaks against it. Pure.

use super::program::Program;
use barque_model_codec::UpgradeError;
use barque_proto::control::v1::Release;

/// An upgrade cannot proceed safely.
#[derive(Debug, thiserror::Error)]
pub(super) enum PlanError {
    #[error(transparent)]
    Incompatible(#[from] UpgradeError),
    #[error("master {name} not found; the masters are: {}", known.join(", "))]
    UnknownMaster { name: String, known: Vec<String> },
    #[error("master {0} is unreachable; start it, or remove it with `barque master rm {0}`")]
    Unreachable(String),
    #[error("master {name} is {entries} entries behind; wait until it has caught up")]
    Lagging { name: String, entries: u64 },
}

/// A master that lacks more entries than this is behind. While it is written to, the last ones are always on their way.
const ENTRIES_BEHIND_MAX: u64 = 1000;

/// The masters as their leader sees them.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Seen {
    /// The feature level in force.
    pub(super) level: u32,
    pub(super) leader: String,
    /// Index of the leader's last entry.
    pub(super) last_log_index: u64,
    pub(super) masters: Vec<Master>,
}

/// A master.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Master {
    pub(super) name: String,
    /// Where it serves gRPC clients.
    pub(super) grpc: String,
    pub(super) has_vote: bool,
    pub(super) is_reachable: bool,
    pub(super) matched_index: u64,
    /// Its program; `None` if it does not say.
    pub(super) release: Option<Release>,
}

impl Master {
    pub(super) fn runs(&self, program: &Program) -> bool {
        self.release.as_ref().is_some_and(|release| release.program_sha256 == program.sha256)
    }

    pub(super) fn version(&self) -> &str {
        self.release.as_ref().map_or("?", |release| &release.version)
    }
}

impl Seen {
    pub(super) fn master(&self, name: &str) -> Option<&Master> {
        self.masters.iter().find(|master| master.name == name)
    }

    /// Why no master may be taken away now, if that is so.
    pub(super) fn check(&self) -> Result<(), PlanError> {
        for Master { name, is_reachable, matched_index, release, .. } in &self.masters {
            if !is_reachable || release.is_none() {
                return Err(PlanError::Unreachable(name.clone()));
            }
            let behind = self.last_log_index.saturating_sub(*matched_index);
            if *name != self.leader && behind > ENTRIES_BEHIND_MAX {
                return Err(PlanError::Lagging { name: name.clone(), entries: behind });
            }
        }
        Ok(())
    }
}

/// The masters that are to change to the program, in their order; of all, or of those that are named.
pub(super) fn steps(seen: &Seen, program: &Program, only: &[String]) -> Result<Vec<String>, PlanError> {
    program.release.check_upgrade(seen.level)?;
    if let Some(unknown) = only.iter().find(|name| seen.master(name).is_none()) {
        let known = seen.masters.iter().map(|master| master.name.clone()).collect();
        return Err(PlanError::UnknownMaster { name: unknown.clone(), known });
    }
    seen.check()?;
    let is_meant = |master: &&Master| only.is_empty() || only.contains(&master.name);
    let mut due: Vec<&Master> =
        seen.masters.iter().filter(is_meant).filter(|master| !master.runs(program)).collect();
    due.sort_by_key(|master| (master.name == seen.leader, master.has_vote, &master.name));
    Ok(due.into_iter().map(|master| master.name.clone()).collect())
}

/// The plan for people.
pub(super) fn words(seen: &Seen, program: &Program, agents: &[String], steps: &[String]) -> String {
    let version = &program.release.version;
    let mut lines = agents.to_vec();
    lines.extend(steps.iter().map(|name| {
        let before = seen.master(name).map_or("?", Master::version);
        let leads = if *name == seen.leader { ", after it has handed leadership over" } else { "" };
        format!("master {name}: {before} -> {version}{leads}")
    }));
    if lines.is_empty() {
        return format!("nothing to do: everything is of release {version}");
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests;
