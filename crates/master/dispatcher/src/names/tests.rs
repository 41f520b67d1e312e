//! Tests of which tasks a service name resolves to.

use super::*;
use barque_model::container_definition::{HealthCheck, PortMapping};
use barque_model::task_definition::NetworkMode;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{
    Attribute, ContainerDefinition, Family, HealthStatus, InstanceId, Resources, TaskReport, TaskStatus,
    Verbatim, attribute,
};
use barque_proto::agent::v1::NamedPort;
use barque_state::Command;
use barque_state::builder::{Builder, task_report};
use barque_state::command::{RegisterInstance, ReportTasks};
use std::time::Duration;

/// Creates instances 1 to 3 at 192.0.2.1 to 3, each with the task of the same number in service `site`.
fn world(health_check: Option<HealthCheck>) -> Builder {
    let mut world = Builder::new("default");
    let mapping = PortMapping { container_port: 8080, name: "http".into(), ..PortMapping::default() };
    let main = ContainerDefinition {
        name: "main".into(),
        image: "busybox:1".into(),
        essential: true,
        memory_mib: Some(64),
        port_mappings: vec![mapping],
        health_check,
        ..ContainerDefinition::default()
    };
    let mut spec = TaskDefinitionSpec::new(Family::new("web").unwrap(), vec![main]);
    spec.network_mode = NetworkMode::Host;
    let definition = world.register(spec);
    world.service("site", &definition, 3);
    for number in 1..=3 {
        let address = Attribute { name: attribute::ADDRESS.into(), value: Some(format!("192.0.2.{number}")) };
        world.accept(Command::RegisterInstance(RegisterInstance {
            id: InstanceId(number),
            cluster: barque_model::ClusterName::new("default").unwrap(),
            name: String::new(),
            registered: Resources { cpu_units: 1024, memory_mib: 1024 },
            reserved_ports: Vec::new(),
            devices: Vec::new(),
            attributes: vec![address],
            agent_version: String::new(),
            runtime_version: String::new(),
            verbatim: Verbatim::default(),
        }));
        world.service_task(number, "site", InstanceId(number));
    }
    world
}

fn report_running(world: &mut Builder, task: u128, health: HealthStatus) {
    let report = TaskReport { health, ..task_report(TaskId(task), TaskStatus::Running) };
    let instance = InstanceId(task);
    world.accept(Command::ReportTasks(ReportTasks { instance, reports: vec![report] }));
}

/// Returns the last octet of each address that the name resolves to.
fn resolve(world: &Builder) -> Vec<u32> {
    let names = Names::default();
    let requested = [name_of(&world.key("site"))].into();
    let (current, _subscription) = names.subscribe(world.state(), &requested);
    numbers(&current[0])
}

fn numbers(service: &NamedService) -> Vec<u32> {
    let is_web = |port: &NamedPort| (port.number, &*port.name) == (8080, "http");
    assert!(service.tasks.iter().all(|task| task.ports.iter().all(is_web)));
    service.tasks.iter().map(|task| task.address & 0xff).collect()
}

#[test]
fn resolves_to_running_tasks_not_being_stopped() {
    let mut world = world(None);
    assert_eq!(resolve(&world), [0; 0], "no task is running yet");
    for task in 1..=3 {
        report_running(&mut world, task, HealthStatus::Unknown);
    }
    assert_eq!(resolve(&world), [1, 2, 3]);
    world.stop(TaskId(2));
    assert_eq!(resolve(&world), [1, 3], "a task should be removed as soon as its stop is requested");
    world.set_connected(InstanceId(1), false);
    assert_eq!(resolve(&world), [3]);
    world.set_connected(InstanceId(3), false);
    assert_eq!(resolve(&world), [1, 3], "all running tasks should be returned if none is healthy");
}

#[test]
fn prefers_tasks_that_pass_health_checks() {
    let check = HealthCheck {
        command: vec!["CMD".into(), "true".into()],
        interval_s: 5,
        timeout_s: 2,
        retries: 1,
        start_period_s: None,
    };
    let mut world = world(Some(check));
    report_running(&mut world, 1, HealthStatus::Unknown);
    report_running(&mut world, 2, HealthStatus::Unhealthy);
    assert_eq!(resolve(&world), [1, 2], "all running tasks should be returned if none is healthy");
    report_running(&mut world, 3, HealthStatus::Healthy);
    assert_eq!(resolve(&world), [3]);
}

/// Returns the update that is immediately available, if any.
async fn try_next(subscription: &mut Subscription<'_>) -> Option<NamedService> {
    let mut update = tokio::time::timeout(Duration::ZERO, subscription.next()).await.ok()?.unwrap();
    assert_eq!(update.len(), 1);
    update.pop()
}

#[tokio::test]
async fn subscriber_receives_only_relevant_changes() {
    let mut world = world(None);
    let names = Names::default();
    let site = world.key("site");
    let requested = [("DEFAULT", "Site")];
    let others = [("default", "other")];
    let [requested, others] = [requested, others].map(|names| {
        names.map(|(cluster, name)| (cluster.to_ascii_lowercase(), name.to_ascii_lowercase())).into()
    });
    let (current, mut subscription) = names.subscribe(world.state(), &requested);
    assert!(!current[0].is_gone && current[0].tasks.is_empty());
    let (current, mut other) = names.subscribe(world.state(), &others);
    assert!(current[0].is_gone);

    // Publish each task separately, as the publisher loop does.
    let task = |number: u128| (site.clone(), Some(TaskId(number)));
    for number in 1..=2 {
        report_running(&mut world, number, HealthStatus::Unknown);
        names.publish(world.state(), [task(number)]);
        let update = try_next(&mut subscription).await.unwrap();
        assert_eq!((update.is_delta, numbers(&update)), (true, vec![u32::try_from(number).unwrap()]));
    }
    names.publish(world.state(), [task(1), task(2)]);
    assert_eq!(try_next(&mut subscription).await, None, "unchanged tasks should not be sent again");
    world.stop(TaskId(1));
    names.publish(world.state(), [task(1)]);
    let update = try_next(&mut subscription).await.unwrap();
    assert_eq!((update.tasks, update.left), (vec![], vec![TaskId(1).to_string()]));
    // The remaining task is unhealthy, but stays published because there is no other.
    world.set_connected(InstanceId(2), false);
    names.publish(world.state(), [task(2)]);
    assert_eq!(try_next(&mut subscription).await, None);

    names.publish(&State::default(), names.all_subjects(&State::default()));
    assert!(try_next(&mut subscription).await.unwrap().is_gone);
    names.publish(world.state(), names.all_subjects(world.state()));
    let update = try_next(&mut subscription).await.unwrap();
    assert_eq!(
        (update.is_delta, numbers(&update)),
        (false, vec![2]),
        "the recreated service should be sent in full"
    );
    assert_eq!(try_next(&mut other).await, None);
    drop((subscription, other));
    assert!(names.watched.lock().is_empty(), "names without subscribers should be removed");
}

#[test]
fn splits_large_service_into_several_messages() {
    let port = NamedPort { name: "p".repeat(64), number: 80, is_udp: false };
    let task =
        barque_proto::agent::v1::TaskAddress { address: 1, ports: vec![port; 100], ..Default::default() };
    let messages = messages(vec![NamedService { tasks: vec![task; 500], ..NamedService::default() }]);
    assert!(messages.iter().all(|message| batch::element_bytes(message) < 2 * MESSAGE_BYTES_MAX));
    let parts: Vec<_> = messages.iter().flat_map(|message| &message.services).collect();
    assert_eq!(parts.iter().map(|part| part.tasks.len()).sum::<usize>(), 500);
    assert!(!parts[0].is_delta && parts[1..].iter().all(|part| part.is_delta));
}
