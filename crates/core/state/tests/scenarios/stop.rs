//! What a service's scheduler may stop.

use crate::{check, cluster_name, tell};
use barque_model::{InstanceId, StopCode, TaskId, TaskStatus};
use barque_state::Command;
use barque_state::builder::Builder;
use barque_state::command::StopTasks;
use expect_test::expect;

fn stop(tasks: &[u128], stop_code: StopCode) -> Command {
    let tasks = tasks.iter().copied().map(TaskId).collect();
    Command::StopTasks(StopTasks { cluster: cluster_name("default"), tasks, stop_code, reason: "why".into() })
}

/// A service of two tasks with three: two are RUNNING.
fn world(world: &mut Builder) {
    let here = world.instance(1, "a", 4096, 4096);
    let web = world.definition("web", 64, 64, &[]);
    world.service("web", &web, 2);
    for number in [11, 12, 13] {
        world.service_task(number, "web", here);
    }
    world.report(TaskId(11), TaskStatus::Running).report(TaskId(12), TaskStatus::Running);
}

#[test]
fn a_task_that_has_become_healthy_since_the_plan_is_not_stopped_if_it_is_missed() {
    check(
        |builder| {
            world(builder);
            // The plan was to stop the third, which did not run yet. Meanwhile it does, and another one has ended.
            builder.report(TaskId(13), TaskStatus::Running).report(TaskId(11), TaskStatus::Stopped);
            let mut text = tell(builder, stop(&[13], StopCode::ServiceSchedulerInitiated));
            text += &tell(builder, stop(&[13], StopCode::UserInitiated));
            text
        },
        expect![[r#"
            refused 13: Service default/web has changed since the decision was made.
            task 13 RUNNING->STOPPED v3
              TaskStopRequested 13
        "#]],
    );
}

#[test]
fn of_several_only_as_many_stop_as_the_service_can_spare() {
    check(
        |builder| {
            world(builder);
            builder.report(TaskId(13), TaskStatus::Running);
            tell(builder, stop(&[11, 12, 13], StopCode::ServiceSchedulerInitiated))
        },
        expect![[r#"
            task 11 RUNNING->STOPPED v3
            refused 12: Service default/web has changed since the decision was made.
            refused 13: Service default/web has changed since the decision was made.
              TaskStopRequested 11
        "#]],
    );
}

#[test]
fn what_no_agent_vouches_for_is_not_missed() {
    check(
        |builder| {
            world(builder);
            builder.set_connected(InstanceId(1), false);
            tell(builder, stop(&[11, 12], StopCode::ServiceSchedulerInitiated))
        },
        expect![[r#"
            task 11 RUNNING->STOPPED v3
            task 12 RUNNING->STOPPED v3
              TaskStopRequested 11
              TaskStopRequested 12
        "#]],
    );
}
