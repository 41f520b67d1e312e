//! Simulated users, which keep sending requests to the masters during faults.

use std::collections::BTreeSet;
use std::time::Duration;

use barque_model::container_definition::PortMapping;
use barque_model::id::{ServiceKey, TaskDefinitionId};
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{
    ClusterName, ContainerDefinition, DeploymentConfiguration, DeploymentConfigurationChange, DeploymentId,
    Family, LaunchType, PlacementConstraint, Routing, SchedulingStrategy, ServiceName, ServiceSettings,
    StopCode, Verbatim,
};
use barque_replica::{Consistency, Replica};
use barque_rng::Random;
use barque_seed_runner::bank;
use barque_state::command::{
    CreateCluster, CreateService, RegisterTaskDefinition, ServiceChanges, StopTasks, UpdateService,
};
use barque_state::{Command, Output, State};

use crate::oracle::Oracle;
use crate::system;

/// The cluster that all services run in.
pub(crate) const CLUSTER: &str = "default";
pub(crate) const USER: &str = "arn:aws:iam::000000000000:user/simulated";
/// Each service's name, family and maximum desired count. Tasks of the last two need an instance of their
/// own, because of a static port or `distinctInstance`, and their deployments need a spare one.
const SERVICES: [(&str, &str, u64); 4] =
    [("one", WEB, 5), ("two", WEB, 5), ("port", PORT, 1), ("apart", WEB, 1)];
const WEB: &str = "web";
const PORT: &str = "port";
/// Number of concurrent writers per master.
const WRITERS: u64 = 3;
/// Number of recent revisions checked for a call that was applied twice.
const RECENT_REVISIONS: usize = 10;

/// Spawns the writers and the reader of a master, which run until it dies. They pause for up to the given
/// times.
pub(crate) fn spawn_probes(
    replica: &Replica,
    oracle: &Oracle,
    write_pause_ms_max: u64,
    read_pause_ms_max: u64,
) {
    for writer in 0..WRITERS {
        tokio::spawn(write(replica.clone(), oracle.clone(), writer, write_pause_ms_max));
    }
    tokio::spawn(read(replica.clone(), oracle.clone(), read_pause_ms_max));
}

/// Spawns the users that change services and rows.
pub(crate) fn spawn_workload(replica: &Replica, oracle: &Oracle) {
    tokio::spawn(change_services(replica.clone(), oracle.clone()));
    tokio::spawn(commit(replica.clone(), oracle.clone()));
}

async fn pause(ms_max: u64) {
    tokio::time::sleep(Duration::from_millis(system::below(ms_max))).await;
}

/// Registers revisions sequentially. Each has a unique image, which reveals the outcome of its call.
async fn write(replica: Replica, oracle: Oracle, writer: u64, pause_ms_max: u64) {
    let master = replica.consensus().node_id();
    let Ok(family) = Family::new(&format!("written-{master}-{writer}")) else { return };
    while !oracle.has_written_since_repair(master) {
        pause(pause_ms_max).await;
        if oracle.is_idle() {
            continue;
        }
        let image = format!("web:{}", oracle.record_request(&family));
        let command = register(family.clone(), None, image);
        match replica.propose(USER, command).await.map(|applied| applied.outcome) {
            Ok(Ok(Output::TaskDefinition(definition))) => {
                oracle.record_acknowledgement(master, &family, definition.id.revision);
                if let Some(image) = replica.with_state(|state| written_twice(state, &family)) {
                    let found = format!("two revisions of {family} have the image {image}");
                    oracle.violate("a call is applied at most once", found);
                }
            }
            Ok(outcome) => oracle.violate("a valid call is accepted", format!("{outcome:?}")),
            // The outcome is unknown. The next revision number reveals it.
            Err(_) => {}
        }
    }
}

/// Returns an image that appears in two recent revisions, if any.
fn written_twice(state: &State, family: &Family) -> Option<String> {
    let newest = state.task_definitions(Some(family)).rev().take(RECENT_REVISIONS);
    let mut images = newest.filter_map(|definition| Some(&definition.spec.containers.first()?.image));
    let mut seen = BTreeSet::new();
    images.find(|image| !seen.insert(*image)).cloned()
}

/// Repeatedly checks that a linearizable read sees all acknowledged writes.
async fn read(replica: Replica, oracle: Oracle, pause_ms_max: u64) {
    loop {
        pause(pause_ms_max).await;
        let known = oracle.acknowledged_revisions();
        if replica.ready(Consistency::Linearizable).await.is_err() {
            continue;
        }
        let latest = |state: &State, family: &Family| {
            state.latest_task_definition(family).map_or(0, |definition| definition.id.revision)
        };
        let seen =
            replica.with_state(|state| known.iter().map(|(family, _)| latest(state, family)).collect());
        oracle.check_read(replica.consensus().node_id(), &known, seen);
    }
}

/// Commits to the resource store until the faults are repaired. It uses no read barrier, so that the store
/// must reject stale commits.
async fn commit(replica: Replica, oracle: Oracle) {
    let mut random = Random::new(system::below(u64::MAX));
    while !oracle.is_repaired() {
        if !oracle.is_idle() {
            let command =
                replica.with_state(|state| Command::Commit(bank::next_commit(state.store(), &mut random)));
            // The observer checks the resulting state.
            let _ = replica.propose(USER, command).await;
        }
        pause(600).await;
    }
}

/// Changes services at random until the faults are repaired, then restores them to working revisions.
async fn change_services(replica: Replica, oracle: Oracle) {
    while !oracle.is_repaired() {
        pause(5000).await;
        let Some(command) = replica.with_state(next_command) else { continue };
        // The outcome does not matter.
        let _ = replica.propose(USER, command).await;
    }
    // Loops forever, because an earlier update may still be in flight.
    loop {
        match replica.with_state(repair) {
            Some(command) => drop(replica.propose(USER, command).await),
            None => pause(1000).await,
        }
        pause(200).await;
    }
}

/// Returns an update that gives a service a working revision and removes its health delay.
fn repair(state: &State) -> Option<Command> {
    SERVICES.iter().find_map(|(name, family, _)| {
        let key = ServiceKey { cluster: ClusterName::new(CLUSTER).ok()?, name: ServiceName::new(name).ok()? };
        let service = state.service(&key)?;
        let good = state.latest_task_definition(&Family::new(family).ok()?)?.id.clone();
        let is_good = service.definition.as_ref().is_some_and(|current| current.family == good.family);
        let changes = ServiceChanges {
            definition: (!is_good).then_some(good),
            deployment_configuration: DeploymentConfigurationChange {
                healthy_after_s: Some(0),
                ..Default::default()
            },
            ..ServiceChanges::default()
        };
        let deployment = DeploymentId::from_entropy(system::below(u64::MAX));
        let is_due = !is_good || service.healthy_after_ms() > 0;
        is_due.then_some(Command::UpdateService(UpdateService { key, changes, deployment }))
    })
}

/// Returns a revision whose image cannot be pulled, that fits on no instance, or whose tasks exit
/// immediately.
fn bad_revision() -> Option<TaskDefinitionSpec> {
    let mut container = container(None, "web:latest".to_owned());
    let family = match system::below(3) {
        0 => {
            container.image = "registry.invalid/web:2".to_owned();
            "missing"
        }
        1 => {
            container.memory_mib = Some(99_999);
            "huge"
        }
        _ => {
            container.command = vec!["exit".to_owned(), "1".to_owned()];
            "exiting"
        }
    };
    Some(TaskDefinitionSpec::new(Family::new(family).ok()?, vec![container]))
}

fn register(family: Family, port: Option<u16>, image: String) -> Command {
    let spec = TaskDefinitionSpec::new(family, vec![container(port, image)]);
    Command::RegisterTaskDefinition(RegisterTaskDefinition::new(spec, USER.to_owned()))
}

fn container(port: Option<u16>, image: String) -> ContainerDefinition {
    let mapping = |port| PortMapping { container_port: port, host_port: port, ..PortMapping::default() };
    ContainerDefinition {
        name: "main".to_owned(),
        image,
        cpu_units: 256,
        memory_mib: Some(128),
        essential: true,
        port_mappings: port.map(mapping).into_iter().collect(),
        ..ContainerDefinition::default()
    }
}

/// Returns the next random command, creating its prerequisites first.
fn next_command(state: &State) -> Option<Command> {
    let cluster = ClusterName::new(CLUSTER).ok()?;
    if state.cluster(&cluster).is_none() {
        return Some(Command::CreateCluster(CreateCluster { name: cluster, tags: Vec::new() }));
    }
    let (service, family, tasks_max) =
        *SERVICES.get(usize::try_from(system::below(SERVICES.len() as u64)).ok()?)?;
    let port = (family == PORT).then_some(8080);
    let family = Family::new(family).ok()?;
    let Some(definition) = state.latest_task_definition(&family) else {
        return Some(register(family, port, "web:latest".to_owned()));
    };
    let definition = Some(definition.id.clone());
    let key = ServiceKey { cluster: cluster.clone(), name: ServiceName::new(service).ok()? };
    let desired_count = u32::try_from(system::below(tasks_max + 1)).ok()?;
    let deployment = DeploymentId::from_entropy(system::below(u64::MAX));
    if state.service(&key).is_none() {
        let distinct = (service == "apart").then_some(PlacementConstraint::DistinctInstance);
        return Some(Command::CreateService(CreateService {
            key,
            definition,
            desired_count,
            scheduling_strategy: SchedulingStrategy::Replica,
            deployment_configuration: DeploymentConfiguration::REPLICA,
            placement_constraints: distinct.into_iter().collect(),
            placement_strategy: Vec::new(),
            launch_type: LaunchType::Ec2,
            capacity_provider_strategy: Vec::new(),
            network: None,
            settings: ServiceSettings::default(),
            tags: Vec::new(),
            deployment,
            created_by: USER.to_owned(),
            token: None,
            verbatim: Verbatim::default(),
            routing: Routing::default(),
            volumes: Vec::new(),
        }));
    }
    change(state, key, definition, desired_count)
}

/// Returns a random change to an existing service. `definition` is a working revision.
fn change(
    state: &State,
    key: ServiceKey,
    definition: Option<TaskDefinitionId>,
    desired_count: u32,
) -> Option<Command> {
    let changes = match system::below(8) {
        0 | 1 => ServiceChanges { definition, force_new_deployment: true, ..ServiceChanges::default() },
        2 => {
            let task = state.tasks_of_service(&key).find(|task| !task.is_stopped())?.id;
            let reason = "Task stopped by user".to_owned();
            let stop = StopTasks {
                cluster: key.cluster,
                tasks: vec![task],
                stop_code: StopCode::UserInitiated,
                reason,
            };
            return Some(Command::StopTasks(stop));
        }
        3 => {
            let spec = bad_revision()?;
            let Some(bad) = state.latest_task_definition(&spec.family) else {
                return Some(Command::RegisterTaskDefinition(RegisterTaskDefinition::new(
                    spec,
                    USER.to_owned(),
                )));
            };
            ServiceChanges { definition: Some(bad.id.clone()), ..ServiceChanges::default() }
        }
        4 => {
            let deployment_configuration = DeploymentConfigurationChange {
                minimum_healthy_percent: Some(if system::below(2) == 0 { 50 } else { 100 }),
                healthy_after_s: Some(40),
                ..DeploymentConfigurationChange::default()
            };
            ServiceChanges { deployment_configuration, ..ServiceChanges::default() }
        }
        _ => ServiceChanges { desired_count: Some(desired_count), ..ServiceChanges::default() },
    };
    let deployment = DeploymentId::from_entropy(system::below(u64::MAX));
    Some(Command::UpdateService(UpdateService { key, changes, deployment }))
}
