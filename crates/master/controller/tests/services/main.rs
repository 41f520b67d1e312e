//! Masters that drive services, with agents that do as they are told at once.

#[path = "../../../replica/tests/fixture/mod.rs"]
mod fixture;

use barque_controller::ProviderError;
use barque_controller::{AlarmSource, Controller, Headless, Hearsay, Retention, Traffic};
use barque_model::id::{ServiceKey, ServiceName};
use barque_model::{
    Alarm, AlarmGuard, AlarmState, DeploymentConfiguration, DeploymentConfigurationChange, DeploymentId,
    DeploymentStrategy, DesiredStatus, HealthStatus, InstanceId, LaunchType, Rollout, RolloutChange,
    SchedulingStrategy, ServiceDeploymentStatus, ServiceStatus, TaskDefinitionId, TaskId, TaskReport,
    TaskStatus, Timestamp,
};
use barque_reconcile::TrafficShift;
use barque_replica::Replica;
use barque_state::Command;
use barque_state::command::{
    CreateService, DeleteService, DeregisterInstance, ReportTasks, ServiceChanges, UpdateService,
};
use fixture::{Masters, PATIENCE, accept, create_cluster, define, name, register_instance, spec, until};
use futures::future::BoxFuture;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

fn key() -> ServiceKey {
    ServiceKey { cluster: name("default"), name: ServiceName::new("site").expect("a good name") }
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

/// Plays all agents: whatever is wanted of a task is reported as done.
async fn play_agents(replica: Replica) {
    let mut applied = replica.applied();
    loop {
        let due: Vec<(InstanceId, TaskReport)> = replica.with_state(|state| {
            let due = state.tasks().filter_map(|task| {
                let goal = match task.desired_status {
                    DesiredStatus::Running => TaskStatus::Running,
                    DesiredStatus::Stopped => TaskStatus::Stopped,
                };
                let instance = task.instance?;
                (task.last_status < goal).then(|| (instance, report(task.id, goal)))
            });
            due.collect()
        });
        for (instance, report) in due {
            // Whoever cannot be told now is told when the next change comes.
            let _ = replica
                .propose("test", Command::ReportTasks(ReportTasks { instance, reports: vec![report] }))
                .await;
        }
        if applied.changed().await.is_err() {
            return;
        }
    }
}

/// The tasks of the service that are RUNNING and should be.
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
    let what = format!("{count} tasks run");
    until(&what, || Some(running(replica)).filter(|tasks| tasks.len() == count)).await
}

/// One master with a cluster, a definition and two instances with room for ten tasks each, and its agents at work.
async fn one_master() -> (Masters, Controller, TaskDefinitionId, JoinSet<()>) {
    one_master_with(Arc::new(Headless), Arc::new(Hearsay)).await
}

/// The same with somebody who directs traffic, and somebody who knows how alarms are.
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
    agents.spawn(play_agents(replica.clone()));
    (masters, controller, definition, agents)
}

#[tokio::test]
async fn a_service_reaches_its_count_up_and_down() {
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
async fn a_task_that_stopped_is_replaced() {
    let (masters, _controller, definition, _agents) = one_master().await;
    let replica = masters.only();
    accept(replica, create_service(&definition, 2)).await;
    let first = until_running(replica, 2).await;
    let instance = replica.with_state(|state| state.task(first[0])?.instance).unwrap();
    let reports = vec![report(first[0], TaskStatus::Stopped)];
    accept(replica, Command::ReportTasks(ReportTasks { instance, reports })).await;
    let second = until("another one runs", || {
        Some(running(replica)).filter(|tasks| tasks.len() == 2 && !tasks.contains(&first[0]))
    })
    .await;
    assert!(second.contains(&first[1]), "the other one was left alone");
}

#[tokio::test]
async fn a_service_that_found_no_place_starts_when_a_machine_comes() {
    let (masters, _controller, definition, _agents) = one_master().await;
    let replica = masters.only();
    for number in 1..=2 {
        let deregister =
            DeregisterInstance { cluster: name("default"), instance: InstanceId(number), force: false };
        accept(replica, Command::DeregisterInstance(deregister)).await;
    }
    accept(replica, create_service(&definition, 2)).await;
    until("its events say that there is no place", || {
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
async fn a_deleted_service_ends() {
    let (masters, _controller, definition, _agents) = one_master().await;
    let replica = masters.only();
    accept(replica, create_service(&definition, 2)).await;
    until_running(replica, 2).await;
    accept(replica, Command::DeleteService(DeleteService { key: key(), force: true })).await;
    until("it is INACTIVE", || {
        let status = replica.with_state(|state| state.service(&key()).map(|service| service.status));
        (status == Some(ServiceStatus::Inactive)).then_some(())
    })
    .await;
    assert!(running(replica).is_empty());
}

#[tokio::test]
async fn nothing_is_proposed_while_nothing_changes() {
    let (masters, _controller, definition, _agents) = one_master().await;
    let replica = masters.only();
    accept(replica, create_service(&definition, 2)).await;
    until_running(replica, 2).await;
    let applied = || replica.with_state(barque_state::State::last_applied);
    // Whatever proposes again and again does it more often than once a second.
    let since = Instant::now();
    let mut seen = (applied(), Instant::now());
    while seen.1.elapsed() < Duration::from_secs(1) {
        // polls: the condition above.
        tokio::time::sleep(Duration::from_millis(20)).await;
        if applied() != seen.0 {
            seen = (applied(), Instant::now());
        }
        assert!(since.elapsed() < PATIENCE, "the log never comes to rest");
    }
}

#[tokio::test]
async fn the_next_leader_goes_on() {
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
    agents.spawn(play_agents(masters.running[&survivor].clone()));
    accept(replica, create_service(&definition, 4)).await;
    let before = until_running(&masters.running[&survivor], 4).await;

    masters.stop(leader).await;
    controllers.remove(&leader).unwrap().shutdown().await;
    masters.leader().await;
    let replica = &masters.running[&survivor];
    accept(replica, scale(6)).await;
    let after = until_running(replica, 6).await;
    assert!(before.iter().all(|task| after.contains(task)), "no running task was touched");
    let ever = replica.with_state(|state| state.tasks_of_service(&key()).count());
    assert_eq!(ever, 6, "none was started twice");
}

#[tokio::test]
async fn a_driver_stops_in_the_middle_of_its_work() {
    let (masters, controller, definition, mut agents) = one_master().await;
    agents.shutdown().await;
    accept(masters.only(), create_service(&definition, 20)).await;
    tokio::time::timeout(PATIENCE, controller.shutdown()).await.expect("it waits for nothing");
}

/// A load balancer that takes no production traffic over before it is `open`.
#[derive(Debug, Default)]
struct Balancer {
    is_open: AtomicBool,
    has_refused: AtomicBool,
    /// Production traffic of the new revision, in percent, as it was directed.
    directed: Mutex<Vec<u32>>,
}

impl Traffic for Balancer {
    fn direct<'a>(&'a self, shift: &'a TrafficShift) -> BoxFuture<'a, Result<(), ProviderError>> {
        let percent = shift.production.thousandths() / 1000;
        let is_ready = percent == 0 || self.is_open.load(Ordering::SeqCst);
        if is_ready {
            self.directed.lock().expect("nobody panics with it").push(percent);
        } else {
            self.has_refused.store(true, Ordering::SeqCst);
        }
        Box::pin(std::future::ready(if is_ready { Ok(()) } else { Err("not now".into()) }))
    }
}

#[tokio::test]
async fn old_tasks_serve_until_the_traffic_has_gone_over() {
    let balancer = Arc::new(Balancer::default());
    let (masters, _controller, definition, _agents) =
        one_master_with(balancer.clone(), Arc::new(Hearsay)).await;
    let replica = masters.only();
    let rollout = Rollout { strategy: DeploymentStrategy::BlueGreen, ..Rollout::default() };
    let configuration = DeploymentConfiguration { rollout, ..DeploymentConfiguration::REPLICA };
    let Command::CreateService(new) = create_service(&definition, 2) else { panic!("it creates a service") };
    accept(replica, Command::CreateService(CreateService { deployment_configuration: configuration, ..new }))
        .await;
    let old = until_running(replica, 2).await;
    let next = define(replica, spec("web", 100, 100, &[])).await;
    let changes = ServiceChanges { definition: Some(next), ..ServiceChanges::default() };
    let deployment = DeploymentId::from_entropy(2);
    accept(replica, Command::UpdateService(UpdateService { key: key(), changes, deployment })).await;
    until("the shift is refused", || balancer.has_refused.load(Ordering::SeqCst).then_some(())).await;
    let all = until_running(replica, 4).await;
    assert!(old.iter().all(|task| all.contains(task)));
    balancer.is_open.store(true, Ordering::SeqCst);
    let new = until_running(replica, 2).await;
    assert!(old.iter().all(|task| !new.contains(task)));
    // Whoever is told the same again does nothing.
    let mut directed = balancer.directed.lock().unwrap().clone();
    directed.dedup();
    assert_eq!(directed, [0, 100], "test traffic first");
}

/// Alarms that are all on, or all off.
#[derive(Debug, Default)]
struct Panel {
    is_on: AtomicBool,
}

impl AlarmSource for Panel {
    fn look<'a>(&'a self, names: &'a BTreeSet<String>) -> BoxFuture<'a, Result<Vec<Alarm>, ProviderError>> {
        let state = if self.is_on.load(Ordering::SeqCst) { AlarmState::Alarm } else { AlarmState::Ok };
        let alarm = |name: &String| {
            let (name, reason) = (name.clone(), "5 of 5 datapoints".to_owned());
            // The masters' clocks may be behind: it is taken to be now.
            Alarm { name, state, reason, changed_at: Timestamp(u64::MAX) }
        };
        Box::pin(std::future::ready(Ok(names.iter().map(alarm).collect())))
    }
}

#[tokio::test]
async fn an_alarm_that_goes_off_takes_a_deployment_back() {
    let panel = Arc::new(Panel::default());
    let (masters, _controller, definition, _agents) =
        one_master_with(Arc::new(Headless), panel.clone()).await;
    let replica = masters.only();
    accept(replica, create_service(&definition, 2)).await;
    let latest = || replica.with_state(|state| state.service(&key())?.history.first().cloned());
    until("it is whole", || latest().filter(|record| !record.is_under_way())).await;

    let next = define(replica, spec("web", 100, 100, &[])).await;
    let alarms = AlarmGuard { enable: true, rollback: true, names: vec!["errors".to_owned()] };
    let rollout = RolloutChange { bake_min: Some(60), alarms: Some(alarms), ..RolloutChange::default() };
    let deployment_configuration = DeploymentConfigurationChange { rollout, ..Default::default() };
    let changes =
        ServiceChanges { definition: Some(next), deployment_configuration, ..ServiceChanges::default() };
    let deployment = DeploymentId::from_entropy(2);
    accept(replica, Command::UpdateService(UpdateService { key: key(), changes, deployment })).await;
    until("it bakes", || latest()?.progress).await;
    panel.is_on.store(true, Ordering::SeqCst);
    let record = until("it is over", || latest().filter(|record| !record.is_under_way())).await;
    assert_eq!(record.status, ServiceDeploymentStatus::RollbackSuccessful);
    assert_eq!(record.triggered_alarms, ["errors"]);
}

#[tokio::test]
async fn a_service_with_the_largest_tags_starts() {
    let (masters, controller, _, _agents) = one_master().await;
    let replica = masters.only();
    let small = define(replica, spec("small", 10, 10, &[])).await;
    let Command::CreateService(mut service) = create_service(&small, 60) else { panic!("not a service") };
    let tag = |number: u32| barque_model::Tag { key: format!("{number:k>128}"), value: "v".repeat(256) };
    service.tags = (0..50).map(tag).collect();
    service.settings.propagate_tags = barque_model::PropagateTags::Service;
    accept(replica, Command::CreateService(service)).await;
    until_running(replica, 60).await;
    controller.shutdown().await;
}

/// A load balancer that cannot be reached.
#[derive(Debug)]
struct Unreachable;

impl Traffic for Unreachable {
    fn direct<'a>(&'a self, _: &'a TrafficShift) -> BoxFuture<'a, Result<(), ProviderError>> {
        Box::pin(async { Err("connection refused".into()) })
    }
}

#[tokio::test]
async fn a_plan_that_keeps_failing_appears_among_the_events() {
    let (masters, controller, definition, _agents) =
        one_master_with(Arc::new(Unreachable), Arc::new(Hearsay)).await;
    let replica = masters.only();
    accept(replica, create_service(&definition, 1)).await;
    let event = |text: &str| {
        let service = replica.with_state(|state| state.service(&key()).cloned())?;
        service.events.iter().any(|event| event.message.contains(text)).then_some(())
    };
    until("the service is steady", || event("steady state")).await;
    let rollout = RolloutChange { strategy: Some(DeploymentStrategy::BlueGreen), ..RolloutChange::default() };
    let deployment_configuration = DeploymentConfigurationChange { rollout, ..Default::default() };
    let changes =
        ServiceChanges { deployment_configuration, force_new_deployment: true, ..Default::default() };
    let update = UpdateService { key: key(), changes, deployment: DeploymentId::from_entropy(2) };
    accept(replica, Command::UpdateService(update)).await;
    until("an event names the cause", || event("failed to direct traffic: connection refused")).await;
    controller.shutdown().await;
}
