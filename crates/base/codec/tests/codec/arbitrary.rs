//! Proptest strategies for every value in the log and in snapshots. They generate anything the types allow,
//! meaningful or not, because everything that encodes must decode.

use barque_model::{
    HookFunction, PersistentVolume, Routing, RoutingChange, TargetHealth, VolumeHold, VolumeKey,
};
use std::collections::BTreeMap;
use std::sync::Arc;

use barque_model::capacity_provider::{Fleet, ManagedScaling, ProviderSettings, StrategyItem};
use barque_model::cluster::{ExecuteCommandConfiguration, ExecuteCommandLog};
use barque_model::container_definition::ResourceType;
use barque_model::device::{Device, DeviceShare};
use barque_model::fargate::Machine;
use barque_model::id::ServiceKey;
use barque_model::network::AddressRange;
use barque_model::placement::{BinpackField, SpreadField};
use barque_model::security_group::{AddressBlock, Direction, Peer, PortRange, Traffic};
use barque_model::task::{ContainerOverride, NetworkBinding, TaskTimes};
use barque_model::*;
use barque_state::command::*;
use barque_state::{
    CapacityRejection, Command, NetworkRejection, Rejection, RequestId, RequestOutcome, RequestRecord,
    StateParts, TokenRecord,
};
use proptest::collection::{btree_map, vec};
use proptest::option::of;
use proptest::prelude::*;
use proptest::sample::select;

use crate::arbitrary_definition::spec;

pub(crate) fn text() -> impl Strategy<Value = String> {
    prop_oneof![Just(String::new()), "[a-z]{1,6}", any::<String>()]
}

pub(crate) fn name<T: std::str::FromStr<Err = Invalid> + std::fmt::Debug>() -> impl Strategy<Value = T> {
    "[A-Za-z0-9_-]{1,12}".prop_map(|text| text.parse().unwrap())
}

fn time() -> impl Strategy<Value = Timestamp> {
    any::<u64>().prop_map(Timestamp)
}

/// Excludes 0, which encodes `None`.
pub(crate) fn maybe_time() -> impl Strategy<Value = Option<Timestamp>> {
    of((1..=u64::MAX).prop_map(Timestamp))
}

fn task_id() -> impl Strategy<Value = TaskId> {
    any::<u128>().prop_map(TaskId)
}

fn instance_id() -> impl Strategy<Value = InstanceId> {
    any::<u128>().prop_map(InstanceId)
}

fn deployment_id() -> impl Strategy<Value = DeploymentId> {
    any::<u64>().prop_map(DeploymentId)
}

fn definition_id() -> impl Strategy<Value = TaskDefinitionId> {
    (name(), any::<u32>()).prop_map(|(family, revision)| TaskDefinitionId { family, revision })
}

fn service_key() -> impl Strategy<Value = ServiceKey> {
    (name(), name()).prop_map(|(cluster, name)| ServiceKey { cluster, name })
}

pub(crate) fn tags() -> impl Strategy<Value = Vec<Tag>> {
    vec((text(), text()).prop_map(|(key, value)| Tag { key, value }), 0..3)
}

fn attributes() -> impl Strategy<Value = Vec<Attribute>> {
    vec((text(), of(text())).prop_map(|(name, value)| Attribute { name, value }), 0..3)
}

pub(crate) fn protocol() -> impl Strategy<Value = Protocol> {
    select(vec![Protocol::Tcp, Protocol::Udp])
}

fn port() -> impl Strategy<Value = Port> {
    (protocol(), any::<u16>()).prop_map(|(protocol, number)| Port { protocol, number })
}

fn resources() -> impl Strategy<Value = Resources> {
    any::<(u32, u32)>().prop_map(|(cpu_units, memory_mib)| Resources { cpu_units, memory_mib })
}

pub(crate) fn constraints() -> impl Strategy<Value = Vec<PlacementConstraint>> {
    let item = prop_oneof![
        Just(PlacementConstraint::DistinctInstance),
        text().prop_map(PlacementConstraint::MemberOf)
    ];
    vec(item, 0..3)
}

fn strategies() -> impl Strategy<Value = Vec<PlacementStrategy>> {
    let item = prop_oneof![
        Just(PlacementStrategy::Random),
        select(vec![BinpackField::Cpu, BinpackField::Memory, BinpackField::Gpu])
            .prop_map(PlacementStrategy::Binpack),
        Just(PlacementStrategy::Spread(SpreadField::Instance)),
        text().prop_map(|name| PlacementStrategy::Spread(SpreadField::Attribute(name))),
    ];
    vec(item, 0..3)
}

fn placement_request() -> impl Strategy<Value = PlacementRules> {
    (constraints(), strategies()).prop_map(|(constraints, strategy)| PlacementRules { constraints, strategy })
}

fn providers() -> impl Strategy<Value = Vec<StrategyItem>> {
    let item = (name(), any::<(u32, u32)>()).prop_map(|(provider, (base, weight))| StrategyItem {
        provider,
        base,
        weight,
    });
    vec(item, 0..3)
}

fn cluster() -> impl Strategy<Value = Cluster> {
    (name(), any::<bool>(), time(), tags(), cluster_settings(), any::<u64>()).prop_map(
        |(name, active, created_at, tags, settings, version)| Cluster {
            name,
            active,
            created_at,
            tags,
            settings,
            version,
        },
    )
}

fn cluster_settings() -> impl Strategy<Value = ClusterSettings> {
    (of(select(ContainerInsights::ALL)), of(execute_command()), capacity()).prop_map(
        |(container_insights, execute_command, capacity)| ClusterSettings {
            container_insights,
            execute_command,
            capacity,
            verbatim: Verbatim::default(),
            default_namespace_arn: String::new(),
        },
    )
}

fn capacity() -> impl Strategy<Value = ClusterCapacity> {
    (vec(name(), 0..3), providers())
        .prop_map(|(providers, default_strategy)| ClusterCapacity { providers, default_strategy })
}

fn execute_command() -> impl Strategy<Value = ExecuteCommandConfiguration> {
    let log = (text(), any::<bool>(), text(), any::<bool>(), text()).prop_map(
        |(log_group, log_group_encrypted, bucket, bucket_encrypted, key_prefix)| ExecuteCommandLog {
            log_group,
            log_group_encrypted,
            bucket,
            bucket_encrypted,
            key_prefix,
        },
    );
    (text(), select(status::ExecuteCommandLogging::ALL), of(log))
        .prop_map(|(kms_key_id, logging, log)| ExecuteCommandConfiguration { kms_key_id, logging, log })
}

fn provider_settings() -> impl Strategy<Value = ProviderSettings> {
    any::<((bool, u32, u32, u32, u32), bool, bool)>().prop_map(
        |(scaling, termination_protection, draining)| {
            let (enabled, target_percent, step_min, step_max, warmup_s) = scaling;
            let scaling = ManagedScaling { enabled, target_percent, step_min, step_max, warmup_s };
            ProviderSettings { scaling, termination_protection, draining }
        },
    )
}

fn capacity_provider() -> impl Strategy<Value = CapacityProvider> {
    let fleet = (any::<u32>(), time(), vec(instance_id(), 0..3))
        .prop_map(|(size, scaled_at, leaving)| Fleet { size, scaled_at, leaving });
    let machine = (resources(), vec(text(), 0..3)).prop_map(|(size, zones)| Machine { size, zones });
    (name(), text(), provider_settings(), of(machine), tags(), fleet, any::<[u64; 2]>()).prop_map(
        |(name, group, settings, machine, tags, fleet, [version, predecessor_version])| CapacityProvider {
            name,
            group,
            settings,
            machine,
            tags,
            fleet,
            version,
            predecessor_version,
        },
    )
}

fn capacity_command() -> impl Strategy<Value = Command> {
    let attribute = || (text(), of(text())).prop_map(|(name, value)| Attribute { name, value });
    prop_oneof![
        (name(), vec((instance_id(), attribute()), 0..3))
            .prop_map(|(cluster, attributes)| Command::PutAttributes(PutAttributes { cluster, attributes })),
        (name(), vec((instance_id(), text()), 0..3)).prop_map(|(cluster, attributes)| {
            Command::DeleteAttributes(DeleteAttributes { cluster, attributes })
        }),
        (name(), of(select(ContainerInsights::ALL)), of(execute_command()), of(capacity())).prop_map(
            |(name, container_insights, execute_command, capacity)| {
                Command::UpdateCluster(UpdateCluster {
                    name,
                    container_insights,
                    execute_command,
                    capacity,
                    verbatim: Verbatim::default(),
                    default_namespace_arn: None,
                })
            }
        ),
        (name(), text(), provider_settings(), tags()).prop_map(|(name, group, settings, tags)| {
            Command::CreateCapacityProvider(CreateCapacityProvider { name, group, settings, tags })
        }),
        (name(), provider_settings()).prop_map(|(name, settings)| {
            Command::UpdateCapacityProvider(UpdateCapacityProvider { name, settings })
        }),
        name().prop_map(|name| Command::DeleteCapacityProvider(DeleteCapacityProvider { name })),
        (name(), any::<u32>(), vec(instance_id(), 0..3)).prop_map(|(provider, size, leaving)| {
            Command::ScaleFleet(ScaleFleet { provider, size, leaving })
        }),
    ]
}

fn capacity_rejection() -> impl Strategy<Value = CapacityRejection> {
    prop_oneof![
        task_id().prop_map(CapacityRejection::TaskNotWaiting),
        instance_id().prop_map(CapacityRejection::TooManyAttributes),
        name().prop_map(CapacityRejection::ProviderNotFound),
        name().prop_map(CapacityRejection::ProviderExists),
        name().prop_map(CapacityRejection::GroupInUse),
        name().prop_map(CapacityRejection::ProviderInUse),
        (name(), name())
            .prop_map(|(provider, cluster)| CapacityRejection::ProviderAssociated(provider, cluster)),
        instance_id().prop_map(CapacityRejection::InstanceNotIdle),
        (instance_id(), select(ResourceType::ALL))
            .prop_map(|(instance, kind)| CapacityRejection::InsufficientDevices(instance, kind)),
    ]
}

fn definition() -> impl Strategy<Value = TaskDefinition> {
    let times = (time(), maybe_time(), maybe_time());
    let computed = (attributes(), vec(text(), 0..3));
    (definition_id(), spec(), select(TaskDefinitionStatus::ALL), times, text(), computed).prop_map(
        |(
            id,
            spec,
            status,
            (registered_at, deregistered_at, delete_requested_at),
            registered_by,
            computed,
        )| {
            let (requires_attributes, compatibilities) = computed;
            TaskDefinition {
                id,
                spec,
                status,
                registered_at,
                registered_by,
                deregistered_at,
                delete_requested_at,
                requires_attributes,
                compatibilities,
            }
        },
    )
}

fn instance() -> impl Strategy<Value = ContainerInstance> {
    (
        (instance_id(), name(), text(), text(), text()),
        (select(InstanceStatus::ALL), any::<bool>(), any::<u64>(), time(), time()),
        (resources(), vec(port(), 0..3), attributes(), tags(), vec(device(), 0..3)),
    )
        .prop_map(|(strings, scalars, parts)| {
            let (id, cluster, name, agent_version, runtime_version) = strings;
            let (status, connected, version, connectivity_changed_at, registered_at) = scalars;
            let (registered, reserved_ports, attributes, tags, devices) = parts;
            ContainerInstance {
                id,
                cluster,
                name,
                status,
                connected,
                connectivity_changed_at,
                registered,
                reserved_ports,
                attributes,
                agent_version,
                runtime_version,
                registered_at,
                version,
                tags,
                devices,
                verbatim: Verbatim::default(),
            }
        })
}

fn device() -> impl Strategy<Value = Device> {
    (select(ResourceType::ALL), text()).prop_map(|(kind, id)| Device { kind, id })
}

fn device_share() -> impl Strategy<Value = DeviceShare> {
    (text(), device(), any::<u32>()).prop_map(|(container, device, thousandths)| DeviceShare {
        container,
        device,
        thousandths,
    })
}

fn overrides() -> impl Strategy<Value = TaskOverride> {
    let container = (text(), vec(text(), 0..3), btree_map(text(), text(), 0..3), any::<[Option<u32>; 3]>())
        .prop_map(|(name, command, environment, [cpu_units, memory_mib, memory_reservation_mib])| {
            ContainerOverride {
                environment_files: command.clone(),
                name,
                command,
                environment,
                cpu_units,
                memory_mib,
                memory_reservation_mib,
                resource_requirements: Vec::new(),
            }
        });
    (vec(container, 0..3), any::<(Option<u32>, Option<u32>)>(), text(), text()).prop_map(
        |(containers, (cpu_units, memory_mib), task_role_arn, execution_role_arn)| TaskOverride {
            containers,
            cpu_units,
            memory_mib,
            task_role_arn,
            execution_role_arn,
            verbatim: Verbatim::default(),
            ephemeral_storage_gib: None,
            volumes: Vec::new(),
        },
    )
}

fn bindings() -> impl Strategy<Value = Vec<NetworkBinding>> {
    let item = (text(), (any::<(u16, u16)>(), 1..=u16::MAX), protocol()).prop_map(
        |(bind_ip, ((container_port, host_port), port_count), protocol)| NetworkBinding {
            bind_ip,
            container_port,
            host_port,
            port_count,
            protocol,
        },
    );
    vec(item, 0..3)
}

fn container_report() -> impl Strategy<Value = ContainerReport> {
    (
        (text(), text(), text(), text()),
        select(TaskStatus::ALL),
        any::<Option<i32>>(),
        select(HealthStatus::ALL),
        bindings(),
        any::<(u32, bool)>(),
    )
        .prop_map(|(strings, last_status, exit_code, health, network_bindings, extra)| {
            let (restart_count, is_from_registry) = extra;
            let (name, runtime_id, image_digest, reason) = strings;
            ContainerReport {
                name,
                last_status,
                runtime_id,
                image_digest,
                exit_code,
                reason,
                health,
                network_bindings,
                restart_count,
                is_from_registry,
            }
        })
}

fn container_state() -> impl Strategy<Value = ContainerState> {
    (container_report(), text()).prop_map(|(report, image)| ContainerState {
        name: report.name,
        image,
        image_digest: report.image_digest,
        runtime_id: report.runtime_id,
        last_status: report.last_status,
        exit_code: report.exit_code,
        reason: report.reason,
        health: report.health,
        network_bindings: report.network_bindings,
        restart_count: report.restart_count,
    })
}

pub(crate) fn task() -> impl Strategy<Value = Task> {
    let times = (time(), [(); 6].map(|()| maybe_time())).prop_map(|(created_at, times)| {
        let [pull_started_at, pull_stopped_at, started_at, stopping_at, execution_stopped_at, stopped_at] =
            times;
        TaskTimes {
            created_at,
            pull_started_at,
            pull_stopped_at,
            started_at,
            stopping_at,
            execution_stopped_at,
            stopped_at,
        }
    });
    (
        (new_task(), of(interface())),
        (name(), text(), times, resources()),
        (vec(port(), 0..3), vec(container_state(), 0..3), vec(device_share(), 0..3)),
        (select(DesiredStatus::ALL), select(TaskStatus::ALL), select(HealthStatus::ALL), time()),
        (any::<u64>(), any::<u64>(), of(select(StopCode::ALL)), maybe_time(), any::<Option<u32>>()),
    )
        .prop_map(|((new, interface), strings, lists, status, numbers)| {
            let (cluster, stopped_reason, times, reserved) = strings;
            let (ports, containers, devices) = lists;
            let (desired_status, last_status, health, health_changed_at) = status;
            let (generation, version, stop_code, protected_until, fence_after_s) = numbers;
            Task {
                id: new.id,
                cluster,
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
                reserved,
                ports,
                desired_status,
                last_status,
                health,
                health_changed_at,
                containers,
                generation,
                version,
                stop_code,
                stopped_reason,
                times,
                protected_until,
                fence_after_s,
                devices,
                network: new.network,
                interface,
                routing: None,
                target_health: TargetHealth::Initial,
                drain: None,
            }
        })
}

fn new_task() -> impl Strategy<Value = NewTask> {
    (
        (task_id(), of(instance_id()), definition_id(), overrides()),
        (text(), text(), of((name(), deployment_id()))),
        (
            select(LaunchType::ALL),
            of(name()),
            placement_request(),
            tags(),
            any::<(bool, bool)>(),
            of(network_configuration()),
        ),
    )
        .prop_map(|((id, instance, definition, overrides), (group, started_by, service), rest)| {
            let (launch_type, capacity_provider, placement, tags, scalars, network) = rest;
            let (enable_execute_command, distinct_instance) = scalars;
            NewTask {
                id,
                instance,
                definition,
                overrides,
                group,
                started_by,
                service,
                launch_type,
                capacity_provider,
                placement,
                tags,
                enable_execute_command,
                distinct_instance,
                network,
            }
        })
}

fn subnet_id() -> impl Strategy<Value = SubnetId> {
    any::<u64>().prop_map(SubnetId)
}

fn security_group_id() -> impl Strategy<Value = SecurityGroupId> {
    any::<u64>().prop_map(SecurityGroupId)
}

fn security_group_rule() -> impl Strategy<Value = SecurityGroupRule> {
    let ports = any::<(u16, u16)>()
        .prop_map(|(first, second)| PortRange { first: first.min(second), last: first.max(second) });
    let traffic = prop_oneof![
        Just(Traffic::All),
        Just(Traffic::Icmp),
        any::<(u8, Option<u8>)>().prop_map(|(kind, code)| Traffic::IcmpType { kind, code }),
        any::<u8>().prop_map(Traffic::Protocol),
        ports.clone().prop_map(Traffic::Tcp),
        ports.prop_map(Traffic::Udp),
    ];
    let block = (any::<u32>(), 0_u8..=32)
        .prop_map(|(bits, prefix)| Peer::Addresses(AddressBlock::containing(bits.into(), prefix).unwrap()));
    let peer = prop_oneof![block, security_group_id().prop_map(Peer::Group)];
    let direction = select(vec![Direction::Ingress, Direction::Egress]);
    (direction, traffic, peer).prop_map(|(direction, traffic, peer)| SecurityGroupRule {
        direction,
        traffic,
        peer,
    })
}

fn security_group() -> impl Strategy<Value = SecurityGroup> {
    (security_group_id(), text(), text(), vec(security_group_rule(), 0..4), time(), any::<u64>()).prop_map(
        |(id, name, description, rules, created_at, version)| SecurityGroup {
            version,
            vpc: VpcId::DEFAULT,
            details: BTreeMap::new(),
            id,
            name,
            description,
            rules: rules.into_iter().collect(),
            created_at,
        },
    )
}

fn range(prefixes: std::ops::RangeInclusive<u8>) -> impl Strategy<Value = AddressRange> {
    (any::<u32>(), prefixes).prop_map(|(bits, prefix)| {
        let first = (bits & !(u32::MAX >> prefix)).into();
        AddressRange::new(first, prefix).unwrap()
    })
}

fn network_configuration() -> impl Strategy<Value = NetworkConfiguration> {
    let groups = vec(any::<u64>().prop_map(SecurityGroupId), 0..3);
    (vec(subnet_id(), 0..3), groups, any::<bool>()).prop_map(
        |(subnets, security_groups, assign_public_ip)| NetworkConfiguration {
            subnets,
            security_groups,
            assign_public_ip,
        },
    )
}

fn interface() -> impl Strategy<Value = NetworkInterface> {
    (subnet_id(), any::<u32>(), range(1..=30), any::<bool>()).prop_map(
        |(subnet, bits, network, is_released)| NetworkInterface {
            vpc: if bits % 2 == 0 { VpcId::DEFAULT } else { VpcId(7) },
            subnet,
            address: bits.into(),
            network,
            is_released,
        },
    )
}

fn network() -> impl Strategy<Value = Network> {
    (range(8..=24), vec((text(), any::<u32>()), 0..20)).prop_map(|(range, zones)| {
        let mut network = Network::new(range, zones.iter().map(|(zone, _)| zone.as_str())).unwrap();
        for (zone, bits) in &zones {
            network.record_allocation(SubnetId::of(zone), (*bits).into());
        }
        network
    })
}

fn circuit_breaker() -> impl Strategy<Value = CircuitBreaker> {
    (any::<(bool, bool, bool, u32)>(), select(ThresholdType::ALL)).prop_map(
        |((enable, rollback, reset_on_healthy_task, value), kind)| CircuitBreaker {
            enable,
            rollback,
            reset_on_healthy_task,
            threshold: Threshold { kind, value },
        },
    )
}

fn steps() -> impl Strategy<Value = Steps> {
    (share(), any::<u32>()).prop_map(|(share, bake_min)| Steps { share, bake_minutes: bake_min })
}

fn hook_function() -> impl Strategy<Value = Option<Arc<HookFunction>>> {
    let function = |(arn, role_arn, details)| HookFunction { arn, role_arn, details }.into();
    of(("[a-z:]{0,4}", "[a-z/]{0,4}", "[a-z{}]{0,4}").prop_map(function))
}

fn hooks() -> impl Strategy<Value = Vec<LifecycleHook>> {
    let hook =
        (vec(select(LifecycleStage::ALL), 0..3), any::<u32>(), select(HookAction::ALL), hook_function());
    vec(
        hook.prop_map(|(stages, timeout_min, timeout_action, function)| LifecycleHook {
            stages,
            timeout_minutes: timeout_min,
            timeout_action,
            function,
        }),
        0..3,
    )
}

fn alarm_guard() -> impl Strategy<Value = AlarmGuard> {
    (any::<(bool, bool)>(), vec(text(), 0..3)).prop_map(|((enable, rollback), names)| AlarmGuard {
        enable,
        rollback,
        names,
    })
}

fn rollout() -> impl Strategy<Value = Rollout> {
    (select(DeploymentStrategy::ALL), steps(), any::<u32>(), hooks(), alarm_guard(), early_success())
        .prop_map(|(strategy, steps, bake_min, hooks, alarms, early_success)| Rollout {
            strategy,
            steps,
            bake_minutes: bake_min,
            hooks,
            alarms,
            early_success,
        })
}

fn early_success() -> impl Strategy<Value = EarlySuccess> {
    (any::<bool>(), any::<u32>(), select(RevisionCleanup::ALL))
        .prop_map(|(enable, healthy_percent, cleanup)| EarlySuccess { enable, healthy_percent, cleanup })
}

fn rollout_change() -> impl Strategy<Value = RolloutChange> {
    let steps = || of(steps());
    (
        of(select(DeploymentStrategy::ALL)),
        steps(),
        steps(),
        any::<Option<u32>>(),
        of(hooks()),
        of(alarm_guard()),
        of(early_success()),
    )
        .prop_map(|(strategy, linear, canary, bake_min, hooks, alarms, early_success)| RolloutChange {
            strategy,
            linear,
            canary,
            bake_minutes: bake_min,
            hooks,
            alarms,
            early_success,
        })
}

fn progress() -> impl Strategy<Value = Progress> {
    let hook = (select(LifecycleStage::ALL), select(HookAction::ALL), hook_function());
    let pause = (any::<u32>(), select(HookStatus::ALL), time(), hook).prop_map(
        |(id, status, expires_at, (stage, timeout_action, function))| Pause {
            id,
            stage,
            status,
            expires_at,
            timeout_action,
            function,
        },
    );
    (
        (select(LifecycleStage::ALL), time(), of(deployment_id())),
        (share(), share(), any::<bool>()),
        vec(pause, 0..3),
    )
        .prop_map(|((stage, entered_at, base), (production, test, is_directed), pauses)| Progress {
            stage,
            entered_at,
            base,
            production,
            test,
            is_traffic_shifted: is_directed,
            pauses,
        })
}

fn alarm() -> impl Strategy<Value = Alarm> {
    (text(), select(AlarmState::ALL), text(), time()).prop_map(|(name, state, reason, changed_at)| Alarm {
        name,
        state,
        reason,
        changed_at,
    })
}

fn configuration() -> impl Strategy<Value = DeploymentConfiguration> {
    (any::<(u32, u32, Option<u32>)>(), circuit_breaker(), rollout()).prop_map(
        |((minimum_healthy_percent, maximum_percent, healthy_after_s), circuit_breaker, rollout)| {
            DeploymentConfiguration {
                minimum_healthy_percent,
                maximum_percent,
                circuit_breaker,
                healthy_after_s,
                rollout,
            }
        },
    )
}

fn configuration_change() -> impl Strategy<Value = DeploymentConfigurationChange> {
    (any::<[Option<u32>; 3]>(), of(circuit_breaker()), rollout_change()).prop_map(
        |([minimum_healthy_percent, maximum_percent, healthy_after_s], circuit_breaker, rollout)| {
            DeploymentConfigurationChange {
                minimum_healthy_percent,
                maximum_percent,
                circuit_breaker,
                healthy_after_s,
                rollout,
            }
        },
    )
}

fn settings() -> impl Strategy<Value = ServiceSettings> {
    (any::<u32>(), any::<[bool; 3]>(), select(PropagateTags::ALL), any::<Option<[bool; 2]>>()).prop_map(
        |(health_check_grace_period_s, flags, propagate_tags, resolutions)| {
            let [enable_execute_command, enable_managed_tags, availability_zone_rebalancing] = flags;
            ServiceSettings {
                health_check_grace_period_s,
                enable_execute_command,
                enable_managed_tags,
                propagate_tags,
                availability_zone_rebalancing,
                monitoring: resolutions.map(|[is_cpu_high_resolution, is_memory_high_resolution]| {
                    Monitoring { is_cpu_high_resolution, is_memory_high_resolution }
                }),
            }
        },
    )
}

fn revision() -> impl Strategy<Value = ServiceRevision> {
    (
        (deployment_id(), definition_id(), select(LaunchType::ALL)),
        (providers(), of(network_configuration())),
        (time(), btree_map(text(), text(), 0..3)),
    )
        .prop_map(
            |(
                (id, definition, launch_type),
                (capacity_provider_strategy, network),
                (created_at, image_digests),
            )| {
                ServiceRevision {
                    id,
                    definition,
                    launch_type,
                    capacity_provider_strategy,
                    network,
                    image_digests,
                    created_at,
                    routing: Routing::default(),
                    volumes: Vec::new(),
                }
            },
        )
}

fn record() -> impl Strategy<Value = ServiceDeployment> {
    let rollback = (text(), time(), deployment_id()).prop_map(|(reason, started_at, revision)| Rollback {
        reason,
        started_at,
        revision,
    });
    (
        (deployment_id(), select(ServiceDeploymentStatus::ALL), text(), vec(deployment_id(), 0..3)),
        (deployment_id(), of(rollback), configuration(), any::<(u32, bool)>()),
        ([time(), time(), time()], maybe_time()),
        ([vec(text(), 0..3), vec(text(), 0..3)], of(progress())),
    )
        .prop_map(|(identity, config, (times, finished_at), (alarms, progress))| {
            let (id, status, status_reason, sources) = identity;
            let (target, rollback, configuration, (failed_tasks, tripped)) = config;
            let [failing_since, created_at, updated_at] = times;
            let [former_alarms, triggered_alarms] = alarms;
            ServiceDeployment {
                id,
                status,
                status_reason,
                sources,
                target,
                rollback,
                configuration,
                failed_tasks,
                failing_since,
                tripped,
                preexisting_alarms: former_alarms,
                triggered_alarms,
                progress,
                created_at,
                updated_at,
                finished_at,
            }
        })
}

fn deployment() -> impl Strategy<Value = Deployment> {
    (
        (deployment_id(), definition_id(), text()),
        (select(DeploymentStatus::ALL), select(RolloutState::ALL), any::<(u32, u32)>()),
        (time(), time(), time()),
        of(task_set()),
    )
        .prop_map(|(identity, (status, rollout_state, counts), times, task_set)| {
            let (id, definition, rollout_state_reason) = identity;
            Deployment {
                id,
                status,
                definition,
                desired_count: counts.0,
                failed_tasks: counts.1,
                rollout_state,
                rollout_state_reason,
                created_at: times.0,
                updated_at: times.1,
                next_start_at: times.2,
                task_set,
            }
        })
}

fn share() -> impl Strategy<Value = Share> {
    (0..=Share::WHOLE.thousandths()).prop_map(|thousandths| Share::from_thousandths(thousandths).unwrap())
}

fn task_set() -> impl Strategy<Value = TaskSet> {
    let network = of(network_configuration());
    (text(), share(), select(LaunchType::ALL), providers(), network, tags()).prop_map(
        |(external_id, scale, launch_type, capacity_provider_strategy, network, tags)| TaskSet {
            external_id,
            scale,
            launch_type,
            capacity_provider_strategy,
            network,
            tags,
            verbatim: Verbatim::default(),
            routing: Routing::default(),
        },
    )
}

fn task_set_command() -> impl Strategy<Value = Command> {
    let named = || (service_key(), deployment_id());
    prop_oneof![
        (named(), definition_id(), task_set(), of(token())).prop_map(
            |((key, id), definition, task_set, token)| {
                Command::CreateTaskSet(CreateTaskSet { key, id, definition, task_set, token })
            }
        ),
        (named(), share()).prop_map(|((key, id), scale)| Command::ScaleTaskSet(ScaleTaskSet {
            key,
            id,
            scale
        })),
        named().prop_map(|(key, id)| Command::PromoteTaskSet(PromoteTaskSet { key, id })),
        (named(), any::<bool>()).prop_map(|((key, id), force)| Command::DeleteTaskSet(DeleteTaskSet {
            key,
            id,
            force
        })),
    ]
}

fn create_service() -> impl Strategy<Value = CreateService> {
    (
        (service_key(), of(definition_id()), any::<u32>(), select(SchedulingStrategy::ALL)),
        (configuration(), constraints(), strategies(), select(LaunchType::ALL), providers()),
        (tags(), deployment_id(), text(), of(token()), settings(), of(network_configuration())),
    )
        .prop_map(|(identity, config, rest)| {
            let (key, definition, desired_count, scheduling_strategy) = identity;
            let (deployment_configuration, placement_constraints, placement_strategy, launch_type, providers) = config;
            let (tags, deployment, created_by, token, settings, network) = rest;
            CreateService {
                key,
                definition,
                desired_count,
                scheduling_strategy,
                deployment_configuration,
                placement_constraints,
                placement_strategy,
                launch_type,
                capacity_provider_strategy: providers,
                network,
                settings,
                tags,
                deployment,
                created_by,
                token,
                verbatim: Verbatim::default(), routing: Routing::default(), volumes: Vec::new(),
            }
        })
}

fn service() -> impl Strategy<Value = Service> {
    let event = (any::<u64>(), time(), text()).prop_map(|(id, at, message)| ServiceEvent { id, at, message });
    (
        create_service(),
        (select(ServiceStatus::ALL), select(DeploymentController::ALL)),
        (vec(deployment(), 0..3), vec(revision(), 0..3), vec(record(), 0..3)),
        vec(event, 0..3),
        any::<u64>(),
        time(),
    )
        .prop_map(
            |(new, (status, controller), (deployments, revisions, history), events, version, created_at)| {
                Service {
                    key: new.key,
                    status,
                    scheduling_strategy: new.scheduling_strategy,
                    controller,
                    definition: new.definition,
                    desired_count: new.desired_count,
                    deployment_configuration: new.deployment_configuration,
                    placement_constraints: new.placement_constraints,
                    placement_strategy: new.placement_strategy,
                    launch_type: new.launch_type,
                    capacity_provider_strategy: new.capacity_provider_strategy,
                    network: new.network,
                    settings: new.settings,
                    tags: new.tags,
                    deployments,
                    revisions,
                    history,
                    events,
                    version,
                    created_at,
                    created_by: new.created_by,
                    verbatim: new.verbatim,
                    routing: Routing::default(),
                    volumes: Vec::new(),
                }
            },
        )
}

fn token() -> impl Strategy<Value = ClientToken> {
    (text(), any::<u128>()).prop_map(|(token, parameters_digest)| ClientToken { token, parameters_digest })
}

fn task_report() -> impl Strategy<Value = TaskReport> {
    (
        (task_id(), text(), vec(container_report(), 0..3)),
        (select(TaskStatus::ALL), select(HealthStatus::ALL), of(select(StopCode::ALL))),
        [(); 4].map(|()| maybe_time()),
    )
        .prop_map(|((task, reason, containers), (last_status, health, stop_code), times)| {
            let [pull_started_at, pull_stopped_at, started_at, execution_stopped_at] = times;
            TaskReport {
                task,
                last_status,
                containers,
                health,
                stop_code,
                reason,
                pull_started_at,
                pull_stopped_at,
                started_at,
                execution_stopped_at,
            }
        })
}

fn cluster_command() -> impl Strategy<Value = Command> {
    prop_oneof![
        (name(), tags()).prop_map(|(name, tags)| Command::CreateCluster(CreateCluster { name, tags })),
        name().prop_map(|name| Command::DeleteCluster(DeleteCluster { name })),
        (spec(), text()).prop_map(|(spec, registered_by)| {
            Command::RegisterTaskDefinition(RegisterTaskDefinition::new(spec, registered_by))
        }),
        definition_id().prop_map(|id| Command::DeregisterTaskDefinition(DeregisterTaskDefinition { id })),
        definition_id().prop_map(|id| Command::DeleteTaskDefinition(DeleteTaskDefinition { id })),
        vec(definition_id(), 0..3)
            .prop_map(|ids| Command::PurgeTaskDefinitions(PurgeTaskDefinitions { ids })),
        any::<u32>().prop_map(Command::RaiseFeatureLevel),
        (text(), text())
            .prop_map(|(master, message)| Command::RecordMasterEvent(RecordMasterEvent { master, message })),
    ]
}

fn instance_command() -> impl Strategy<Value = Command> {
    prop_oneof![
        instance().prop_map(|generated| {
            Command::RegisterInstance(RegisterInstance {
                id: generated.id,
                cluster: generated.cluster,
                name: generated.name,
                registered: generated.registered,
                reserved_ports: generated.reserved_ports,
                attributes: generated.attributes,
                agent_version: generated.agent_version,
                runtime_version: generated.runtime_version,
                devices: generated.devices,
                verbatim: Verbatim::default(),
            })
        }),
        (name(), instance_id(), select(InstanceStatus::ALL)).prop_map(|(cluster, instance, status)| {
            Command::SetInstanceStatus(SetInstanceStatus { cluster, instance, status })
        }),
        vec((instance_id(), any::<bool>()), 0..4)
            .prop_map(|changes| Command::SetInstancesConnected(SetInstancesConnected { changes })),
        (name(), instance_id(), any::<bool>()).prop_map(|(cluster, instance, force)| {
            Command::DeregisterInstance(DeregisterInstance { cluster, instance, force })
        }),
    ]
}

fn task_command() -> impl Strategy<Value = Command> {
    prop_oneof![
        (name(), vec(new_task(), 0..3), of(token())).prop_map(|(cluster, tasks, token)| {
            Command::StartTasks(StartTasks { cluster, tasks, token })
        }),
        (text(), vec(task_id(), 0..3), vec(failure(), 0..3)).prop_map(|(token, tasks, failures)| {
            Command::CompleteCall(CompleteCall { token, tasks, failures })
        }),
        (name(), vec((task_id(), instance_id()), 0..3))
            .prop_map(|(cluster, placements)| Command::PlaceTasks(PlaceTasks { cluster, placements })),
        (name(), vec(task_id(), 0..4), select(StopCode::ALL), text()).prop_map(
            |(cluster, tasks, stop_code, reason)| {
                Command::StopTasks(StopTasks { cluster, tasks, stop_code, reason })
            }
        ),
        (instance_id(), vec(task_report(), 0..3))
            .prop_map(|(instance, reports)| Command::ReportTasks(ReportTasks { instance, reports })),
        (time(), any::<u32>()).prop_map(|(stopped_before, count_max)| {
            Command::PurgeStoppedTasks(PurgeStoppedTasks { stopped_before, count_max })
        }),
    ]
}

fn changes() -> impl Strategy<Value = ServiceChanges> {
    (
        of(definition_id()),
        any::<Option<u32>>(),
        configuration_change(),
        of(constraints()),
        of(strategies()),
        (of(providers()), any::<bool>(), settings(), any::<bool>(), of(network_configuration())),
        of(any::<u64>().prop_map(DeploymentId)),
    )
        .prop_map(
            |(definition, desired_count, configuration, constraints, strategies, rest, revision)| {
                let (providers, force, settings, is_set, network) = rest;
                ServiceChanges {
                    definition,
                    desired_count,
                    deployment_configuration: configuration,
                    settings: if is_set { settings.into() } else { ServiceSettingsChange::default() },
                    placement_constraints: constraints,
                    placement_strategy: strategies,
                    capacity_provider_strategy: providers,
                    network,
                    force_new_deployment: force,
                    revision,
                    verbatim: Verbatim::default(),
                    routing: RoutingChange::default(),
                    volumes: None,
                }
            },
        )
}

fn lifecycle_step() -> impl Strategy<Value = DeploymentStep> {
    prop_oneof![
        (vec(text(), 0..3), of((1..=u64::MAX).prop_map(DeploymentId)))
            .prop_map(|(alarms, rollback_to)| DeploymentStep::Alarm { alarms, rollback_to }),
        time().prop_map(|proved_at| DeploymentStep::Recover { healthy_at: proved_at }),
        Just(DeploymentStep::Bake),
        (select(LifecycleStage::ALL), share())
            .prop_map(|(from, production)| DeploymentStep::Proceed { from, production }),
        (share(), share()).prop_map(|(production, test)| DeploymentStep::ShiftTraffic { production, test }),
        any::<(u32, bool)>().prop_map(|(pause, is_timeout)| DeploymentStep::Resume { pause, is_timeout }),
    ]
}

fn service_command() -> impl Strategy<Value = Command> {
    let step = prop_oneof![
        Just(DeploymentStep::Complete),
        Just(DeploymentStep::Retire),
        (any::<u32>(), time())
            .prop_map(|(count, next_count_at)| DeploymentStep::Unplaced { count, next_count_at }),
        any::<u32>().prop_map(|desired_count| DeploymentStep::Resize { desired_count }),
        (select(FailureCause::ALL), of((1..=u64::MAX).prop_map(DeploymentId)))
            .prop_map(|(cause, rollback_to)| DeploymentStep::Fail { cause, rollback_to }),
        lifecycle_step(),
    ];
    let texts = || vec(text(), 0..3);
    prop_oneof![
        create_service().prop_map(Command::CreateService),
        (service_key(), changes(), deployment_id()).prop_map(|(key, changes, deployment)| {
            Command::UpdateService(UpdateService { key, changes, deployment })
        }),
        (service_key(), any::<bool>())
            .prop_map(|(key, force)| Command::DeleteService(DeleteService { key, force })),
        (service_key(), deployment_id(), step, texts()).prop_map(|(key, deployment, step, events)| {
            Command::AdvanceDeployment(AdvanceDeployment { key, deployment, step, events })
        }),
        service_key().prop_map(|key| Command::CloseService(CloseService { key })),
        (service_key(), texts()).prop_map(|(key, messages)| {
            Command::RecordServiceEvents(RecordServiceEvents { key, messages })
        }),
    ]
}

/// Generates API commands for tags, account settings, alarms, task protection and networking.
fn caller_command() -> impl Strategy<Value = Command> {
    let tagged = prop_oneof![
        name().prop_map(TaggedResource::Cluster),
        (name(), instance_id()).prop_map(|(cluster, id)| TaggedResource::Instance(cluster, id)),
        service_key().prop_map(TaggedResource::Service),
        (name(), task_id()).prop_map(|(cluster, id)| TaggedResource::Task(cluster, id)),
        definition_id().prop_map(TaggedResource::TaskDefinition),
        name().prop_map(TaggedResource::CapacityProvider),
    ];
    prop_oneof![
        (tagged, tags(), vec(text(), 0..3)).prop_map(|(resource, set, removed)| {
            Command::ChangeTags(ChangeTags { resource, set, removed })
        }),
        (account_setting(), any::<bool>()).prop_map(|(AccountSetting { name, principal, value }, is_set)| {
            let value = is_set.then_some(value);
            Command::SetAccountSetting(SetAccountSetting { name, principal, value })
        }),
        (text(), of(select(AlarmState::ALL)), text(), maybe_time()).prop_map(
            |(name, state, reason, since)| {
                Command::SetAlarmState(SetAlarmState { name, state, reason, since })
            }
        ),
        (name(), vec(task_id(), 0..4), any::<Option<u64>>()).prop_map(|(cluster, tasks, duration_ms)| {
            Command::ProtectTasks(ProtectTasks { cluster, tasks, duration_ms })
        }),
        range(1..=30).prop_map(|range| Command::SetNetworkRange(SetNetworkRange { range })),
        (text(), text()).prop_map(|(name, description)| {
            Command::CreateSecurityGroup(CreateSecurityGroup { name, description })
        }),
        (security_group_id(), vec(security_group_rule(), 0..3), vec(security_group_rule(), 0..3)).prop_map(
            |(group, allowed, revoked)| {
                Command::ChangeSecurityGroupRules(ChangeSecurityGroupRules { group, allowed, revoked })
            }
        ),
        security_group_id().prop_map(|group| Command::DeleteSecurityGroup(DeleteSecurityGroup { group })),
    ]
}

pub(crate) fn past_event() -> impl Strategy<Value = PastEvent> {
    let names = (of(name()), text(), vec(text(), 0..3), text(), text());
    (any::<(u64, u32)>(), time(), names).prop_map(
        |((index, ordinal), at, (cluster, kind, concerns, principal, message))| PastEvent {
            index,
            ordinal,
            at,
            principal,
            cluster,
            kind,
            concerns,
            message,
        },
    )
}

fn account_setting() -> impl Strategy<Value = AccountSetting> {
    (select(AccountSettingName::ALL), text(), text()).prop_map(|(name, principal, value)| AccountSetting {
        name,
        principal,
        value,
    })
}

/// Generates any command.
pub(crate) fn command() -> impl Strategy<Value = Command> {
    // The strategies are boxed because together they would overflow the test thread's stack.
    prop_oneof![
        cluster_command().boxed(),
        instance_command().boxed(),
        task_command().boxed(),
        service_command().boxed(),
        task_set_command().boxed(),
        caller_command().boxed(),
        capacity_command().boxed(),
        access_command().boxed(),
        crate::store::any_commit()
    ]
}

/// Generates any rejection.
pub(crate) fn rejection() -> impl Strategy<Value = Rejection> {
    prop_oneof![
        cluster_rejection(),
        instance_rejection(),
        service_rejection(),
        prop_oneof![
            task_id().prop_map(Rejection::TaskExists),
            task_id().prop_map(Rejection::TaskNotFound),
            vec(task_id(), 0..4).prop_map(Rejection::TokenConflict),
            any::<u32>().prop_map(Rejection::FeatureLevelTooLow),
            any::<u64>().prop_map(Rejection::VersionConflict),
            capacity_rejection().prop_map(Rejection::Capacity),
            network_rejection().prop_map(Rejection::Network),
        ],
    ]
}

/// Generates commands for revocations and audit records.
fn access_command() -> impl Strategy<Value = Command> {
    prop_oneof![
        text().prop_map(|identity| Command::RevokeIdentity(RevokeIdentity { identity })),
        vec(audit_record(), 0..3).prop_map(|records| Command::RecordCalls(RecordCalls { records })),
    ]
}

pub(crate) fn audit_record() -> impl Strategy<Value = AuditRecord> {
    let texts = (text(), text(), text(), text(), text(), text());
    (time(), texts, any::<u32>()).prop_map(
        |(at, (principal, source, action, resources, outcome, master), count)| AuditRecord {
            at,
            principal,
            source,
            action,
            resources,
            outcome,
            master,
            count,
        },
    )
}

fn persistent_volume() -> impl Strategy<Value = PersistentVolume> {
    let key = prop_oneof![
        text().prop_map(VolumeKey::FileSystem),
        service_key().prop_map(|key| VolumeKey::Shared { cluster: key.cluster, name: key.name.to_string() }),
    ];
    let labels = btree_map(text(), text(), 0..3);
    let hold = of((any::<u64>(), time()).prop_map(|(id, until)| VolumeHold { id, until }));

    (key, instance_id(), text(), any::<u64>(), any::<bool>(), labels, hold).prop_map(
        |(key, home, home_name, generation, is_provisioned, labels, hold)| PersistentVolume {
            key,
            home,
            home_name,
            generation,
            is_provisioned,
            labels,
            hold,
        },
    )
}

fn revocation() -> impl Strategy<Value = Revocation> {
    (text(), time()).prop_map(|(identity, revoked_at)| Revocation { identity, revoked_at })
}

fn network_rejection() -> impl Strategy<Value = NetworkRejection> {
    prop_oneof![
        instance_id().prop_map(NetworkRejection::NoInterface),
        instance_id().prop_map(NetworkRejection::OutsideSubnets),
        subnet_id().prop_map(NetworkRejection::NoAddress),
        Just(NetworkRejection::InUse),
    ]
}

fn cluster_rejection() -> impl Strategy<Value = Rejection> {
    prop_oneof![
        text().prop_map(|text| Rejection::Invalid(Invalid::Parameter(text))),
        text().prop_map(|text| Rejection::Invalid(Invalid::Client(text))),
        name().prop_map(Rejection::ClusterNotFound),
        name().prop_map(Rejection::ClusterInactive),
        name().prop_map(Rejection::ClusterContainsInstances),
        name().prop_map(Rejection::ClusterContainsServices),
        name().prop_map(Rejection::ClusterContainsTasks),
        text().prop_map(Rejection::TaskDefinitionNotFound),
        definition_id().prop_map(Rejection::TaskDefinitionInactive),
    ]
}

fn instance_rejection() -> impl Strategy<Value = Rejection> {
    prop_oneof![
        instance_id().prop_map(Rejection::InstanceNotFound),
        (instance_id(), name()).prop_map(|(id, cluster)| Rejection::InstanceInOtherCluster(id, cluster)),
        instance_id().prop_map(Rejection::InstanceNotActive),
        instance_id().prop_map(Rejection::InstanceDisconnected),
        instance_id().prop_map(Rejection::InstanceHasTasks),
        (instance_id(), text(), of(text())).prop_map(|(instance, name, value)| {
            Rejection::AttributeMissing { instance, attribute: Attribute { name, value } }
        }),
        instance_id().prop_map(Rejection::NotDistinct),
        (instance_id(), resources(), resources()).prop_map(|(instance, free, required)| {
            Rejection::InsufficientResources { instance, free, required }
        }),
        (instance_id(), port()).prop_map(|(instance, port)| Rejection::PortInUse { instance, port }),
    ]
}

fn service_rejection() -> impl Strategy<Value = Rejection> {
    prop_oneof![
        service_key().prop_map(Rejection::ServiceNotFound),
        service_key().prop_map(Rejection::ServiceNotActive),
        service_key().prop_map(Rejection::ServiceExists),
        service_key().prop_map(Rejection::ServiceScaledAboveZero),
        service_key().prop_map(Rejection::ServiceHasTasks),
        service_key().prop_map(Rejection::ServiceChanged),
        (service_key(), deployment_id()).prop_map(|(key, id)| Rejection::DeploymentNotFound(key, id)),
        (service_key(), deployment_id()).prop_map(|(key, id)| Rejection::DeploymentHasTasks(key, id)),
    ]
}

fn request() -> impl Strategy<Value = (RequestId, RequestRecord)> {
    let outcome = prop_oneof![
        Just(RequestOutcome::Done),
        name().prop_map(RequestOutcome::Cluster),
        definition_id().prop_map(RequestOutcome::TaskDefinition),
        instance_id().prop_map(RequestOutcome::Instance),
        service_key().prop_map(RequestOutcome::Service),
        (vec(task_id(), 0..3), vec((task_id(), rejection()), 0..3))
            .prop_map(|(accepted, rejected)| RequestOutcome::Tasks { accepted, rejected }),
        rejection().prop_map(RequestOutcome::Rejected),
    ];
    (any::<u128>(), time(), any::<u64>(), outcome).prop_map(|(id, applied_at, index, outcome)| {
        (RequestId(id), RequestRecord { applied_at, index, outcome })
    })
}

fn failure() -> impl Strategy<Value = Failure> {
    (text(), text(), text()).prop_map(|(arn, reason, detail)| Failure { arn, reason, detail })
}

fn token_use() -> impl Strategy<Value = (String, TokenRecord)> {
    (text(), any::<u128>(), time(), vec(task_id(), 0..4), vec(failure(), 0..3), text()).prop_map(
        |(token, parameters_digest, used_at, tasks, failures, resource)| {
            (token, TokenRecord { parameters_digest, used_at, tasks, failures, resource })
        },
    )
}

/// Generates any state at a supported feature level, including states that no log can produce.
pub(crate) fn parts() -> impl Strategy<Value = StateParts> {
    let up_to = |count| 0..count;
    (
        (time(), any::<u64>(), 0..=*barque_codec::FEATURE_LEVEL.end(), any::<u64>()),
        (vec(cluster().prop_map(Arc::new), up_to(3)), vec(capacity_provider().prop_map(Arc::new), up_to(3))),
        (vec(definition().prop_map(Arc::new), up_to(3)), vec(definition_id(), up_to(3))),
        vec(instance().prop_map(Arc::new), up_to(3)),
        vec(task().prop_map(Arc::new), up_to(4)),
        vec(service().prop_map(Arc::new), up_to(3)),
        (
            vec((time(), service_key()), up_to(3)),
            vec(token_use(), up_to(3)),
            vec(request(), up_to(4)),
            vec(account_setting(), up_to(3)),
            network(),
            vec(alarm().prop_map(Arc::new), up_to(3)),
            vec(security_group().prop_map(Arc::new), up_to(3)),
            (
                vec(revocation(), up_to(3)),
                vec(persistent_volume().prop_map(Arc::new), up_to(3)),
                (any::<u64>(), any::<[u8; 32]>()).prop_map(|(count, digest)| AuditHead { count, digest }),
                crate::store::any_rows(),
            ),
        ),
    )
        .prop_map(
            |(
                scalars,
                (clusters, capacity_providers),
                task_definitions,
                instances,
                tasks,
                services,
                rest,
            )| {
                let (now, last_applied, feature_level, digest) = scalars;
                let (closed_services, tokens, requests, account_settings, network, alarms, groups, access) =
                    rest;
                let (revocations, volumes, audit, rows) = access;
                let (task_definitions, last_revisions) = task_definitions;
                StateParts {
                    now,
                    last_applied,
                    feature_level,
                    digest,
                    clusters,
                    deleted_capacity_providers: capacity_providers.iter().rev().cloned().collect(),
                    capacity_providers,
                    task_definitions,
                    last_revisions,
                    instances,
                    tasks,
                    services,
                    closed_services,
                    tokens,
                    requests,
                    account_settings,
                    network,
                    alarms,
                    security_groups: groups,
                    revocations,
                    volumes,
                    audit,
                    rows,
                }
            },
        )
}
