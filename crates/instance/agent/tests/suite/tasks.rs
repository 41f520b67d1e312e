//! Tasks from their assignment to their end.

use crate::fixture::{Bench, MACHINE, assignment, stop, with_containers};
use barque_model::container_definition::{
    ContainerDependency, DependencyCondition, HealthCheck, PortMapping, ResourceType,
};
use barque_model::device::{Device, DeviceShare, WHOLE_DEVICE};
use barque_model::network::SubnetId;
use barque_model::{ContainerDefinition, NetworkInterface, TaskId};
use barque_model_codec::ToProto;
use barque_runtime::{ContainerId, TaskKey};
use std::time::Duration;

const TASK: TaskId = TaskId(1);

#[tokio::test]
async fn a_task_runs_is_stopped_and_cleaned_up() {
    let mut bench = Bench::new(1);
    bench.config.cleanup.task_wait = Duration::from_millis(50);
    let agent = bench.start();
    let mut web = assignment(TASK, "serve");
    let ports = PortMapping { container_port: 80, ..PortMapping::default() };
    web.definition.as_mut().and_then(|it| it.spec.as_mut()).expect("a spec").containers[0].port_mappings =
        vec![ports.to_proto()];
    bench.control.assign(web.clone());
    bench.running(TASK).await;
    let report = bench.control.look(|state| state.report(TASK).cloned()).expect("a report");
    assert_eq!(report.containers[0].network_bindings[0].container_port, 80);
    assert!(report.containers[0].network_bindings[0].host_port > 0);
    assert!(report.started_at_ms >= report.pull_stopped_at_ms && report.pull_started_at_ms > 0);

    bench.control.assign(stop(web));
    bench.stopped(TASK).await;
    let report = bench.control.look(|state| state.report(TASK).cloned()).expect("a report");
    assert_eq!((report.containers[0].exit_code, report.stop_code.as_str()), (Some(143), ""));
    assert!(report.execution_stopped_at_ms > 0);
    bench.machine("what it left is removed", |world| world.containers(MACHINE).is_empty()).await;
    agent.stop().await.expect("ends well");
}

#[tokio::test]
async fn the_end_of_an_essential_container_ends_the_task() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    bench.control.assign(assignment(TASK, "exit 3"));
    bench.stopped(TASK).await;
    let report = bench.control.look(|state| state.report(TASK).cloned()).expect("a report");
    assert_eq!(report.stop_code, "EssentialContainerExited");
    assert_eq!(report.reason, "Essential container in task exited");
    assert_eq!(report.containers[0].exit_code, Some(3));
    assert!(report.started_at_ms > 0, "it ran, however shortly");
}

#[tokio::test]
async fn what_containers_shared_goes_as_soon_as_they_have_ended() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    let mut together = assignment(TASK, "exit 0");
    together.definition.as_mut().and_then(|it| it.spec.as_mut()).expect("a spec").pid_mode = "task".into();
    bench.control.assign(together);
    bench.stopped(TASK).await;
    assert_eq!(*bench.disconnects.lock(), [TaskKey(TASK.to_string())]);
}

#[tokio::test]
async fn a_task_is_deprovisioning_while_its_interface_is_taken_away() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    let mut alone = assignment(TASK, "exit 0");
    alone.task.as_mut().expect("a task").interface = Some(interface().to_proto());
    let held = bench.may_disconnect.acquire().await;
    bench.control.assign(alone);
    bench.control.until("it is deprovisioning", |state| state.status(TASK) == "DEPROVISIONING").await;
    drop(held);
    bench.stopped(TASK).await;
}

fn interface() -> NetworkInterface {
    let network = "10.32.0.0/16".parse().expect("a range");
    NetworkInterface {
        subnet: SubnetId::of("us-east-1a"),
        address: [10, 32, 0, 9].into(),
        network,
        is_released: false,
    }
}

#[tokio::test]
async fn a_container_is_told_its_gpus_and_no_others() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    let container = |name: &str| ContainerDefinition {
        name: name.into(),
        image: "registry.example/app:1".into(),
        command: vec!["serve".into()],
        environment: [("NVIDIA_VISIBLE_DEVICES".into(), "all".into())].into(),
        essential: true,
        ..ContainerDefinition::default()
    };
    let mut training = with_containers(TASK, ["app", "more", "none"].map(container).into());
    let share = |container: &str, id: &str| DeviceShare {
        container: container.into(),
        device: Device { kind: ResourceType::Gpu, id: id.into() },
        thousandths: WHOLE_DEVICE,
    };
    let shares = [share("app", "GPU-1"), share("more", "GPU-2"), share("more", "GPU-3")];
    training.task.as_mut().expect("a task").devices = shares.iter().map(ToProto::to_proto).collect();
    bench.control.assign(training);
    bench.running(TASK).await;
    let seen = ["app", "more", "none"].map(|name| bench.variable(TASK, name, "NVIDIA_VISIBLE_DEVICES"));
    assert_eq!(seen.map(Option::unwrap_or_default), ["GPU-1", "GPU-2,GPU-3", "all"]);
}

#[tokio::test]
async fn failures_carry_the_words_of_ecs() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    let mut missing = assignment(TASK, "serve");
    missing.definition.as_mut().and_then(|it| it.spec.as_mut()).expect("a spec").containers[0].image =
        "registry.invalid/app".into();
    bench.control.assign(missing);
    bench.control.assign(assignment(TaskId(2), "alloc 65"));
    bench.stopped(TASK).await;
    bench.stopped(TaskId(2)).await;
    bench.control.look(|state| {
        let pull = state.report(TASK).expect("a report");
        assert_eq!(
            (pull.stop_code.as_str(), pull.reason.as_str()),
            ("TaskFailedToStart", "Task failed to start")
        );
        assert!(
            pull.containers[0].reason.starts_with("CannotPullContainerError: "),
            "{}",
            pull.containers[0].reason
        );
        assert_eq!(pull.started_at_ms, 0);
        let memory = state.report(TaskId(2)).expect("a report");
        assert_eq!(memory.containers[0].exit_code, Some(137));
        assert_eq!(memory.containers[0].reason, "OutOfMemoryError: Container killed due to memory usage");
    });
}

#[tokio::test]
async fn what_heeds_no_signal_is_killed_after_its_stop_timeout() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    let stubborn = assignment(TASK, "stubborn");
    bench.control.assign(stubborn.clone());
    bench.running(TASK).await;
    bench.control.assign(stop(stubborn));
    bench
        .control
        .until("STOPPING is reported before the end", |state| state.status(TASK) == "STOPPING")
        .await;
    bench.stopped(TASK).await;
    let exit_code =
        bench.control.look(|state| state.report(TASK).and_then(|report| report.containers[0].exit_code));
    assert_eq!(exit_code, Some(137));
}

#[tokio::test]
async fn containers_start_in_the_order_of_their_dependencies() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    let container = |name: &str, command: &str| ContainerDefinition {
        name: name.into(),
        image: "app".into(),
        command: command.split_whitespace().map(str::to_owned).collect(),
        ..ContainerDefinition::default()
    };
    let after = |name: &str, condition| ContainerDependency { container_name: name.into(), condition };
    let check = HealthCheck {
        command: vec!["CMD".into(), "exit".into(), "0".into()],
        interval_s: 1,
        timeout_s: 2,
        retries: 1,
        start_period_s: None,
    };
    let init = container("init", "exit 0");
    let db = ContainerDefinition {
        depends_on: vec![after("init", DependencyCondition::Success)],
        health_check: Some(check),
        ..container("db", "serve")
    };
    let app = ContainerDefinition {
        depends_on: vec![after("db", DependencyCondition::Healthy)],
        essential: true,
        ..container("app", "serve")
    };
    bench.control.assign(with_containers(TASK, vec![app, db, init]));
    bench.running(TASK).await;
    bench.control.look(|state| {
        let containers = &state.report(TASK).expect("a report").containers;
        let statuses: Vec<_> =
            containers.iter().map(|it| (it.name.as_str(), it.last_status.as_str())).collect();
        assert_eq!(statuses, [("app", "RUNNING"), ("db", "RUNNING"), ("init", "STOPPED")]);
        assert_eq!(containers[1].health, "HEALTHY");
    });
}

#[tokio::test]
async fn an_end_whose_event_was_lost_is_noticed_all_the_same() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    bench.world.lose_events(MACHINE, true);
    let id = ContainerId { task: TaskKey(TASK.to_string()), name: "app".into() };
    assert!(bench.world.kill(MACHINE, &id, 9));
    bench.stopped(TASK).await;
    let exit_code =
        bench.control.look(|state| state.report(TASK).and_then(|report| report.containers[0].exit_code));
    assert_eq!(exit_code, Some(9));
}

#[tokio::test]
async fn a_task_that_is_taken_away_is_stopped_and_cleaned_up() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    bench.control.change(|state| drop(state.tasks.remove(&TASK)));
    bench.control.tell(crate::master::goodbye(true));
    bench.machine("it is gone", |world| world.containers(MACHINE).is_empty()).await;
}

#[tokio::test]
async fn many_tasks_at_once_all_run() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    for id in 1..=60 {
        bench.control.assign(assignment(TaskId(id), "serve"));
    }
    for id in 1..=60 {
        bench.running(TaskId(id)).await;
    }
    let batches = bench.control.look(|state| state.batches);
    assert!(batches < 60 * 3, "reports are gathered: {batches} batches");
}

#[tokio::test]
async fn only_so_many_stopped_tasks_are_kept() {
    let mut bench = Bench::new(1);
    bench.config.stopped_tasks_max = 3;
    let _agent = bench.start();
    for id in 1..=8 {
        bench.control.assign(assignment(TaskId(id), "exit 0"));
        bench.stopped(TaskId(id)).await;
    }
    bench.machine("the youngest three are left", |world| world.containers(MACHINE).len() == 3).await;
    let left: Vec<_> = bench.world.containers(MACHINE).into_iter().map(|it| it.id.task.0).collect();
    assert_eq!(left, [6, 7, 8].map(|id| TaskId(id).to_string()));
}

#[tokio::test]
async fn tasks_that_keep_ending_do_not_displace_an_unrelated_stopped_task() {
    let mut bench = Bench::new(1);
    bench.config.stopped_tasks_max = 3;
    let _agent = bench.start();
    for id in 1..=8 {
        let mut task = assignment(TaskId(id), "exit 0");
        if id > 1 {
            let service = task.task.as_mut().expect("a task");
            (service.service, service.deployment) = ("crashing".into(), 1);
        }
        bench.control.assign(task);
        bench.stopped(TaskId(id)).await;
    }
    bench.machine("three are left", |world| world.containers(MACHINE).len() == 3).await;
    let left: Vec<_> = bench.world.containers(MACHINE).into_iter().map(|it| it.id.task.0).collect();
    assert_eq!(left, [1, 7, 8].map(|id| TaskId(id).to_string()));
}

#[tokio::test]
async fn masters_are_told_what_containers_use() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    let told = |state: &crate::master::State| {
        let [task] = state.usage.as_slice() else { return false };
        task.task[..] == TASK.0.to_be_bytes() && task.containers.iter().all(|it| it.memory_bytes == 1 << 20)
    };
    bench.control.until("the usage is told", told).await;
    let assigned = bench.control.look(|state| state.tasks[&TASK].clone());
    bench.control.assign(stop(assigned));
    bench.control.until("nothing is used any more", |state| state.usage.is_empty()).await;
}
