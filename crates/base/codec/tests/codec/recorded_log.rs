//! Replaying a recorded log must reproduce the recorded state digest after every entry.
//!
//! This detects a command whose semantics change while its encoding stays the same. No other test would fail,
//! but the masters would diverge during a rolling upgrade.
//!
//! The recorded files are frozen (see `golden`). The script below generated them and is not run again while
//! they exist.

use barque_model::Routing;
use std::fmt::Write as _;

use barque_codec::{ProposedEntry, decode_entry, decode_snapshot, encode_entry, encode_snapshot};
use barque_model::capacity_provider::ProviderSettings;
use barque_model::id::ServiceKey;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::*;
use barque_state::command::*;
use barque_state::{Command, RequestId, State};

use crate::golden::golden_bytes;

/// Returns each recorded log with its name.
fn recordings() -> [(&'static str, Vec<u8>); 3] {
    [
        ("recorded", script()),
        ("recorded-store", crate::store::script()),
        ("recorded-iam", crate::iam::script()),
    ]
    .map(|(name, script)| (name, golden_bytes(&format!("{name}.bin"), || entries(script).concat())))
}

#[test]
fn recorded_log_reproduces_recorded_digests() {
    for (name, log) in recordings() {
        let digests = golden_bytes(&format!("{name}.digest"), || replay(&log).into_bytes());
        let replayed = replay(&log);
        for (actual, recorded) in replayed.lines().zip(std::str::from_utf8(&digests).unwrap().lines()) {
            assert_eq!(actual, recorded, "this entry is applied differently than when it was recorded");
        }
        assert_eq!(replayed.as_bytes(), digests);
    }
}

#[test]
fn snapshot_at_any_index_preserves_state() {
    for (_, log) in recordings() {
        let mut uninterrupted = State::default();
        let mut restored = State::default();
        for (index, bytes) in (1..).zip(messages(&log)) {
            let entry = decode_entry(index, bytes).unwrap();
            uninterrupted.apply(&entry);
            restored.apply(&entry);
            let mut snapshot = Vec::new();
            encode_snapshot(&restored.to_parts(), &mut snapshot).unwrap();
            restored = State::from_parts(decode_snapshot(&mut snapshot.as_slice()).unwrap());
            assert_eq!(restored.to_parts(), uninterrupted.to_parts(), "entry {index}");
            assert_eq!(restored.check(), Vec::<String>::new(), "entry {index}");
        }
    }
}

/// Replays the log and returns one line per entry: index, outcome and the resulting digest.
fn replay(log: &[u8]) -> String {
    let mut state = State::default();
    let mut lines = String::new();
    for (index, bytes) in (1..).zip(messages(log)) {
        let applied = state.apply(&decode_entry(index, bytes).unwrap());
        let outcome = if applied.outcome.is_ok() { "accepted" } else { "refused" };
        writeln!(lines, "{index} {outcome} {:016x}", state.digest()).unwrap();
    }
    lines
}

/// Splits a recording into its length-prefixed messages.
fn messages(mut log: &[u8]) -> Vec<&[u8]> {
    let mut messages = Vec::new();
    while !log.is_empty() {
        let length = usize::try_from(prost::encoding::decode_varint(&mut log).unwrap()).unwrap();
        let (message, rest) = log.split_at(length);
        messages.push(message);
        log = rest;
    }
    messages
}

/// Encodes a script as length-prefixed entries, one second apart.
fn entries(script: Vec<Command>) -> Vec<Vec<u8>> {
    let mut number = 0_u64;
    let mut entry = |command| {
        number += 1;
        let bytes = encode_entry(&ProposedEntry {
            proposed_at: Timestamp(1_700_000_000_000 + number * 1000),
            request: RequestId(u128::from(number)),
            principal: "barque:recorder".into(),
            calls: Vec::new(),
            command,
        });
        let mut message = Vec::new();
        prost::encoding::encode_varint(bytes.len() as u64, &mut message);
        message.extend_from_slice(&bytes);
        message
    };
    let mut all: Vec<Vec<u8>> = script.into_iter().map(&mut entry).collect();
    // A retried proposal appears in the log twice.
    all.push(all[3].clone());
    all
}

fn cluster() -> ClusterName {
    ClusterName::new("prod").unwrap()
}

fn revision(revision: u32) -> TaskDefinitionId {
    TaskDefinitionId { family: Family::new("web").unwrap(), revision }
}

fn key() -> ServiceKey {
    ServiceKey { cluster: cluster(), name: ServiceName::new("front").unwrap() }
}

fn register(cpu_units: u32) -> Command {
    let container = ContainerDefinition {
        name: "web".into(),
        image: "web:1".into(),
        cpu_units,
        memory_mib: Some(256),
        essential: true,
        ..ContainerDefinition::default()
    };
    Command::RegisterTaskDefinition(RegisterTaskDefinition::new(
        TaskDefinitionSpec::new(revision(1).family, vec![container]),
        "ann".into(),
    ))
}

fn instance(number: u128, cpu_units: u32) -> Command {
    Command::RegisterInstance(RegisterInstance {
        id: InstanceId(number),
        cluster: cluster(),
        name: format!("machine-{number}"),
        registered: Resources { cpu_units, memory_mib: 4096 },
        reserved_ports: vec![Port { protocol: Protocol::Tcp, number: 22 }],
        attributes: vec![Attribute {
            name: "ecs.availability-zone".into(),
            value: Some(format!("us-east-1{}", ['a', 'b', 'c'][number as usize % 3])),
        }],
        devices: Vec::new(),
        agent_version: "0.1.0".into(),
        runtime_version: "sim 1".into(),
        verbatim: Verbatim::default(),
    })
}

fn task(id: u128, instance_id: u128, revision_number: u32, deployment: Option<u64>) -> NewTask {
    NewTask {
        id: TaskId(id),
        instance: Some(InstanceId(instance_id)),
        definition: revision(revision_number),
        overrides: TaskOverride::default(),
        group: if deployment.is_some() { "service:front".into() } else { "family:web".into() },
        started_by: deployment.map(|number| DeploymentId(number).to_string()).unwrap_or_default(),
        service: deployment.map(|number| (key().name, DeploymentId(number))),
        launch_type: LaunchType::Ec2,
        capacity_provider: None,
        placement: PlacementRules::default(),
        tags: Vec::new(),
        enable_execute_command: false,
        distinct_instance: deployment.is_some(),
        network: None,
    }
}

/// Returns a task that is waiting for capacity.
fn waiting(id: u128) -> NewTask {
    let capacity_provider = Some(CapacityProviderName::new("spot").unwrap());
    NewTask { instance: None, capacity_provider, ..task(id, 0, 1, None) }
}

fn place(id: u128, instance_id: u128) -> Command {
    Command::PlaceTasks(PlaceTasks {
        cluster: cluster(),
        placements: vec![(TaskId(id), InstanceId(instance_id))],
    })
}

fn start(tasks: Vec<NewTask>, token: Option<&str>) -> Command {
    let token = token.map(|token| ClientToken { token: token.into(), parameters_digest: 7 });
    Command::StartTasks(StartTasks { cluster: cluster(), tasks, token })
}

fn report(instance_id: u128, id: u128, last_status: TaskStatus) -> Command {
    let ended = last_status == TaskStatus::Stopped;
    let container = ContainerReport {
        name: "web".into(),
        last_status,
        runtime_id: format!("c{id}"),
        image_digest: "sha256:feed".into(),
        is_from_registry: false,
        exit_code: ended.then_some(1),
        reason: String::new(),
        health: HealthStatus::Unknown,
        network_bindings: Vec::new(),
        restart_count: 0,
    };
    let report = TaskReport {
        task: TaskId(id),
        last_status,
        containers: vec![container],
        health: HealthStatus::Unknown,
        stop_code: ended.then_some(StopCode::EssentialContainerExited),
        reason: if ended { "Essential container in task exited".into() } else { String::new() },
        pull_started_at: Some(Timestamp(1_700_000_000_100)),
        pull_stopped_at: Some(Timestamp(1_700_000_000_200)),
        started_at: (last_status == TaskStatus::Running).then_some(Timestamp(1_700_000_000_300)),
        execution_stopped_at: ended.then_some(Timestamp(1_700_000_000_400)),
    };
    Command::ReportTasks(ReportTasks { instance: InstanceId(instance_id), reports: vec![report] })
}

fn stop(ids: &[u128]) -> Command {
    Command::StopTasks(StopTasks {
        cluster: cluster(),
        tasks: ids.iter().copied().map(TaskId).collect(),
        stop_code: StopCode::ServiceSchedulerInitiated,
        reason: "Scaling activity initiated by deployment".into(),
    })
}

fn advance(deployment: u64, step: DeploymentStep) -> Command {
    let events = vec!["(service front) has begun.".into()];
    Command::AdvanceDeployment(AdvanceDeployment {
        key: key(),
        deployment: DeploymentId(deployment),
        step,
        events,
    })
}

fn update(changes: ServiceChanges, deployment: u64) -> Command {
    Command::UpdateService(UpdateService { key: key(), changes, deployment: DeploymentId(deployment) })
}

fn create_service() -> Command {
    Command::CreateService(CreateService {
        key: key(),
        definition: Some(revision(1)),
        desired_count: 2,
        scheduling_strategy: SchedulingStrategy::Replica,
        deployment_configuration: DeploymentConfiguration::REPLICA,
        placement_constraints: vec![PlacementConstraint::DistinctInstance],
        placement_strategy: vec![PlacementStrategy::Random],
        launch_type: LaunchType::Ec2,
        capacity_provider_strategy: Vec::new(),
        network: None,
        settings: ServiceSettings::default(),
        tags: Vec::new(),
        deployment: DeploymentId(100),
        created_by: "ann".into(),
        token: Some(ClientToken { token: "service".into(), parameters_digest: 1 }),
        verbatim: Verbatim::default(),
        routing: Routing::default(),
        volumes: Vec::new(),
    })
}

fn script() -> Vec<Command> {
    let mut script = setup();
    script.extend(service_lifecycle());
    script.extend(task_sets());
    script.extend(api_commands());
    script.extend(teardown());
    script
}

fn setup() -> Vec<Command> {
    let create = || Command::CreateCluster(CreateCluster { name: cluster(), tags: Vec::new() });
    vec![
        Command::RaiseFeatureLevel(1),
        Command::RaiseFeatureLevel(1),
        instance(1, 1024),
        create(),
        create(),
        register(256),
        register(512),
        instance(1, 1024),
        instance(2, 1024),
        instance(3, 300),
        instance(3, 600),
        start(vec![task(1, 1, 1, None), task(2, 3, 2, None), task(3, 9, 1, None)], Some("run")),
        start(vec![task(4, 1, 1, None)], Some("run")),
        // Exceeds the remaining capacity and reuses a task ID.
        start(vec![task(5, 1, 2, None), task(6, 1, 2, None), task(1, 2, 1, None)], None),
        report(1, 1, TaskStatus::Running),
        report(1, 1, TaskStatus::Pending),
        report(2, 1, TaskStatus::Stopped),
        Command::SetInstancesConnected(SetInstancesConnected {
            changes: vec![(InstanceId(3), false), (InstanceId(77), true)],
        }),
        start(vec![task(7, 3, 1, None)], None),
        start(vec![waiting(30)], None),
        Command::CreateCapacityProvider(CreateCapacityProvider {
            name: CapacityProviderName::new("spot").unwrap(),
            group: "workers".into(),
            settings: ProviderSettings::default(),
            tags: Vec::new(),
        }),
        Command::UpdateCluster(UpdateCluster {
            name: cluster(),
            container_insights: None,
            execute_command: None,
            capacity: Some(ClusterCapacity {
                providers: vec![CapacityProviderName::new("spot").unwrap()],
                default_strategy: Vec::new(),
            }),
            verbatim: Verbatim::default(),
            default_namespace_arn: None,
        }),
        start(vec![waiting(30), waiting(31)], None),
        place(30, 3),
        place(30, 2),
        place(30, 2),
        stop(&[31]),
    ]
}

fn service_lifecycle() -> Vec<Command> {
    vec![
        create_service(),
        create_service(),
        start(vec![task(10, 1, 1, Some(100)), task(11, 2, 1, Some(100)), task(12, 2, 1, Some(100))], None),
        report(1, 10, TaskStatus::Running),
        report(2, 11, TaskStatus::Running),
        advance(100, DeploymentStep::Complete),
        update(ServiceChanges { desired_count: Some(3), ..ServiceChanges::default() }, 101),
        update(
            ServiceChanges {
                definition: Some(revision(2)),
                placement_constraints: Some(Vec::new()),
                placement_strategy: Some(Vec::new()),
                deployment_configuration: DeploymentConfiguration::between(50, 150).into(),
                ..ServiceChanges::default()
            },
            102,
        ),
        start(vec![task(20, 2, 2, Some(102)), task(21, 2, 1, Some(100))], None),
        report(2, 20, TaskStatus::Stopped),
        start(vec![task(22, 2, 2, Some(102))], None),
        report(2, 22, TaskStatus::Running),
        advance(102, DeploymentStep::Fail { cause: FailureCause::CircuitBreaker, rollback_to: None }),
        update(ServiceChanges { force_new_deployment: true, ..ServiceChanges::default() }, 103),
        advance(
            103,
            DeploymentStep::Fail { cause: FailureCause::Request, rollback_to: Some(DeploymentId(102)) },
        ),
        stop(&[10, 11, 99]),
        advance(100, DeploymentStep::Retire),
        report(1, 10, TaskStatus::Stopped),
        report(2, 11, TaskStatus::Stopped),
        advance(100, DeploymentStep::Retire),
        Command::RecordServiceEvents(RecordServiceEvents { key: key(), messages: vec!["note".into()] }),
    ]
}

/// Returns the commands for a second service, which has an external deployment controller.
fn task_sets() -> Vec<Command> {
    let key = ServiceKey { cluster: cluster(), name: ServiceName::new("steered").unwrap() };
    let id = DeploymentId(200);
    let definition = revision(2);
    let task_set = TaskSet {
        external_id: "green".into(),
        scale: Share::from_thousandths(50_000).unwrap(),
        launch_type: LaunchType::Ec2,
        capacity_provider_strategy: Vec::new(),
        network: None,
        tags: Vec::new(),
        verbatim: Verbatim::default(),
        routing: Routing::default(),
    };
    let Command::CreateService(service) = create_service() else {
        unreachable!("create_service returns a CreateService command")
    };
    let new = CreateTaskSet { key: key.clone(), id, definition, task_set, token: None };
    let delete = |force| Command::DeleteTaskSet(DeleteTaskSet { key: key.clone(), id, force });
    vec![
        Command::CreateService(CreateService { key: key.clone(), definition: None, token: None, ..service }),
        Command::CreateTaskSet(new.clone()),
        Command::CreateTaskSet(new),
        Command::PromoteTaskSet(PromoteTaskSet { key: key.clone(), id }),
        Command::ScaleTaskSet(ScaleTaskSet { key: key.clone(), id, scale: Share::WHOLE }),
        delete(false),
        delete(true),
        Command::DeleteService(DeleteService { key: key.clone(), force: true }),
        Command::CloseService(CloseService { key }),
    ]
}

/// Returns the commands for tags, account settings, task protection and the network range.
fn api_commands() -> Vec<Command> {
    let tag = Tag { key: "team".into(), value: "sea".into() };
    let change = |resource, set: &[Tag], removed: &[&str]| {
        let removed = removed.iter().map(ToString::to_string).collect();
        Command::ChangeTags(ChangeTags { resource, set: set.to_vec(), removed })
    };
    let tags = std::slice::from_ref(&tag);
    let setting = |value: Option<&str>| {
        Command::SetAccountSetting(SetAccountSetting {
            name: AccountSettingName::TaskLongArnFormat,
            principal: "ann".into(),
            value: value.map(Into::into),
        })
    };
    let protect = |duration_ms| {
        let tasks = vec![TaskId(22), TaskId(1), TaskId(99)];
        Command::ProtectTasks(ProtectTasks { cluster: cluster(), tasks, duration_ms })
    };
    vec![
        change(TaggedResource::Cluster(cluster()), tags, &[]),
        change(TaggedResource::Cluster(cluster()), &[], &["team"]),
        change(TaggedResource::Instance(cluster(), InstanceId(1)), tags, &[]),
        change(TaggedResource::Service(key()), tags, &[]),
        change(TaggedResource::Task(cluster(), TaskId(22)), tags, &[]),
        change(TaggedResource::Task(cluster(), TaskId(99)), tags, &[]),
        change(TaggedResource::TaskDefinition(revision(2)), tags, &[]),
        setting(Some("enabled")),
        setting(None),
        protect(Some(60_000)),
        protect(None),
        Command::SetNetworkRange(SetNetworkRange { range: "10.0.0.0/16".parse().unwrap() }),
    ]
}

fn teardown() -> Vec<Command> {
    let delete = |force| Command::DeleteService(DeleteService { key: key(), force });
    let deregister = |instance, force| {
        let instance = InstanceId(instance);
        Command::DeregisterInstance(DeregisterInstance { cluster: cluster(), instance, force })
    };
    let deregister_definition =
        || Command::DeregisterTaskDefinition(DeregisterTaskDefinition { id: revision(2) });
    let delete_cluster = || Command::DeleteCluster(DeleteCluster { name: cluster() });
    vec![
        Command::SetInstanceStatus(SetInstanceStatus {
            cluster: cluster(),
            instance: InstanceId(1),
            status: InstanceStatus::Draining,
        }),
        start(vec![task(30, 1, 1, None)], None),
        delete(false),
        delete(true),
        Command::CloseService(CloseService { key: key() }),
        stop(&[22]),
        report(2, 22, TaskStatus::Stopped),
        Command::CloseService(CloseService { key: key() }),
        deregister_definition(),
        deregister_definition(),
        Command::DeleteTaskDefinition(DeleteTaskDefinition { id: revision(2) }),
        Command::PurgeTaskDefinitions(PurgeTaskDefinitions { ids: vec![revision(1), revision(2)] }),
        start(vec![task(31, 2, 2, None)], None),
        deregister(1, false),
        deregister(1, true),
        delete_cluster(),
        deregister(2, true),
        deregister(3, true),
        delete_cluster(),
        Command::PurgeStoppedTasks(PurgeStoppedTasks {
            stopped_before: Timestamp(1_800_000_000_000),
            count_max: 3,
        }),
    ]
}
