//! One sample per command with every field set. Their encodings are in `tests/golden`, so they must never
//! change.

use barque_model::{Routing, RoutingChange, TargetHealth, VolumeHold, VolumeKey};
use barque_state::command::{ChangeVolume, VolumeChange};
use std::collections::BTreeMap;
use std::sync::Arc;

use barque_model::capacity_provider::{Fleet, ManagedScaling, ProviderSettings, StrategyItem};
use barque_model::cluster::{ExecuteCommandConfiguration, ExecuteCommandLog};
use barque_model::container_definition::{ResourceRequirement, ResourceType};
use barque_model::device::{Device, DeviceShare};
use barque_model::fargate::Machine;
use barque_model::id::ServiceKey;
use barque_model::placement::{BinpackField, SpreadField};
use barque_model::security_group::{Direction, PortRange, Traffic};
use barque_model::task::{ContainerOverride, NetworkBinding, TaskTimes};
use barque_model::*;
use barque_state::command::*;
use barque_state::{
    CapacityRejection, Command, NetworkRejection, Rejection, RequestId, RequestOutcome, RequestRecord,
    StateParts, TokenRecord,
};

use crate::sample_definition::spec;

const INSTANCE: InstanceId = InstanceId(0x1111_2222_3333_4444_5555_6666_7777_8888);
const TASK: TaskId = TaskId(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef);
const DEPLOYMENT: DeploymentId = DeploymentId(1_234_567_890_123_456_789);

fn cluster() -> ClusterName {
    ClusterName::new("prod").unwrap()
}

pub(crate) fn definition() -> TaskDefinitionId {
    TaskDefinitionId { family: Family::new("web").unwrap(), revision: 7 }
}

fn failure() -> Failure {
    Failure {
        arn: INSTANCE.to_string(),
        reason: "RESOURCE:MEMORY".into(),
        detail: "memory: 1 free of 2 wanted".into(),
    }
}

fn key() -> ServiceKey {
    ServiceKey { cluster: cluster(), name: ServiceName::new("front").unwrap() }
}

pub(crate) fn tags() -> Vec<Tag> {
    vec![Tag { key: "team".into(), value: "sea".into() }, Tag { key: "empty".into(), value: String::new() }]
}

fn provider() -> CapacityProviderName {
    CapacityProviderName::new("spot").unwrap()
}

fn capacity_provider_strategy() -> Vec<StrategyItem> {
    vec![StrategyItem { provider: provider(), base: 2, weight: 4 }]
}

fn constraints() -> Vec<PlacementConstraint> {
    vec![
        PlacementConstraint::DistinctInstance,
        PlacementConstraint::MemberOf("attribute:stack == prod".into()),
    ]
}

fn strategies() -> Vec<PlacementStrategy> {
    vec![
        PlacementStrategy::Spread(SpreadField::Attribute("ecs.availability-zone".into())),
        PlacementStrategy::Spread(SpreadField::Instance),
        PlacementStrategy::Binpack(BinpackField::Cpu),
        PlacementStrategy::Binpack(BinpackField::Memory),
        PlacementStrategy::Binpack(BinpackField::Gpu),
        PlacementStrategy::Random,
    ]
}

pub(crate) fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

pub(crate) fn texts(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| (*text).to_owned()).collect()
}

fn attributes() -> Vec<Attribute> {
    vec![
        Attribute { name: "ecs.availability-zone".into(), value: Some("us-east-1a".into()) },
        Attribute { name: "ssd".into(), value: None },
    ]
}

fn gpu() -> Device {
    Device { kind: ResourceType::Gpu, id: "GPU-1".into() }
}

fn register_instance() -> RegisterInstance {
    RegisterInstance {
        id: INSTANCE,
        cluster: cluster(),
        name: "machine-1".into(),
        registered: Resources { cpu_units: 4096, memory_mib: 16_384 },
        reserved_ports: vec![
            Port { protocol: Protocol::Tcp, number: 22 },
            Port { protocol: Protocol::Udp, number: 53 },
        ],
        attributes: attributes(),
        devices: vec![gpu()],
        agent_version: "0.1.0".into(),
        runtime_version: "oci 0.7".into(),
        verbatim: Verbatim::default(),
    }
}

fn new_task() -> NewTask {
    NewTask {
        id: TASK,
        instance: Some(INSTANCE),
        definition: definition(),
        overrides: TaskOverride {
            containers: vec![ContainerOverride {
                name: "web".into(),
                command: texts(&["sleep", "60"]),
                environment: map(&[("MODE", "test")]),
                cpu_units: Some(128),
                memory_mib: Some(256),
                memory_reservation_mib: Some(128),
                environment_files: texts(&["arn:aws:s3:::bucket/web.env"]),
                resource_requirements: vec![ResourceRequirement {
                    kind: ResourceType::Gpu,
                    value: "0.5".into(),
                    sharing: None,
                }],
            }],
            cpu_units: Some(256),
            memory_mib: Some(512),
            task_role_arn: "arn:aws:iam::000000000000:role/task".into(),
            execution_role_arn: "arn:aws:iam::000000000000:role/execution".into(),
            verbatim: Verbatim::default(),
            ephemeral_storage_gib: None,
            volumes: Vec::new(),
        },
        group: "service:front".into(),
        started_by: DEPLOYMENT.to_string(),
        service: Some((key().name, DEPLOYMENT)),
        launch_type: LaunchType::Ec2,
        capacity_provider: Some(provider()),
        placement: PlacementRules { constraints: constraints(), strategy: strategies() },
        tags: tags(),
        enable_execute_command: true,
        distinct_instance: true,
        network: Some(network_configuration()),
    }
}

fn network_configuration() -> NetworkConfiguration {
    NetworkConfiguration {
        subnets: vec![SubnetId::of("us-east-1a")],
        security_groups: vec![SecurityGroupId::of("default")],
        assign_public_ip: true,
    }
}

fn network() -> Network {
    let mut network = Network::new("10.0.0.0/16".parse().unwrap(), ["us-east-1a"]).unwrap();
    network.record_allocation(SubnetId::of("us-east-1a"), "10.0.0.4".parse().unwrap());
    network
}

fn token() -> ClientToken {
    ClientToken { token: "RunTask prod 4711".into(), parameters_digest: u128::MAX - 1 }
}

fn report() -> TaskReport {
    TaskReport {
        task: TASK,
        last_status: TaskStatus::Stopped,
        containers: vec![ContainerReport {
            name: "web".into(),
            last_status: TaskStatus::Stopped,
            runtime_id: "c0ffee".into(),
            image_digest: "sha256:feed".into(),
            is_from_registry: false,
            exit_code: Some(-1),
            reason: "OutOfMemoryError: Container killed due to memory usage".into(),
            health: HealthStatus::Unhealthy,
            network_bindings: vec![NetworkBinding {
                bind_ip: "0.0.0.0".into(),
                container_port: 80,
                host_port: 32_768,
                port_count: 1,
                protocol: Protocol::Tcp,
            }],
            restart_count: 0,
        }],
        health: HealthStatus::Unhealthy,
        stop_code: Some(StopCode::EssentialContainerExited),
        reason: "Essential container in task exited".into(),
        pull_started_at: Some(Timestamp(1_700_000_000_001)),
        pull_stopped_at: Some(Timestamp(1_700_000_000_002)),
        started_at: Some(Timestamp(1_700_000_000_003)),
        execution_stopped_at: Some(Timestamp(1_700_000_000_004)),
    }
}

fn settings() -> ServiceSettings {
    ServiceSettings {
        health_check_grace_period_s: 30,
        enable_execute_command: true,
        enable_managed_tags: true,
        propagate_tags: PropagateTags::Service,
        availability_zone_rebalancing: true,
        monitoring: None,
    }
}

fn rollout() -> Rollout {
    Rollout {
        strategy: DeploymentStrategy::Canary,
        steps: Steps { share: Share::percent(5), bake_minutes: 10 },
        bake_minutes: 7,
        hooks: vec![LifecycleHook {
            stages: vec![LifecycleStage::PreScaleUp, LifecycleStage::PostScaleUp],
            timeout_minutes: 60,
            timeout_action: HookAction::Rollback,
            function: None,
        }],
        alarms: AlarmGuard { enable: true, rollback: true, names: texts(&["errors"]) },
        early_success: EarlySuccess::OFF,
    }
}

fn progress() -> Progress {
    Progress {
        stage: LifecycleStage::PostScaleUp,
        entered_at: Timestamp(1_700_000_000_001),
        base: Some(DeploymentId(7)),
        production: Share::percent(5),
        test: Share::WHOLE,
        is_traffic_shifted: true,
        pauses: vec![Pause {
            id: 1,
            stage: LifecycleStage::PostScaleUp,
            status: HookStatus::AwaitingAction,
            expires_at: Timestamp(1_700_000_000_009),
            timeout_action: HookAction::Rollback,
            function: None,
        }],
    }
}

fn lifecycle_steps() -> Vec<(&'static str, Command)> {
    let production = Share::percent(5);
    let test = Share::WHOLE;
    vec![
        (
            "advance_deployment-alarm",
            advance(DeploymentStep::Alarm { alarms: texts(&["errors"]), rollback_to: Some(DeploymentId(7)) }),
        ),
        (
            "advance_deployment-recover",
            advance(DeploymentStep::Recover { healthy_at: Timestamp(1_700_000_060_000) }),
        ),
        ("advance_deployment-bake", advance(DeploymentStep::Bake)),
        (
            "advance_deployment-proceed",
            advance(DeploymentStep::Proceed { from: LifecycleStage::ScaleUp, production }),
        ),
        ("advance_deployment-direct", advance(DeploymentStep::ShiftTraffic { production, test })),
        ("advance_deployment-resume", advance(DeploymentStep::Resume { pause: 1, is_timeout: true })),
        (
            "set_alarm_state",
            Command::SetAlarmState(SetAlarmState {
                name: "errors".into(),
                state: Some(AlarmState::Alarm),
                reason: "5 of 5 datapoints".into(),
                since: Some(Timestamp(1_700_000_000_000)),
            }),
        ),
        (
            "change_volume",
            volume(VolumeChange::Create { home: INSTANCE, labels: [("a".into(), "b".into())].into() }),
        ),
        ("change_volume-hold", volume(VolumeChange::Hold(VolumeHold { id: 7, until: Timestamp(1200) }))),
        ("change_volume-release", volume(VolumeChange::Release { id: 7 })),
        (
            "change_volume-relocate",
            volume(VolumeChange::Relocate { id: 7, home: INSTANCE, is_new_copy: true }),
        ),
        ("change_volume-delete", volume(VolumeChange::Delete)),
    ]
}

fn volume(change: VolumeChange) -> Command {
    let key = VolumeKey::Shared { cluster: "default".parse().unwrap(), name: "db".into() };
    Command::ChangeVolume(ChangeVolume { key, change })
}

fn configuration() -> DeploymentConfiguration {
    let threshold = Threshold { kind: ThresholdType::Count, value: 7 };
    DeploymentConfiguration {
        circuit_breaker: CircuitBreaker {
            enable: true,
            rollback: true,
            reset_on_healthy_task: false,
            threshold,
        },
        healthy_after_s: Some(10),
        rollout: rollout(),
        ..DeploymentConfiguration::between(50, 150)
    }
}

fn create_service() -> CreateService {
    CreateService {
        key: key(),
        definition: Some(definition()),
        desired_count: 6,
        scheduling_strategy: SchedulingStrategy::Replica,
        deployment_configuration: configuration(),
        placement_constraints: constraints(),
        placement_strategy: strategies(),
        launch_type: LaunchType::External,
        capacity_provider_strategy: capacity_provider_strategy(),
        network: Some(network_configuration()),
        settings: settings(),
        tags: tags(),
        deployment: DEPLOYMENT,
        created_by: "arn:aws:iam::000000000000:user/ann".into(),
        token: Some(token()),
        verbatim: Verbatim::default(),
        routing: Routing::default(),
        volumes: Vec::new(),
    }
}

fn task_set() -> TaskSet {
    TaskSet {
        external_id: "blue".into(),
        scale: Share::from_thousandths(33_300).unwrap(),
        launch_type: LaunchType::External,
        capacity_provider_strategy: capacity_provider_strategy(),
        network: None,
        tags: tags(),
        verbatim: Verbatim::default(),
        routing: Routing::default(),
    }
}

fn task_set_commands() -> Vec<(&'static str, Command)> {
    let key = key();
    let id = DEPLOYMENT;
    let definition = definition();
    let new = CreateTaskSet { key: key.clone(), id, definition, task_set: task_set(), token: Some(token()) };
    let scale = Share::WHOLE;
    vec![
        ("create_task_set", Command::CreateTaskSet(new.clone())),
        (
            "create_task_set-network",
            Command::CreateTaskSet(CreateTaskSet {
                task_set: TaskSet { network: Some(network_configuration()), ..task_set() },
                ..new
            }),
        ),
        ("scale_task_set", Command::ScaleTaskSet(ScaleTaskSet { key: key.clone(), id, scale })),
        ("promote_task_set", Command::PromoteTaskSet(PromoteTaskSet { key: key.clone(), id })),
        ("delete_task_set", Command::DeleteTaskSet(DeleteTaskSet { key, id, force: true })),
    ]
}

fn advance(step: DeploymentStep) -> Command {
    Command::AdvanceDeployment(AdvanceDeployment {
        key: key(),
        deployment: DEPLOYMENT,
        step,
        events: texts(&["(service front) has reached a steady state."]),
    })
}

fn service_commands() -> Vec<(&'static str, Command)> {
    let changes = ServiceChanges {
        definition: Some(definition()),
        desired_count: Some(0),
        deployment_configuration: configuration().into(),
        settings: settings().into(),
        placement_constraints: Some(Vec::new()),
        placement_strategy: Some(strategies()),
        capacity_provider_strategy: Some(capacity_provider_strategy()),
        network: Some(network_configuration()),
        force_new_deployment: true,
        revision: None,
        verbatim: Verbatim::default(),
        routing: RoutingChange::default(),
        volumes: None,
    };
    let early_success =
        EarlySuccess { enable: true, healthy_percent: 80, cleanup: RevisionCleanup::Deferred };
    let rollout = RolloutChange { early_success: Some(early_success), ..RolloutChange::default() };
    let former = ServiceChanges {
        revision: Some(DeploymentId(7)),
        deployment_configuration: DeploymentConfigurationChange { rollout, ..Default::default() },
        ..ServiceChanges::default()
    };
    let update =
        |changes| Command::UpdateService(UpdateService { key: key(), changes, deployment: DEPLOYMENT });
    vec![
        ("create_service", Command::CreateService(create_service())),
        ("update_service", update(changes)),
        ("update_service-nothing", update(ServiceChanges::default())),
        ("update_service-former", update(former)),
        ("delete_service", Command::DeleteService(DeleteService { key: key(), force: true })),
        ("advance_deployment", advance(DeploymentStep::Complete)),
        ("advance_deployment-retire", advance(DeploymentStep::Retire)),
        (
            "advance_deployment-fail",
            advance(DeploymentStep::Fail {
                cause: FailureCause::CircuitBreaker,
                rollback_to: Some(DeploymentId(7)),
            }),
        ),
        ("advance_deployment-resize", advance(DeploymentStep::Resize { desired_count: 3 })),
        (
            "advance_deployment-unplaced",
            advance(DeploymentStep::Unplaced { count: 2, next_count_at: Timestamp(1_700_000_015_000) }),
        ),
        ("close_service", Command::CloseService(CloseService { key: key() })),
        (
            "record_service_events",
            Command::RecordServiceEvents(RecordServiceEvents {
                key: key(),
                messages: texts(&["one", "two"]),
            }),
        ),
    ]
}

fn task_commands() -> Vec<(&'static str, Command)> {
    let standalone = NewTask {
        instance: None,
        overrides: TaskOverride::default(),
        service: None,
        tags: Vec::new(),
        distinct_instance: false,
        network: None,
        ..new_task()
    };
    vec![
        (
            "start_tasks",
            Command::StartTasks(StartTasks {
                cluster: cluster(),
                tasks: vec![new_task(), standalone],
                token: Some(token()),
            }),
        ),
        (
            "complete_call",
            Command::CompleteCall(CompleteCall {
                token: token().token,
                tasks: vec![TASK, TaskId(1)],
                failures: vec![failure()],
            }),
        ),
        (
            "place_tasks",
            Command::PlaceTasks(PlaceTasks { cluster: cluster(), placements: vec![(TASK, INSTANCE)] }),
        ),
        (
            "stop_tasks",
            Command::StopTasks(StopTasks {
                cluster: cluster(),
                tasks: vec![TASK, TaskId(1)],
                stop_code: StopCode::UserInitiated,
                reason: "enough".into(),
            }),
        ),
        ("report_tasks", Command::ReportTasks(ReportTasks { instance: INSTANCE, reports: vec![report()] })),
        (
            "purge_stopped_tasks",
            Command::PurgeStoppedTasks(PurgeStoppedTasks {
                stopped_before: Timestamp(1_700_000_000_000),
                count_max: 500,
            }),
        ),
    ]
}

fn caller_commands() -> Vec<(&'static str, Command)> {
    let setting = |value: Option<&str>| {
        Command::SetAccountSetting(SetAccountSetting {
            name: AccountSettingName::TaskLongArnFormat,
            principal: "arn:aws:iam::000000000000:user/ann".into(),
            value: value.map(Into::into),
        })
    };
    let protect = |duration_ms| {
        Command::ProtectTasks(ProtectTasks { cluster: cluster(), tasks: vec![TASK], duration_ms })
    };
    vec![
        (
            "change_tags",
            Command::ChangeTags(ChangeTags {
                resource: TaggedResource::Service(key()),
                set: tags(),
                removed: texts(&["old"]),
            }),
        ),
        (
            "change_tags-task_set",
            Command::ChangeTags(ChangeTags {
                resource: TaggedResource::TaskSet(key(), DEPLOYMENT),
                set: tags(),
                removed: texts(&["old"]),
            }),
        ),
        ("set_account_setting", setting(Some("enabled"))),
        (
            "set_network_range",
            Command::SetNetworkRange(SetNetworkRange { range: "10.0.0.0/16".parse().unwrap() }),
        ),
        (
            "create_security_group",
            Command::CreateSecurityGroup(CreateSecurityGroup {
                name: "web".into(),
                description: "what the world sees".into(),
            }),
        ),
        (
            "change_security_group_rules",
            Command::ChangeSecurityGroupRules(ChangeSecurityGroupRules {
                group: SecurityGroupId::of("web"),
                allowed: security_group_rules(),
                revoked: vec![SecurityGroupRule::allow_all(Direction::Egress)],
            }),
        ),
        (
            "delete_security_group",
            Command::DeleteSecurityGroup(DeleteSecurityGroup { group: SecurityGroupId::of("web") }),
        ),
        ("set_account_setting-default", setting(None)),
        ("protect_tasks", protect(Some(7_200_000))),
        ("protect_tasks-end", protect(None)),
    ]
}

fn provider_settings() -> ProviderSettings {
    let scaling =
        ManagedScaling { enabled: true, target_percent: 90, step_min: 2, step_max: 5, warmup_s: 60 };
    ProviderSettings { scaling, termination_protection: true, draining: true }
}

fn execute_command() -> ExecuteCommandConfiguration {
    let log = ExecuteCommandLog {
        log_group: "logs".into(),
        log_group_encrypted: true,
        bucket: "bucket".into(),
        bucket_encrypted: true,
        key_prefix: "sessions".into(),
    };
    ExecuteCommandConfiguration {
        kms_key_id: "key".into(),
        logging: status::ExecuteCommandLogging::Override,
        log: Some(log),
    }
}

fn capacity() -> ClusterCapacity {
    ClusterCapacity { providers: vec![provider()], default_strategy: capacity_provider_strategy() }
}

fn capacity_commands() -> Vec<(&'static str, Command)> {
    let attribute = Attribute { name: "stack".into(), value: Some("prod".into()) };
    vec![
        (
            "put_attributes",
            Command::PutAttributes(PutAttributes {
                cluster: cluster(),
                attributes: vec![(INSTANCE, attribute)],
            }),
        ),
        (
            "delete_attributes",
            Command::DeleteAttributes(DeleteAttributes {
                cluster: cluster(),
                attributes: vec![(INSTANCE, "stack".into())],
            }),
        ),
        (
            "update_cluster",
            Command::UpdateCluster(UpdateCluster {
                name: cluster(),
                container_insights: Some(ContainerInsights::Enhanced),
                execute_command: Some(execute_command()),
                capacity: Some(capacity()),
                verbatim: Verbatim::default(),
                default_namespace_arn: None,
            }),
        ),
        (
            "create_capacity_provider",
            Command::CreateCapacityProvider(CreateCapacityProvider {
                name: provider(),
                group: "workers".into(),
                settings: provider_settings(),
                tags: tags(),
            }),
        ),
        (
            "update_capacity_provider",
            Command::UpdateCapacityProvider(UpdateCapacityProvider {
                name: provider(),
                settings: provider_settings(),
            }),
        ),
        (
            "delete_capacity_provider",
            Command::DeleteCapacityProvider(DeleteCapacityProvider { name: provider() }),
        ),
        (
            "scale_fleet",
            Command::ScaleFleet(ScaleFleet { provider: provider(), size: 7, leaving: vec![INSTANCE] }),
        ),
    ]
}

/// Returns the samples keyed by file name: the command's field name in the log, optionally followed by a
/// hyphen and a variant name.
pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    let mut all = vec![
        ("create_cluster", Command::CreateCluster(CreateCluster { name: cluster(), tags: tags() })),
        ("delete_cluster", Command::DeleteCluster(DeleteCluster { name: cluster() })),
        (
            "register_task_definition",
            Command::RegisterTaskDefinition(RegisterTaskDefinition {
                spec: spec(),
                registered_by: "arn:aws:iam::000000000000:user/ann".into(),
                requires_attributes: attributes(),
                compatibilities: texts(&["EC2"]),
            }),
        ),
        (
            "deregister_task_definition",
            Command::DeregisterTaskDefinition(DeregisterTaskDefinition { id: definition() }),
        ),
        ("delete_task_definition", Command::DeleteTaskDefinition(DeleteTaskDefinition { id: definition() })),
        (
            "purge_task_definitions",
            Command::PurgeTaskDefinitions(PurgeTaskDefinitions { ids: vec![definition()] }),
        ),
        ("register_instance", Command::RegisterInstance(register_instance())),
        (
            "set_instance_status",
            Command::SetInstanceStatus(SetInstanceStatus {
                cluster: cluster(),
                instance: INSTANCE,
                status: InstanceStatus::Draining,
            }),
        ),
        (
            "set_instances_connected",
            Command::SetInstancesConnected(SetInstancesConnected {
                changes: vec![(INSTANCE, true), (InstanceId(1), false)],
            }),
        ),
        (
            "deregister_instance",
            Command::DeregisterInstance(DeregisterInstance {
                cluster: cluster(),
                instance: INSTANCE,
                force: true,
            }),
        ),
        ("raise_feature_level", Command::RaiseFeatureLevel(1)),
    ];
    all.extend(caller_commands());
    all.extend(capacity_commands());
    all.extend(task_commands());
    all.extend(service_commands());
    all.extend(task_set_commands());
    all.extend(lifecycle_steps());
    all.extend(access_commands());
    all.extend(crate::verbatim::commands(&all));
    all.extend(crate::routing::commands(&all));
    all.extend(crate::hooks::commands(&all));
    all.push(("change_network", crate::vpc::sample()));
    all.push(("commit_with", crate::store::sample_with_command()));
    all.extend(conditional_commands());
    all
}

fn conditional_commands() -> [(&'static str, Command); 2] {
    use barque_state::command::{Conditional, Precondition};
    let conditional = |precondition| {
        Command::Conditional(Conditional {
            precondition,
            command: crate::store::sample_with_command().into(),
        })
    };
    let unused_token = Precondition::UnusedToken { token: token(), resource: "web".into() };
    [("conditional", conditional(Precondition::Version(0))), ("conditional-token", conditional(unused_token))]
}

fn audit_record() -> AuditRecord {
    AuditRecord {
        at: Timestamp(1300),
        principal: "arn:aws:iam::000000000000:user/ann".into(),
        source: "10.0.0.1".into(),
        action: "ecs:DeleteCluster".into(),
        resources: "arn:aws:ecs:us-east-1:000000000000:cluster/default".into(),
        outcome: "OK".into(),
        master: "m-1".into(),
        count: 1,
    }
}

fn access_commands() -> Vec<(&'static str, Command)> {
    vec![
        ("commit", crate::store::sample()),
        ("record_calls", Command::RecordCalls(RecordCalls { records: vec![audit_record()] })),
        ("revoke_identity", Command::RevokeIdentity(RevokeIdentity { identity: "operator/ann".into() })),
        (
            "record_master_event",
            Command::RecordMasterEvent(RecordMasterEvent { master: "m-1".into(), message: "it left".into() }),
        ),
    ]
}

fn rejections() -> Vec<Rejection> {
    vec![
        Rejection::Invalid(Invalid::parameter("parameter")),
        Rejection::Invalid(Invalid::client("client")),
        Rejection::ClusterNotFound(cluster()),
        Rejection::ClusterInactive(cluster()),
        Rejection::ClusterContainsInstances(cluster()),
        Rejection::ClusterContainsServices(cluster()),
        Rejection::ClusterContainsTasks(cluster()),
        Rejection::TaskDefinitionNotFound("web:8".into()),
        Rejection::TaskDefinitionInactive(definition()),
        Rejection::InstanceNotFound(INSTANCE),
        Rejection::InstanceInOtherCluster(INSTANCE, cluster()),
        Rejection::InstanceNotActive(INSTANCE),
        Rejection::InstanceDisconnected(INSTANCE),
        Rejection::InstanceHasTasks(INSTANCE),
        Rejection::InsufficientResources {
            instance: INSTANCE,
            free: Resources { cpu_units: 1, memory_mib: 2 },
            required: Resources { cpu_units: 3, memory_mib: 4 },
        },
        Rejection::PortInUse { instance: INSTANCE, port: Port { protocol: Protocol::Udp, number: 53 } },
        Rejection::AttributeMissing { instance: INSTANCE, attribute: attributes().remove(0) },
        Rejection::NotDistinct(INSTANCE),
        Rejection::TaskExists(TASK),
        Rejection::TaskNotFound(TASK),
        Rejection::ServiceNotFound(key()),
        Rejection::ServiceNotActive(key()),
        Rejection::ServiceExists(key()),
        Rejection::ServiceScaledAboveZero(key()),
        Rejection::DeploymentNotFound(key(), DEPLOYMENT),
        Rejection::DeploymentHasTasks(key(), DEPLOYMENT),
        Rejection::ServiceHasTasks(key()),
        Rejection::ServiceChanged(key()),
        Rejection::TooManyTaskSets(key()),
        Rejection::TokenConflict(vec![TASK]),
        Rejection::FeatureLevelTooLow(1),
        Rejection::VersionConflict(7),
    ]
    .into_iter()
    .chain(capacity_rejections().map(Rejection::Capacity))
    .chain(network_rejections().map(Rejection::Network))
    .collect()
}

fn network_rejections() -> impl Iterator<Item = NetworkRejection> {
    [
        NetworkRejection::NoInterface(INSTANCE),
        NetworkRejection::OutsideSubnets(INSTANCE),
        NetworkRejection::NoAddress(SubnetId::of("us-east-1a")),
        NetworkRejection::InUse,
    ]
    .into_iter()
}

fn capacity_rejections() -> impl Iterator<Item = CapacityRejection> {
    [
        CapacityRejection::TaskNotWaiting(TASK),
        CapacityRejection::TooManyAttributes(INSTANCE),
        CapacityRejection::ProviderNotFound(provider()),
        CapacityRejection::ProviderExists(provider()),
        CapacityRejection::GroupInUse(provider()),
        CapacityRejection::ProviderInUse(provider()),
        CapacityRejection::ProviderAssociated(provider(), cluster()),
        CapacityRejection::InstanceNotIdle(INSTANCE),
        CapacityRejection::InsufficientDevices(INSTANCE, ResourceType::Gpu),
    ]
    .into_iter()
}

fn requests() -> Vec<(RequestId, RequestRecord)> {
    let done = [
        RequestOutcome::Done,
        RequestOutcome::Cluster(cluster()),
        RequestOutcome::TaskDefinition(definition()),
        RequestOutcome::Instance(INSTANCE),
        RequestOutcome::Service(key()),
        RequestOutcome::Tasks { accepted: vec![TASK], rejected: vec![(TASK, Rejection::TaskExists(TASK))] },
    ];
    numbered(done.into_iter().chain(rejections().into_iter().map(RequestOutcome::Rejected)))
}

pub(crate) fn numbered(outcomes: impl Iterator<Item = RequestOutcome>) -> Vec<(RequestId, RequestRecord)> {
    (1..)
        .zip(outcomes)
        .map(|(index, outcome)| {
            let used = RequestRecord { applied_at: Timestamp(1_700_000_000_000 + index), index, outcome };
            (RequestId(u128::from(index) << 64), used)
        })
        .collect()
}

fn task() -> Task {
    let new = new_task();
    let report = report();
    let containers = report.containers.into_iter().map(|container| ContainerState {
        name: container.name,
        image: "nginx:1.27".into(),
        image_digest: container.image_digest,
        runtime_id: container.runtime_id,
        last_status: container.last_status,
        exit_code: container.exit_code,
        reason: container.reason,
        health: container.health,
        network_bindings: container.network_bindings,
        restart_count: container.restart_count,
    });
    Task {
        id: new.id,
        cluster: cluster(),
        instance: new.instance,
        definition: new.definition,
        overrides: new.overrides,
        group: new.group,
        started_by: new.started_by,
        service: new.service,
        launch_type: new.launch_type,
        capacity_provider: new.capacity_provider,
        placement: new.placement,
        tags: new.tags,
        enable_execute_command: new.enable_execute_command,
        reserved: Resources { cpu_units: 256, memory_mib: 512 },
        ports: vec![Port { protocol: Protocol::Tcp, number: 8080 }],
        desired_status: DesiredStatus::Stopped,
        last_status: TaskStatus::Deprovisioning,
        health: report.health,
        health_changed_at: Timestamp(1_700_000_000_003),
        containers: containers.collect(),
        generation: 41,
        version: 5,
        stop_code: report.stop_code,
        stopped_reason: report.reason,
        times: TaskTimes {
            created_at: Timestamp(1_700_000_000_000),
            pull_started_at: report.pull_started_at,
            pull_stopped_at: report.pull_stopped_at,
            started_at: report.started_at,
            stopping_at: Some(Timestamp(1_700_000_000_005)),
            execution_stopped_at: report.execution_stopped_at,
            stopped_at: Some(Timestamp(1_700_000_000_006)),
        },
        protected_until: Some(Timestamp(1_700_000_000_007)),
        fence_after_s: Some(30),
        devices: vec![DeviceShare { container: "app".into(), device: gpu(), thousandths: 500 }],
        network: new.network,
        interface: Some(NetworkInterface {
            vpc: VpcId::DEFAULT,
            subnet: SubnetId::of("us-east-1a"),
            address: "10.0.0.4".parse().unwrap(),
            network: "10.0.0.0/16".parse().unwrap(),
            is_released: true,
        }),
        routing: None,
        target_health: TargetHealth::Initial,
        drain: None,
    }
}

fn service() -> Service {
    let new = create_service();
    Service {
        key: new.key,
        status: ServiceStatus::Draining,
        scheduling_strategy: new.scheduling_strategy,
        controller: DeploymentController::External,
        definition: new.definition,
        desired_count: new.desired_count,
        deployment_configuration: new.deployment_configuration,
        placement_constraints: new.placement_constraints,
        placement_strategy: new.placement_strategy,
        launch_type: new.launch_type,
        capacity_provider_strategy: new.capacity_provider_strategy,
        network: new.network.clone(),
        settings: new.settings,
        tags: new.tags,
        revisions: vec![ServiceRevision {
            id: DEPLOYMENT,
            definition: definition(),
            launch_type: new.launch_type,
            capacity_provider_strategy: capacity_provider_strategy(),
            network: new.network,
            image_digests: BTreeMap::new(),
            created_at: Timestamp(1_700_000_000_000),
            routing: Routing::default(),
            volumes: Vec::new(),
        }],
        history: vec![ServiceDeployment {
            id: DEPLOYMENT,
            status: ServiceDeploymentStatus::RollbackInProgress,
            status_reason: "reason".into(),
            sources: vec![DeploymentId(7)],
            target: DEPLOYMENT,
            rollback: Some(Rollback {
                reason: "reason".into(),
                started_at: Timestamp(1_700_000_000_001),
                revision: DeploymentId(7),
            }),
            configuration: configuration(),
            failed_tasks: 3,
            failing_since: Timestamp(1_700_000_000_002),
            tripped: true,
            preexisting_alarms: texts(&["slowness"]),
            triggered_alarms: texts(&["errors"]),
            progress: Some(progress()),
            created_at: Timestamp(1_700_000_000_000),
            updated_at: Timestamp(1_700_000_000_003),
            finished_at: Some(Timestamp(1_700_000_000_004)),
        }],
        deployments: vec![Deployment {
            id: DEPLOYMENT,
            status: DeploymentStatus::Primary,
            definition: definition(),
            desired_count: 6,
            failed_tasks: 2,
            rollout_state: RolloutState::InProgress,
            rollout_state_reason: "ECS deployment in progress.".into(),
            created_at: Timestamp(1_700_000_000_000),
            updated_at: Timestamp(1_700_000_000_001),
            next_start_at: Timestamp(1_700_000_000_002),
            task_set: Some(task_set()),
        }],
        events: vec![ServiceEvent { id: 9, at: Timestamp(1_700_000_000_003), message: "event".into() }],
        version: 3,
        created_at: Timestamp(1_700_000_000_000),
        created_by: new.created_by,
        verbatim: Verbatim::default(),
        routing: Routing::default(),
        volumes: Vec::new(),
    }
}

fn instance() -> ContainerInstance {
    let command = register_instance();
    ContainerInstance {
        id: command.id,
        cluster: command.cluster,
        name: command.name,
        status: InstanceStatus::Active,
        connected: true,
        connectivity_changed_at: Timestamp(1_700_000_000_001),
        registered: command.registered,
        reserved_ports: command.reserved_ports,
        attributes: command.attributes,
        devices: command.devices,
        agent_version: command.agent_version,
        runtime_version: command.runtime_version,
        registered_at: Timestamp(1_700_000_000_000),
        version: 2,
        tags: tags(),
        verbatim: Verbatim::default(),
    }
}

fn security_group_rules() -> Vec<SecurityGroupRule> {
    let ports = PortRange { first: 8000, last: 8080 };
    let rule = |traffic, peer: &str| SecurityGroupRule {
        direction: Direction::Ingress,
        traffic,
        peer: peer.parse().unwrap(),
    };
    vec![
        rule(Traffic::Tcp(ports), "10.0.0.0/8"),
        rule(Traffic::Udp(PortRange::ALL), &SecurityGroupId::of("front").to_string()),
        rule(Traffic::Icmp, "192.0.2.1/32"),
    ]
}

fn token_use(failures: Vec<Failure>) -> TokenRecord {
    TokenRecord {
        parameters_digest: token().parameters_digest,
        used_at: Timestamp(1_700_000_000_000),
        tasks: vec![TASK],
        failures,
        resource: String::new(),
    }
}

fn known_provider() -> CapacityProvider {
    CapacityProvider {
        name: provider(),
        group: "workers".into(),
        settings: provider_settings(),
        machine: None,
        tags: tags(),
        fleet: Fleet { size: 3, scaled_at: Timestamp(1_700_000_000_000), leaving: vec![INSTANCE] },
        version: 4,
        predecessor_version: 0,
    }
}

/// Returns a state with a deleted capacity provider.
pub(crate) fn deleted_provider_parts() -> StateParts {
    StateParts {
        feature_level: 1,
        deleted_capacity_providers: vec![Arc::new(known_provider())],
        ..StateParts::default()
    }
}

/// Returns a state with the kinds of values that were added after [`parts`] was frozen.
pub(crate) fn later_parts() -> StateParts {
    let group = SecurityGroup {
        version: 0,
        vpc: VpcId::DEFAULT,
        details: BTreeMap::new(),
        id: SecurityGroupId::of("web"),
        name: "web".into(),
        description: "what the world sees".into(),
        rules: security_group_rules().into_iter().collect(),
        created_at: Timestamp(1_700_000_000_000),
    };
    let machine = Machine {
        size: Resources { cpu_units: 256, memory_mib: 512 },
        zones: texts(&["us-east-1a", "us-east-1b"]),
    };
    StateParts {
        feature_level: 1,
        security_groups: vec![Arc::new(group)],
        capacity_providers: vec![Arc::new(CapacityProvider { machine: Some(machine), ..known_provider() })],
        tokens: vec![(token().token, token_use(vec![failure()]))],
        audit: AuditHead::default().after(&audit_record()),
        revocations: vec![Revocation { identity: "operator/ann".into(), revoked_at: Timestamp(1200) }],
        ..StateParts::default()
    }
}

/// Returns a state with at least one value of every kind, except those in [`later_parts`].
pub(crate) fn parts() -> StateParts {
    StateParts {
        now: Timestamp(1_700_000_100_000),
        last_applied: 42,
        feature_level: 1,
        digest: 0x0bad_cafe_0bad_cafe,
        clusters: vec![Arc::new(Cluster {
            version: 0,
            name: cluster(),
            active: true,
            created_at: Timestamp(1_700_000_000_000),
            tags: tags(),
            settings: ClusterSettings {
                container_insights: Some(ContainerInsights::Enabled),
                execute_command: Some(execute_command()),
                capacity: capacity(),
                verbatim: Verbatim::default(),
                default_namespace_arn: String::new(),
            },
        })],
        capacity_providers: vec![Arc::new(known_provider())],
        task_definitions: vec![Arc::new(TaskDefinition {
            id: definition(),
            spec: spec(),
            status: TaskDefinitionStatus::Inactive,
            registered_at: Timestamp(1_700_000_000_000),
            registered_by: "arn:aws:iam::000000000000:user/ann".into(),
            deregistered_at: Some(Timestamp(1_700_000_000_009)),
            delete_requested_at: Some(Timestamp(1_700_000_000_010)),
            requires_attributes: attributes(),
            compatibilities: texts(&["EC2"]),
        })],
        last_revisions: vec![definition()],
        instances: vec![Arc::new(instance())],
        tasks: vec![Arc::new(task())],
        services: vec![Arc::new(service())],
        closed_services: vec![(Timestamp(1_700_000_000_004), key())],
        tokens: vec![(token().token, token_use(Vec::new()))],
        requests: requests(),
        alarms: vec![Arc::new(Alarm {
            name: "errors".into(),
            state: AlarmState::Ok,
            reason: "all is well".into(),
            changed_at: Timestamp(1_700_000_000_000),
        })],
        account_settings: vec![AccountSetting {
            name: AccountSettingName::TaskLongArnFormat,
            principal: "arn:aws:iam::000000000000:user/ann".into(),
            value: "enabled".into(),
        }],
        network: network(),
        ..StateParts::default()
    }
}
