//! Which tasks a service's name stands for.

use super::*;
use barque_model::container_definition::{HealthCheck, PortMapping};
use barque_model::task_definition::NetworkMode;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{
    Attribute, ContainerDefinition, Family, HealthStatus, InstanceId, Resources, TaskReport, TaskStatus,
    attribute,
};
use barque_proto::agent::v1::NamedPort;
use barque_state::Command;
use barque_state::builder::{Builder, task_report};
use barque_state::command::{RegisterInstance, ReportTasks};
use std::time::Duration;

/// Machines 1 to 3 at 192.0.2.1 to 3, each with a task of the service `site` of the same number.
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
        }));
        world.service_task(number, "site", InstanceId(number));
    }
    world
}

fn runs(world: &mut Builder, task: u128, health: HealthStatus) {
    let report = TaskReport { health, ..task_report(TaskId(task), TaskStatus::Running) };
    let instance = InstanceId(task);
    world.accept(Command::ReportTasks(ReportTasks { instance, reports: vec![report] }));
}

/// The last numbers of the addresses that the name stands for.
fn found(world: &Builder) -> Vec<u32> {
    let (names, wanted) = (Names::default(), [name_of(&world.key("site"))].into());
    let (now, _listener) = names.listen(world.state(), &wanted);
    numbers(&now[0])
}

fn numbers(service: &NamedService) -> Vec<u32> {
    let is_web = |port: &NamedPort| (port.number, &*port.name) == (8080, "http");
    assert!(service.tasks.iter().all(|task| task.ports.iter().all(is_web)));
    service.tasks.iter().map(|task| task.address & 0xff).collect()
}

#[test]
fn a_name_stands_for_the_tasks_that_run_and_stay() {
    let mut world = world(None);
    assert_eq!(found(&world), [0; 0], "none runs yet");
    for task in 1..=3 {
        runs(&mut world, task, HealthStatus::Unknown);
    }
    assert_eq!(found(&world), [1, 2, 3]);
    world.stop(TaskId(2));
    assert_eq!(found(&world), [1, 3], "at once, not when it has ended");
    world.set_connected(InstanceId(1), false);
    assert_eq!(found(&world), [3]);
    world.set_connected(InstanceId(3), false);
    assert_eq!(found(&world), [1, 3], "a doubtful address is better than none");
}

#[test]
fn a_task_with_health_checks_has_to_pass_them() {
    let check = HealthCheck {
        command: vec!["CMD".into(), "true".into()],
        interval_s: 5,
        timeout_s: 2,
        retries: 1,
        start_period_s: None,
    };
    let mut world = world(Some(check));
    runs(&mut world, 1, HealthStatus::Unknown);
    runs(&mut world, 2, HealthStatus::Unhealthy);
    assert_eq!(found(&world), [1, 2], "better than none");
    runs(&mut world, 3, HealthStatus::Healthy);
    assert_eq!(found(&world), [3]);
}

/// What a listener hears at once; `None` if nothing.
async fn heard(listener: &mut Listener<'_>) -> Option<NamedService> {
    let mut news = tokio::time::timeout(Duration::ZERO, listener.next()).await.ok()?.unwrap();
    assert_eq!(news.len(), 1);
    news.pop()
}

#[tokio::test]
async fn who_asks_for_a_service_hears_what_changes_and_nothing_else() {
    let mut world = world(None);
    let (names, site) = (Names::default(), world.key("site"));
    let (wanted, others) = ([("DEFAULT", "Site")], [("default", "other")]);
    let [wanted, others] = [wanted, others].map(|names| {
        names.map(|(cluster, name)| (cluster.to_ascii_lowercase(), name.to_ascii_lowercase())).into()
    });
    let (now, mut listener) = names.listen(world.state(), &wanted);
    assert!(!now[0].is_gone && now[0].tasks.is_empty());
    let (now, mut other) = names.listen(world.state(), &others);
    assert!(now[0].is_gone);

    // Each task with the events of its own, as the follower has them.
    let task = |number: u128| (site.clone(), Some(TaskId(number)));
    for number in 1..=2 {
        runs(&mut world, number, HealthStatus::Unknown);
        names.tell(world.state(), [task(number)]);
        let news = heard(&mut listener).await.unwrap();
        assert_eq!((news.is_change, numbers(&news)), (true, vec![u32::try_from(number).unwrap()]));
    }
    names.tell(world.state(), [task(1), task(2)]);
    assert_eq!(heard(&mut listener).await, None, "that is known");
    world.stop(TaskId(1));
    names.tell(world.state(), [task(1)]);
    let news = heard(&mut listener).await.unwrap();
    assert_eq!((news.tasks, news.left), (vec![], vec![TaskId(1).to_string()]));
    // The other one is doubtful now, and better than none.
    world.set_connected(InstanceId(2), false);
    names.tell(world.state(), [task(2)]);
    assert_eq!(heard(&mut listener).await, None);

    names.tell(&State::default(), names.all(&State::default()));
    assert!(heard(&mut listener).await.unwrap().is_gone);
    names.tell(world.state(), names.all(world.state()));
    let news = heard(&mut listener).await.unwrap();
    assert_eq!((news.is_change, numbers(&news)), (false, vec![2]), "it is there again");
    assert_eq!(heard(&mut other).await, None);
    drop((listener, other));
    assert!(names.asked.lock().is_empty(), "nobody asks any more");
}

#[test]
fn a_service_with_many_ports_is_sent_in_several_messages() {
    let port = NamedPort { name: "p".repeat(64), number: 80, is_udp: false };
    let task =
        barque_proto::agent::v1::TaskAddress { task: String::new(), address: 1, ports: vec![port; 100] };
    let messages = messages(vec![NamedService { tasks: vec![task; 500], ..NamedService::default() }]);
    assert!(messages.iter().all(|message| batch::element_bytes(message) < 2 * MESSAGE_BYTES_MAX));
    let parts: Vec<_> = messages.iter().flat_map(|message| &message.services).collect();
    assert_eq!(parts.iter().map(|part| part.tasks.len()).sum::<usize>(), 500);
    assert!(!parts[0].is_change && parts[1..].iter().all(|part| part.is_change));
}
