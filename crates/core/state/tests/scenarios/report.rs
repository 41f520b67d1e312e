//! What agents say of their tasks.

use crate::support::render;
use crate::{check, tell};
use barque_model::task::NetworkBinding;
use barque_model::{
    ContainerReport, HealthStatus, InstanceId, Protocol, StopCode, TaskId, TaskReport, TaskStatus, Timestamp,
};
use barque_state::Command;
use barque_state::builder::{Builder, task_report};
use barque_state::command::ReportTasks;
use expect_test::expect;

const TASK: TaskId = TaskId(1);

/// One instance with one task.
fn one_task(world: &mut Builder) {
    let i1 = world.instance(1, "a", 1024, 1024);
    let job = world.definition("job", 128, 128, &[]);
    world.task(TASK.0, &job, i1);
}

/// One instance with a service of one task.
fn one_service_task(world: &mut Builder) {
    let i1 = world.instance(1, "a", 1024, 1024);
    let job = world.definition("job", 128, 128, &[]);
    world.service("site", &job, 1);
    world.service_task(TASK.0, "site", i1);
}

fn says(report: TaskReport) -> Command {
    Command::ReportTasks(ReportTasks { instance: InstanceId(1), reports: vec![report] })
}

fn says_status(status: TaskStatus) -> Command {
    says(task_report(TASK, status))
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
fn late_and_repeated_reports_change_nothing() {
    check(
        |world| {
            one_task(world);
            [TaskStatus::Running, TaskStatus::Running, TaskStatus::Pending, TaskStatus::Provisioning]
                .map(|status| tell(world, says_status(status)))
                .concat()
        },
        expect![[r#"
            done
              TaskCameToRun 1
            done
            done
            done
        "#]],
    );
}

#[test]
fn reports_of_strangers_and_of_unknown_tasks_are_passed_over() {
    check(
        |world| {
            one_task(world);
            world.instance(2, "a", 1024, 1024);
            let reports =
                vec![task_report(TASK, TaskStatus::Stopped), task_report(TaskId(9), TaskStatus::Running)];
            let stranger = ReportTasks { instance: InstanceId(2), reports: reports.clone() };
            let nobody = ReportTasks { instance: InstanceId(9), reports };
            tell(world, Command::ReportTasks(stranger)) + &tell(world, Command::ReportTasks(nobody))
        },
        expect![[r#"
            done
            done
        "#]],
    );
}

#[test]
fn a_container_tells_its_life() {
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
            let stray = ContainerReport { name: "nobody".into(), ..ended.clone() };
            let mut shown = String::new();
            for report in [running.clone(), restarted, ended, running, other, stray] {
                world.accept(says(TaskReport {
                    containers: vec![report],
                    ..task_report(TASK, TaskStatus::Running)
                }));
                let task = world.state().task(TASK).unwrap();
                let known = &task.containers[0];
                shown += &format!(
                    "v{} {} {} {:?} '{}' {} ports={:?} restarts={}\n",
                    task.version,
                    known.last_status,
                    known.health,
                    known.exit_code,
                    known.reason,
                    known.runtime_id,
                    known.network_bindings.iter().map(|it| it.host_port).collect::<Vec<_>>(),
                    known.restart_count,
                );
            }
            shown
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
fn a_task_that_ends_by_itself_says_why() {
    let reports = [
        ("ran, no words", vec![TaskStatus::Running, TaskStatus::Stopped], None, ""),
        ("never ran, no words", vec![TaskStatus::Stopped], None, ""),
        ("stops first", vec![TaskStatus::Running, TaskStatus::Stopping, TaskStatus::Stopped], None, "Exited"),
        ("code and words", vec![TaskStatus::Stopped], Some(StopCode::EssentialContainerExited), "Exit 1"),
    ];
    let mut shown = String::new();
    for (name, statuses, stop_code, reason) in reports {
        let mut world = Builder::new("default");
        one_task(&mut world);
        for status in statuses {
            let report = TaskReport { stop_code, reason: reason.into(), ..task_report(TASK, status) };
            world.accept(says(report));
        }
        let task = world.state().task(TASK).unwrap();
        shown += &format!("{name}: {} \"{}\"\n", task.stop_code.unwrap(), task.stopped_reason);
        assert_eq!(world.state().check(), Vec::<String>::new());
    }
    expect![[r#"
        ran, no words: EssentialContainerExited "Essential container in task exited"
        never ran, no words: TaskFailedToStart "Task failed to start"
        stops first: EssentialContainerExited "Exited"
        code and words: EssentialContainerExited "Exit 1"
    "#]]
    .assert_eq(&shown);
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
                // It cannot have started before it runs.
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
                world.wait_ms(1_000).accept(says(report));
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
fn health_goes_both_ways_but_not_by_a_late_report() {
    check(
        |world| {
            one_task(world);
            let health = |status, health| says(TaskReport { health, ..task_report(TASK, status) });
            let mut shown = String::new();
            for (status, verdict) in [
                (TaskStatus::Running, HealthStatus::Healthy),
                (TaskStatus::Running, HealthStatus::Unhealthy),
                (TaskStatus::Running, HealthStatus::Healthy),
                (TaskStatus::Pending, HealthStatus::Unhealthy),
            ] {
                world.wait_ms(1_000).accept(health(status, verdict));
                let task = world.state().task(TASK).unwrap();
                shown += &format!("{} since {}\n", task.health, task.health_changed_at);
            }
            shown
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
fn tasks_that_never_ran_are_counted_until_one_runs() {
    check(
        |world| {
            one_service_task(world);
            let i1 = InstanceId(1);
            let mut text = tell(world, says_status(TaskStatus::Stopped));
            let second = world.service_task(2, "site", i1);
            world.report(second, TaskStatus::Stopped);
            text += &render(world.state());
            // Told to stop before it ran: no failure of its own.
            let third = world.service_task(3, "site", i1);
            world.stop(third).report(third, TaskStatus::Stopped);
            let fourth = world.service_task(4, "site", i1);
            let report = Command::ReportTasks(ReportTasks {
                instance: i1,
                reports: vec![task_report(fourth, TaskStatus::Running)],
            });
            text += &tell(world, report);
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
              TaskCameToRun 4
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
