//! Validation errors: their messages and exception types.

use barque_model::container_definition::{
    ContainerDependency, DependencyCondition, FirelensConfiguration, FirelensType, HealthCheck,
    LogConfiguration, LogDriver, PortMapping,
};
use barque_model::task::ContainerOverride;
use barque_model::task_definition::{NetworkMode, TaskDefinitionSpec, validate};
use barque_model::{
    Attribute, ContainerDefinition, DeploymentConfiguration, Family, Invalid, PlacementConstraint,
    PlacementStrategy, Resources, SchedulingStrategy, Tag, TaskOverride, tag,
};
use expect_test::{Expect, expect};

fn describe(result: Result<(), Invalid>) -> String {
    match result {
        Ok(()) => "accepted".to_string(),
        Err(Invalid::Parameter(message)) => format!("InvalidParameterException: {message}"),
        Err(Invalid::Client(message)) => format!("ClientException: {message}"),
    }
}

fn container(name: &str) -> ContainerDefinition {
    ContainerDefinition {
        name: name.into(),
        image: "busybox:1".into(),
        memory_mib: Some(64),
        essential: true,
        ..ContainerDefinition::default()
    }
}

fn spec() -> TaskDefinitionSpec {
    TaskDefinitionSpec::new(
        Family::new("web").expect("valid family name"),
        vec![container("main"), container("side")],
    )
}

type Change = fn(&mut TaskDefinitionSpec);

/// Prints the validation result of each change to an otherwise valid definition.
fn check(changes: &[(&str, Change)], expected: Expect) {
    let line = |(name, change): &(&str, Change)| {
        let mut spec = spec();
        change(&mut spec);
        format!("{name}: {}\n", describe(validate(&spec)))
    };
    expected.assert_eq(&changes.iter().map(line).collect::<String>());
}

fn port(container_port: u16, host_port: u16) -> PortMapping {
    PortMapping { container_port, host_port, ..PortMapping::default() }
}

fn dependency_on(container_name: &str, condition: DependencyCondition) -> ContainerDependency {
    ContainerDependency { container_name: container_name.into(), condition }
}

fn valid_health_check() -> HealthCheck {
    let command = vec!["CMD-SHELL".into(), "true".into()];
    HealthCheck { command, interval_s: 30, timeout_s: 5, retries: 3, start_period_s: None }
}

#[test]
fn validates_container_names_images_and_essential() {
    check(
        &[
            ("unchanged", |_| {}),
            ("no containers", |spec| spec.containers.clear()),
            ("eleven", |spec| {
                spec.containers = (0..11).map(|index| container(&format!("c{index}"))).collect()
            }),
            ("duplicate name", |spec| spec.containers[1].name = "main".into()),
            ("no name", |spec| spec.containers[0].name.clear()),
            ("bad name", |spec| spec.containers[0].name = "a b".into()),
            ("no image", |spec| spec.containers[0].image.clear()),
            ("bad image", |spec| spec.containers[0].image = "a b".into()),
            ("none essential", |spec| spec.containers.iter_mut().for_each(|item| item.essential = false)),
            ("bad variable", |spec| {
                spec.containers[0].environment.insert("A=B".into(), String::new());
            }),
            ("bad directory", |spec| spec.containers[0].working_directory = "/proc/self/fd/7".into()),
        ],
        expect![[r#"
            unchanged: accepted
            no containers: ClientException: Container list cannot be empty.
            eleven: ClientException: Too many containers: 11 of at most 10.
            duplicate name: ClientException: Container names must be unique within a task definition: 'main' is used twice.
            no name: ClientException: Container.name should not be null or empty.
            bad name: ClientException: Invalid container name 'a b': up to 255 letters, digits, hyphens and underscores.
            no image: ClientException: Container.image should not be null or empty.
            bad image: ClientException: Container.image contains invalid characters: 'a b'.
            none essential: ClientException: Task definition does not have any essential container.
            bad variable: ClientException: Invalid environment variable name 'A=B' in container 'main'.
            bad directory: ClientException: Invalid working directory for container 'main'.
        "#]],
    );
}

#[test]
fn validates_memory_and_cpu() {
    check(
        &[
            ("no memory", |spec| spec.containers[0].memory_mib = None),
            ("soft limit only", |spec| {
                spec.containers[0].memory_mib = None;
                spec.containers[0].memory_reservation_mib = Some(32);
            }),
            ("task-level memory only", |spec| {
                spec.containers.iter_mut().for_each(|item| item.memory_mib = None);
                spec.memory_mib = Some(512);
            }),
            ("soft above hard", |spec| spec.containers[0].memory_reservation_mib = Some(128)),
            ("soft equals hard", |spec| spec.containers[0].memory_reservation_mib = Some(64)),
            ("too little", |spec| spec.containers[0].memory_mib = Some(5)),
            ("task below its containers", |spec| spec.memory_mib = Some(127)),
            ("task equals its containers", |spec| spec.memory_mib = Some(128)),
            ("task CPU too small", |spec| spec.cpu_units = Some(127)),
            ("task CPU too large", |spec| spec.cpu_units = Some(196_609)),
            ("task CPU below its containers", |spec| {
                spec.cpu_units = Some(256);
                spec.containers[0].cpu_units = 257;
            }),
            ("CPU sum overflows", |spec| {
                spec.cpu_units = Some(256);
                spec.containers.iter_mut().for_each(|item| item.cpu_units = u32::MAX);
            }),
        ],
        expect![[r#"
            no memory: ClientException: Invalid setting for container 'main'. At least one of 'memory' or 'memoryReservation' must be specified.
            soft limit only: accepted
            task-level memory only: accepted
            soft above hard: ClientException: Invalid setting for container 'main'. 'memory' must be greater than or equal to 'memoryReservation'.
            soft equals hard: accepted
            too little: ClientException: Invalid setting for container 'main'. The memory must be at least 6 MiB.
            task below its containers: ClientException: Invalid 'memory' setting for container: The sum of all container memory values cannot be greater than the task memory.
            task equals its containers: accepted
            task CPU too small: ClientException: Invalid 'cpu' setting for task: 127 is not within 128 and 196608.
            task CPU too large: ClientException: Invalid 'cpu' setting for task: 196609 is not within 128 and 196608.
            task CPU below its containers: ClientException: The sum of all container 'cpu' values cannot be greater than the task-level 'cpu' value.
            CPU sum overflows: ClientException: The sum of all container 'cpu' values cannot be greater than the task-level 'cpu' value.
        "#]],
    );
}

#[test]
fn validates_ports_against_network_mode() {
    check(
        &[
            ("dynamic", |spec| spec.containers[0].port_mappings = vec![port(80, 0)]),
            ("no container port", |spec| spec.containers[0].port_mappings = vec![port(0, 80)]),
            ("one host port twice", |spec| {
                spec.containers[0].port_mappings = vec![port(80, 8080)];
                spec.containers[1].port_mappings = vec![port(81, 8080)];
            }),
            ("host, another port", |spec| {
                spec.network_mode = NetworkMode::Host;
                spec.containers[0].port_mappings = vec![port(80, 8080)];
            }),
            ("host, the same port", |spec| {
                spec.network_mode = NetworkMode::Host;
                spec.containers[0].port_mappings = vec![port(80, 80)];
            }),
            ("host, the same container port twice", |spec| {
                spec.network_mode = NetworkMode::Host;
                spec.containers[0].port_mappings = vec![port(80, 0)];
                spec.containers[1].port_mappings = vec![port(80, 0)];
            }),
            ("host with a hostname", |spec| {
                spec.network_mode = NetworkMode::Host;
                spec.containers[0].hostname = "here".into();
            }),
            ("none with ports", |spec| {
                spec.network_mode = NetworkMode::None;
                spec.containers[0].port_mappings = vec![port(80, 0)];
            }),
            ("too many", |spec| {
                spec.containers[0].port_mappings = (1..=101).map(|item| port(item, 0)).collect()
            }),
        ],
        expect![[r#"
            dynamic: accepted
            no container port: ClientException: Invalid container port in container 'main': it must be 1 to 65535.
            one host port twice: ClientException: Host port 8080/tcp is used by container 'main' and again by container 'side'.
            host, another port: ClientException: When networkMode=host, the host ports and container ports in port mappings must match.
            host, the same port: accepted
            host, the same container port twice: ClientException: Host port 80/tcp is used by container 'main' and again by container 'side'.
            host with a hostname: ClientException: The hostname parameter is not supported with network mode 'host'.
            none with ports: ClientException: Port mappings are not supported with network mode 'none'.
            too many: ClientException: Too many port mappings in container 'main'.
        "#]],
    );
}

#[test]
fn validates_container_dependencies() {
    use DependencyCondition::{Complete, Healthy, Start, Success};
    check(
        &[
            ("start", |spec| spec.containers[0].depends_on = vec![dependency_on("side", Start)]),
            ("missing", |spec| spec.containers[0].depends_on = vec![dependency_on("missing", Start)]),
            ("itself", |spec| spec.containers[0].depends_on = vec![dependency_on("main", Start)]),
            ("circle", |spec| {
                spec.containers[0].depends_on = vec![dependency_on("side", Start)];
                spec.containers[1].depends_on = vec![dependency_on("main", Start)];
            }),
            ("exit of an essential container", |spec| {
                spec.containers[0].depends_on = vec![dependency_on("side", Complete)]
            }),
            ("success of another", |spec| {
                spec.containers[1].essential = false;
                spec.containers[0].depends_on = vec![dependency_on("side", Success)];
            }),
            ("healthy without a check", |spec| {
                spec.containers[0].depends_on = vec![dependency_on("side", Healthy)]
            }),
            ("healthy", |spec| {
                spec.containers[1].health_check = Some(valid_health_check());
                spec.containers[0].depends_on = vec![dependency_on("side", Healthy)];
            }),
        ],
        expect![[r#"
            start: accepted
            missing: ClientException: Cannot depend on container missing because it does not exist.
            itself: ClientException: Container dependencies must not form a cycle.
            circle: ClientException: Container dependencies must not form a cycle.
            exit of an essential container: ClientException: A dependency container with SUCCESS or COMPLETE condition cannot be an essential container.
            success of another: accepted
            healthy without a check: ClientException: A dependency container with HEALTHY condition must have health check configured.
            healthy: accepted
        "#]],
    );
}

#[test]
fn validates_health_check_ranges() {
    fn with(spec: &mut TaskDefinitionSpec, change: impl FnOnce(&mut HealthCheck)) {
        let mut check = valid_health_check();
        change(&mut check);
        spec.containers[0].health_check = Some(check);
    }
    check(
        &[
            ("unchanged", |spec| with(spec, |_| {})),
            ("no command", |spec| with(spec, |item| item.command.clear())),
            ("no kind", |spec| with(spec, |item| item.command = vec!["true".into()])),
            ("kind alone", |spec| with(spec, |item| item.command = vec!["CMD".into()])),
            ("none", |spec| with(spec, |item| item.command = vec!["NONE".into()])),
            ("interval", |spec| with(spec, |item| item.interval_s = 4)),
            ("timeout", |spec| with(spec, |item| item.timeout_s = 61)),
            ("retries", |spec| with(spec, |item| item.retries = 0)),
            ("start period", |spec| with(spec, |item| item.start_period_s = Some(301))),
        ],
        expect![[r#"
            unchanged: accepted
            no command: ClientException: Invalid health check of container 'main': the command must be CMD or CMD-SHELL followed by the command to run.
            no kind: ClientException: Invalid health check of container 'main': the command must be CMD or CMD-SHELL followed by the command to run.
            kind alone: ClientException: Invalid health check of container 'main': the command must be CMD or CMD-SHELL followed by the command to run.
            none: accepted
            interval: ClientException: Invalid health check of container 'main': the interval must be 5 to 300 seconds.
            timeout: ClientException: Invalid health check of container 'main': the timeout must be 2 to 60 seconds.
            retries: ClientException: Invalid health check of container 'main': the retries must be 1 to 10.
            start period: ClientException: Invalid health check of container 'main': the start period must be 0 to 300 seconds.
        "#]],
    );
}

#[test]
fn validates_constraints_and_compatibilities() {
    check(
        &[
            ("member of", |spec| {
                spec.placement_constraints =
                    vec![PlacementConstraint::MemberOf("agentConnected == true".into())];
            }),
            ("distinct instance", |spec| {
                spec.placement_constraints = vec![PlacementConstraint::DistinctInstance];
            }),
            ("too many", |spec| {
                spec.placement_constraints = vec![PlacementConstraint::MemberOf(String::new()); 11];
            }),
            ("EC2 and EXTERNAL", |spec| {
                spec.requires_compatibilities = vec!["EC2".into(), "EXTERNAL".into()];
            }),
            ("FARGATE", |spec| spec.requires_compatibilities = vec!["FARGATE".into()]),
        ],
        expect![[r#"
            member of: accepted
            distinct instance: ClientException: Task definition placement constraints must be of type 'memberOf'.
            too many: ClientException: Too many placement constraints: at most 10.
            EC2 and EXTERNAL: accepted
            FARGATE: ClientException: Fargate only supports network mode ‘awsvpc’.
        "#]],
    );
}

#[test]
fn validates_tag_count_keys_and_values() {
    let tag = |key: &str, value: &str| Tag { key: key.into(), value: value.into() };
    let cases = [
        ("fine", vec![tag("a", ""), tag("b", &"x".repeat(256))]),
        ("same key", vec![tag("a", "1"), tag("b", "2"), tag("a", "3")]),
        ("no key", vec![tag("", "1")]),
        ("reserved", vec![tag("AWS:a", "1")]),
        ("long value", vec![tag("a", &"x".repeat(257))]),
        ("too many", (0..51).map(|index| tag(&format!("k{index}"), "")).collect()),
    ];
    let lines = cases.iter().map(|(name, tags)| format!("{name}: {}\n", describe(tag::validate(tags))));
    expect![[r#"
        fine: accepted
        same key: InvalidParameterException: Duplicate tag keys found: a
        no key: InvalidParameterException: Invalid tag key: ''
        reserved: InvalidParameterException: Invalid tag key: 'AWS:a'
        long value: InvalidParameterException: Value of tag 'a' is too long
        too many: InvalidParameterException: Too many tags: 51 of at most 50
    "#]]
    .assert_eq(&lines.collect::<String>());
    assert!(tag::validate(&[tag(&"é".repeat(128), "")]).is_ok(), "lengths count characters");
}

#[test]
fn validates_attribute_names_and_values() {
    let attribute =
        |name: &str, value: Option<&str>| Attribute { name: name.into(), value: value.map(Into::into) };
    let cases = [
        attribute("ecs.os-type", Some("linux")),
        attribute("stack", None),
        attribute("a/b\\c.d_e-f", Some("x@y:z w")),
        attribute("", None),
        attribute("a b", None),
        attribute("a", Some("")),
        attribute("a", Some(" b")),
        attribute("a", Some("b;c")),
    ];
    let lines =
        cases.iter().map(|item| format!("{:?} {:?}: {}\n", item.name, item.value, describe(item.validate())));
    expect![[r#"
        "ecs.os-type" Some("linux"): accepted
        "stack" None: accepted
        "a/b\\c.d_e-f" Some("x@y:z w"): accepted
        "" None: InvalidParameterException: Invalid attribute name: ''
        "a b" None: InvalidParameterException: Invalid attribute name: 'a b'
        "a" Some(""): InvalidParameterException: Invalid value of attribute 'a': ''
        "a" Some(" b"): InvalidParameterException: Invalid value of attribute 'a': ' b'
        "a" Some("b;c"): InvalidParameterException: Invalid value of attribute 'a': 'b;c'
    "#]]
    .assert_eq(&lines.collect::<String>());
}

#[test]
fn placement_strategies_round_trip() {
    let cases = [
        ("random", None),
        ("random", Some("cpu")),
        ("binpack", Some("cpu")),
        ("binpack", Some("MEMORY")),
        ("binpack", None),
        ("spread", Some("instanceId")),
        ("spread", Some("host")),
        ("spread", Some("attribute:ecs.availability-zone")),
        ("spread", Some("attribute:")),
        ("spread", Some("zone")),
        ("pile", None),
    ];
    let mut output = String::new();
    for (kind, field) in cases {
        output += &match PlacementStrategy::parse(kind, field) {
            Ok(strategy) => {
                let (kind, field) = strategy.to_wire();
                assert_eq!(PlacementStrategy::parse(kind, field.as_deref()), Ok(strategy));
                format!("{kind} {field:?}\n")
            }
            Err(invalid) => format!("{}\n", describe(Err(invalid))),
        };
    }
    expect![[r#"
        random None
        InvalidParameterException: Field must not be set for placement strategy of type 'random'.
        binpack Some("CPU")
        binpack Some("MEMORY")
        InvalidParameterException: Invalid field for placement strategy of type 'binpack': ''.
        spread Some("instanceId")
        spread Some("instanceId")
        spread Some("attribute:ecs.availability-zone")
        InvalidParameterException: Invalid field for placement strategy of type 'spread': 'attribute:'.
        InvalidParameterException: Invalid field for placement strategy of type 'spread': 'zone'.
        InvalidParameterException: Unknown placement strategy type: 'pile'.
    "#]]
    .assert_eq(&output);
}

/// The worked numbers of the ECS developer guide.
#[test]
fn deployment_bounds_round_as_documented() {
    let bounds = DeploymentConfiguration::between;
    assert_eq!(4 - bounds(50, 200).healthy_min(4), 2, "50 % of 4 may stop 2");
    assert_eq!(2 - bounds(75, 200).healthy_min(2), 0, "75 % of 2 may stop none");
    assert_eq!(bounds(100, 200).total_max(4) - 4, 4, "200 % of 4 may start 4");
    assert_eq!(bounds(100, 125).total_max(3) - 3, 0, "125 % of 3 may start none");
    assert_eq!(bounds(100, 1000).total_max(u32::MAX), u32::MAX);
    let outcome = [(100, 200), (0, 100), (100, 100), (101, 200), (50, 50), (0, 1001)].map(|(min, max)| {
        format!("{min}..{max}: {}\n", describe(bounds(min, max).validate(SchedulingStrategy::Replica)))
    });
    expect![[r#"
        100..200: accepted
        0..100: accepted
        100..100: InvalidParameterException: Both maximumPercent and minimumHealthyPercent cannot be 100 as this will block deployments.
        101..200: InvalidParameterException: minimumHealthyPercent must be 0 to 100 and maximumPercent at most 1000.
        50..50: InvalidParameterException: Invalid deployment configuration: maximumPercent must be at least 100 and above minimumHealthyPercent.
        0..1001: InvalidParameterException: minimumHealthyPercent must be 0 to 100 and maximumPercent at most 1000.
    "#]].assert_eq(&outcome.concat());
}

#[test]
fn reserves_task_level_amounts_or_container_sum() {
    let mut spec = spec();
    spec.containers[0].cpu_units = 100;
    spec.containers[1].memory_reservation_mib = Some(16);
    assert_eq!(spec.reserved(), Resources { cpu_units: 100, memory_mib: 80 });

    let container_override = ContainerOverride {
        name: "side".into(),
        cpu_units: Some(7),
        memory_mib: Some(99),
        ..Default::default()
    };
    let mut overrides = TaskOverride { containers: vec![container_override], ..TaskOverride::default() };
    assert_eq!(spec.reserved_with(&overrides).cpu_units, 107);
    assert_eq!(
        spec.reserved_with(&overrides).memory_mib,
        80,
        "the soft limit of the definition still counts"
    );
    overrides.memory_mib = Some(300);
    assert_eq!(spec.reserved_with(&overrides).memory_mib, 300);

    spec.cpu_units = Some(256);
    assert_eq!(
        spec.reserved_with(&overrides).cpu_units,
        256,
        "the task-level amount takes precedence over the containers' sum"
    );
}

#[test]
fn static_ports_depend_on_network_mode() {
    let mut spec = spec();
    spec.containers[0].port_mappings = vec![port(80, 8080), port(81, 0)];
    let numbers =
        |spec: &TaskDefinitionSpec| spec.static_ports().iter().map(|item| item.number).collect::<Vec<_>>();
    assert_eq!(numbers(&spec), [8080]);
    spec.network_mode = NetworkMode::Host;
    assert_eq!(numbers(&spec), [80, 81]);
}

#[test]
fn validates_firelens_configuration() {
    fn route(container: &mut ContainerDefinition, options: &[(&str, &str)]) {
        let options = options.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        container.firelens_configuration =
            Some(FirelensConfiguration { kind: FirelensType::Fluentbit, options });
    }
    fn write(container: &mut ContainerDefinition, options: &[(&str, &str)]) {
        let options = options.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        container.log_configuration =
            Some(LogConfiguration { driver: LogDriver::Awsfirelens, options, secret_options: Vec::new() });
    }
    let custom_config = [("config-file-type", "file"), ("config-file-value", "/own.conf")];
    let configure_valid = move |spec: &mut TaskDefinitionSpec| {
        route(&mut spec.containers[1], &custom_config);
        write(&mut spec.containers[0], &[("Name", "stdout"), ("log-driver-buffer-limit", "100")]);
    };
    let outcome = |change: &dyn Fn(&mut TaskDefinitionSpec)| {
        let mut spec = spec();
        configure_valid(&mut spec);
        change(&mut spec);
        describe(validate(&spec))
    };
    let all = [
        outcome(&|_| {}),
        outcome(&|spec| route(&mut spec.containers[0], &[])),
        outcome(&|spec| write(&mut spec.containers[1], &[])),
        outcome(&|spec| spec.containers[1].firelens_configuration = None),
        outcome(&|spec| write(&mut spec.containers[0], &[("log-driver-buffer-limit", "536870912")])),
        outcome(&|spec| route(&mut spec.containers[1], &[("config-file-type", "file")])),
        outcome(&|spec| route(&mut spec.containers[1], &[("enable-ecs-log-metadata", "no")])),
        outcome(&|spec| {
            spec.containers[1].depends_on.push(dependency_on("main", DependencyCondition::Start))
        }),
        outcome(&|spec| spec.containers[1].links.push("main:other".into())),
    ];
    expect![[r#"
        accepted
        ClientException: Only one container of a task definition can have a firelens configuration.
        ClientException: The container with the firelens configuration cannot have the log driver awsfirelens itself.
        ClientException: When awsfirelens log driver is specified in log configuration, a firelens configuration object must be specified.
        ClientException: The log option log-driver-buffer-limit must be a number of lines from 0 to 536870911.
        ClientException: The firelens options config-file-type and config-file-value must be specified together.
        ClientException: Invalid firelens option: enable-ecs-log-metadata=no
        ClientException: Container dependencies must not form a cycle.
        ClientException: Container dependencies must not form a cycle."#]].assert_eq(&all.join("\n"));
}
