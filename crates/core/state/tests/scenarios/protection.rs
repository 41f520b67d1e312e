use crate::{apply_and_show, check};
use barque_model::TaskId;
use barque_state::Command;
use barque_state::builder::Builder;
use barque_state::command::ProtectTasks;
use expect_test::expect;

fn protect(world: &Builder, tasks: &[TaskId], duration_ms: Option<u64>) -> Command {
    let cluster = world.key("any").cluster;
    Command::ProtectTasks(ProtectTasks { cluster, tasks: tasks.to_vec(), duration_ms })
}

#[test]
fn service_task_protection_expires() {
    check(
        |world| {
            let instance = world.instance(1, "a", 512, 512);
            let web = world.definition("web", 10, 10, &[]);
            world.service("site", &web, 2);
            let task = world.service_task(7, "site", instance);
            let stopped = world.service_task(8, "site", instance);
            let standalone = world.task(9, &web, instance);
            world.stop(stopped);
            let command = protect(world, &[task, stopped, standalone, TaskId(99)], Some(60_000));
            let mut text = apply_and_show(world, command);
            let protection_status = |world: &Builder| {
                let task = world.state().task(task).unwrap();
                format!("protected: {}\n", task.is_protected(world.now()))
            };
            text += &protection_status(world);
            world.wait_ms(59_999);
            text += &protection_status(world);
            world.wait_ms(1);
            text += &protection_status(world);
            let command = protect(world, &[task], None);
            text + &apply_and_show(world, command) + &protection_status(world)
        },
        expect![[r#"
            task 7 PENDING->RUNNING v2
            rejected 8: The task is stopping or has stopped.
            rejected 9: The task does not belong to a service.
            rejected 99: The referenced task was not found.
              TaskUpdated 7
            protected: true
            protected: true
            protected: false
            task 7 PENDING->RUNNING v3
              TaskUpdated 7
            protected: false
        "#]],
    );
}
