//! Feature levels: which commands may be proposed while masters run different releases.
//!
//! Every member reads the log, and an older member halts on a command or command field that it does not know.
//! Therefore:
//!
//! 1. A release that adds a command, or a field to a command, assigns it the next level in [`level_of`] and
//!    raises the
//!    end of [`FEATURE_LEVEL`]. A new field is as dangerous as a new command, because dropping it changes the
//!    meaning:
//!    `level_of` inspects the command and returns the field's level when the field is set.
//! 2. Binaries are replaced one at a time, at the old level. Every master reports the levels that it
//!    supports.
//! 3. When all masters support the new level and an operator runs `barque upgrade --finalize`,
//!    `RaiseFeatureLevel` is
//!    proposed. A new installation does this automatically. From then on the state admits the new commands,
//!    and a
//!    master that does not [`support`](supports) the level cannot start, join or apply further entries.
//!
//! Rolling back to the old release is possible only before step 3. An applied command never changes its
//! meaning: changed behaviour requires a new command. The start of `FEATURE_LEVEL` rises only when a release
//! stops decoding an old command.

use std::ops::RangeInclusive;

use barque_model::{TaggedResource, Verbatim};
use barque_model_codec::Release;
use barque_state::command::{AdvanceDeployment, ChangeTags, DeploymentStep};
use barque_state::store::{MONITORING_LEVEL, NETWORK_LEVEL, STORE_LEVEL};
use barque_state::{Command, SCHEDULING_LEVEL};
use thiserror::Error;

/// The feature levels that this release supports.
pub const FEATURE_LEVEL: RangeInclusive<u32> = 1..=9;

/// Returns whether this release supports `level`. A new state has level 0, which is treated as 1.
#[must_use]
pub fn supports(level: u32) -> bool {
    Release::current().levels.contains(&level.max(1))
}

/// Returns the lowest feature level at which `command` may be proposed.
#[must_use]
pub fn level_of(command: &Command) -> u32 {
    if has_monitoring(command) || command.hook_functions().next().is_some() {
        return MONITORING_LEVEL;
    }
    if has_routing(command) {
        return NETWORK_LEVEL;
    }
    if has_verbatim(command) { VERBATIM } else { command_level(command) }
}

/// Returns the level of a command that has neither routing nor verbatim members.
fn command_level(command: &Command) -> u32 {
    match command {
        Command::AdvanceDeployment(AdvanceDeployment { step: DeploymentStep::Unplaced { .. }, .. }) => {
            SCHEDULING_LEVEL
        }
        Command::ChangeTags(ChangeTags { resource: TaggedResource::TaskSet(..), .. }) => TASK_SET_TAGS,
        Command::ChangeNetwork(change) => change.commit.level.max(NETWORK_LEVEL),
        Command::ChangeSecurityGroupRules(change)
            if change.allowed.iter().chain(&change.revoked).any(|rule| rule.is_extended()) =>
        {
            NETWORK_LEVEL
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
        Command::ReleaseDrain(_) | Command::SetTargetHealth(_) => NETWORK_LEVEL,
        Command::Commit(commit) => commit.level.max(STORE_LEVEL),
        Command::CommitWith(both) => both.commit.level.max(level_of(&both.command)).max(MONITORING_LEVEL),
    }
}

/// The feature level that introduces permanent non-voters. Earlier releases would promote them to voters.
pub const NON_VOTERS: u32 = 2;

/// The feature level from which the tags of a task set can be changed.
const TASK_SET_TAGS: u32 = 4;

/// The feature level that introduces [`Verbatim`] members.
pub const VERBATIM: u32 = 4;

#[expect(clippy::wildcard_enum_match_arm, reason = "the other commands have no such field")]
fn has_verbatim(command: &Command) -> bool {
    let verbatim = match command {
        Command::StartTasks(start) => {
            return start.tasks.iter().any(|task| !task.overrides.verbatim.is_empty());
        }
        Command::RegisterTaskDefinition(register) => &register.spec.verbatim,
        Command::RegisterInstance(register) => &register.verbatim,
        Command::UpdateCluster(update) => &update.verbatim,
        Command::CreateService(create) => &create.verbatim,
        Command::UpdateService(update) => &update.changes.verbatim,
        Command::CreateTaskSet(create) => &create.task_set.verbatim,
        _ => return false,
    };
    !verbatim.is_empty()
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other commands have no such field")]
fn has_monitoring(command: &Command) -> bool {
    match command {
        Command::CreateService(create) => create.settings.monitoring.is_some(),
        Command::UpdateService(update) => update.changes.settings.monitoring.is_some(),
        _ => false,
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other commands have no such field")]
fn has_routing(command: &Command) -> bool {
    match command {
        Command::CreateService(create) => !create.routing.is_empty(),
        Command::UpdateService(update) => !update.changes.routing.is_empty(),
        Command::CreateTaskSet(create) => !create.task_set.routing.is_empty(),
        _ => false,
    }
}

/// Removes the [`Verbatim`] members of `command` if `level` does not allow them yet. They have no effect, so
/// a request that succeeded before a rolling upgrade also succeeds during it.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other commands have no such field")]
pub fn drop_unavailable_fields(command: &mut Command, level: u32) {
    if level >= VERBATIM {
        return;
    }
    let clear = |verbatim: &mut Verbatim| verbatim.0.clear();
    match command {
        Command::StartTasks(start) => {
            start.tasks.iter_mut().map(|task| &mut task.overrides.verbatim).for_each(clear);
        }
        Command::RegisterTaskDefinition(register) => clear(&mut register.spec.verbatim),
        Command::RegisterInstance(register) => clear(&mut register.verbatim),
        Command::UpdateCluster(update) => clear(&mut update.verbatim),
        Command::CreateService(create) => clear(&mut create.verbatim),
        Command::UpdateService(update) => clear(&mut update.changes.verbatim),
        Command::CreateTaskSet(create) => clear(&mut create.task_set.verbatim),
        _ => {}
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
    if needed > level.max(1) {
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
        "the command requires feature level {needed}, but the cluster is at {level}: upgrade all masters \
     first"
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
