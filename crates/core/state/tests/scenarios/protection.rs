use crate::{check, tell};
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
fn tasks_of_services_are_protected_for_a_while() {
    check(
        |world| {
            let instance = world.instance(1, "a", 512, 512);
            let web = world.definition("web", 10, 10, &[]);
            world.service("site", &web, 2);
            let (task, stopped) =
                (world.service_task(7, "site", instance), world.service_task(8, "site", instance));
            let alone = world.task(9, &web, instance);
            world.stop(stopped);
            let command = protect(world, &[task, stopped, alone, TaskId(99)], Some(60_000));
            let mut text = tell(world, command);
            let of = |world: &Builder| {
                let task = world.state().task(task).unwrap();
                format!("protected: {}\n", task.is_protected(world.now()))
            };
            text += &of(world);
            world.wait_ms(59_999);
            text += &of(world);
            world.wait_ms(1);
            text += &of(world);
            let command = protect(world, &[task], None);
            text + &tell(world, command) + &of(world)
        },
        expect![[r#"
            task 7 PENDING->RUNNING v2
            refused 8: The task is stopping or has stopped.
            refused 9: The task does not belong to a service.
            refused 99: The referenced task was not found.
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
