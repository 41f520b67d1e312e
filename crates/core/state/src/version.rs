//! The versions that [conditional](crate::command::Conditional) commands compare.
//!
//! A version is opaque, and changes whenever its resource does. A resource that does not exist has version 0. Values
//! that are stored without a counter have a digest of their content as their version.

use crate::command::Command;
use crate::state::State;
use crate::{digest, encryption};
use barque_model::id::{InstanceId, ServiceKey, TaskId};
use barque_model::{AccountSettingName, Tag};
use barque_store::{Key, Write};

/// Returns the version of a resource's tags.
#[must_use]
pub fn of_tags(tags: &[Tag]) -> u64 {
    digest::of_texts(tags.iter().flat_map(|tag| [tag.key.as_str(), tag.value.as_str()]))
}

/// Returns the version of a principal's own value of a setting.
#[must_use]
pub fn of_account_setting(state: &State, name: AccountSettingName, principal: &str) -> u64 {
    state.account_setting(name, principal).map_or(0, |value| digest::of_texts([value]))
}

/// Returns the version of the network's range and encryption.
#[must_use]
pub fn of_network(state: &State) -> u64 {
    let range = state.network().range();
    u64::from(range.first().to_bits()) << 16
        | u64::from(range.prefix()) << 8
        | u64::from(state.is_network_encrypted())
}

/// Returns the version of a row of the resource store.
#[must_use]
pub fn of_row(state: &State, key: &Key) -> u64 {
    state.store().get(key).map_or(0, |stored| stored.version)
}

/// Returns the version of the resource that `command` changes: the first of a batch, or the last row of a commit.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other commands serve no conditional call")]
pub(crate) fn of_target(state: &State, command: &Command) -> u64 {
    let cluster = |name| Some(state.cluster(name)?.version);
    let provider = |name| Some(state.capacity_provider(name)?.version);
    let instance = |id: InstanceId| Some(state.instance(id)?.version);
    let service = |key: &ServiceKey| Some(state.service(key)?.version);
    let group = |id| Some(state.security_group(id)?.version);
    let task = |ids: &[TaskId]| Some(state.task(*ids.first()?)?.version);

    let version = match command {
        Command::UpdateCluster(command) => cluster(&command.name),
        Command::DeleteCluster(command) => cluster(&command.name),
        Command::UpdateCapacityProvider(command) => provider(&command.name),
        Command::DeleteCapacityProvider(command) => provider(&command.name),
        Command::SetInstanceStatus(command) => instance(command.instance),
        Command::DeregisterInstance(command) => instance(command.instance),
        Command::PutAttributes(command) => command.attributes.first().and_then(|(id, _)| instance(*id)),
        Command::DeleteAttributes(command) => command.attributes.first().and_then(|(id, _)| instance(*id)),
        Command::StopTasks(command) => task(&command.tasks),
        Command::ProtectTasks(command) => task(&command.tasks),
        Command::UpdateService(command) => service(&command.key),
        Command::DeleteService(command) => service(&command.key),
        Command::AdvanceDeployment(command) => service(&command.key),
        Command::ScaleTaskSet(command) => service(&command.key),
        Command::PromoteTaskSet(command) => service(&command.key),
        Command::DeleteTaskSet(command) => service(&command.key),
        Command::ChangeSecurityGroupRules(command) => group(command.group),
        Command::DeleteSecurityGroup(command) => group(command.group),
        Command::ChangeTags(command) => state.tags(&command.resource).ok().map(of_tags),
        Command::SetAccountSetting(command) => {
            Some(of_account_setting(state, command.name, &command.principal))
        }
        Command::SetNetworkRange(_) => Some(of_network(state)),
        Command::Commit(commit) => commit.writes.last().map(|write| of_written(state, write)),
        _ => None,
    };
    version.unwrap_or(0)
}

fn of_written(state: &State, write: &Write) -> u64 {
    let key = match write {
        Write::Put { row, .. } => &row.key,
        Write::Delete(key) => key,
    };
    if *key == encryption::key() { of_network(state) } else { of_row(state, key) }
}
