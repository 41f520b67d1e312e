//! Tests of the task lifecycle, from assignment to cleanup.

use crate::fixture::{Fixture, MACHINE, assignment, stop, with_containers};
use barque_model::container_definition::{
    ContainerDependency, DependencyCondition, HealthCheck, PortMapping, ResourceType,
};
use barque_model::device::{Device, DeviceShare, WHOLE_DEVICE};
use barque_model::network::SubnetId;
use barque_model::{ContainerDefinition, NetworkInterface, Port, Protocol, Resources, TaskId};
use barque_model_codec::ToProto;
use barque_proto::types::v1::{Routing, ServiceRegistry};
use barque_runtime::{ContainerId, TaskKey};
use std::time::Duration;

const TASK: TaskId = TaskId(1);

#[tokio::test]
async fn runs_stops_and_cleans_up_task() {
    let mut fixture = Fixture::new(1);
    fixture.config.cleanup.task_wait = Duration::from_millis(50);
    let agent = fixture.start();
    let mut web = assignment(TASK, "serve");
    let ports = PortMapping { container_port: 80, ..PortMapping::default() };
    web.definition.as_mut().and_then(|item| item.spec.as_mut()).expect("assignment has a spec").containers
        [0]
    .port_mappings = vec![ports.to_proto()];
    fixture.control.assign(web.clone());
    fixture.running(TASK).await;
    let report = fixture.control.read(|state| state.report(TASK).cloned()).expect("task has a report");
    assert_eq!(report.containers[0].network_bindings[0].container_port, 80);
    assert!(report.containers[0].network_bindings[0].host_port > 0);
    assert!(report.started_at_ms >= report.pull_stopped_at_ms && report.pull_started_at_ms > 0);

    fixture.control.assign(stop(web));
    fixture.stopped(TASK).await;
    let report = fixture.control.read(|state| state.report(TASK).cloned()).expect("task has a report");
    assert_eq!((report.containers[0].exit_code, report.stop_code.as_str()), (Some(143), ""));
    assert!(report.execution_stopped_at_ms > 0);
    fixture
        .wait_for_host("the task's containers are removed", |world| world.containers(MACHINE).is_empty())
        .await;
    agent.stop().await.expect("agent stops cleanly");
}

#[tokio::test]
async fn dynamic_port_of_a_task_that_ended_after_the_placement_is_not_reused() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();

    let ports = PortMapping { container_port: 80, ..PortMapping::default() };
    let publishing = |id| {
        let mut assigned = assignment(id, "serve");
        let spec = assigned.definition.as_mut().and_then(|it| it.spec.as_mut()).expect("it has a spec");
        spec.containers[0].port_mappings = vec![ports.to_proto()];
        assigned
    };
    let host_port = |id| {
        let report = fixture.control.read(|state| state.report(id).cloned()).expect("task has a report");
        report.containers[0].network_bindings[0].host_port
    };

    let mut routed = publishing(TASK);
    let registries = vec![ServiceRegistry { registry_arn: "web".into(), ..ServiceRegistry::default() }];
    routed.task.as_mut().expect("it has a task").routing = Some(Routing { registries, ..Routing::default() });
    fixture.control.assign(routed.clone());
    fixture.running(TASK).await;
    let released = host_port(TASK);

    fixture.control.assign(stop(routed));
    fixture.stopped(TASK).await;

    // The fixture's tasks were all created at the same early time.
    fixture.control.assign(publishing(TaskId(2)));
    fixture.running(TaskId(2)).await;
    assert_ne!(host_port(TaskId(2)), released);
}

#[tokio::test]
async fn essential_container_exit_stops_task() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    fixture.control.assign(assignment(TASK, "exit 3"));
    fixture.stopped(TASK).await;
    let report = fixture.control.read(|state| state.report(TASK).cloned()).expect("task has a report");
    assert_eq!(report.stop_code, "EssentialContainerExited");
    assert_eq!(report.reason, "Essential container in task exited");
    assert_eq!(report.containers[0].exit_code, Some(3));
    assert!(report.started_at_ms > 0, "the task started before it exited");
}

#[tokio::test]
async fn releases_shared_namespaces_when_containers_exit() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    let mut shared_pid = assignment(TASK, "exit 0");
    shared_pid
        .definition
        .as_mut()
        .and_then(|item| item.spec.as_mut())
        .expect("assignment has a spec")
        .pid_mode = "task".into();
    fixture.control.assign(shared_pid);
    fixture.stopped(TASK).await;
    assert_eq!(*fixture.disconnects.lock(), [TaskKey(TASK.to_string())]);
}

#[tokio::test]
async fn reports_deprovisioning_while_interface_is_removed() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    let mut awsvpc_task = assignment(TASK, "exit 0");
    awsvpc_task.task.as_mut().expect("assignment has a task").interface = Some(interface().to_proto());
    let permit = fixture.disconnect_gate.acquire().await;
    fixture.control.assign(awsvpc_task);
    fixture.control.until("the task is DEPROVISIONING", |state| state.status(TASK) == "DEPROVISIONING").await;
    drop(permit);
    fixture.stopped(TASK).await;
}

fn interface() -> NetworkInterface {
    let network = "10.32.0.0/16".parse().expect("address range is valid");
    NetworkInterface {
        vpc: barque_model::VpcId::DEFAULT,
        subnet: SubnetId::of("us-east-1a"),
        address: [10, 32, 0, 9].into(),
        network,
        is_released: false,
    }
}

#[tokio::test]
async fn container_sees_only_its_assigned_gpus() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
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
    training.task.as_mut().expect("assignment has a task").devices =
        shares.iter().map(ToProto::to_proto).collect();
    fixture.control.assign(training);
    fixture.running(TASK).await;
    let seen = ["app", "more", "none"].map(|name| fixture.variable(TASK, name, "NVIDIA_VISIBLE_DEVICES"));
    assert_eq!(seen.map(Option::unwrap_or_default), ["GPU-1", "GPU-2,GPU-3", "all"]);
}

#[tokio::test]
async fn failures_use_ecs_reasons() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    let mut missing = assignment(TASK, "serve");
    missing
        .definition
        .as_mut()
        .and_then(|item| item.spec.as_mut())
        .expect("assignment has a spec")
        .containers[0]
        .image = "registry.invalid/app".into();
    fixture.control.assign(missing);
    fixture.control.assign(assignment(TaskId(2), "alloc 65"));
    fixture.stopped(TASK).await;
    fixture.stopped(TaskId(2)).await;
    fixture.control.read(|state| {
        let pull = state.report(TASK).expect("task has a report");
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
        let memory = state.report(TaskId(2)).expect("task has a report");
        assert_eq!(memory.containers[0].exit_code, Some(137));
        assert_eq!(memory.containers[0].reason, "OutOfMemoryError: Container killed due to memory usage");
    });
}

#[tokio::test]
async fn kills_container_after_stop_timeout() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    let stubborn = assignment(TASK, "stubborn");
    fixture.control.assign(stubborn.clone());
    fixture.running(TASK).await;
    fixture.control.assign(stop(stubborn));
    fixture
        .control
        .until("STOPPING is reported before STOPPED", |state| state.status(TASK) == "STOPPING")
        .await;
    fixture.stopped(TASK).await;
    let exit_code =
        fixture.control.read(|state| state.report(TASK).and_then(|report| report.containers[0].exit_code));
    assert_eq!(exit_code, Some(137));
}

#[tokio::test]
async fn starts_containers_in_dependency_order() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    let container = |name: &str, command: &str| ContainerDefinition {
        name: name.into(),
        image: "app".into(),
        command: command.split_whitespace().map(str::to_owned).collect(),
        ..ContainerDefinition::default()
    };
    let depends_on = |name: &str, condition| ContainerDependency { container_name: name.into(), condition };
    let check = HealthCheck {
        command: vec!["CMD".into(), "exit".into(), "0".into()],
        interval_s: 1,
        timeout_s: 2,
        retries: 1,
        start_period_s: None,
    };
    let init = container("init", "exit 0");
    let db = ContainerDefinition {
        depends_on: vec![depends_on("init", DependencyCondition::Success)],
        health_check: Some(check),
        ..container("db", "serve")
    };
    let app = ContainerDefinition {
        depends_on: vec![depends_on("db", DependencyCondition::Healthy)],
        essential: true,
        ..container("app", "serve")
    };
    fixture.control.assign(with_containers(TASK, vec![app, db, init]));
    fixture.running(TASK).await;
    fixture.control.read(|state| {
        let containers = &state.report(TASK).expect("task has a report").containers;
        let statuses: Vec<_> =
            containers.iter().map(|item| (item.name.as_str(), item.last_status.as_str())).collect();
        assert_eq!(statuses, [("app", "RUNNING"), ("db", "RUNNING"), ("init", "STOPPED")]);
        assert_eq!(containers[1].health, "HEALTHY");
    });
}

#[tokio::test]
async fn detects_exit_when_runtime_event_is_lost() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    fixture.world.lose_events(MACHINE, true);
    let id = ContainerId { task: TaskKey(TASK.to_string()), name: "app".into() };
    assert!(fixture.world.kill(MACHINE, &id, 9));
    fixture.stopped(TASK).await;
    let exit_code =
        fixture.control.read(|state| state.report(TASK).and_then(|report| report.containers[0].exit_code));
    assert_eq!(exit_code, Some(9));
}

#[tokio::test]
async fn stops_and_cleans_up_unassigned_task() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    fixture.control.change(|state| drop(state.tasks.remove(&TASK)));
    fixture.control.broadcast(crate::master::goodbye(true));
    fixture
        .wait_for_host("the task's containers are removed", |world| world.containers(MACHINE).is_empty())
        .await;
}

#[tokio::test]
async fn runs_many_tasks_and_batches_reports() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    for id in 1..=60 {
        fixture.control.assign(assignment(TaskId(id), "serve"));
    }
    for id in 1..=60 {
        fixture.running(TaskId(id)).await;
    }
    let batches = fixture.control.read(|state| state.batches);
    assert!(batches < 60 * 3, "reports are batched: {batches} batches");
}

#[tokio::test]
async fn limits_retained_stopped_tasks() {
    let mut fixture = Fixture::new(1);
    fixture.config.stopped_tasks_max = 3;
    let _agent = fixture.start();
    for id in 1..=8 {
        fixture.control.assign(assignment(TaskId(id), "exit 0"));
        fixture.stopped(TaskId(id)).await;
    }
    fixture
        .wait_for_host("the three most recent tasks remain", |world| world.containers(MACHINE).len() == 3)
        .await;
    let remaining: Vec<_> =
        fixture.world.containers(MACHINE).into_iter().map(|item| item.id.task.0).collect();
    assert_eq!(remaining, [6, 7, 8].map(|id| TaskId(id).to_string()));
}

#[tokio::test]
async fn crash_loop_does_not_evict_unrelated_stopped_task() {
    let mut fixture = Fixture::new(1);
    fixture.config.stopped_tasks_max = 3;
    let _agent = fixture.start();
    for id in 1..=8 {
        let mut task = assignment(TaskId(id), "exit 0");
        if id > 1 {
            let service = task.task.as_mut().expect("assignment has a task");
            (service.service, service.deployment) = ("crashing".into(), 1);
        }
        fixture.control.assign(task);
        fixture.stopped(TaskId(id)).await;
    }
    fixture.wait_for_host("three tasks remain", |world| world.containers(MACHINE).len() == 3).await;
    let remaining: Vec<_> =
        fixture.world.containers(MACHINE).into_iter().map(|item| item.id.task.0).collect();
    assert_eq!(remaining, [1, 7, 8].map(|id| TaskId(id).to_string()));
}

#[tokio::test]
async fn reports_container_usage() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    let has_usage = |state: &crate::master::State| {
        let [task] = state.usage.as_slice() else { return false };
        task.task[..] == TASK.0.to_be_bytes()
            && task.containers.iter().all(|item| item.memory_bytes == 1 << 20)
    };
    fixture.control.until("usage is reported", has_usage).await;
    let assigned = fixture.control.read(|state| state.tasks[&TASK].clone());
    fixture.control.assign(stop(assigned));
    fixture.control.until("no usage is reported after the task stops", |state| state.usage.is_empty()).await;
}

/// The old task is still running when its successor arrives, and is adopted by a restarted agent.
#[tokio::test]
async fn task_stays_pending_until_its_reservation_is_released() {
    let cpu = Resources { cpu_units: 1500, memory_mib: 64 };
    let port = Port { protocol: Protocol::Tcp, number: 8080 };
    for (reserved, ports) in [(cpu, Vec::new()), (Resources::default(), vec![port])] {
        let mut fixture = Fixture::new(1);
        fixture.config.resources = Some(Resources { cpu_units: 2048, memory_mib: 1024 });
        let reserving = |id| {
            let mut assignment = assignment(id, "serve");
            let task = assignment.task.as_mut().expect("assignment has a task");
            (task.reserved, task.ports) = (Some(reserved.to_proto()), ports.to_proto());
            assignment
        };
        let old = TaskId(9);
        let new = TaskId(2);
        let agent = fixture.start();
        fixture.control.assign(reserving(old));
        fixture.running(old).await;
        fixture.control.assign(reserving(new));
        // Later tasks that fit are not held up, and show that the agent has processed the queued one.
        fixture.control.assign(assignment(TaskId(3), "serve"));
        fixture.running(TaskId(3)).await;
        agent.stop().await.expect("agent stops cleanly");
        let _agent = fixture.start();
        fixture.control.assign(assignment(TaskId(4), "serve"));
        fixture.running(TaskId(4)).await;
        assert!(!fixture.created().contains(&new));

        fixture.control.assign(stop(reserving(old)));
        fixture.running(new).await;
    }
}
