use crate::{check, tell};
use barque_model::{Family, TaskDefinitionId, TaskStatus, Timestamp};
use barque_state::Command;
use barque_state::builder::new_task;
use barque_state::command::{
    DeleteTaskDefinition, DeregisterTaskDefinition, ForgetStoppedTasks, ForgetTaskDefinitions, StartTasks,
};
use expect_test::expect;

fn deregister(id: &TaskDefinitionId) -> Command {
    Command::DeregisterTaskDefinition(DeregisterTaskDefinition { id: id.clone() })
}

#[test]
fn revisions_are_never_used_twice() {
    check(
        |world| {
            let mut text = String::new();
            for _ in 0..3 {
                let id = world.definition("web", 128, 128, &[]);
                text += &tell(world, deregister(&id));
                text += &tell(world, deregister(&id));
            }
            text
        },
        expect![[r#"
            definition web:1 INACTIVE
              TaskDefinitionDeregistered web:1
            definition web:1 INACTIVE
            definition web:2 INACTIVE
              TaskDefinitionDeregistered web:2
            definition web:2 INACTIVE
            definition web:3 INACTIVE
              TaskDefinitionDeregistered web:3
            definition web:3 INACTIVE
        "#]],
    );
}

#[test]
fn the_latest_is_the_newest_active_one() {
    check(
        |world| {
            let ids = [1, 2, 3].map(|_| world.definition("web", 128, 128, &[]));
            world.accept(deregister(&ids[2]));
            let family = Family::new("web").unwrap();
            world.state().latest_task_definition(&family).unwrap().id.to_string()
        },
        expect!["web:2"],
    );
}

#[test]
fn an_unknown_revision_is_not_found() {
    check(
        |world| {
            let id = TaskDefinitionId { family: Family::new("web").unwrap(), revision: 7 };
            tell(world, deregister(&id))
        },
        expect![[r#"
            rejected: Unable to describe task definition.
        "#]],
    );
}

#[test]
fn an_inactive_revision_serves_its_services_and_nobody_new() {
    check(
        |world| {
            let i1 = world.instance(1, "a", 1024, 1024);
            let web = world.definition("web", 128, 128, &[]);
            world.service("site", &web, 2);
            world.accept(deregister(&web));
            world.service_task(1, "site", i1);
            let cluster = crate::cluster_name("default");
            let tasks = vec![new_task(2, &web, i1)];
            tell(world, Command::StartTasks(StartTasks { cluster, tasks, token: None }))
        },
        expect![[r#"
            refused 2: TaskDefinition is inactive
        "#]],
    );
}

#[test]
fn a_deleted_revision_goes_when_nothing_uses_it_and_its_number_is_never_used_again() {
    check(
        |world| {
            let i1 = world.instance(1, "a", 1024, 1024);
            let id = world.definition("web", 128, 128, &[]);
            let delete = Command::DeleteTaskDefinition(DeleteTaskDefinition { id: id.clone() });
            let forget = || Command::ForgetTaskDefinitions(ForgetTaskDefinitions { ids: vec![id.clone()] });
            let task = world.task(1, &id, i1);
            let mut text = tell(world, delete.clone());
            world.accept(deregister(&id));
            text += &tell(world, delete.clone());
            text += &tell(world, delete);
            text += &tell(world, forget());
            world.stop(task).report(task, TaskStatus::Stopped);
            let stopped_before = Timestamp(u64::MAX);
            world.accept(Command::ForgetStoppedTasks(ForgetStoppedTasks { stopped_before, count_max: 1 }));
            text += &tell(world, forget());
            text + &world.definition("web", 128, 128, &[]).to_string()
        },
        expect![[r#"
            rejected: The specified task definition is still in ACTIVE status. Please deregister the target and try again.
            definition web:1 DELETE_IN_PROGRESS
              TaskDefinitionDeleted web:1
            definition web:1 DELETE_IN_PROGRESS
            done
            done
              TaskDefinitionDeleted web:1
            web:2"#]],
    );
}

#[test]
fn a_machine_takes_only_what_it_can_do() {
    check(
        |world| {
            let i1 = world.instance(1, "a", 1024, 1024);
            let plain = world.definition("web", 128, 128, &[]);
            let mut spec = world.state().task_definition(&plain).unwrap().spec.clone();
            spec.containers[0].links = vec!["main".into()];
            let id = world.register(spec);
            let cluster = crate::cluster_name("default");
            let tasks = vec![new_task(1, &id, i1)];
            tell(world, Command::StartTasks(StartTasks { cluster, tasks, token: None }))
        },
        expect![[r#"
            refused 1: Container instance 00000000000000000000000000000001 does not have the attribute barque.capability.links, which the task definition requires.
        "#]],
    );
}
