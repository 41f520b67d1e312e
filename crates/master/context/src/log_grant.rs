//! Decides to which log groups the tasks of a family may write if they have no role.
//!
//! On AWS, such tasks write with the instance's role, which covers every group of the account. Barque has one account
//! for all teams, so a family gets a *log grant* for a group when a principal that may write to that group, or is its
//! creator, registers a revision that names it. The grant lasts until the family's last revision is deleted.

use crate::MasterContext;
use crate::access::{Authorizer, Decision, Requester};
use crate::error::OperationError;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{Family, TaskDefinition, TaskDefinitionId, TaskDefinitionStatus};
use barque_state::store::{Key, Row, Selector, Write};
use barque_state::{Command, State};
use std::collections::BTreeSet;
use std::sync::Arc;

const KIND: &str = "ecs:log-grant";
const QUOTA: u32 = 200_000;
/// Maximum number of grants that one commit deletes.
const DELETIONS_MAX: usize = 1000;
/// The kind of the rows of log groups, whose IDs are their names.
const GROUP_KIND: &str = "logs:group";
/// The maximum length of a log group's name.
const GROUP_LENGTH_MAX: usize = 512;
/// The prefix of the groups that tasks without a role may create.
pub const CREATABLE_PREFIX: &str = "/ecs/";

fn key(family: &Family, group: &str) -> Key {
    Key::new(KIND, format!("{family}:{group}"))
}

/// Returns whether the tasks of `family` may write to `group` without a role.
#[must_use]
pub fn exists(state: &State, family: &Family, group: &str) -> bool {
    state.store().get(&key(family, group)).is_some()
}

impl MasterContext {
    /// Returns the changes of log grants that belong to `command`. `requester` is `None` if it needs no policies.
    pub(crate) async fn log_grant_writes(
        &self,
        requester: Option<&Requester>,
        command: &Command,
    ) -> Result<Vec<Write>, OperationError> {
        if let Command::DeleteTaskDefinition(delete) = command {
            return Ok(self.replica().with_state(|state| revocations(state, &delete.id)));
        }
        let Command::RegisterTaskDefinition(register) = command else { return Ok(Vec::new()) };

        let spec = &register.spec;
        let family = &spec.family;
        let owner = self.current_owner().unwrap_or_default();

        // A new family inherits nothing from an earlier one of the same name.
        let (mut writes, groups) = self.replica().with_state(|state| {
            let is_new = !state.task_definitions(Some(family)).any(|revision| is_kept(revision));
            let needs_grant = |group: &&str| is_new || !exists(state, family, group);
            let groups: BTreeSet<_> = groups_without_role(spec).filter(needs_grant).collect();
            (if is_new { deletions(state, family) } else { Vec::new() }, groups)
        });

        for group in groups {
            if self.may_grant(requester, family, group).await? {
                let row = Arc::new(Row { owner: owner.clone(), ..Row::new(key(family, group), Vec::new()) });
                writes.push(Write::Put { row, quota: QUOTA });
            }
        }
        Ok(writes)
    }

    async fn may_grant(
        &self,
        requester: Option<&Requester>,
        family: &Family,
        group: &str,
    ) -> Result<bool, OperationError> {
        let Some(requester) = requester else { return Ok(true) };

        let group_key = Key::new(GROUP_KIND, group);
        let creator =
            self.replica().with_state(|state| Some(state.store().get(&group_key)?.row.owner.clone()));
        let is_own = creator.as_ref().is_none_or(|creator| *creator == requester.principal.payer());

        // As on AWS, a deployment role needs no permission for a new group with the ECS console's name.
        if creator.is_none() && group.strip_prefix(CREATABLE_PREFIX) == Some(family.as_str()) {
            return Ok(true);
        }

        let authorizer = Authorizer::local(self, requester)?;
        let arn = self.scope().arn("logs", format_args!("log-group:{group}"));
        for action in ["logs:PutLogEvents"].into_iter().chain(is_own.then_some("logs:CreateLogGroup")) {
            let mut request = authorizer.request_on(action, &arn);
            request.alias = Some(format!("{arn}:log-stream:*"));
            if authorizer.decide(vec![request]).await? == Decision::Allowed {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn groups_without_role(spec: &TaskDefinitionSpec) -> impl Iterator<Item = &str> {
    let logs = spec.containers.iter().filter_map(|container| container.log_configuration.as_ref());
    let groups = logs.filter_map(|log| log.options.get("awslogs-group")).map(String::as_str);
    groups.filter(|group| spec.execution_role_arn.is_empty() && group.len() <= GROUP_LENGTH_MAX)
}

fn is_kept(revision: &TaskDefinition) -> bool {
    revision.status != TaskDefinitionStatus::DeleteInProgress
}

/// Returns the writes that end a family's grants if `deleted` is its last revision.
fn revocations(state: &State, deleted: &TaskDefinitionId) -> Vec<Write> {
    let revisions = || state.task_definitions(Some(&deleted.family));
    if revisions().any(|other| other.id != *deleted && is_kept(other)) {
        return Vec::new();
    }

    // The tasks of a deleted revision keep running.
    let ids: Vec<_> = revisions().map(|revision| revision.id.clone()).collect();
    let is_unused = state.unused_task_definitions(ids.clone()) == ids;
    if is_unused { deletions(state, &deleted.family) } else { Vec::new() }
}

fn deletions(state: &State, family: &Family) -> Vec<Write> {
    let grants = Selector::Prefix(key(family, ""));
    let grants = state.store().select(&grants, None).take(DELETIONS_MAX);
    grants.map(|grant| Write::Delete(grant.row.key.clone())).collect()
}
