//! Tests of masters that reconcile services, with simulated agents that comply immediately.

use barque_controller::{
    AlarmSource, Controller, FetchAlarms, NoAlarms, NoLoadBalancer, ProviderError, Retention, Traffic,
};
use barque_model::id::{ServiceKey, ServiceName};
use barque_model::{
    Alarm, AlarmGuard, AlarmState, DeploymentConfiguration, DeploymentConfigurationChange, DeploymentId,
    DeploymentStrategy, DesiredStatus, HealthStatus, InstanceId, LaunchType, Rollout, RolloutChange, Routing,
    SchedulingStrategy, ServiceDeploymentStatus, ServiceStatus, TaskDefinitionId, TaskId, TaskReport,
    TaskStatus, Timestamp, Verbatim,
};
use barque_reconcile::TrafficShift;
use barque_replica::Replica;
use barque_state::Command;
use barque_state::command::{
    CreateService, DeleteService, DeregisterInstance, ReportTasks, ServiceChanges, UpdateService,
};
use barque_test_support::master::{Masters, accept, create_cluster, define, name, register_instance, spec};
use barque_test_support::wait::{self, TIMEOUT};
use futures::future::BoxFuture;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

fn key() -> ServiceKey {
    ServiceKey { cluster: name("default"), name: ServiceName::new("site").expect("the name is valid") }
}

fn create_service(definition: &TaskDefinitionId, desired_count: u32) -> Command {
    Command::CreateService(CreateService {
        key: key(),
        definition: Some(definition.clone()),
        desired_count,
        scheduling_strategy: SchedulingStrategy::Replica,
        deployment_configuration: DeploymentConfiguration::REPLICA,
        placement_constraints: Vec::new(),
        placement_strategy: Vec::new(),
        launch_type: LaunchType::Ec2,
        capacity_provider_strategy: Vec::new(),
        network: None,
        settings: barque_model::ServiceSettings::default(),
        tags: Vec::new(),
        deployment: DeploymentId::from_entropy(1),
        created_by: "test".to_owned(),
        token: None,
        verbatim: Verbatim::default(),
        routing: Routing::default(),
        volumes: Vec::new(),
    })
}

fn scale(desired_count: u32) -> Command {
    let changes = ServiceChanges { desired_count: Some(desired_count), ..ServiceChanges::default() };
    Command::UpdateService(UpdateService { key: key(), changes, deployment: DeploymentId::from_entropy(2) })
}

fn report(task: TaskId, last_status: TaskStatus) -> TaskReport {
    TaskReport {
        task,
        last_status,
        health: HealthStatus::Unknown,
        containers: Vec::new(),
        stop_code: None,
        reason: String::new(),
        pull_started_at: None,
        pull_stopped_at: None,
        started_at: None,
        execution_stopped_at: None,
    }
}

/// Simulates all agents by reporting each task as having reached its desired status.
async fn simulate_agents(replica: Replica) {
    let mut applied = replica.applied();
    loop {
        let due: Vec<(InstanceId, TaskReport)> = replica.with_state(|state| {
            let due = state.tasks().filter_map(|task| {
                let goal = match task.desired_status {
                    DesiredStatus::Running => TaskStatus::Running,
                    DesiredStatus::Stopped if task.drain.is_some() => TaskStatus::Running,
                    DesiredStatus::Stopped => TaskStatus::Stopped,
                };
                let instance = task.instance?;
                (task.last_status < goal).then(|| (instance, report(task.id, goal)))
            });
            due.collect()
        });
        for (instance, report) in due {
            // A failed report is retried after the next change.
            let _ = replica
                .propose("test", Command::ReportTasks(ReportTasks { instance, reports: vec![report] }))
                .await;
        }
        if applied.changed().await.is_err() {
            return;
        }
    }
}

/// Returns the service's tasks whose last and desired status are both RUNNING.
fn running(replica: &Replica) -> Vec<TaskId> {
    let key = key();
    replica.with_state(|state| {
        let tasks = state.tasks_of_service(&key);
        let running = tasks.filter(|task| {
            task.last_status == TaskStatus::Running && task.desired_status == DesiredStatus::Running
        });
        running.map(|task| task.id).collect()
    })
}

async fn until_running(replica: &Replica, count: usize) -> Vec<TaskId> {
    let description = format!("{count} tasks are running");
    wait::until_some(&description, || Some(running(replica)).filter(|tasks| tasks.len() == count)).await
}

/// Starts one master with a cluster, a task definition, two instances with capacity for ten tasks each, and
/// simulated agents.
async fn one_master() -> (Masters, Controller, TaskDefinitionId, JoinSet<()>) {
    one_master_with(Arc::new(NoLoadBalancer), Arc::new(NoAlarms)).await
}

/// Like `one_master`, with the given traffic router and alarm source.
async fn one_master_with(
    traffic: Arc<dyn Traffic>,
    alarms: Arc<dyn AlarmSource>,
) -> (Masters, Controller, TaskDefinitionId, JoinSet<()>) {
    let masters = Masters::one().await;
    let replica = masters.only();
    accept(replica, create_cluster("default")).await;
    for number in 1..=2 {
        accept(replica, register_instance(number, 1000, 1000)).await;
    }
    let definition = define(replica, spec("web", 100, 100, &[])).await;
    let controller = Controller::start_with(replica.clone(), Retention::default(), traffic, alarms);
    let mut agents = JoinSet::new();
    agents.spawn(simulate_agents(replica.clone()));
    (masters, controller, definition, agents)
}

#[tokio::test]
async fn service_scales_up_and_down() {
    let (masters, controller, definition, _agents) = one_master().await;
    let replica = masters.only();
    accept(replica, create_service(&definition, 3)).await;
    until_running(replica, 3).await;
    accept(replica, scale(7)).await;
    until_running(replica, 7).await;
    accept(replica, scale(2)).await;
    until_running(replica, 2).await;
    controller.shutdown().await;
}

#[tokio::test]
async fn replaces_stopped_task() {
    let (masters, _controller, definition, _agents) = one_master().await;
    let replica = masters.only();
    accept(replica, create_service(&definition, 2)).await;
    let first = until_running(replica, 2).await;
    let instance = replica.with_state(|state| state.task(first[0])?.instance).unwrap();
    let reports = vec![report(first[0], TaskStatus::Stopped)];
    accept(replica, Command::ReportTasks(ReportTasks { instance, reports })).await;
    let second = wait::until_some("a replacement task is running", || {
        Some(running(replica)).filter(|tasks| tasks.len() == 2 && !tasks.contains(&first[0]))
    })
    .await;
    assert!(second.contains(&first[1]), "the other task should be unaffected");
}

#[tokio::test]
async fn unplaced_service_starts_when_instance_joins() {
    let (masters, _controller, definition, _agents) = one_master().await;
    let replica = masters.only();
    for number in 1..=2 {
        let deregister =
            DeregisterInstance { cluster: name("default"), instance: InstanceId(number), force: false };
        accept(replica, Command::DeregisterInstance(deregister)).await;
    }
    accept(replica, create_service(&definition, 2)).await;
    wait::until_some("an event reports the placement failure", || {
        replica.with_state(|state| {
            let service = state.service(&key())?;
            service.events.iter().any(|event| event.message.contains("unable to place")).then_some(())
        })
    })
    .await;
    accept(replica, register_instance(3, 1000, 1000)).await;
    until_running(replica, 2).await;
}

#[tokio::test]
async fn deleted_service_becomes_inactive() {
    let (masters, _controller, definition, _agents) = one_master().await;
    let replica = masters.only();
    accept(replica, create_service(&definition, 2)).await;
    until_running(replica, 2).await;
    accept(replica, Command::DeleteService(DeleteService { key: key(), force: true })).await;
    wait::until_some("the service is INACTIVE", || {
        let status = replica.with_state(|state| state.service(&key()).map(|service| service.status));
        (status == Some(ServiceStatus::Inactive)).then_some(())
    })
    .await;
    assert!(running(replica).is_empty());
}

#[tokio::test]
async fn steady_state_proposes_nothing() {
    let (masters, _controller, definition, _agents) = one_master().await;
    let replica = masters.only();
    accept(replica, create_service(&definition, 2)).await;
    until_running(replica, 2).await;
    let applied = || replica.with_state(barque_state::State::last_applied);
    // A proposal loop would propose more than once per second.
    let since = Instant::now();
    let mut seen = (applied(), Instant::now());
    while seen.1.elapsed() < Duration::from_secs(1) {
        // polls: the condition above.
        tokio::time::sleep(Duration::from_millis(20)).await;
        if applied() != seen.0 {
            seen = (applied(), Instant::now());
        }
        assert!(since.elapsed() < TIMEOUT, "the log should become idle");
    }
}

#[tokio::test]
async fn new_leader_continues_reconciliation() {
    let mut masters = Masters::three().await;
    let leader = masters.leader().await;
    let replica = &masters.running[&leader];
    accept(replica, create_cluster("default")).await;
    accept(replica, register_instance(1, 2000, 2000)).await;
    let definition = define(replica, spec("web", 100, 100, &[])).await;
    let start = |replica: &Replica| Controller::start(replica.clone(), Retention::default());
    let mut controllers: std::collections::BTreeMap<u64, Controller> =
        masters.running.iter().map(|(id, replica)| (*id, start(replica))).collect();
    let survivor = masters.followers().await[0];
    let mut agents = JoinSet::new();
    agents.spawn(simulate_agents(masters.running[&survivor].clone()));
    accept(replica, create_service(&definition, 4)).await;
    let before = until_running(&masters.running[&survivor], 4).await;

    masters.stop(leader).await;
    controllers.remove(&leader).unwrap().shutdown().await;
    masters.leader().await;
    let replica = &masters.running[&survivor];
    accept(replica, scale(6)).await;
    let after = until_running(replica, 6).await;
    assert!(before.iter().all(|task| after.contains(task)), "no running task should be replaced");
    let total = replica.with_state(|state| state.tasks_of_service(&key()).count());
    assert_eq!(total, 6, "no task should be started twice");
}

#[tokio::test]
async fn shutdown_interrupts_work_in_progress() {
    let (masters, controller, definition, mut agents) = one_master().await;
    agents.shutdown().await;
    accept(masters.only(), create_service(&definition, 20)).await;
    tokio::time::timeout(TIMEOUT, controller.shutdown()).await.expect("shutdown should not wait for tasks");
}

/// A load balancer that rejects production traffic shifts until it is opened.
#[derive(Debug, Default)]
struct Balancer {
    is_open: AtomicBool,
    has_rejected: AtomicBool,
    /// The new revision's share of production traffic after each shift, in percent.
    directed: Mutex<Vec<u32>>,
}

impl Traffic for Balancer {
    fn direct<'a>(&'a self, shift: &'a TrafficShift) -> BoxFuture<'a, Result<(), ProviderError>> {
        let percent = shift.production.thousandths() / 1000;
        let is_ready = percent == 0 || self.is_open.load(Ordering::SeqCst);
        if is_ready {
            self.directed.lock().expect("the lock is not poisoned").push(percent);
        } else {
            self.has_rejected.store(true, Ordering::SeqCst);
        }
        Box::pin(std::future::ready(if is_ready {
            Ok(())
        } else {
            Err("the load balancer is not ready".into())
        }))
    }
}

#[tokio::test]
async fn old_tasks_serve_until_traffic_has_shifted() {
    let balancer = Arc::new(Balancer::default());
    let (masters, _controller, definition, _agents) =
        one_master_with(balancer.clone(), Arc::new(NoAlarms)).await;
    let replica = masters.only();
    let rollout = Rollout { strategy: DeploymentStrategy::BlueGreen, ..Rollout::default() };
    let configuration = DeploymentConfiguration { rollout, ..DeploymentConfiguration::REPLICA };
    let Command::CreateService(new) = create_service(&definition, 2) else {
        panic!("expected a CreateService command")
    };
    accept(replica, Command::CreateService(CreateService { deployment_configuration: configuration, ..new }))
        .await;
    let old = until_running(replica, 2).await;

    // Traffic shifts only from a revision whose deployment has completed.
    let latest = || replica.with_state(|state| state.service(&key())?.history.first().cloned());
    wait::until_some("the first deployment completes", || latest().filter(|record| !record.is_in_progress()))
        .await;

    let next = define(replica, spec("web", 100, 100, &[])).await;
    let changes = ServiceChanges { definition: Some(next), ..ServiceChanges::default() };
    let deployment = DeploymentId::from_entropy(2);
    accept(replica, Command::UpdateService(UpdateService { key: key(), changes, deployment })).await;
    wait::until_some("the shift is rejected", || balancer.has_rejected.load(Ordering::SeqCst).then_some(()))
        .await;
    let all = until_running(replica, 4).await;
    assert!(old.iter().all(|task| all.contains(task)));
    balancer.is_open.store(true, Ordering::SeqCst);
    let new = until_running(replica, 2).await;
    assert!(old.iter().all(|task| !new.contains(task)));
    // Repeated shifts are idempotent.
    let mut directed = balancer.directed.lock().unwrap().clone();
    directed.dedup();
    assert_eq!(directed, [0, 100], "test traffic should shift first");
}

/// An alarm source whose alarms are all in the same state.
#[derive(Debug, Default)]
struct FakeAlarms {
    is_triggered: AtomicBool,
}

impl AlarmSource for FakeAlarms {
    fn fetch<'a>(&'a self, names: &'a BTreeSet<String>) -> FetchAlarms<'a> {
        let state = if self.is_triggered.load(Ordering::SeqCst) { AlarmState::Alarm } else { AlarmState::Ok };
        let alarm = |name: &String| {
            let name = name.clone();
            let reason = "5 of 5 datapoints".to_owned();
            // A time ahead of the masters' clocks is treated as now.
            Alarm { name, state, reason, changed_at: Timestamp(u64::MAX) }
        };
        Box::pin(std::future::ready(Ok(names.iter().map(alarm).collect())))
    }
}

#[tokio::test]
async fn triggered_alarm_rolls_back_deployment() {
    let source = Arc::new(FakeAlarms::default());
    let (masters, _controller, definition, _agents) =
        one_master_with(Arc::new(NoLoadBalancer), source.clone()).await;
    let replica = masters.only();
    accept(replica, create_service(&definition, 2)).await;
    let latest = || replica.with_state(|state| state.service(&key())?.history.first().cloned());
    wait::until_some("the first deployment completes", || latest().filter(|record| !record.is_in_progress()))
        .await;

    let next = define(replica, spec("web", 100, 100, &[])).await;
    let alarms = AlarmGuard { enable: true, rollback: true, names: vec!["errors".to_owned()] };
    let rollout = RolloutChange { bake_minutes: Some(60), alarms: Some(alarms), ..RolloutChange::default() };
    let deployment_configuration = DeploymentConfigurationChange { rollout, ..Default::default() };
    let changes =
        ServiceChanges { definition: Some(next), deployment_configuration, ..ServiceChanges::default() };
    let deployment = DeploymentId::from_entropy(2);
    accept(replica, Command::UpdateService(UpdateService { key: key(), changes, deployment })).await;
    wait::until_some("the deployment is baking", || latest()?.progress).await;
    source.is_triggered.store(true, Ordering::SeqCst);
    let record =
        wait::until_some("the deployment finishes", || latest().filter(|record| !record.is_in_progress()))
            .await;
    assert_eq!(record.status, ServiceDeploymentStatus::RollbackSuccessful);
    assert_eq!(record.triggered_alarms, ["errors"]);
}

#[tokio::test]
async fn service_with_maximum_tags_starts() {
    let (masters, controller, _, _agents) = one_master().await;
    let replica = masters.only();
    let small = define(replica, spec("small", 10, 10, &[])).await;
    let Command::CreateService(mut service) = create_service(&small, 60) else {
        panic!("expected a CreateService command")
    };
    let tag = |number: u32| barque_model::Tag { key: format!("{number:k>128}"), value: "v".repeat(256) };
    service.tags = (0..50).map(tag).collect();
    service.settings.propagate_tags = barque_model::PropagateTags::Service;
    accept(replica, Command::CreateService(service)).await;
    until_running(replica, 60).await;
    controller.shutdown().await;
}

/// An unreachable load balancer.
#[derive(Debug)]
struct Unreachable;

impl Traffic for Unreachable {
    fn direct<'a>(&'a self, _: &'a TrafficShift) -> BoxFuture<'a, Result<(), ProviderError>> {
        Box::pin(async { Err("connection refused".into()) })
    }
}

#[tokio::test]
async fn repeated_plan_failure_emits_service_event() {
    let (masters, controller, definition, _agents) =
        one_master_with(Arc::new(Unreachable), Arc::new(NoAlarms)).await;
    let replica = masters.only();
    accept(replica, create_service(&definition, 1)).await;
    let event = |text: &str| {
        let service = replica.with_state(|state| state.service(&key()).cloned())?;
        service.events.iter().any(|event| event.message.contains(text)).then_some(())
    };
    wait::until_some("the service is steady", || event("steady state")).await;
    let rollout = RolloutChange { strategy: Some(DeploymentStrategy::BlueGreen), ..RolloutChange::default() };
    let deployment_configuration = DeploymentConfigurationChange { rollout, ..Default::default() };
    let changes =
        ServiceChanges { deployment_configuration, force_new_deployment: true, ..Default::default() };
    let update = UpdateService { key: key(), changes, deployment: DeploymentId::from_entropy(2) };
    accept(replica, Command::UpdateService(update)).await;
    wait::until_some("an event names the cause", || event("failed to direct traffic: connection refused"))
        .await;
    controller.shutdown().await;
}

#[tokio::test]
async fn releases_a_task_after_the_ttl_of_its_name() {
    let (masters, controller, _, _agents) = one_master().await;
    let replica = masters.only();
    let server = define(replica, spec("server", 10, 64, &[80])).await;
    accept(replica, create_service(&server, 1)).await;
    let id = until_running(replica, 1).await[0];
    accept(replica, scale(0)).await;
    let stopped = || replica.with_state(|state| state.task(id).filter(|task| task.is_stopped()).cloned());
    let times = wait::until_some("the task has stopped", stopped).await.times;
    let earliest = times.stopping_at.map(|at| at.plus_ms(barque_model::routing::NAME_DRAIN_MS));
    assert!(times.stopped_at >= earliest, "{times:?}");
    controller.shutdown().await;
}
