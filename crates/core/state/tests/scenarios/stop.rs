//! Which tasks a service's scheduler may stop.

use crate::{apply_and_show, check, cluster_name};
use barque_model::{InstanceId, StopCode, TaskId, TaskStatus};
use barque_state::Command;
use barque_state::builder::Builder;
use barque_state::command::StopTasks;
use expect_test::expect;

fn stop(tasks: &[u128], stop_code: StopCode) -> Command {
    let tasks = tasks.iter().copied().map(TaskId).collect();
    Command::StopTasks(StopTasks { cluster: cluster_name("default"), tasks, stop_code, reason: "why".into() })
}

/// Creates a service with a desired count of two and three tasks, of which two are RUNNING.
fn world(world: &mut Builder) {
    let instance = world.instance(1, "a", 4096, 4096);
    let web = world.definition("web", 64, 64, &[]);
    world.service("web", &web, 2);
    for number in [11, 12, 13] {
        world.service_task(number, "web", instance);
    }
    world.report(TaskId(11), TaskStatus::Running).report(TaskId(12), TaskStatus::Running);
}

#[test]
fn rejects_scheduler_stop_of_task_needed_since_plan() {
    check(
        |builder| {
            world(builder);
            // The plan was to stop the third task, which was not running yet. Since then it has started and
            // another has exited.
            builder.report(TaskId(13), TaskStatus::Running).report(TaskId(11), TaskStatus::Stopped);
            let mut text = apply_and_show(builder, stop(&[13], StopCode::ServiceSchedulerInitiated));
            text += &apply_and_show(builder, stop(&[13], StopCode::UserInitiated));
            text
        },
        expect![[r#"
            rejected 13: Service default/web has changed since the decision was made.
            task 13 RUNNING->STOPPED v3
              TaskStopRequested 13
        "#]],
    );
}

#[test]
fn scheduler_stops_only_tasks_above_minimum() {
    check(
        |builder| {
            world(builder);
            builder.report(TaskId(13), TaskStatus::Running);
            apply_and_show(builder, stop(&[11, 12, 13], StopCode::ServiceSchedulerInitiated))
        },
        expect![[r#"
            task 11 RUNNING->STOPPED v3
            rejected 12: Service default/web has changed since the decision was made.
            rejected 13: Service default/web has changed since the decision was made.
              TaskStopRequested 11
        "#]],
    );
}

#[test]
fn tasks_on_disconnected_instance_can_be_stopped() {
    check(
        |builder| {
            world(builder);
            builder.set_connected(InstanceId(1), false);
            apply_and_show(builder, stop(&[11, 12], StopCode::ServiceSchedulerInitiated))
        },
        expect![[r#"
            task 11 RUNNING->STOPPED v3
            task 12 RUNNING->STOPPED v3
              TaskStopRequested 11
              TaskStopRequested 12
        "#]],
    );
}
