//! Charges the objects of the core state, such as clusters and VPCs, to the principals that create them.
//!
//! The resource store limits each owner to a [share](barque_state::store::limits::SHARE_PER_FREE) of a kind's quota.
//! An object outside the store gets the same limit from a *claim*: an empty row that is put and deleted in the same log
//! entry as the object. The objects of administrators and of Barque itself have no claims.

use crate::MasterContext;
use crate::error::{ErrorKind, OperationError};
use barque_model::id::TaskDefinitionId;
use barque_model::{SecurityGroupId, limits};
use barque_model_codec::ToProto;
use barque_state::command::{CommitWith, NetworkChange};
use barque_state::store::{BASE_LEVEL, Commit, Key, Row, Selector, StoreRejection, Write};
use barque_state::{Command, State};
use prost::Message;
use std::sync::Arc;

/// A task definition has one claim for each started unit of this size.
const DEFINITION_UNIT_BYTES: usize = 8 << 10;

/// A kind of object that all principals draw from.
#[derive(Debug, Clone, Copy)]
enum Pool {
    AccountSetting,
    Alarm,
    CapacityProvider,
    Cluster,
    Instance,
    SecurityGroup,
    Service,
    TaskDefinition,
    Vpc,
}

impl Pool {
    /// Returns the kind of the claims, and the objects' name in the plural.
    const fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::AccountSetting => ("claim:account-setting", "account settings"),
            Self::Alarm => ("claim:alarm", "alarms"),
            Self::CapacityProvider => ("claim:capacity-provider", "capacity providers"),
            Self::Cluster => ("claim:cluster", "clusters"),
            Self::Instance => ("claim:container-instance", "container instances"),
            Self::SecurityGroup => ("claim:security-group", "security groups"),
            Self::Service => ("claim:service", "services"),
            Self::TaskDefinition => ("claim:task-definition", "task definitions"),
            Self::Vpc => ("claim:vpc", "VPCs"),
        }
    }

    fn key(self, id: impl ToString) -> Key {
        Key::new(self.names().0, id.to_string())
    }

    /// Returns the number of claims at which nothing is free. Where the objects have a limit of their own, those
    /// without a claim also reduce what is free.
    fn quota(self, state: &State) -> u32 {
        let (limit, used) = match self {
            Self::CapacityProvider | Self::Cluster | Self::Instance => return 10_000,
            Self::Service => return 50_000,
            Self::TaskDefinition => return 65_536,
            Self::AccountSetting => (limits::ACCOUNT_SETTINGS_MAX, state.account_setting_count()),
            Self::Alarm => (limits::ALARMS_MAX, state.alarms().count()),
            Self::SecurityGroup => (limits::SECURITY_GROUPS_TOTAL_MAX, state.security_groups().count()),
            Self::Vpc => (limits::VPCS_MAX, state.network().created_vpcs.len()),
        };

        let free = limit.saturating_sub(used) as u64;
        u32::try_from(state.store().count(self.names().0) + free).unwrap_or(u32::MAX)
    }
}

/// What a command does to the object with an ID.
enum Effect {
    Create(Pool, String),
    Delete(Pool, String),
}

impl MasterContext {
    /// Adds to `command` the caller's claims for the objects that it creates, the release of those that it deletes, and
    /// the further `writes`.
    ///
    /// # Errors
    ///
    /// Returns `LimitExceededException` if the caller already holds its share.
    pub(crate) fn attach_claims(
        &self,
        command: Command,
        writes: Vec<Write>,
    ) -> Result<Command, OperationError> {
        let owner = self.current_owner();
        let mut claims =
            self.replica().with_state(|state| claims(state, command.inner(), owner.as_deref()))?;
        claims.writes.extend(writes);

        Ok(if claims.writes.is_empty() { command } else { combine(command, claims) })
    }
}

fn claims(state: &State, command: &Command, owner: Option<&str>) -> Result<Commit, OperationError> {
    let mut claims = Commit { level: BASE_LEVEL, conditions: Vec::new(), writes: Vec::new() };
    for effect in effects(state, command) {
        match (effect, owner) {
            (Effect::Create(pool, id), Some(owner)) => claim(state, &mut claims, pool, id, owner)?,
            (Effect::Create(..), None) => {}
            (Effect::Delete(pool, id), _) => {
                let key = state.store().get(&pool.key(id)).map(|found| found.row.key.clone());
                claims.writes.extend(key.map(Write::Delete));
            }
        }
    }
    Ok(claims)
}

fn claim(
    state: &State,
    claims: &mut Commit,
    pool: Pool,
    id: String,
    owner: &str,
) -> Result<(), OperationError> {
    let key = pool.key(id);
    if state.store().get(&key).is_some() {
        return Ok(());
    }
    if matches!(pool, Pool::TaskDefinition) {
        // A concurrent registration would take the revision that the claim names.
        claims.conditions.push(state.store().condition(Selector::Key(key.clone())));
    }

    let row = Arc::new(Row { owner: owner.to_owned(), ..Row::new(key, Vec::new()) });
    claims.writes.push(Write::Put { row, quota: pool.quota(state) });

    match state.store().clone().commit(state.last_applied() + 1, claims) {
        Err(StoreRejection::QuotaExceeded { .. }) => Err(share_exceeded(pool, owner)),
        // The state machine reports any other rejection.
        Ok(_) | Err(_) => Ok(()),
    }
}

fn share_exceeded(pool: Pool, owner: &str) -> OperationError {
    let (_, objects) = pool.names();
    let message = format!(
        "The {objects} of {owner} have reached its share of the installation's limit. Delete {objects} that are not needed."
    );
    OperationError::new(ErrorKind::LimitExceeded, message)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "few commands create or delete such an object")]
fn effects(state: &State, command: &Command) -> Vec<Effect> {
    let set = |is_present: bool| if is_present { Effect::Create } else { Effect::Delete };
    let effect = match command {
        Command::CreateCluster(create) => Effect::Create(Pool::Cluster, create.name.to_string()),
        Command::DeleteCluster(delete) => Effect::Delete(Pool::Cluster, delete.name.to_string()),
        Command::CreateCapacityProvider(create) => {
            Effect::Create(Pool::CapacityProvider, create.name.to_string())
        }
        Command::DeleteCapacityProvider(delete) => {
            Effect::Delete(Pool::CapacityProvider, delete.name.to_string())
        }
        Command::RegisterInstance(register) => Effect::Create(Pool::Instance, register.id.to_string()),
        Command::DeregisterInstance(deregister) => {
            Effect::Delete(Pool::Instance, deregister.instance.to_string())
        }
        Command::CreateService(create) => Effect::Create(Pool::Service, create.key.to_string()),
        Command::DeleteService(delete) => Effect::Delete(Pool::Service, delete.key.to_string()),
        Command::CreateSecurityGroup(create) => {
            Effect::Create(Pool::SecurityGroup, SecurityGroupId::of(&create.name).to_string())
        }
        Command::DeleteSecurityGroup(delete) => Effect::Delete(Pool::SecurityGroup, delete.group.to_string()),
        Command::SetAlarmState(alarm) if alarm.state.is_some() && state.alarm(&alarm.name).is_some() => {
            return Vec::new();
        }
        Command::SetAlarmState(alarm) => set(alarm.state.is_some())(Pool::Alarm, alarm.name.clone()),
        Command::SetAccountSetting(setting) => set(setting.value.is_some())(
            Pool::AccountSetting,
            format!("{}/{}", setting.name, setting.principal),
        ),
        Command::RegisterTaskDefinition(register) => {
            let family = register.spec.family.clone();
            let id = TaskDefinitionId { revision: state.last_revision(&family).saturating_add(1), family };
            let units = register.spec.to_proto().encoded_len().div_ceil(DEFINITION_UNIT_BYTES);
            return (0..units)
                .map(|unit| Effect::Create(Pool::TaskDefinition, format!("{id}/{unit}")))
                .collect();
        }
        Command::DeleteTaskDefinition(delete) => {
            let units = Selector::Prefix(Pool::TaskDefinition.key(format!("{}/", delete.id)));
            let units = state.store().select(&units, None);
            return units.map(|unit| Effect::Delete(Pool::TaskDefinition, unit.row.key.id.clone())).collect();
        }
        Command::ChangeNetwork(network) => {
            return network.changes.iter().filter_map(network_effect).collect();
        }
        _ => return Vec::new(),
    };
    vec![effect]
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other objects have a limit for each VPC or load balancer"
)]
fn network_effect(change: &NetworkChange) -> Option<Effect> {
    match change {
        NetworkChange::CreateVpc { id, .. } => Some(Effect::Create(Pool::Vpc, id.to_string())),
        NetworkChange::DeleteVpc(id) => Some(Effect::Delete(Pool::Vpc, id.to_string())),
        NetworkChange::CreateSecurityGroup { vpc, name, .. } => {
            Some(Effect::Create(Pool::SecurityGroup, SecurityGroupId::in_vpc(*vpc, name).to_string()))
        }
        NetworkChange::DeleteSecurityGroup(id) => Some(Effect::Delete(Pool::SecurityGroup, id.to_string())),
        _ => None,
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "only these commands have a commit of their own")]
fn combine(mut command: Command, claims: Commit) -> Command {
    let commit = match &mut command {
        Command::ChangeNetwork(network) => &mut network.commit,
        Command::CommitWith(wrapper) => &mut wrapper.commit,
        _ => return Command::CommitWith(CommitWith { commit: claims, command: command.into() }),
    };

    commit.conditions.extend(claims.conditions);
    commit.writes.extend(claims.writes);
    command
}
