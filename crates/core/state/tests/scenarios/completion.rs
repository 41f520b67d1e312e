//! Service tasks whose restart policy does not repeat them.

use barque_model::container_labels::RESTART_LABEL;
use barque_model::{ContainerReport, HealthStatus, TaskReport, TaskStatus};
use barque_state::Command;
use barque_state::builder::{Builder, task_report};
use barque_state::command::ReportTasks;

/// Returns the desired count of a service of two tasks after one has exited.
fn count_after_exit(policy: &str, exit_code: i32, has_breaker: bool) -> u32 {
    let mut world = Builder::new("default");
    let instance = world.instance(1, "a", 1024, 1024);
    let plain = world.definition("app", 1, 16, &[]);
    let mut spec = world.state().task_definition(&plain).unwrap().spec.clone();
    spec.containers[0].docker_labels.insert(RESTART_LABEL.into(), policy.into());

    let definition = world.register(spec);
    let mut service = world.new_service("app", &definition, 2);
    service.deployment_configuration.circuit_breaker.enable = has_breaker;
    let key = world.create(service);
    let task = world.service_task(1, "app", instance);
    world.report(task, TaskStatus::Running);

    let container = ContainerReport {
        name: "main".into(),
        last_status: TaskStatus::Stopped,
        runtime_id: String::new(),
        image_digest: String::new(),
        is_from_registry: false,
        exit_code: Some(exit_code),
        reason: String::new(),
        health: HealthStatus::Unknown,
        network_bindings: Vec::new(),
        restart_count: 0,
    };
    let counts = [TaskStatus::Stopping, TaskStatus::Stopping, TaskStatus::Stopped].map(|status| {
        let report = TaskReport { containers: vec![container.clone()], ..task_report(task, status) };
        world.accept(Command::ReportTasks(ReportTasks { instance, reports: vec![report] }));
        world.state().service(&key).unwrap().desired_count
    });

    assert_eq!(counts, [counts[0]; 3], "only the first report changes the count");
    assert_eq!(world.state().check(), Vec::<String>::new());
    counts[0]
}

#[test]
fn final_exit_lowers_the_desired_count_once() {
    assert_eq!(count_after_exit("no", 1, false), 1);
    assert_eq!(count_after_exit("on-failure", 0, false), 1);
    assert_eq!(count_after_exit("on-failure", 1, false), 2);
    assert_eq!(count_after_exit("always", 0, false), 2);
}

#[test]
fn circuit_breaker_still_sees_repeated_failures() {
    assert_eq!(count_after_exit("no", 1, true), 2);
    assert_eq!(count_after_exit("no", 0, true), 1);
}
