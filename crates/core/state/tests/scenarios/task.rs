use crate::support::render;
use crate::{apply_and_show, check, cluster_name};
use barque_model::task::{ContainerOverride, NetworkBinding};
use barque_model::{
    ContainerReport, HealthStatus, InstanceId, Protocol, StopCode, TaskId, TaskOverride, TaskReport,
    TaskStatus, limits,
};
use barque_state::Command;
use barque_state::builder::{Builder, new_task, task_report};
use barque_state::command::{ClientToken, NewTask, PurgeStoppedTasks, ReportTasks, StartTasks, StopTasks};
use expect_test::expect;

fn start(tasks: Vec<NewTask>) -> Command {
    Command::StartTasks(StartTasks { cluster: cluster_name("default"), tasks, token: None })
}

fn start_with_token(tasks: Vec<NewTask>, token: &str, parameters_digest: u128) -> Command {
    let token = Some(ClientToken { token: token.into(), parameters_digest });
    Command::StartTasks(StartTasks { cluster: cluster_name("default"), tasks, token })
}

fn stop(numbers: &[u128], reason: &str) -> Command {
    Command::StopTasks(StopTasks {
        cluster: cluster_name("default"),
        tasks: numbers.iter().copied().map(TaskId).collect(),
        stop_code: StopCode::UserInitiated,
        reason: reason.into(),
    })
}

/// Registers one instance with 1024 CPU units and 1024 MiB.
fn one_instance(world: &mut Builder) -> InstanceId {
    world.instance(1, "a", 1024, 1024)
}

#[test]
fn batch_starts_fitting_tasks_and_rejects_rest() {
    check(
        |world| {
            let i1 = one_instance(world);
            let job = world.definition("job", 400, 128, &[]);
            let tasks = (1..=3).map(|number| new_task(number, &job, i1)).collect();
            apply_and_show(world, start(tasks)) + &render(world.state())
        },
        expect![[r#"
            task 1 PENDING->RUNNING v1
            task 2 PENDING->RUNNING v1
            rejected 3: Container instance 00000000000000000000000000000001 has 224 CPU units and 768 MiB free, but the task requires 400 and 128.
              TaskStarted 1
              TaskStarted 2
            instance 1 ACTIVE connected cpu=800/1024 mem=256/1024 ports=[] running=0 pending=2
            task 1 on 1 PENDING->RUNNING v1 g4
            task 2 on 1 PENDING->RUNNING v1 g4
        "#]],
    );
}

#[test]
fn port_of_stopping_task_is_reassigned_once() {
    check(
        |world| {
            let i1 = one_instance(world);
            let web = world.definition("web", 128, 128, &[80]);
            let first = world.task(1, &web, i1);
            world.report(first, TaskStatus::Running);
            let mut text = apply_and_show(world, start(vec![new_task(2, &web, i1)]));
            world.stop(first);
            text += &apply_and_show(world, start(vec![new_task(3, &web, i1)]));
            world.report(first, TaskStatus::Stopped);
            text + &apply_and_show(world, start(vec![new_task(4, &web, i1)]))
        },
        expect![[r#"
            rejected 2: Port 80/tcp of container instance 00000000000000000000000000000001 is taken.
            task 3 PENDING->RUNNING v1
              TaskStarted 3
            rejected 4: Port 80/tcp of container instance 00000000000000000000000000000001 is taken.
        "#]],
    );
}

#[test]
fn dynamic_port_is_in_use_until_task_stops() {
    check(
        |world| {
            let i1 = one_instance(world);
            let any = world.definition("any", 128, 128, &[]);
            let web = world.definition("web", 128, 128, &[40_000]);
            let first = world.task(1, &any, i1);
            let binding = NetworkBinding {
                bind_ip: "0.0.0.0".into(),
                container_port: 80,
                host_port: 39_999,
                port_count: 2,
                protocol: Protocol::Tcp,
            };
            let container = ContainerReport {
                name: "main".into(),
                last_status: TaskStatus::Running,
                runtime_id: "r".into(),
                image_digest: String::new(),
                exit_code: None,
                reason: String::new(),
                health: HealthStatus::Unknown,
                network_bindings: vec![binding],
                restart_count: 0,
                is_from_registry: false,
            };
            let report =
                TaskReport { containers: vec![container], ..task_report(first, TaskStatus::Running) };
            world.accept(Command::ReportTasks(ReportTasks { instance: i1, reports: vec![report] }));
            let mut text = apply_and_show(world, start(vec![new_task(2, &web, i1)]));
            world.report(first, TaskStatus::Stopped);
            text += &apply_and_show(world, start(vec![new_task(3, &web, i1)]));
            text
        },
        expect![[r#"
            rejected 2: Port 40000/tcp of container instance 00000000000000000000000000000001 is taken.
            task 3 PENDING->RUNNING v1
              TaskStarted 3
        "#]],
    );
}

#[test]
fn reports_each_task_rejection() {
    check(
        |world| {
            let i1 = one_instance(world);
            let i2 = world.instance(2, "a", 1024, 1024);
            world.set_connected(i2, false);
            let job = world.definition("job", 128, 128, &[]);
            let mut unknown = job.clone();
            unknown.revision = 9;
            let existing = world.task(1, &job, i1);
            let distinct = |number| NewTask { distinct_instance: true, ..new_task(number, &job, i1) };
            let mut foreign = new_task(7, &job, i1);
            foreign.overrides.containers =
                vec![ContainerOverride { name: "missing".into(), ..ContainerOverride::default() }];
            let tasks = vec![
                new_task(existing.0, &job, i1),
                new_task(2, &job, InstanceId(9)),
                new_task(3, &job, i2),
                new_task(4, &unknown, i1),
                distinct(5),
                NewTask { group: "another".into(), ..distinct(6) },
                foreign,
            ];
            apply_and_show(world, start(tasks))
        },
        expect![[r#"
            task 6 PENDING->RUNNING v1
            rejected 1: Task 00000000000000000000000000000001 already exists.
            rejected 2: The specified container instance was not found.
            rejected 3: The agent of container instance 00000000000000000000000000000002 is not connected.
            rejected 4: Unable to describe task definition.
            rejected 5: Container instance 00000000000000000000000000000001 already has a task of this group.
            rejected 7: Override for container named missing is not a container in the TaskDefinition.
              TaskStarted 6
        "#]],
    );
}

#[test]
fn overrides_affect_reservation() {
    check(
        |world| {
            let i1 = one_instance(world);
            let job = world.definition("job", 128, 128, &[]);
            let container_override = ContainerOverride {
                name: "main".into(),
                cpu_units: Some(300),
                memory_reservation_mib: Some(64),
                ..ContainerOverride::default()
            };
            let mut first = new_task(1, &job, i1);
            first.overrides =
                TaskOverride { containers: vec![container_override], ..TaskOverride::default() };
            world.start(first.clone());
            let mut second = NewTask { id: TaskId(2), ..first };
            second.overrides.memory_mib = Some(500);
            world.start(second);
            let lines = world.state().tasks().map(|task| format!("{:?}\n", task.reserved));
            lines.collect()
        },
        expect![[r#"
            Resources { cpu_units: 300, memory_mib: 64 }
            Resources { cpu_units: 300, memory_mib: 500 }
        "#]],
    );
}

#[test]
fn repeated_token_returns_current_tasks() {
    check(
        |world| {
            let i1 = one_instance(world);
            let job = world.definition("job", 400, 128, &[]);
            let tasks = vec![new_task(1, &job, i1), new_task(2, &job, i1), new_task(3, &job, i1)];
            let mut text = apply_and_show(world, start_with_token(tasks, "t", 1));
            world.report(TaskId(1), TaskStatus::Running);
            text += &apply_and_show(world, start_with_token(vec![new_task(11, &job, i1)], "t", 1));
            text += &apply_and_show(world, start_with_token(vec![new_task(11, &job, i1)], "t", 2));
            // A call that started nothing may be retried.
            text += &apply_and_show(world, start_with_token(vec![new_task(21, &job, i1)], "u", 1));
            world.stop(TaskId(1)).report(TaskId(1), TaskStatus::Stopped);
            text += &apply_and_show(world, start_with_token(vec![new_task(21, &job, i1)], "u", 1));
            // After a day the token has expired.
            world.wait_ms(limits::TOKEN_RETENTION_MS + 1);
            world.report(TaskId(2), TaskStatus::Stopped);
            text + &apply_and_show(world, start_with_token(vec![new_task(31, &job, i1)], "t", 2))
        },
        expect![[r#"
            task 1 PENDING->RUNNING v1
            task 2 PENDING->RUNNING v1
            rejected 3: Container instance 00000000000000000000000000000001 has 224 CPU units and 768 MiB free, but the task requires 400 and 128.
              TaskStarted 1
              TaskStarted 2
            task 1 RUNNING->RUNNING v2
            task 2 PENDING->RUNNING v1
            rejected: The client token was used before with other parameters.
            rejected 21: Container instance 00000000000000000000000000000001 has 224 CPU units and 768 MiB free, but the task requires 400 and 128.
            task 21 PENDING->RUNNING v1
              TaskStarted 21
            task 31 PENDING->RUNNING v1
              TaskStarted 31
        "#]],
    );
}

#[test]
fn stopping_keeps_the_first_reason() {
    check(
        |world| {
            let i1 = one_instance(world);
            let job = world.definition("job", 128, 128, &[]);
            world.task(1, &job, i1);
            let mut text = apply_and_show(world, stop(&[1, 9], "First"));
            text += &apply_and_show(world, stop(&[1], "Second"));
            world.report(TaskId(1), TaskStatus::Stopped);
            text + &render(world.state())
        },
        expect![[r#"
            task 1 PENDING->STOPPED v2
            rejected 9: The referenced task was not found.
              TaskStopRequested 1
            task 1 PENDING->STOPPED v2
            instance 1 ACTIVE connected cpu=0/1024 mem=0/1024 ports=[] running=0 pending=0
            task 1 on 1 STOPPED->STOPPED UserInitiated "First" v3 g5
        "#]],
    );
}

#[test]
fn long_reason_is_truncated_at_char_boundary() {
    check(
        |world| {
            let i1 = one_instance(world);
            let job = world.definition("job", 128, 128, &[]);
            world.task(1, &job, i1);
            world.accept(stop(&[1], &"é".repeat(limits::REASON_LENGTH_MAX).replacen('é', "e", 1)));
            let reason = &world.state().task(TaskId(1)).unwrap().stopped_reason;
            format!("{} bytes, {} characters", reason.len(), reason.chars().count())
        },
        expect!["1023 bytes, 512 characters"],
    );
}

#[test]
fn service_task_requires_accepting_deployment() {
    check(
        |world| {
            let i1 = one_instance(world);
            let web = world.definition("web", 10, 10, &[]);
            let job = world.definition("job", 10, 10, &[]);
            let key = world.service("site", &web, 1);
            let deployment = world.state().service(&key).unwrap().primary().unwrap().id;
            let service_task = |number, name: &str, deployment| NewTask {
                service: Some((barque_model::ServiceName::new(name).unwrap(), deployment)),
                ..new_task(number, &web, i1)
            };
            let tasks = vec![
                service_task(1, "missing", deployment),
                service_task(2, "site", barque_model::DeploymentId(5)),
                NewTask { definition: job, ..service_task(3, "site", deployment) },
                service_task(4, "site", deployment),
                service_task(5, "site", deployment),
                // maximumPercent 200 of one task.
                service_task(6, "site", deployment),
            ];
            apply_and_show(world, start(tasks))
        },
        expect![[r#"
            task 4 PENDING->RUNNING v1
            task 5 PENDING->RUNNING v1
            rejected 1: Service not found.
            rejected 2: Service default/site has no deployment ecs-svc/0000000000000000005.
            rejected 3: Service default/site has changed since the decision was made.
            rejected 6: Service default/site has changed since the decision was made.
              TaskStarted 4
              TaskStarted 5
        "#]],
    );
}

#[test]
fn purges_stopped_tasks_oldest_first() {
    check(
        |world| {
            let i1 = one_instance(world);
            let job = world.definition("job", 10, 10, &[]);
            for number in [3, 1, 2, 4] {
                world.task(number, &job, i1);
                world.wait_ms(1_000).stop(TaskId(number)).report(TaskId(number), TaskStatus::Stopped);
            }
            world.task(5, &job, i1);
            let stopped_before = barque_model::Timestamp(1_004_000);
            let purge =
                |count_max| Command::PurgeStoppedTasks(PurgeStoppedTasks { stopped_before, count_max });
            let text = apply_and_show(world, purge(2)) + &apply_and_show(world, purge(9));
            text + &render(world.state())
        },
        expect![[r#"
            done
              TaskPurged 3
              TaskPurged 1
            done
              TaskPurged 2
            instance 1 ACTIVE connected cpu=10/1024 mem=10/1024 ports=[] running=0 pending=1
            task 4 on 1 STOPPED->STOPPED UserInitiated "Task stopped by user" v3 g14
            task 5 on 1 PENDING->RUNNING v1 g16
        "#]],
    );
}
