//! Feature levels: which commands may be proposed while masters run different releases.
//!
//! Every member reads the log, and an older member halts on a command or command field that it does not know.
//! Until the first release, there is one level and formats change without a new one. Afterwards:
//!
//! 1. A release that adds commands or fields raises the end of [`FEATURE_LEVEL`] by one, and assigns them that
//!    level in [`level_of`]. Dropping a field changes a command's meaning, so `level_of` returns the field's
//!    level when the field is set.
//! 2. Binaries are replaced one at a time, at the old level. Every master reports the levels that it supports.
//! 3. When all masters support the new level, `barque upgrade --finalize` proposes `RaiseFeatureLevel`. A new
//!    installation does this automatically. From then on the state admits the new commands, and a master that
//!    does not [`support`](supports) the level cannot start, join or apply further entries.
//!
//! Rolling back to the old release is possible only before step 3. An applied command never changes its
//! meaning: changed behaviour requires a new command. The start of `FEATURE_LEVEL` rises only when a release
//! stops decoding an old command.

use std::ops::RangeInclusive;

use barque_model_codec::Release;
use barque_state::Command;
use barque_state::store::BASE_LEVEL;
use thiserror::Error;

/// The feature levels that this release supports.
pub const FEATURE_LEVEL: RangeInclusive<u32> = BASE_LEVEL..=BASE_LEVEL;

/// In debug builds, creating a cluster of this name requires the level after [`FEATURE_LEVEL`]. The upgrade test
/// enables that level by patching the release stamp in a copy of the binary.
pub const NEXT_LEVEL_CLUSTER: &str = "barque-test-next-feature-level";

/// Returns whether this release supports `level`. A new state has level 0, which is treated as the base level.
#[must_use]
pub fn supports(level: u32) -> bool {
    Release::current().levels.contains(&level.max(BASE_LEVEL))
}

/// Returns the lowest feature level at which `command` may be proposed.
#[must_use]
pub fn level_of(command: &Command) -> u32 {
    match command {
        Command::CreateCluster(create)
            if cfg!(debug_assertions) && create.name.as_str() == NEXT_LEVEL_CLUSTER =>
        {
            FEATURE_LEVEL.end() + 1
        }
        Command::CreateCluster(_)
        | Command::DeleteCluster(_)
        | Command::RegisterTaskDefinition(_)
        | Command::DeregisterTaskDefinition(_)
        | Command::DeleteTaskDefinition(_)
        | Command::PurgeTaskDefinitions(_)
        | Command::RegisterInstance(_)
        | Command::SetInstanceStatus(_)
        | Command::SetInstancesConnected(_)
        | Command::DeregisterInstance(_)
        | Command::StartTasks(_)
        | Command::CompleteCall(_)
        | Command::PlaceTasks(_)
        | Command::UpdateCluster(_)
        | Command::CreateCapacityProvider(_)
        | Command::UpdateCapacityProvider(_)
        | Command::DeleteCapacityProvider(_)
        | Command::ScaleFleet(_)
        | Command::PutAttributes(_)
        | Command::DeleteAttributes(_)
        | Command::StopTasks(_)
        | Command::ReportTasks(_)
        | Command::PurgeStoppedTasks(_)
        | Command::CreateService(_)
        | Command::UpdateService(_)
        | Command::DeleteService(_)
        | Command::AdvanceDeployment(_)
        | Command::CloseService(_)
        | Command::RecordServiceEvents(_)
        | Command::CreateTaskSet(_)
        | Command::ScaleTaskSet(_)
        | Command::PromoteTaskSet(_)
        | Command::DeleteTaskSet(_)
        | Command::SetAlarmState(_)
        | Command::ChangeTags(_)
        | Command::SetAccountSetting(_)
        | Command::ProtectTasks(_)
        | Command::SetNetworkRange(_)
        | Command::CreateSecurityGroup(_)
        | Command::ChangeSecurityGroupRules(_)
        | Command::DeleteSecurityGroup(_)
        | Command::ChangeVolume(_)
        | Command::RevokeIdentity(_)
        | Command::RecordCalls(_)
        | Command::RaiseFeatureLevel(_)
        | Command::RecordMasterEvent(_)
        | Command::ReleaseDrain(_)
        | Command::SetTargetHealth(_) => BASE_LEVEL,
        Command::ChangeNetwork(change) => change.commit.level.max(BASE_LEVEL),
        Command::Commit(commit) => commit.level.max(BASE_LEVEL),
        Command::Conditional(wrapper) => level_of(&wrapper.command),
        Command::CommitWith(both) => both.commit.level.max(level_of(&both.command)),
    }
}

/// Checks that `command` may be proposed while the state is at `level`. Every proposer calls this before
/// encoding.
///
/// # Errors
///
/// Returns [`LevelError::TooLow`] if the command requires a higher level, and [`LevelError::Unsupported`] for
/// a `RaiseFeatureLevel` to a level that this release does not support.
pub fn check_proposal(command: &Command, level: u32) -> Result<(), LevelError> {
    let needed = level_of(command);
    if needed > level.max(BASE_LEVEL) {
        return Err(LevelError::TooLow { needed, level });
    }
    if let Command::RaiseFeatureLevel(target) = command
        && !supports(*target)
    {
        return Err(LevelError::Unsupported { level: *target });
    }
    Ok(())
}

/// The reason a command may not be proposed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum LevelError {
    /// The state's level is too low: some master may not know the command.
    #[error(
        "the command requires feature level {needed}, but the cluster is at {level}: upgrade all masters, \
         then run `barque upgrade --finalize`"
    )]
    TooLow {
        /// Level that the command requires.
        needed: u32,
        /// Current level of the state.
        level: u32,
    },
    /// This release does not support the requested level.
    #[error("this release does not support feature level {level}")]
    Unsupported {
        /// The requested level.
        level: u32,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamp_matches_version_and_feature_levels() {
        let own = Release::current();
        assert_eq!((own.version.as_str(), &own.levels), (env!("CARGO_PKG_VERSION"), &FEATURE_LEVEL));
    }
}
