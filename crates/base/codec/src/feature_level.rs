//! Which commands may be proposed while masters of different releases are in one cluster.
//!
//! The log is read by every member. A command, or a field of a command, that an older member does not know makes that
//! member halt. Therefore:
//!
//! 1. A release that adds a command, or a field to a command, gives it the next level in [`level_of`] and raises the
//!    end of [`FEATURE_LEVEL`]. A new field is as dangerous as a new command, because its absence means something else:
//!    `level_of` looks into the command and returns the field's level when the field is set.
//! 2. Binaries are replaced one by one, at the old level. Every master says what it supports.
//! 3. When all of them support the new level and somebody says so (`barque upgrade --finalize`), `RaiseFeatureLevel` is
//!    proposed. A new installation does that by itself. From then on the state's level admits the new commands, and a
//!    master that does not [`support`](supports) it refuses to start, to join and to apply further.
//!
//! Until step 3 one can go back to the old release; afterwards not. What was applied once keeps its meaning: changed
//! behaviour is a new command. The start of `FEATURE_LEVEL` rises only when a release stops reading an old command.

use std::ops::RangeInclusive;

use barque_model_codec::Release;
use barque_state::command::{AdvanceDeployment, DeploymentStep};
use barque_state::{Command, SCHEDULING_LEVEL};
use thiserror::Error;

/// The levels of the state that this release can run at.
pub const FEATURE_LEVEL: RangeInclusive<u32> = 1..=3;

/// Whether this release can run at a level of the state. A fresh state has level 0, which is as 1.
#[must_use]
pub fn supports(level: u32) -> bool {
    Release::own().levels.contains(&level.max(1))
}

/// The level from which on a command may be proposed.
#[must_use]
pub const fn level_of(command: &Command) -> u32 {
    match command {
        Command::AdvanceDeployment(AdvanceDeployment { step: DeploymentStep::Unplaced { .. }, .. }) => {
            SCHEDULING_LEVEL
        }
        Command::CreateCluster(_)
        | Command::DeleteCluster(_)
        | Command::RegisterTaskDefinition(_)
        | Command::DeregisterTaskDefinition(_)
        | Command::DeleteTaskDefinition(_)
        | Command::ForgetTaskDefinitions(_)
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
        | Command::ForgetStoppedTasks(_)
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
        | Command::CreateUser(_)
        | Command::DeleteUser(_)
        | Command::ChangeUserPolicies(_)
        | Command::CreateAccessKey(_)
        | Command::SetAccessKeyStatus(_)
        | Command::DeleteAccessKey(_)
        | Command::PutPolicy(_)
        | Command::DeletePolicy(_)
        | Command::RevokeIdentity(_)
        | Command::RecordCalls(_)
        | Command::RaiseFeatureLevel(_) => 1,
        Command::RecordMasterEvent(_) => 2,
    }
}

/// From this level on there can be members that never get a vote: earlier releases would give them one.
pub const NON_VOTERS: u32 = 2;

/// Whether a command may be proposed while the state is at `level`. Every proposer asks before it encodes.
///
/// # Errors
/// [`LevelError`]: not yet, or, for `RaiseFeatureLevel`, never by this release.
pub fn check_proposal(command: &Command, level: u32) -> Result<(), LevelError> {
    let needed = level_of(command);
    if needed > level.max(1) {
        return Err(LevelError::NotYet { needed, level });
    }
    if let Command::RaiseFeatureLevel(to) = command
        && !supports(*to)
    {
        return Err(LevelError::Unsupported { level: *to });
    }
    Ok(())
}

/// Why a command may not be proposed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum LevelError {
    /// Some master may not know the command yet.
    #[error("needs feature level {needed}, the cluster is at {level}: upgrade all masters first")]
    NotYet {
        /// Level of the command.
        needed: u32,
        /// Level of the state.
        level: u32,
    },
    /// This release does not know the level.
    #[error("this release does not support feature level {level}")]
    Unsupported {
        /// The level.
        level: u32,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_says_what_it_can_run_at() {
        let own = Release::own();
        assert_eq!((own.version.as_str(), &own.levels), (env!("CARGO_PKG_VERSION"), &FEATURE_LEVEL));
    }
}
