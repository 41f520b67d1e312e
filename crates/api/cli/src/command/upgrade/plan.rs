//! Decides which masters to upgrade, in which order, and whether that is safe. Performs no I/O.

use super::binary::Binary;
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
    #[error("{0}; wait until `barque status` no longer reports that")]
    Fault(String),
}

/// A master that lags by more entries than this is not caught up. Under write load, some entries are always
/// in flight.
const ENTRIES_BEHIND_MAX: u64 = 1000;

/// The leader's view of the masters.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct MastersSnapshot {
    /// The active feature level.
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
    /// The master's gRPC address.
    pub(super) grpc: String,
    pub(super) is_voter: bool,
    pub(super) is_reachable: bool,
    pub(super) matched_index: u64,
    /// Why the master cannot stand in for another; empty if it can.
    pub(super) fault: String,
    /// The master's release, or `None` if it did not report one.
    pub(super) release: Option<Release>,
}

impl Master {
    pub(super) fn runs(&self, binary: &Binary) -> bool {
        self.release.as_ref().is_some_and(|release| release.program_sha256 == binary.sha256)
    }

    pub(super) fn version(&self) -> &str {
        self.release.as_ref().map_or("?", |release| &release.version)
    }
}

impl MastersSnapshot {
    pub(super) fn master(&self, name: &str) -> Option<&Master> {
        self.masters.iter().find(|master| master.name == name)
    }

    /// Checks that a master can safely be restarted now, and returns the reason if not.
    pub(super) fn check(&self) -> Result<(), PlanError> {
        for Master { name, is_reachable, matched_index, release, fault, .. } in &self.masters {
            if !is_reachable || release.is_none() {
                return Err(PlanError::Unreachable(name.clone()));
            }
            let behind = self.last_log_index.saturating_sub(*matched_index);
            if *name != self.leader && behind > ENTRIES_BEHIND_MAX {
                return Err(PlanError::Lagging { name: name.clone(), entries: behind });
            }
            if !fault.is_empty() {
                return Err(PlanError::Fault(fault.clone()));
            }
        }
        Ok(())
    }
}

/// Returns the masters to upgrade, in order. A non-empty `only` restricts the plan to those masters.
pub(super) fn steps(
    view: &MastersSnapshot,
    binary: &Binary,
    only: &[String],
) -> Result<Vec<String>, PlanError> {
    binary.release.check_upgrade(view.level)?;
    if let Some(unknown) = only.iter().find(|name| view.master(name).is_none()) {
        let known = view.masters.iter().map(|master| master.name.clone()).collect();
        return Err(PlanError::UnknownMaster { name: unknown.clone(), known });
    }
    view.check()?;
    let is_selected = |master: &&Master| only.is_empty() || only.contains(&master.name);
    let mut pending: Vec<&Master> =
        view.masters.iter().filter(is_selected).filter(|master| !master.runs(binary)).collect();
    pending.sort_by_key(|master| (master.name == view.leader, master.is_voter, &master.name));
    Ok(pending.into_iter().map(|master| master.name.clone()).collect())
}

/// Renders the plan.
pub(super) fn render(view: &MastersSnapshot, binary: &Binary, agents: &[String], steps: &[String]) -> String {
    let version = &binary.release.version;
    let mut lines = agents.to_vec();
    lines.extend(steps.iter().map(|name| {
        let before = view.master(name).map_or("?", Master::version);
        let leader_note = if *name == view.leader { ", after transferring leadership" } else { "" };
        format!("master {name}: {before} -> {version}{leader_note}")
    }));
    if lines.is_empty() {
        return format!("nothing to do: everything runs release {version}");
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests;
