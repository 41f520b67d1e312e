//! Roles that tasks get: what is meant by what is written, and which of them a command gives.

use barque_model::id::TaskDefinitionId;
use barque_model::{Scope, TaskOverride};
use barque_state::command::{CreateService, CreateTaskSet, StartTasks, UpdateService};
use barque_state::{Command, State};
use std::collections::BTreeSet;

/// The name of a role, by which it has its rights here: its ARN may be of any account, and need not be whole.
pub(crate) fn name_in(role: &str) -> &str {
    role.split_once(":role/").map_or(role, |(_, name)| name)
}

/// The ARN that a role has here.
pub(super) fn arn(scope: &Scope, role: &str) -> String {
    format!("arn:aws:iam::{}:role/{}", scope.account, name_in(role))
}

/// The roles that tasks get by this command, as they are written. It names revisions, and what those say never changes.
pub(super) fn given_by(state: &State, command: &Command) -> BTreeSet<String> {
    let mut roles = BTreeSet::new();
    let mut give = |definition: Option<&TaskDefinitionId>, overrides: Option<&TaskOverride>| {
        let spec = definition.and_then(|id| state.task_definition(id)).map(|definition| &definition.spec);
        let own = spec.into_iter().flat_map(|spec| [&spec.task_role_arn, &spec.execution_role_arn]);
        let others = overrides.into_iter().flat_map(|it| [&it.task_role_arn, &it.execution_role_arn]);
        roles.extend(own.chain(others).filter(|role| !role.is_empty()).cloned());
    };
    if let Command::StartTasks(StartTasks { tasks, .. }) = command {
        tasks.iter().for_each(|task| give(Some(&task.definition), Some(&task.overrides)));
    }
    if let Command::CreateService(CreateService { definition, .. }) = command {
        give(definition.as_ref(), None);
    }
    if let Command::UpdateService(UpdateService { key, changes, .. }) = command {
        let former = changes.revision.and_then(|id| state.service(key)?.revision(id));
        give(former.map(|former| &former.definition).or(changes.definition.as_ref()), None);
    }
    if let Command::CreateTaskSet(CreateTaskSet { definition, .. }) = command {
        give(Some(definition), None);
    }
    roles
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_is_one_however_it_is_written() {
        let scope = Scope { region: "r".into(), account: "000000000000".into() };
        for written in [
            "admin",
            "arn:aws:iam::000000000000:role/admin",
            "arn:aws:iam::999999999999:role/admin",
            "arn:aws-cn:iam::000000000000:role/admin",
            "anything:role/admin",
        ] {
            assert_eq!(name_in(written), "admin", "{written}");
            assert_eq!(arn(&scope, written), "arn:aws:iam::000000000000:role/admin", "{written}");
        }
        assert_eq!(name_in("arn:aws:iam::000000000000:role/web/admin"), "web/admin");
    }
}
