//! Generates arbitrary commands over few names and little capacity, so that they conflict often.

use barque_model::capacity_provider::ProviderSettings;
use barque_model::container_definition::{PortMapping, ResourceRequirement, ResourceType};
use barque_model::device::Device;
use barque_model::fargate::Machine;
use barque_model::id::ServiceKey;
use barque_model::security_group::{Direction, Peer};
use barque_model::task::NetworkBinding;
use barque_model::task_definition::{NetworkMode, TaskDefinitionSpec};
use barque_model::{
    AccountSettingName, Attribute, AuditRecord, CapacityProviderName, ClusterCapacity, ClusterName,
    ContainerDefinition, ContainerReport, DeploymentConfiguration, DeploymentConfigurationChange,
    DeploymentId, DeploymentStrategy, FailureCause, Family, HealthStatus, InstanceId, InstanceStatus,
    LaunchType, LifecycleStage, NetworkConfiguration, PlacementConstraint, PlacementRules, Port, Protocol,
    Resources, RolloutChange, Routing, SchedulingStrategy, SecurityGroupId, SecurityGroupRule, ServiceName,
    Share, StopCode, SubnetId, Tag, TaggedResource, TaskDefinitionId, TaskId, TaskOverride, TaskReport,
    TaskSet, TaskStatus, Timestamp, Verbatim, capability,
};
use barque_state::command::*;
use barque_state::{Command, Entry, RequestId};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

const CLUSTERS: [&str; 2] = ["blue", "red"];
const FAMILIES: [&str; 2] = ["web", "job"];
/// A family whose tasks use `awsvpc` mode.
const AWSVPC_FAMILY: &str = "apart";
/// A family whose tasks use half a GPU.
const GPU_FAMILY: &str = "train";
/// A Fargate instance in the first cluster, sized for one task of the family [`AWSVPC_FAMILY`].
const FARGATE_INSTANCE: u128 = 4;
const SERVICES: [&str; 2] = ["site", "queue"];

/// Generates a log: the prelude, followed by arbitrary commands.
pub fn log(length: usize) -> impl Strategy<Value = Vec<Entry>> {
    vec((command(), 0..90_000_u64), length / 2..length).prop_map(|commands| {
        let initial = prelude().into_iter().map(|command| (command, 1_000));
        entries(initial.chain(commands))
    })
}

/// Builds entries with unique request IDs and gaps between indexes, as Raft's own entries would leave.
pub fn entries(commands: impl IntoIterator<Item = (Command, u64)>) -> Vec<Entry> {
    let mut now = 1_000_000;
    let timed = commands.into_iter().enumerate().map(|(offset, (command, delay_ms))| {
        now += delay_ms;
        let index = offset as u64 * 2 + 1;
        // Proposers' clocks differ, so some entries are timestamped before the state's clock.
        let proposed_at = Timestamp(now - delay_ms % 7 * 1_000);
        let request = RequestId(u128::from(index) << 64 | u128::from(delay_ms));
        Entry { index, proposed_at, request, principal: "test".into(), calls: Vec::new(), command }
    });
    timed.collect()
}

/// Returns commands that create two clusters with two instances each, the families and a service, so that
/// most commands have a target.
pub fn prelude() -> Vec<Command> {
    let mut commands = Vec::new();
    for name in CLUSTERS {
        commands.push(Command::CreateCluster(CreateCluster { name: cluster_name(name), tags: Vec::new() }));
    }
    for number in 0..4 {
        let cluster = CLUSTERS[usize::try_from(number).unwrap() / 2];
        commands.push(register_instance(number, cluster, 800, 800, false));
    }
    for (family, port) in FAMILIES.into_iter().zip([None, Some(80)]) {
        commands.push(register_definition(family, 256, 256, port));
    }
    commands.push(register_instance(
        FARGATE_INSTANCE,
        cluster_of(InstanceId(FARGATE_INSTANCE)),
        800,
        800,
        false,
    ));
    commands.push(register_definition(AWSVPC_FAMILY, 64, 64, None));
    commands.push(register_definition(GPU_FAMILY, 64, 64, None));
    commands.push(network_range("10.0.0.0/24"));
    commands.push(Command::CreateCapacityProvider(CreateCapacityProvider {
        name: spot(),
        group: "spot".into(),
        settings: ProviderSettings::default(),
        tags: Vec::new(),
    }));
    commands.push(capacity("blue", vec![spot()]));
    let deployment = DeploymentId(1);
    commands.push(create_service(key("blue", "site"), definition("web", 1), 3, deployment, None));
    commands
}

fn command() -> impl Strategy<Value = Command> {
    prop_oneof![
        1 => any_cluster().prop_map(|name| Command::CreateCluster(CreateCluster { name, tags: Vec::new() })),
        1 => any_cluster().prop_map(|name| Command::DeleteCluster(DeleteCluster { name })),
        1 => (select(&FAMILIES[..]), 1..400_u32, 1..400_u32, option::of(80..82_u16))
            .prop_map(|(family, cpu, memory, port)| register_definition(family, cpu, memory, port)),
        1 => any_definition().prop_map(|id| Command::DeregisterTaskDefinition(DeregisterTaskDefinition { id })),
        1 => any_definition().prop_map(|id| Command::DeleteTaskDefinition(DeleteTaskDefinition { id })),
        1 => any_definition()
            .prop_map(|id| Command::PurgeTaskDefinitions(PurgeTaskDefinitions { ids: vec![id] })),
        1 => (0..6_u128, select(&CLUSTERS[..]), 300..1500_u32, 300..1500_u32, any::<bool>())
            .prop_map(|(id, cluster, cpu, memory, reserves_http_port)| register_instance(id, cluster, cpu, memory, reserves_http_port)),
        1 => (any_cluster(), any_instance(), select(InstanceStatus::ALL)).prop_map(|(cluster, instance, status)| {
            Command::SetInstanceStatus(SetInstanceStatus { cluster, instance, status })
        }),
        1 => vec((any_instance(), prop::bool::weighted(0.8)), 0..3)
            .prop_map(|changes| Command::SetInstancesConnected(SetInstancesConnected { changes })),
        1 => (any_cluster(), any_instance(), any::<bool>()).prop_map(|(cluster, instance, force)| {
            Command::DeregisterInstance(DeregisterInstance { cluster, instance, force })
        }),
        12 => start_tasks(),
        4 => (any_cluster(), vec((any_task(), any_instance()), 1..4))
            .prop_map(|(cluster, placements)| Command::PlaceTasks(PlaceTasks { cluster, placements })),
        3 => (any_cluster(), vec(any_task(), 0..4), select(StopCode::ALL)).prop_map(|(cluster, tasks, stop_code)| {
            Command::StopTasks(StopTasks { cluster, tasks, stop_code, reason: "Enough".into() })
        }),
        12 => (option::weighted(0.1, any_instance()), vec(report(), 1..4)).prop_map(|(other_instance, reports)| {
            let instance = other_instance.unwrap_or(default_instance(reports[0].task));
            Command::ReportTasks(ReportTasks { instance, reports })
        }),
        1 => (1_000_000..6_000_000_u64, 0..4_u32).prop_map(|(before, count_max)| {
            let stopped_before = Timestamp(before);
            Command::PurgeStoppedTasks(PurgeStoppedTasks { stopped_before, count_max })
        }),
        12 => service_command(),
        2 => (any_tagged(), select(&["team", "stage"][..]), any::<bool>()).prop_map(|(resource, key, set)| {
            let tag = Tag { key: key.into(), value: "x".into() };
            let (set, removed) = if set { (vec![tag], vec![]) } else { (vec![], vec![tag.key]) };
            Command::ChangeTags(ChangeTags { resource, set, removed })
        }),
        1 => (select(AccountSettingName::ALL), select(&["ann", "bob"][..]), option::of(0..3_u8)).prop_map(
            |(name, principal, value)| {
                let value = value.map(|value| value.to_string());
                Command::SetAccountSetting(SetAccountSetting { name, principal: principal.into(), value })
            }
        ),
        2 => (any_cluster(), vec(any_task(), 0..3), option::of(0..90_000_u64)).prop_map(
            |(cluster, tasks, duration_ms)| Command::ProtectTasks(ProtectTasks { cluster, tasks, duration_ms })
        ),
        2 => capacity_command(),
        2 => access_command(),
        1 => select(&["10.0.0.0/24", "10.1.0.0/16", "10.0.0.0/28"][..]).prop_map(network_range),
        3 => security_group_command(),
        1 => (0..=4_u32).prop_map(Command::RaiseFeatureLevel),
        1 => select(&["m-1", "m-2"][..]).prop_map(|master| {
            Command::RecordMasterEvent(RecordMasterEvent { master: master.into(), message: "it left".into() })
        }),
    ]
}

fn access_command() -> impl Strategy<Value = Command> {
    prop_oneof![
        1 => select(&["ecs:RunTask", "ecs:StopTask"][..]).prop_map(call),
        1 => select(&["operator/ann", "agent/1"][..])
            .prop_map(|text| Command::RevokeIdentity(RevokeIdentity { identity: text.into() })),
    ]
}

fn call(action: &str) -> Command {
    let record = AuditRecord {
        at: Timestamp(1),
        principal: String::new(),
        source: String::new(),
        action: action.into(),
        resources: String::new(),
        outcome: "OK".into(),
        master: String::new(),
        count: 1,
    };
    Command::RecordCalls(RecordCalls { records: vec![record] })
}

fn network_range(text: &str) -> Command {
    Command::SetNetworkRange(SetNetworkRange { range: text.parse().unwrap() })
}

fn any_group() -> impl Strategy<Value = SecurityGroupId> + Clone {
    select(&["default", "front", "back"][..]).prop_map(SecurityGroupId::of)
}

fn security_group_command() -> impl Strategy<Value = Command> {
    let rule = (any_group(), any::<bool>()).prop_map(|(group, is_open)| {
        let everything = SecurityGroupRule::allow_all(Direction::Ingress);
        if is_open { everything } else { SecurityGroupRule { peer: Peer::Group(group), ..everything } }
    });
    prop_oneof![
        select(&["front", "back"][..]).prop_map(|name| {
            let name = name.to_owned();
            let description = String::new();
            Command::CreateSecurityGroup(CreateSecurityGroup { name, description })
        }),
        (any_group(), vec(rule, 1..3), any::<bool>()).prop_map(|(group, rules, is_allowed)| {
            let (allowed, revoked) = if is_allowed { (rules, Vec::new()) } else { (Vec::new(), rules) };
            Command::ChangeSecurityGroupRules(ChangeSecurityGroupRules { group, allowed, revoked })
        }),
        any_group().prop_map(|group| Command::DeleteSecurityGroup(DeleteSecurityGroup { group })),
    ]
}

fn spot() -> CapacityProviderName {
    CapacityProviderName::new("spot").unwrap()
}

fn capacity(cluster: &str, providers: Vec<CapacityProviderName>) -> Command {
    Command::UpdateCluster(UpdateCluster {
        name: cluster_name(cluster),
        container_insights: None,
        execute_command: None,
        capacity: Some(ClusterCapacity { providers, default_strategy: Vec::new() }),
        verbatim: Verbatim::default(),
        default_namespace_arn: None,
    })
}

fn capacity_command() -> impl Strategy<Value = Command> {
    let attribute = select(&["stack", "ecs.os-type", "disk"][..]);
    prop_oneof![
        (select(&CLUSTERS[..]), any::<bool>())
            .prop_map(|(name, has)| capacity(name, Vec::from_iter(has.then(spot)))),
        (any_cluster(), vec((any_instance(), attribute.clone()), 0..3)).prop_map(|(cluster, names)| {
            let put = |(id, name): (InstanceId, &str)| (id, Attribute { name: name.into(), value: None });
            let attributes = names.into_iter().map(put).collect();
            Command::PutAttributes(PutAttributes { cluster, attributes })
        }),
        (any_cluster(), vec((any_instance(), attribute), 0..3)).prop_map(|(cluster, names)| {
            let attributes = names.into_iter().map(|(id, name)| (id, name.into())).collect();
            Command::DeleteAttributes(DeleteAttributes { cluster, attributes })
        }),
        (0..4_u32, vec(any_instance(), 0..3)).prop_map(|(size, leaving)| Command::ScaleFleet(ScaleFleet {
            provider: spot(),
            size,
            leaving
        })),
        Just(Command::DeleteCapacityProvider(DeleteCapacityProvider { name: spot() })),
    ]
}

/// Generates mostly tasks whose instances are in the chosen cluster.
fn start_tasks() -> impl Strategy<Value = Command> {
    let cluster = prop_oneof![5 => Just("blue"), 2 => Just("red")];
    (cluster, vec(new_task(), 1..5), option::weighted(0.2, token())).prop_map(|(name, mut tasks, token)| {
        let is_in_cluster =
            |task: &NewTask| task.instance.is_none_or(|instance| cluster_of(instance) == name);
        tasks.retain(|task| is_in_cluster(task) || task.id.0 == 0);
        Command::StartTasks(StartTasks { cluster: cluster_name(name), tasks, token })
    })
}

/// Tasks of the group `lonely` always request `distinctInstance`, so no two may share an instance.
fn new_task() -> impl Strategy<Value = NewTask> {
    let service = option::weighted(0.5, (select(&SERVICES[..]), any_deployment()));
    let group = select(&["lonely", "family:web"][..]);
    let cpu_units = option::weighted(0.2, prop_oneof![3 => 0..400_u32, 1 => 400..4000_u32]);
    let other_instance = option::weighted(0.1, any_instance());
    let is_waiting = prop::bool::weighted(0.2);
    let subnet = option::weighted(0.1, select(&["", "elsewhere"][..]).prop_map(SubnetId::of));
    let network = (subnet, vec(any_group(), 0..2)).prop_map(|(subnet, security_groups)| {
        let subnets = subnet.into_iter().collect();
        let network = NetworkConfiguration { subnets, security_groups, assign_public_ip: false };
        Some(network).filter(|network| !network.is_unspecified())
    });
    let new =
        (any_task(), (other_instance, is_waiting), any_definition(), service, group, (cpu_units, network))
            .prop_map(
                |(id, (other_instance, is_waiting), definition, service, group, (cpu_units, network))| {
                    NewTask {
                        id,
                        instance: (!is_waiting).then(|| other_instance.unwrap_or(default_instance(id))),
                        definition,
                        overrides: TaskOverride { cpu_units, ..TaskOverride::default() },
                        group: group.to_string(),
                        started_by: String::new(),
                        service: service
                            .map(|(name, deployment)| (ServiceName::new(name).unwrap(), deployment)),
                        launch_type: LaunchType::Ec2,
                        capacity_provider: is_waiting.then(spot),
                        placement: PlacementRules {
                            constraints: Vec::from_iter(
                                (group == "lonely").then_some(PlacementConstraint::DistinctInstance),
                            ),
                            strategy: Vec::new(),
                        },
                        tags: Vec::new(),
                        enable_execute_command: false,
                        distinct_instance: group == "lonely",
                        network,
                    }
                },
            );
    (new, prop::bool::weighted(0.2)).prop_map(|(new, is_fargate)| match is_fargate {
        false => new,
        true => NewTask {
            instance: new.instance.map(|_| InstanceId(FARGATE_INSTANCE)),
            definition: definition(AWSVPC_FAMILY, 1),
            launch_type: LaunchType::Fargate,
            capacity_provider: None,
            service: None,
            ..new
        },
    })
}

fn report() -> impl Strategy<Value = TaskReport> {
    let status = || prop_oneof![2 => select(TaskStatus::ALL), 1 => Just(TaskStatus::Stopped)];
    let container =
        (select(&["main", "none"][..]), status(), option::of(0..3_i32), select(HealthStatus::ALL));
    let time = || option::of((1_000_000..1_100_000_u64).prop_map(Timestamp));
    let code = option::weighted(0.3, select(StopCode::ALL));
    (any_task(), status(), vec(container, 0..3), select(HealthStatus::ALL), code, time(), time()).prop_map(
        |(task, last_status, containers, health, stop_code, pulled, started_at)| TaskReport {
            task,
            last_status,
            containers: containers.into_iter().map(container_report).collect(),
            health,
            stop_code,
            reason: stop_code.map(|code| format!("Because of {code}")).unwrap_or_default(),
            pull_started_at: pulled,
            pull_stopped_at: pulled,
            started_at,
            execution_stopped_at: None,
        },
    )
}

fn container_report(from: (&str, TaskStatus, Option<i32>, HealthStatus)) -> ContainerReport {
    let (name, last_status, exit_code, health) = from;
    ContainerReport {
        name: name.into(),
        last_status,
        runtime_id: "r1".into(),
        image_digest: String::new(),
        is_from_registry: false,
        exit_code,
        reason: String::new(),
        health,
        // The range includes the static ports of the definitions.
        network_bindings: exit_code.into_iter().map(|code| binding(79 + code as u16)).collect(),
        restart_count: 0,
    }
}

fn binding(host_port: u16) -> NetworkBinding {
    NetworkBinding {
        bind_ip: "0.0.0.0".into(),
        container_port: 80,
        host_port,
        port_count: 2,
        protocol: Protocol::Tcp,
    }
}

fn service_command() -> impl Strategy<Value = Command> {
    prop_oneof![
        3 => (any_key(), any_definition(), 0..4_u32, any_deployment(), option::weighted(0.2, token())).prop_map(
            |(key, definition, count, deployment, token)| create_service(key, definition, count, deployment, token)
        ),
        3 => (any_key(), option::weighted(0.3, any_definition()), option::of(0..6_u32), prop::bool::weighted(0.5), (1..4_u64).prop_map(DeploymentId))
            .prop_map(|(key, definition, desired_count, force_new_deployment, deployment)| {
                // Derive the strategy from the ID, so that every second deployment is staged.
                let strategy = deployment.0.is_multiple_of(2).then_some(DeploymentStrategy::BlueGreen);
                let rollout = RolloutChange { strategy, ..RolloutChange::default() };
                let deployment_configuration = DeploymentConfigurationChange { rollout, ..Default::default() };
                let changes = ServiceChanges {
                    definition,
                    desired_count,
                    force_new_deployment,
                    deployment_configuration,
                    ..ServiceChanges::default()
                };
                Command::UpdateService(UpdateService { key, changes, deployment })
            }),
        2 => (any_key(), prop::bool::weighted(0.3))
            .prop_map(|(key, force)| Command::DeleteService(DeleteService { key, force })),
        6 => (any_key(), any_deployment(), step(), messages()).prop_map(|(key, deployment, step, events)| {
            Command::AdvanceDeployment(AdvanceDeployment { key, deployment, step, events })
        }),
        2 => any_key().prop_map(|key| Command::CloseService(CloseService { key })),
        1 => (any_key(), messages())
            .prop_map(|(key, messages)| Command::RecordServiceEvents(RecordServiceEvents { key, messages })),
        1 => (any_key(), 0..4_u32).prop_map(|(key, count)| {
            let new = create_service(key, definition("web", 1), count, DeploymentId(1), None);
            let Command::CreateService(new) = new else { unreachable!("create_service returns CreateService") };
            Command::CreateService(CreateService { definition: None, ..new })
        }),
        3 => task_set_command(),
    ]
}

fn task_set_command() -> impl Strategy<Value = Command> {
    let scale = || (0..=4_u32).prop_map(|quarters| Share::from_thousandths(quarters * 25_000).unwrap());
    let named = || (any_key(), any_deployment());
    prop_oneof![
            4 => (named(), any_definition(), scale(), option::weighted(0.2, token())).prop_map(
                |((key, id), definition, scale, token)| {
                    let task_set = TaskSet {
                        external_id: String::new(),
                        scale,
                        launch_type: LaunchType::Ec2,
                        capacity_provider_strategy: Vec::new(),
                        network: None,
                        tags: Vec::new(),
    verbatim: Verbatim::default(), routing: Routing::default()
    };
                    Command::CreateTaskSet(CreateTaskSet { key, id, definition, task_set, token })
                }
            ),
            2 => (named(), scale())
                .prop_map(|((key, id), scale)| Command::ScaleTaskSet(ScaleTaskSet { key, id, scale })),
            2 => named().prop_map(|(key, id)| Command::PromoteTaskSet(PromoteTaskSet { key, id })),
            2 => (named(), any::<bool>())
                .prop_map(|((key, id), force)| Command::DeleteTaskSet(DeleteTaskSet { key, id, force })),
        ]
}

fn step() -> impl Strategy<Value = DeploymentStep> {
    prop_oneof![
        1 => Just(DeploymentStep::Complete),
        6 => Just(DeploymentStep::Retire),
        1 => (0..9_u64).prop_map(|offset| DeploymentStep::Unplaced { count: 0, next_count_at: Timestamp(offset) }),
        2 => (select(FailureCause::ALL), option::of(any_deployment()))
            .prop_map(|(cause, rollback_to)| DeploymentStep::Fail { cause, rollback_to }),
        1 => option::of(any_deployment())
            .prop_map(|rollback_to| DeploymentStep::Alarm { alarms: vec!["errors".into()], rollback_to }),
        1 => any::<u32>().prop_map(|offset| DeploymentStep::Recover { healthy_at: Timestamp(offset.into()) }),
        1 => Just(DeploymentStep::Bake),
        6 => (select(LifecycleStage::ALL), any::<bool>()).prop_map(|(from, is_over)| {
            let production = if is_over { Share::WHOLE } else { Share::ZERO };
            DeploymentStep::Proceed { from, production }
        }),
        2 => any::<(bool, bool)>().prop_map(|(production, test)| {
            let share = |all| if all { Share::WHOLE } else { Share::ZERO };
            DeploymentStep::ShiftTraffic { production: share(production), test: share(test) }
        }),
        1 => any::<bool>().prop_map(|is_timeout| DeploymentStep::Resume { pause: 1, is_timeout }),
    ]
}

fn messages() -> impl Strategy<Value = Vec<String>> {
    vec(
        select(&["(service site) did something.", "It did something else."][..]).prop_map(String::from),
        0..60,
    )
}

fn token() -> impl Strategy<Value = ClientToken> {
    (0..3_u8, 0..2_u128)
        .prop_map(|(token, parameters_digest)| ClientToken { token: format!("t{token}"), parameters_digest })
}

fn register_instance(
    id: u128,
    cluster: &str,
    cpu_units: u32,
    memory_mib: u32,
    reserves_http_port: bool,
) -> Command {
    let attribute =
        |name: &str, value: Option<&str>| Attribute { name: name.into(), value: value.map(Into::into) };
    let size = Resources { cpu_units: 64, memory_mib: 64 };
    let group = Machine { size, zones: Vec::new() }.group(&cluster_name(cluster));
    let ssh = Port { protocol: Protocol::Tcp, number: if reserves_http_port { 80 } else { 22 } };
    let filters = reserves_http_port.then(|| attribute(capability::SECURITY_GROUPS, None));
    let mut attributes = vec![
        attribute("ecs.capability.task-eni", None),
        attribute(barque_model::attribute::NETWORK_INTERFACES, Some("1")),
        attribute("barque.capability.gpu", None),
    ];
    attributes.extend(filters);
    let fargate_group =
        (id == FARGATE_INSTANCE).then(|| attribute(barque_model::attribute::INSTANCE_GROUP, Some(&group)));
    attributes.extend(fargate_group);
    Command::RegisterInstance(RegisterInstance {
        id: InstanceId(id),
        cluster: cluster_name(cluster),
        name: format!("i-{id}"),
        registered: Resources { cpu_units, memory_mib },
        reserved_ports: vec![ssh],
        attributes,
        // An instance may lose its GPU while tasks use it.
        devices: Vec::from_iter(
            (!reserves_http_port).then(|| Device { kind: ResourceType::Gpu, id: "GPU-0".into() }),
        ),
        agent_version: "1.0.0".into(),
        runtime_version: "sim".into(),
        verbatim: Verbatim::default(),
    })
}

fn register_definition(family: &str, cpu_units: u32, memory_mib: u32, port: Option<u16>) -> Command {
    let mapping = |port| PortMapping { container_port: port, host_port: port, ..PortMapping::default() };
    let container = ContainerDefinition {
        name: "main".into(),
        image: "busybox".into(),
        cpu_units,
        memory_mib: Some(memory_mib),
        essential: true,
        port_mappings: port.map(mapping).into_iter().collect(),
        resource_requirements: Vec::from_iter((family == GPU_FAMILY).then(|| ResourceRequirement {
            kind: ResourceType::Gpu,
            value: "0.5".into(),
            sharing: None,
        })),
        ..ContainerDefinition::default()
    };
    let mut spec = TaskDefinitionSpec::new(Family::new(family).unwrap(), vec![container]);
    if family == AWSVPC_FAMILY {
        spec.network_mode = NetworkMode::Awsvpc;
    }
    Command::RegisterTaskDefinition(RegisterTaskDefinition::new(spec, "test".into()))
}

fn create_service(
    key: ServiceKey,
    definition: TaskDefinitionId,
    desired_count: u32,
    deployment: DeploymentId,
    token: Option<ClientToken>,
) -> Command {
    Command::CreateService(CreateService {
        key,
        definition: Some(definition),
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
        deployment,
        created_by: "test".into(),
        token,
        verbatim: Verbatim::default(),
        volumes: Vec::new(),
        routing: Routing::default(),
    })
}

fn cluster_name(name: &str) -> ClusterName {
    ClusterName::new(name).unwrap()
}

fn definition(family: &str, revision: u32) -> TaskDefinitionId {
    TaskDefinitionId { family: Family::new(family).unwrap(), revision }
}

fn key(cluster: &str, service: &str) -> ServiceKey {
    ServiceKey { cluster: cluster_name(cluster), name: ServiceName::new(service).unwrap() }
}

/// Generates mostly the first cluster, and occasionally one that does not exist.
fn any_cluster() -> impl Strategy<Value = ClusterName> {
    prop_oneof![5 => Just("blue"), 2 => Just("red"), 1 => Just("none"), 2 => Just("bare")]
        .prop_map(cluster_name)
}

fn any_instance() -> impl Strategy<Value = InstanceId> {
    (0..5_u128).prop_map(InstanceId)
}

/// Returns a task's usual instance, so that its start and its reports agree.
fn default_instance(task: TaskId) -> InstanceId {
    InstanceId(task.0 % 4)
}

fn cluster_of(instance: InstanceId) -> &'static str {
    if instance.0 < 2 || instance.0 == FARGATE_INSTANCE { "blue" } else { "red" }
}

fn any_task() -> impl Strategy<Value = TaskId> {
    (0..12_u128).prop_map(TaskId)
}

fn any_definition() -> impl Strategy<Value = TaskDefinitionId> {
    (
        prop_oneof![3 => Just("web"), 1 => Just("job"), 1 => Just(AWSVPC_FAMILY), 1 => Just(GPU_FAMILY)],
        prop_oneof![6 => Just(1), 2 => Just(2), 1 => Just(3)],
    )
        .prop_map(|(family, revision)| definition(family, revision))
}

fn any_deployment() -> impl Strategy<Value = DeploymentId> {
    prop_oneof![4 => Just(1), 2 => Just(2), 1 => Just(3)].prop_map(DeploymentId)
}

fn any_key() -> impl Strategy<Value = ServiceKey> {
    (prop_oneof![4 => Just("blue"), 1 => Just("red")], select(&SERVICES[..]))
        .prop_map(|(cluster, name)| key(cluster, name))
}

fn any_tagged() -> impl Strategy<Value = TaggedResource> {
    prop_oneof![
        any_cluster().prop_map(TaggedResource::Cluster),
        (any_cluster(), any_instance()).prop_map(|(cluster, id)| TaggedResource::Instance(cluster, id)),
        any_key().prop_map(TaggedResource::Service),
        (any_cluster(), any_task()).prop_map(|(cluster, id)| TaggedResource::Task(cluster, id)),
        any_definition().prop_map(TaggedResource::TaskDefinition),
    ]
}
