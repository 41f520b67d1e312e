use crate::{apply_and_show, check};
use barque_model::{Family, TaskDefinitionId, TaskStatus, Timestamp};
use barque_state::Command;
use barque_state::builder::new_task;
use barque_state::command::{
    DeleteTaskDefinition, DeregisterTaskDefinition, PurgeStoppedTasks, PurgeTaskDefinitions, StartTasks,
};
use expect_test::expect;

fn deregister(id: &TaskDefinitionId) -> Command {
    Command::DeregisterTaskDefinition(DeregisterTaskDefinition { id: id.clone() })
}

#[test]
fn revisions_are_never_reused() {
    check(
        |world| {
            let mut text = String::new();
            for _ in 0..3 {
                let id = world.definition("web", 128, 128, &[]);
                text += &apply_and_show(world, deregister(&id));
                text += &apply_and_show(world, deregister(&id));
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
fn latest_is_newest_active_revision() {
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
fn unknown_revision_is_not_found() {
    check(
        |world| {
            let id = TaskDefinitionId { family: Family::new("web").unwrap(), revision: 7 };
            apply_and_show(world, deregister(&id))
        },
        expect![[r#"
            rejected: Unable to describe task definition.
        "#]],
    );
}

#[test]
fn inactive_revision_is_usable_only_by_existing_services() {
    check(
        |world| {
            let i1 = world.instance(1, "a", 1024, 1024);
            let web = world.definition("web", 128, 128, &[]);
            world.service("site", &web, 2);
            world.accept(deregister(&web));
            world.service_task(1, "site", i1);
            let cluster = crate::cluster_name("default");
            let tasks = vec![new_task(2, &web, i1)];
            apply_and_show(world, Command::StartTasks(StartTasks { cluster, tasks, token: None }))
        },
        expect![[r#"
            rejected 2: TaskDefinition is inactive
        "#]],
    );
}

#[test]
fn deleted_revision_is_purged_when_unused_and_number_not_reused() {
    check(
        |world| {
            let i1 = world.instance(1, "a", 1024, 1024);
            let id = world.definition("web", 128, 128, &[]);
            let delete = Command::DeleteTaskDefinition(DeleteTaskDefinition { id: id.clone() });
            let purge = || Command::PurgeTaskDefinitions(PurgeTaskDefinitions { ids: vec![id.clone()] });
            let task = world.task(1, &id, i1);
            let mut text = apply_and_show(world, delete.clone());
            world.accept(deregister(&id));
            text += &apply_and_show(world, delete.clone());
            text += &apply_and_show(world, delete);
            text += &apply_and_show(world, purge());
            world.stop(task).report(task, TaskStatus::Stopped);
            let stopped_before = Timestamp(u64::MAX);
            world.accept(Command::PurgeStoppedTasks(PurgeStoppedTasks { stopped_before, count_max: 1 }));
            text += &apply_and_show(world, purge());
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
fn rejects_instance_without_required_attribute() {
    check(
        |world| {
            let i1 = world.instance(1, "a", 1024, 1024);
            let plain = world.definition("web", 128, 128, &[]);
            let mut spec = world.state().task_definition(&plain).unwrap().spec.clone();
            spec.containers[0].links = vec!["main".into()];
            let id = world.register(spec);
            let cluster = crate::cluster_name("default");
            let tasks = vec![new_task(1, &id, i1)];
            apply_and_show(world, Command::StartTasks(StartTasks { cluster, tasks, token: None }))
        },
        expect![[r#"
            rejected 1: Container instance 00000000000000000000000000000001 does not have the attribute barque.capability.links, which the task definition requires.
        "#]],
    );
}
