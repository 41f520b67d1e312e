//! Tasks with launch type `FARGATE`, each of which gets a dedicated machine of its size in an allowed zone.

use barque_model::id::ServiceKey;
use barque_model::task_definition::{NetworkMode, TaskDefinitionSpec};
use barque_model::{
    Attribute, ContainerDefinition, DesiredStatus, Family, InstanceId, LaunchType, NetworkConfiguration,
    Resources, ServiceSettings, SubnetId, TaskDefinitionId, TaskId, TaskStatus, Verbatim, attribute,
};
use barque_placement::Request;
use barque_reconcile::capacity::{ProviderShares, assign, plan_capacity};
use barque_reconcile::view::UncachedPlacer;
use barque_reconcile::{Watchlist, moves, plan};
use barque_state::builder::{Builder, new_task};
use barque_state::command::{CreateCluster, CreateService, NewTask, RegisterInstance};
use barque_state::{Command, Output};
use expect_test::expect;
use std::collections::BTreeMap;

struct World {
    builder: Builder,
    seed: u64,
    machines: u128,
    /// A zone in which no machines are available.
    unavailable_zone: Option<&'static str>,
}

/// Creates a cluster with one large self-managed instance in each of zones `a` and `b`.
fn world() -> World {
    let mut builder = Builder::new("default");
    builder.instance(1, "a", 65_536, 65_536);
    builder.instance(2, "b", 65_536, 65_536);
    World { builder, seed: 0, machines: 100, unavailable_zone: None }
}

fn network_in_zones(zones: &[&str]) -> Option<NetworkConfiguration> {
    let subnets = zones.iter().map(|zone| SubnetId::of(zone)).collect();
    Some(NetworkConfiguration { subnets, ..NetworkConfiguration::default() })
}

impl World {
    fn definition(&mut self, family: &str, cpu_units: u32, memory_mib: u32) -> TaskDefinitionId {
        let container = ContainerDefinition {
            name: "main".into(),
            image: "image".into(),
            essential: true,
            ..ContainerDefinition::default()
        };
        let mut spec = TaskDefinitionSpec::new(Family::new(family).unwrap(), vec![container]);
        spec.network_mode = NetworkMode::Awsvpc;
        (spec.cpu_units, spec.memory_mib) = (Some(cpu_units), Some(memory_mib));
        self.builder.register(spec)
    }

    /// Starts tasks as RunTask does.
    fn run(&mut self, definition: &TaskDefinitionId, ids: std::ops::Range<u128>, zones: &[&str]) {
        let state = self.builder.state();
        let network = network_in_zones(zones).filter(|network| !network.is_unspecified());
        let spec = &state.task_definition(definition).unwrap().spec;
        let count = (ids.end - ids.start) as u32;
        let request = Request::new(spec, format!("family:{}", definition.family), count).unwrap();
        let request = request.with_zones(state.network().zones(network.as_ref()));
        let present = BTreeMap::new();
        let shares = ProviderShares { launch_type: LaunchType::Fargate, strategy: &[], present: &present };
        let cluster = self.builder.key("any").cluster;
        let seats = assign(&UncachedPlacer, state, &cluster, &request, shares, self.seed).assignments;
        assert_eq!(seats.len() as u32, count, "no task should be rejected");
        for (id, seat) in ids.zip(seats) {
            self.builder.start(NewTask {
                instance: seat.instance,
                network: seat.network(&[], network.as_ref()),
                launch_type: LaunchType::Fargate,
                ..new_task(id, definition, InstanceId(0))
            });
        }
    }

    /// Plans capacity until no decisions remain.
    fn settle(&mut self) {
        for _ in 0..50 {
            self.seed += 1;
            let plan = plan_capacity(&UncachedPlacer, self.builder.state(), self.builder.now(), self.seed);
            if plan.is_empty() {
                return;
            }
            for command in plan.commands {
                if let Output::Tasks { rejected, .. } = self.builder.accept(command) {
                    assert_eq!(rejected, [], "every decision should be accepted");
                }
            }
            assert_eq!(self.builder.state().check(), Vec::<String>::new());
        }
        panic!("planning did not converge");
    }

    /// Registers the requested machines in their zones, with `size_factor` times the requested size.
    fn provision(&mut self, size_factor: u32) {
        let missing = self.builder.state().capacity_providers().flat_map(|provider| {
            let members = self.builder.state().instances();
            let members =
                members.filter(|item| item.group() == provider.group_name() && item.accepts_tasks());
            let missing = (provider.fleet.size as usize).saturating_sub(members.count());
            vec![(provider.group.clone(), provider.machine.clone().unwrap()); missing]
        });
        for (group, machine) in missing.collect::<Vec<_>>() {
            let zones =
                machine.zones.iter().filter(|zone| self.unavailable_zone != Some(zone.as_str())).cycle();
            if !machine.zones.is_empty() && zones.clone().next().is_none() {
                continue;
            }
            let zone = zones.take(self.machines as usize).last();
            self.machines += 1;
            let mut attributes = vec![(attribute::INSTANCE_GROUP, &group)];
            attributes.extend(zone.map(|zone| (attribute::AVAILABILITY_ZONE, zone)));
            let attributes = attributes
                .into_iter()
                .map(|(name, value)| Attribute { name: name.into(), value: Some(value.clone()) })
                .chain([Attribute { name: "ecs.capability.task-eni".into(), value: None }]);
            let Resources { cpu_units, memory_mib } = machine.size;
            self.builder.accept(Command::RegisterInstance(RegisterInstance {
                id: InstanceId(self.machines),
                cluster: self.builder.key("any").cluster,
                name: format!("machine-{}", self.machines),
                registered: Resources {
                    cpu_units: cpu_units * size_factor,
                    memory_mib: memory_mib * size_factor,
                },
                reserved_ports: Vec::new(),
                attributes: attributes.collect(),
                devices: Vec::new(),
                agent_version: "1.0.0".into(),
                runtime_version: "sim".into(),
                verbatim: Verbatim::default(),
            }));
        }
        self.settle();
    }

    /// Formats each group with its machines and their task counts.
    fn groups(&self) -> String {
        let state = self.builder.state();
        let group = |group: &str, size: u32| {
            let members = state.instances().filter(|instance| instance.group() == group);
            let tasks = |id| state.tasks_on(id).filter(|task| !task.is_stopped()).count().to_string();
            let tasks: Vec<String> = members.map(|instance| tasks(instance.id)).collect();
            format!("{group}: {size} desired, tasks [{}]\n", tasks.join(" "))
        };
        let groups = state.capacity_providers();
        let groups = groups.map(|provider| group(provider.group_name(), provider.fleet.size));
        format!("{}{} wait", groups.collect::<String>(), state.waiting_tasks().count())
    }
}

#[test]
fn each_task_gets_dedicated_machine_of_its_size() {
    let mut world = world();
    let small = world.definition("small", 256, 512);
    let large = world.definition("large", 2048, 4096);
    world.run(&small, 1..4, &[]);
    world.run(&large, 4..5, &[]);
    world.settle();
    expect![[r#"
        FARGATE-default-2048x4096: 1 desired, tasks []
        FARGATE-default-256x512: 3 desired, tasks []
        4 wait"#]]
    .assert_eq(&world.groups());
    // Each machine gets one task even if it has capacity for more.
    world.provision(4);
    expect![[r#"
        FARGATE-default-2048x4096: 1 desired, tasks [1]
        FARGATE-default-256x512: 3 desired, tasks [1 1 1]
        0 wait"#]]
    .assert_eq(&world.groups());
    // Instance 102 is the first of the small machines.
    let non_fargate = new_task(9, &small, InstanceId(102));
    let command = barque_state::command::StartTasks {
        cluster: world.builder.key("any").cluster,
        tasks: vec![non_fargate.clone(), NewTask { launch_type: LaunchType::Fargate, ..non_fargate }],
        token: None,
    };
    let Output::Tasks { rejected, .. } = world.builder.accept(Command::StartTasks(command)) else { panic!() };
    assert_eq!(
        rejected.len(),
        2,
        "both the task with another launch type and the second task should be rejected"
    );
}

#[test]
fn idle_machine_is_reused_then_released() {
    let mut world = world();
    let job = world.definition("job", 256, 512);
    world.run(&job, 1..2, &["b"]);
    world.settle();
    world.provision(1);
    world.builder.report(TaskId(1), TaskStatus::Stopped).wait_ms(30_000);
    world.run(&job, 2..3, &["b"]);
    world.settle();
    expect![[r#"
        FARGATE-default-256x512-b: 1 desired, tasks [1]
        0 wait"#]]
    .assert_eq(&world.groups());
    world.builder.report(TaskId(2), TaskStatus::Stopped).wait_ms(60_000);
    world.settle();
    expect![[r#"
        FARGATE-default-256x512-b: 0 desired, tasks [0]
        0 wait"#]]
    .assert_eq(&world.groups());
}

/// Simulates ten minutes of planning, provisioning and task starts, then returns the zones of the service's
/// tasks.
fn simulate(world: &mut World, key: &ServiceKey) -> String {
    let end = world.builder.now().plus_ms(600_000);
    while world.builder.now() < end {
        world.seed += 1;
        let planned = plan(world.builder.state(), key, world.builder.now(), world.seed);
        for command in planned.commands {
            world.builder.accept(command);
        }
        world.settle();
        world.provision(1);
        let tasks: Vec<_> = world.builder.state().tasks_of_service(key).cloned().collect();
        for task in tasks.iter().filter(|task| task.instance.is_some() && !task.is_stopped()) {
            let should_run = task.desired_status == DesiredStatus::Running;
            let next = if should_run { TaskStatus::Running } else { TaskStatus::Stopped };
            if task.last_status != next {
                world.builder.report(task.id, next);
            }
        }
        world.builder.wait_ms(5000);
    }
    let state = world.builder.state();
    let running = state.tasks_of_service(key).filter(|task| task.last_status == TaskStatus::Running);
    let mut zones: Vec<&str> = running.map(|task| state.instance_of(task).unwrap().zone()).collect();
    zones.sort_unstable();
    zones.concat()
}

#[test]
fn service_rebalances_when_zone_has_capacity_again() {
    let mut world = world();
    world.unavailable_zone = Some("b");
    let web = world.definition("web", 256, 512);
    let service = CreateService {
        launch_type: LaunchType::Fargate,
        network: network_in_zones(&["a", "b"]),
        settings: ServiceSettings { availability_zone_rebalancing: true, ..ServiceSettings::default() },
        ..world.builder.new_service("web", &web, 4)
    };
    let key = world.builder.create(service);
    assert_eq!(simulate(&mut world, &key), "aaaa");
    let state = world.builder.state();
    let targets = moves(state, &key, state.now(), 1);
    let targets: Vec<&str> = targets.iter().map(|item| item.to.name.as_str()).collect();
    assert_eq!(targets, ["FARGATE-default-256x512-b"; 2]);
    world.unavailable_zone = None;
    assert_eq!(simulate(&mut world, &key), "aabb");
}

#[test]
fn zone_opened_by_another_cluster_wakes_idle_service() {
    let mut world = world();
    let web = world.definition("web", 256, 512);
    let key = world.builder.create(CreateService {
        launch_type: LaunchType::Fargate,
        network: network_in_zones(&["a", "b", "c"]),
        settings: ServiceSettings { availability_zone_rebalancing: true, ..ServiceSettings::default() },
        ..world.builder.new_service("web", &web, 4)
    });
    let bridged = world.builder.definition("bridged", 128, 256, &[]);
    world.builder.service("bridged", &bridged, 0);
    assert_eq!(simulate(&mut world, &key), "aabb");
    let mut watchlist = Watchlist::default();
    let idle = watchlist.plan(&UncachedPlacer, world.builder.state(), &key, world.builder.now(), 0);
    assert!(idle.is_empty() && idle.wake_at.is_none());

    let cluster = barque_model::ClusterName::new("other").unwrap();
    world.builder.accept(Command::CreateCluster(CreateCluster { name: cluster.clone(), tags: Vec::new() }));
    let joined = world.builder.apply(Command::RegisterInstance(RegisterInstance {
        id: InstanceId(3),
        cluster,
        name: "i-3".into(),
        registered: Resources { cpu_units: 1024, memory_mib: 1024 },
        reserved_ports: Vec::new(),
        attributes: vec![Attribute { name: attribute::AVAILABILITY_ZONE.into(), value: Some("c".into()) }],
        devices: Vec::new(),
        agent_version: "1.0.0".into(),
        runtime_version: "sim".into(),
        verbatim: Verbatim::default(),
    }));
    let woken = watchlist.affected(&joined.events, world.builder.state());
    assert!(simulate(&mut world, &key).contains('c'), "the service should use the new zone");
    assert_eq!(woken, [key].into());
}

/// Creates a `FARGATE` service whose tasks need a capability that the provisioned machines lack.
fn service_with_ephemeral_storage(world: &mut World) -> ServiceKey {
    let plain = world.definition("web", 256, 512);
    let spec = world.builder.state().task_definition(&plain).unwrap().spec.clone();
    let definition = world.builder.register(TaskDefinitionSpec { ephemeral_storage_gib: Some(30), ..spec });
    let service = world.builder.new_service("web", &definition, 2);
    let network = network_in_zones(&["a", "b"]);
    world.builder.create(CreateService { launch_type: LaunchType::Fargate, network, ..service })
}

/// Applies one plan of the service and returns its latest event.
fn plan_once(world: &mut World, key: &ServiceKey) -> String {
    world.seed += 1;
    for command in plan(world.builder.state(), key, world.builder.now(), world.seed).commands {
        world.builder.accept(command);
    }
    world.settle();
    world.builder.state().service(key).unwrap().events[0].message.clone()
}

const MISSING_STORAGE: &str = "attribute barque.capability.ephemeral-storage is missing";

#[test]
fn missing_capability_fails_waiting_tasks_when_a_machine_registers() {
    let mut world = world();
    let key = service_with_ephemeral_storage(&mut world);
    plan_once(&mut world, &key);
    assert_eq!(world.builder.state().waiting_tasks().count(), 2, "the machines are not known yet");
    world.provision(1);
    assert_eq!(world.builder.state().waiting_tasks().count(), 0);
    let reason = &world.builder.state().tasks().next().unwrap().stopped_reason;
    assert!(reason.contains(MISSING_STORAGE), "{reason}");
    let event = plan_once(&mut world, &key);
    assert!(event.contains(MISSING_STORAGE), "{event}");
    assert_eq!(world.builder.state().tasks().count(), 2, "no further task should be created");
}

#[test]
fn template_instance_rejects_tasks_before_a_machine_is_launched() {
    let mut world = world();
    let names = [attribute::MACHINE_TEMPLATE, "ecs.capability.task-eni"];
    world.builder.accept(Command::RegisterInstance(RegisterInstance {
        id: InstanceId(3),
        cluster: world.builder.key("any").cluster,
        name: "template".into(),
        // The size of a template does not limit Fargate machines.
        registered: Resources { cpu_units: 1, memory_mib: 1 },
        reserved_ports: Vec::new(),
        attributes: names.map(|name| Attribute { name: name.into(), value: None }).to_vec(),
        devices: Vec::new(),
        agent_version: "1.0.0".into(),
        runtime_version: "sim".into(),
        verbatim: Verbatim::default(),
    }));
    let key = service_with_ephemeral_storage(&mut world);
    let event = plan_once(&mut world, &key);
    assert!(event.contains(MISSING_STORAGE), "{event}");
    let state = world.builder.state();
    assert_eq!((state.tasks().count(), state.capacity_providers().count()), (0, 0));

    let plain = world.definition("plain", 256, 512);
    world.run(&plain, 1..2, &["a"]);
    assert_eq!(world.builder.state().waiting_tasks().count(), 1);
}
