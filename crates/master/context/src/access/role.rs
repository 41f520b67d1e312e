//! Normalizes task role references and finds the roles that a command assigns.

use barque_model::id::TaskDefinitionId;
use barque_model::{Scope, TaskOverride};
use barque_state::command::{CreateService, CreateTaskSet, StartTasks, UpdateService};
use barque_state::{Command, State};
use std::collections::BTreeSet;

/// Returns the name in `role`, which is a role name or a full or partial ARN of any account. The name alone
/// determines the role's permissions.
pub(crate) fn role_name(role: &str) -> &str {
    role.split_once(":role/").map_or(role, |(_, name)| name)
}

/// Returns the role's ARN in this account.
pub(super) fn arn(scope: &Scope, role: &str) -> String {
    scope.global_arn("iam", format_args!("role/{}", role_name(role)))
}

/// Returns the roles that `command` assigns to tasks, without normalizing them. The result is stable because
/// commands refer to immutable revisions.
pub(super) fn assigned_by(state: &State, command: &Command) -> BTreeSet<String> {
    let mut roles = BTreeSet::new();
    let mut collect_roles = |definition: Option<&TaskDefinitionId>, overrides: Option<&TaskOverride>| {
        let spec = definition.and_then(|id| state.task_definition(id)).map(|definition| &definition.spec);
        let from_definition =
            spec.into_iter().flat_map(|spec| [&spec.task_role_arn, &spec.execution_role_arn]);
        let from_overrides = overrides
            .into_iter()
            .flat_map(|overrides| [&overrides.task_role_arn, &overrides.execution_role_arn]);
        roles.extend(from_definition.chain(from_overrides).filter(|role| !role.is_empty()).cloned());
    };
    if let Command::StartTasks(StartTasks { tasks, .. }) = command {
        tasks.iter().for_each(|task| collect_roles(Some(&task.definition), Some(&task.overrides)));
    }
    if let Command::CreateService(CreateService { definition, .. }) = command {
        collect_roles(definition.as_ref(), None);
    }
    if let Command::UpdateService(UpdateService { key, changes, .. }) = command {
        let previous = changes.revision.and_then(|id| state.service(key)?.revision(id));
        collect_roles(previous.map(|previous| &previous.definition).or(changes.definition.as_ref()), None);
    }
    if let Command::CreateTaskSet(CreateTaskSet { definition, .. }) = command {
        collect_roles(Some(definition), None);
    }
    roles
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normalizes_role_references() {
        let scope = Scope { region: "r".into(), account: "000000000000".into() };
        for written in [
            "admin",
            "arn:aws:iam::000000000000:role/admin",
            "arn:aws:iam::999999999999:role/admin",
            "arn:aws-cn:iam::000000000000:role/admin",
            "anything:role/admin",
        ] {
            assert_eq!(role_name(written), "admin", "{written}");
            assert_eq!(arn(&scope, written), "arn:aws:iam::000000000000:role/admin", "{written}");
        }
        assert_eq!(role_name("arn:aws:iam::000000000000:role/web/admin"), "web/admin");
    }
}
