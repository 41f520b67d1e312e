//! Task status reports from agents.

use crate::support::render;
use crate::{apply_and_show, check};
use barque_model::task::NetworkBinding;
use barque_model::{
    ContainerReport, HealthStatus, InstanceId, Protocol, StopCode, TaskId, TaskReport, TaskStatus, Timestamp,
};
use barque_state::Command;
use barque_state::builder::{Builder, task_report};
use barque_state::command::ReportTasks;
use expect_test::expect;

const TASK: TaskId = TaskId(1);

/// Creates one instance with one task.
fn one_task(world: &mut Builder) {
    let i1 = world.instance(1, "a", 1024, 1024);
    let job = world.definition("job", 128, 128, &[]);
    world.task(TASK.0, &job, i1);
}

/// Creates one instance and a service with one task.
fn one_service_task(world: &mut Builder) {
    let i1 = world.instance(1, "a", 1024, 1024);
    let job = world.definition("job", 128, 128, &[]);
    world.service("site", &job, 1);
    world.service_task(TASK.0, "site", i1);
}

fn report_command(report: TaskReport) -> Command {
    Command::ReportTasks(ReportTasks { instance: InstanceId(1), reports: vec![report] })
}

fn status_report(status: TaskStatus) -> Command {
    report_command(task_report(TASK, status))
}

fn container(last_status: TaskStatus) -> ContainerReport {
    ContainerReport {
        name: "main".into(),
        last_status,
        runtime_id: "abc".into(),
        image_digest: "sha256:0".into(),
        is_from_registry: false,
        exit_code: None,
        reason: String::new(),
        health: HealthStatus::Unknown,
        network_bindings: Vec::new(),
        restart_count: 0,
    }
}

#[test]
fn stale_and_duplicate_reports_are_ignored() {
    check(
        |world| {
            one_task(world);
            [TaskStatus::Running, TaskStatus::Running, TaskStatus::Pending, TaskStatus::Provisioning]
                .map(|status| apply_and_show(world, status_report(status)))
                .concat()
        },
        expect![[r#"
            done
              TaskReachedRunning 1
            done
            done
            done
        "#]],
    );
}

#[test]
fn ignores_reports_from_other_instances_and_for_unknown_tasks() {
    check(
        |world| {
            one_task(world);
            world.instance(2, "a", 1024, 1024);
            let reports =
                vec![task_report(TASK, TaskStatus::Stopped), task_report(TaskId(9), TaskStatus::Running)];
            let other_instance = ReportTasks { instance: InstanceId(2), reports: reports.clone() };
            let unknown_instance = ReportTasks { instance: InstanceId(9), reports };
            apply_and_show(world, Command::ReportTasks(other_instance))
                + &apply_and_show(world, Command::ReportTasks(unknown_instance))
        },
        expect![[r#"
            done
            done
        "#]],
    );
}

#[test]
fn merges_container_reports_over_lifecycle() {
    check(
        |world| {
            one_task(world);
            let binding = NetworkBinding {
                bind_ip: "0.0.0.0".into(),
                container_port: 80,
                host_port: 32768,
                port_count: 1,
                protocol: Protocol::Tcp,
            };
            let running = ContainerReport {
                health: HealthStatus::Healthy,
                network_bindings: vec![binding],
                ..container(TaskStatus::Running)
            };
            let restarted = ContainerReport { restart_count: 2, ..running.clone() };
            let ended = ContainerReport {
                exit_code: Some(3),
                reason: "OutOfMemoryError: killed".into(),
                ..container(TaskStatus::Stopped)
            };
            let other = ContainerReport { exit_code: Some(0), reason: "Fine".into(), ..ended.clone() };
            let stray = ContainerReport { name: "missing".into(), ..ended.clone() };
            let mut output = String::new();
            for report in [running.clone(), restarted, ended, running, other, stray] {
                world.accept(report_command(TaskReport {
                    containers: vec![report],
                    ..task_report(TASK, TaskStatus::Running)
                }));
                let task = world.state().task(TASK).unwrap();
                let state = &task.containers[0];
                output += &format!(
                    "v{} {} {} {:?} '{}' {} ports={:?} restarts={}\n",
                    task.version,
                    state.last_status,
                    state.health,
                    state.exit_code,
                    state.reason,
                    state.runtime_id,
                    state.network_bindings.iter().map(|binding| binding.host_port).collect::<Vec<_>>(),
                    state.restart_count,
                );
            }
            output
        },
        expect![[r#"
            v2 RUNNING HEALTHY None '' abc ports=[32768] restarts=0
            v3 RUNNING HEALTHY None '' abc ports=[32768] restarts=2
            v4 STOPPED UNKNOWN Some(3) 'OutOfMemoryError: killed' abc ports=[32768] restarts=2
            v4 STOPPED UNKNOWN Some(3) 'OutOfMemoryError: killed' abc ports=[32768] restarts=2
            v4 STOPPED UNKNOWN Some(3) 'OutOfMemoryError: killed' abc ports=[32768] restarts=2
            v4 STOPPED UNKNOWN Some(3) 'OutOfMemoryError: killed' abc ports=[32768] restarts=2
        "#]],
    );
}

#[test]
fn unexpected_exit_sets_stop_code_and_reason() {
    let reports = [
        ("ran, no reason", vec![TaskStatus::Running, TaskStatus::Stopped], None, ""),
        ("never ran, no reason", vec![TaskStatus::Stopped], None, ""),
        ("stops first", vec![TaskStatus::Running, TaskStatus::Stopping, TaskStatus::Stopped], None, "Exited"),
        ("code and reason", vec![TaskStatus::Stopped], Some(StopCode::EssentialContainerExited), "Exit 1"),
    ];
    let mut output = String::new();
    for (name, statuses, stop_code, reason) in reports {
        let mut world = Builder::new("default");
        one_task(&mut world);
        for status in statuses {
            let report = TaskReport { stop_code, reason: reason.into(), ..task_report(TASK, status) };
            world.accept(report_command(report));
        }
        let task = world.state().task(TASK).unwrap();
        output += &format!("{name}: {} \"{}\"\n", task.stop_code.unwrap(), task.stopped_reason);
        assert_eq!(world.state().check(), Vec::<String>::new());
    }
    expect![[r#"
        ran, no reason: EssentialContainerExited "Essential container in task exited"
        never ran, no reason: TaskFailedToStart "Task failed to start"
        stops first: EssentialContainerExited "Exited"
        code and reason: EssentialContainerExited "Exit 1"
    "#]]
    .assert_eq(&output);
}

#[test]
fn times_are_set_once() {
    check(
        |world| {
            one_task(world);
            let at = |ms| Some(Timestamp(ms));
            let first = TaskReport {
                pull_started_at: at(1),
                pull_stopped_at: at(2),
                // Ignored, because the task is not RUNNING yet.
                started_at: at(3),
                ..task_report(TASK, TaskStatus::Pending)
            };
            let second = TaskReport {
                pull_started_at: at(9),
                started_at: at(4),
                ..task_report(TASK, TaskStatus::Running)
            };
            let third = TaskReport { execution_stopped_at: at(5), ..task_report(TASK, TaskStatus::Stopped) };
            for report in [first, second, third] {
                world.wait_ms(1_000).accept(report_command(report));
            }
            format!("{:#?}", world.state().task(TASK).unwrap().times)
        },
        expect![[r#"
            TaskTimes {
                created_at: Timestamp(
                    1000000,
                ),
                pull_started_at: Some(
                    Timestamp(
                        1,
                    ),
                ),
                pull_stopped_at: Some(
                    Timestamp(
                        2,
                    ),
                ),
                started_at: Some(
                    Timestamp(
                        4,
                    ),
                ),
                stopping_at: Some(
                    Timestamp(
                        1003000,
                    ),
                ),
                execution_stopped_at: Some(
                    Timestamp(
                        5,
                    ),
                ),
                stopped_at: Some(
                    Timestamp(
                        1003000,
                    ),
                ),
            }"#]],
    );
}

#[test]
fn health_changes_both_ways_except_by_stale_report() {
    check(
        |world| {
            one_task(world);
            let health = |status, health| report_command(TaskReport { health, ..task_report(TASK, status) });
            let mut output = String::new();
            for (status, health_status) in [
                (TaskStatus::Running, HealthStatus::Healthy),
                (TaskStatus::Running, HealthStatus::Unhealthy),
                (TaskStatus::Running, HealthStatus::Healthy),
                (TaskStatus::Pending, HealthStatus::Unhealthy),
            ] {
                world.wait_ms(1_000).accept(health(status, health_status));
                let task = world.state().task(TASK).unwrap();
                output += &format!("{} since {}\n", task.health, task.health_changed_at);
            }
            output
        },
        expect![[r#"
            HEALTHY since 1001.000
            UNHEALTHY since 1002.000
            HEALTHY since 1003.000
            HEALTHY since 1003.000
        "#]],
    );
}

#[test]
fn failed_starts_are_counted_until_task_runs() {
    check(
        |world| {
            one_service_task(world);
            let i1 = InstanceId(1);
            let mut text = apply_and_show(world, status_report(TaskStatus::Stopped));
            let second = world.service_task(2, "site", i1);
            world.report(second, TaskStatus::Stopped);
            text += &render(world.state());
            // A task that is stopped on request before it runs is not a failure.
            let third = world.service_task(3, "site", i1);
            world.stop(third).report(third, TaskStatus::Stopped);
            let fourth = world.service_task(4, "site", i1);
            let report = Command::ReportTasks(ReportTasks {
                instance: i1,
                reports: vec![task_report(fourth, TaskStatus::Running)],
            });
            text += &apply_and_show(world, report);
            text + &render(world.state())
        },
        expect![[r#"
            done
              TaskStopped 1
              ServiceUpdated default/site
            instance 1 ACTIVE connected cpu=0/1024 mem=0/1024 ports=[] running=0 pending=0
            task 1 on 1 STOPPED->STOPPED TaskFailedToStart "Task failed to start" v2 g6
            task 2 on 1 STOPPED->STOPPED TaskFailedToStart "Task failed to start" v2 g8
            service default/site ACTIVE desired=1 v3
              PRIMARY job:1 desired=1 failed=2 IN_PROGRESS ECS deployment ecs-svc/1000000000000000004 in progress.
            done
              TaskReachedRunning 4
              ServiceUpdated default/site
            instance 1 ACTIVE connected cpu=128/1024 mem=128/1024 ports=[] running=1 pending=0
            task 1 on 1 STOPPED->STOPPED TaskFailedToStart "Task failed to start" v2 g6
            task 2 on 1 STOPPED->STOPPED TaskFailedToStart "Task failed to start" v2 g8
            task 3 on 1 STOPPED->STOPPED UserInitiated "Task stopped by user" v3 g10
            task 4 on 1 RUNNING->RUNNING v2 g12
            service default/site ACTIVE desired=1 v4
              PRIMARY job:1 desired=1 failed=0 IN_PROGRESS ECS deployment ecs-svc/1000000000000000004 in progress.
        "#]],
    );
}
