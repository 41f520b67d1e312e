//! Task definition validation and the instance attributes that definitions require.

use barque_model::container_definition::*;
use barque_model::task_definition::{
    IpcMode, NetworkMode, PidMode, ProxyConfiguration, RuntimePlatform, TaskDefinitionSpec, compatibilities,
    is_fargate_size, validate,
};
use barque_model::volume::{DockerVolume, EfsVolume, VolumeScope};
use barque_model::{ContainerDefinition, Family, Volume, VolumeSource, capability};
use expect_test::{Expect, expect};

fn spec() -> TaskDefinitionSpec {
    let container = |name: &str| ContainerDefinition {
        name: name.into(),
        image: "busybox:1".into(),
        memory_mib: Some(64),
        essential: true,
        ..ContainerDefinition::default()
    };
    TaskDefinitionSpec::new(
        Family::new("web").expect("valid family name"),
        vec![container("main"), container("side")],
    )
}

type Change = fn(&mut TaskDefinitionSpec);

/// Prints one line per change: the validation error, or the required attributes.
fn check(changes: &[(&str, Change)], expected: Expect) {
    let line = |(name, change): &(&str, Change)| {
        let mut spec = spec();
        change(&mut spec);
        let outcome = match validate(&spec) {
            Err(invalid) => format!("rejected: {invalid}"),
            Ok(()) => {
                let value =
                    |value: &Option<String>| value.as_ref().map_or(String::new(), |item| format!("={item}"));
                let required = capability::required(&spec);
                required.iter().map(|item| format!("{}{} ", item.name, value(&item.value))).collect()
            }
        };
        format!("{name}: {}\n", outcome.trim_end())
    };
    expected.assert_eq(&changes.iter().map(line).collect::<String>());
}

fn linux(spec: &mut TaskDefinitionSpec, parameters: LinuxParameters) {
    spec.containers[0].linux_parameters = Some(parameters);
}

fn volume(name: &str, source: VolumeSource) -> Volume {
    Volume { name: name.into(), source }
}

fn mount(source_volume: &str, container_path: &str) -> MountPoint {
    MountPoint { source_volume: source_volume.into(), container_path: container_path.into(), read_only: None }
}

fn from(source_container: &str) -> VolumeFrom {
    VolumeFrom { source_container: source_container.into(), read_only: None }
}

#[test]
fn validates_volumes_and_mounts() {
    check(
        &[
            ("scratch", |spec| {
                spec.volumes = vec![volume("a", VolumeSource::Scratch)];
                spec.containers[0].mount_points = vec![mount("a", "/a")];
            }),
            ("host", |spec| spec.volumes = vec![volume("a", VolumeSource::Host("/srv".into()))]),
            ("host, relative", |spec| spec.volumes = vec![volume("a", VolumeSource::Host("srv".into()))]),
            ("host, parent traversal", |spec| {
                spec.volumes = vec![volume("a", VolumeSource::Host("/srv/../etc".into()))]
            }),
            ("twice", |spec| spec.volumes = vec![volume("a", VolumeSource::Scratch); 2]),
            ("unknown", |spec| spec.containers[0].mount_points = vec![mount("b", "/b")]),
            ("mounted at the root", |spec| {
                spec.volumes = vec![volume("a", VolumeSource::Scratch)];
                spec.containers[0].mount_points = vec![mount("a", "/")];
            }),
            ("one path twice", |spec| {
                spec.volumes = vec![volume("a", VolumeSource::Scratch)];
                spec.containers[0].mount_points = vec![mount("a", "/a"), mount("a", "/a/")];
            }),
            ("named", |spec| {
                let docker = DockerVolume { driver: "rexray/ebs".into(), ..DockerVolume::default() };
                spec.volumes = vec![volume("a", VolumeSource::Docker(docker))];
            }),
            ("named with its tag", |spec| {
                let docker = DockerVolume { driver: "rexray/ebs:latest".into(), ..DockerVolume::default() };
                spec.volumes = vec![volume("a", VolumeSource::Docker(docker))];
            }),
            ("autoprovision with task scope", |spec| {
                let scope = Some(VolumeScope::Task);
                let docker = DockerVolume { scope, autoprovision: Some(true), ..DockerVolume::default() };
                spec.volumes = vec![volume("a", VolumeSource::Docker(docker))];
            }),
            ("EFS with IAM, unencrypted", |spec| {
                let efs = EfsVolume { iam: Some(true), ..EfsVolume::default() };
                spec.volumes = vec![volume("a", VolumeSource::Efs(efs))];
            }),
            ("at launch, not mounted", |spec| spec.volumes = vec![volume("a", VolumeSource::AtLaunch)]),
            ("from another", |spec| spec.containers[0].volumes_from = vec![from("side")]),
            ("from itself", |spec| spec.containers[0].volumes_from = vec![from("main")]),
            ("from each other", |spec| {
                spec.containers[0].volumes_from = vec![from("side")];
                spec.containers[1].volumes_from = vec![from("main")];
            }),
        ],
        expect![[r#"
            scratch: barque.capability.scratch-volumes
            host: barque.capability.host-volumes
            host, relative: rejected: Invalid 'sourcePath' of volume 'a': 'srv' must be an absolute path without '..'.
            host, parent traversal: rejected: Invalid 'sourcePath' of volume 'a': '/srv/../etc' must be an absolute path without '..'.
            twice: rejected: Duplicate volume name: 'a'.
            unknown: rejected: Unknown volume 'b'.
            mounted at the root: rejected: Invalid 'mountPoints' setting for container 'main': '/' is not an absolute path below the root directory.
            one path twice: rejected: Invalid 'mountPoints' setting for container 'main': '/a' is used twice.
            named: ecs.capability.docker-plugin.rexray/ebs
            named with its tag: ecs.capability.docker-plugin.rexray/ebs.latest
            autoprovision with task scope: rejected: Invalid 'dockerVolumeConfiguration' of volume 'a': autoprovision is only for the scope 'shared'.
            EFS with IAM, unencrypted: rejected: EFS IAM authorization requires TransitEncryption to be enabled.
            at launch, not mounted: rejected: Volumes [a] are not referenced by any of the containers.
            from another: barque.capability.volumes-from
            from itself: rejected: Invalid 'volumesFrom' setting. Unknown container: 'main'.
            from each other: rejected: Invalid 'volumesFrom' setting. Containers must not form a cycle.
        "#]],
    );
}

#[test]
fn validates_settings_against_network_mode() {
    check(
        &[
            ("awsvpc", |spec| spec.network_mode = NetworkMode::Awsvpc),
            ("awsvpc with links", |spec| {
                spec.network_mode = NetworkMode::Awsvpc;
                spec.containers[0].links = vec!["side".into()];
            }),
            ("awsvpc with another host port", |spec| {
                spec.network_mode = NetworkMode::Awsvpc;
                spec.containers[0].port_mappings =
                    vec![PortMapping { container_port: 80, host_port: 81, ..PortMapping::default() }];
            }),
            ("links", |spec| spec.containers[0].links = vec!["side:db".into()]),
            ("link to unknown container", |spec| spec.containers[0].links = vec!["missing".into()]),
            ("a range", |spec| {
                let container_port_range = PortRange::parse("90-99");
                spec.containers[0].port_mappings =
                    vec![PortMapping { container_port_range, ..PortMapping::default() }];
            }),
            ("ranges that overlap", |spec| {
                let mapping = |text| PortMapping {
                    container_port_range: PortRange::parse(text),
                    ..PortMapping::default()
                };
                spec.containers[0].port_mappings = vec![mapping("90-99"), mapping("80-90")];
            }),
            ("one name twice", |spec| {
                let mapping = |container_port| PortMapping {
                    container_port,
                    name: "web".into(),
                    ..PortMapping::default()
                };
                spec.containers[0].port_mappings = vec![mapping(80), mapping(81)];
            }),
            ("invalid extra host address", |spec| {
                let entry = HostEntry { hostname: "db".into(), ip_address: "here".into() };
                spec.containers[0].extra_hosts = vec![entry];
            }),
            ("network sysctl in host mode", |spec| {
                spec.network_mode = NetworkMode::Host;
                let control = SystemControl { namespace: "net.core.somaxconn".into(), value: "1".into() };
                spec.containers[0].system_controls = vec![control];
            }),
            ("non-namespaced sysctl", |spec| {
                let control = SystemControl { namespace: "kernel.panic".into(), value: "1".into() };
                spec.containers[0].system_controls = vec![control];
            }),
            ("a proxy in bridge mode", |spec| {
                let proxy =
                    ProxyConfiguration { container_name: "main".into(), properties: Default::default() };
                spec.proxy_configuration = Some(proxy);
            }),
        ],
        expect![[r#"
            awsvpc: com.amazonaws.ecs.capability.docker-remote-api.1.18 ecs.capability.task-eni
            awsvpc with links: rejected: Links are not supported when networkMode=awsvpc.
            awsvpc with another host port: rejected: When networkMode=awsvpc, the host ports and container ports in port mappings must match.
            links: barque.capability.links
            link to unknown container: rejected: Invalid 'links' setting. Unknown container: 'missing'.
            a range: ecs.capability.container-port-range
            ranges that overlap: rejected: container port is used multiple times in task
            one name twice: rejected: port mapping name is already used: 'web'
            invalid extra host address: rejected: Invalid 'extraHosts' setting for container 'main': 'here' is not a valid address for 'db'.
            network sysctl in host mode: rejected: Invalid 'systemControls' setting for container 'main': net.core.somaxconn is not supported when networkMode=host.
            non-namespaced sysctl: rejected: Invalid 'systemControls' setting for container 'main': kernel.panic is not a namespaced kernel parameter.
            a proxy in bridge mode: rejected: APPMESH proxy configuration is only supported in networkMode=awsvpc.
        "#]],
    );
}

#[test]
fn validates_linux_parameters() {
    check(
        &[
            ("everything", |spec| {
                linux(
                    spec,
                    LinuxParameters {
                        capabilities_add: vec!["SYS_PTRACE".into()],
                        init_process_enabled: Some(true),
                        shared_memory_size_mib: Some(64),
                        max_swap_mib: Some(0),
                        devices: vec![Device {
                            host_path: "/dev/fuse".into(),
                            container_path: String::new(),
                            permissions: Vec::new(),
                        }],
                        ..LinuxParameters::default()
                    },
                );
            }),
            ("no such capabilities", |spec| {
                let capabilities_drop = vec!["CAP_KILL".into(), "MKNOD".into(), "kill".into()];
                linux(spec, LinuxParameters { capabilities_drop, ..LinuxParameters::default() });
            }),
            ("no such mount option", |spec| {
                let tmpfs = Tmpfs {
                    container_path: "/run".into(),
                    size_mib: 1,
                    mount_options: vec!["size=1m".into(), "NOEXEC".into()],
                };
                linux(spec, LinuxParameters { tmpfs: vec![tmpfs], ..LinuxParameters::default() });
            }),
            ("soft above hard", |spec| {
                let ulimit = Ulimit { name: UlimitName::Nofile, soft_limit: -1, hard_limit: 5 };
                spec.containers[0].ulimits = vec![ulimit];
            }),
            ("without limit", |spec| {
                let ulimit = Ulimit { name: UlimitName::Nofile, soft_limit: 5, hard_limit: -1 };
                spec.containers[0].ulimits = vec![ulimit];
            }),
            ("namespaces", |spec| {
                spec.pid_mode = Some(PidMode::Task);
                spec.ipc_mode = Some(IpcMode::None);
            }),
            ("processors", |spec| {
                let cpu_architecture = Some(barque_model::task_definition::CpuArchitecture::Arm64);
                let operating_system_family =
                    Some(barque_model::task_definition::OperatingSystemFamily::Linux);
                spec.runtime_platform = Some(RuntimePlatform { cpu_architecture, operating_system_family });
            }),
        ],
        expect![[r#"
            everything: barque.capability.devices barque.capability.init-process barque.capability.kernel-capabilities barque.capability.shared-memory-size barque.capability.swap com.amazonaws.ecs.capability.docker-remote-api.1.25
            no such capabilities: rejected: Unrecognized Linux capabilities in drop: [CAP_KILL, kill]
            no such mount option: rejected: The NOEXEC tmpfs mount option specified is invalid.
            soft above hard: rejected: Invalid 'ulimits' setting for container 'main': the soft limit of nofile exceeds its hard limit.
            without limit: barque.capability.ulimits
            namespaces: barque.capability.task-namespaces ecs.capability.pid-ipc-namespace-sharing
            processors: ecs.cpu-architecture=arm64 ecs.os-type=linux
        "#]],
    );
}

#[test]
fn validates_secrets_restarts_logs_and_gpus() {
    check(
        &[
            ("secrets without a role", |spec| {
                spec.containers[0].secrets = vec![Secret { name: "A".into(), value_from: "a".into() }];
            }),
            ("secrets", |spec| {
                spec.execution_role_arn = "role".into();
                let secret = |name: &str, from: &str| Secret { name: name.into(), value_from: from.into() };
                let asm = "arn:aws:secretsmanager:us-east-1:1:secret:a";
                spec.containers[0].secrets = vec![secret("A", "a"), secret("B", asm)];
            }),
            ("secret name collides with a variable", |spec| {
                spec.execution_role_arn = "role".into();
                spec.containers[0].secrets = vec![Secret { name: "A".into(), value_from: "a".into() }];
                spec.containers[0].environment.insert("A".into(), "b".into());
            }),
            ("eleven files", |spec| spec.containers[0].environment_files = vec!["arn:a.env".into(); 11]),
            ("a role", |spec| spec.task_role_arn = "role".into()),
            ("restarts", |spec| {
                let policy =
                    RestartPolicy { enabled: true, ignored_exit_codes: vec![], attempt_period_s: None };
                spec.containers[0].restart_policy = Some(policy);
            }),
            ("restart period too short", |spec| {
                let policy =
                    RestartPolicy { enabled: true, ignored_exit_codes: vec![], attempt_period_s: Some(59) };
                spec.containers[0].restart_policy = Some(policy);
            }),
            ("logs without a group", |spec| {
                let log = LogConfiguration {
                    driver: LogDriver::Awslogs,
                    options: Default::default(),
                    secret_options: vec![],
                };
                spec.containers[0].log_configuration = Some(log);
            }),
            ("logs to a file", |spec| {
                let log = LogConfiguration {
                    driver: LogDriver::JsonFile,
                    options: Default::default(),
                    secret_options: vec![],
                };
                spec.containers[0].log_configuration = Some(log);
            }),
            ("half a GPU", |spec| gpu(spec, "0.5")),
            ("one and a half GPUs", |spec| gpu(spec, "1.5")),
            ("no GPU", |spec| gpu(spec, "0")),
        ],
        expect![[r#"
            secrets without a role: rejected: When you are specifying container secrets, you must also specify a value for 'executionRoleArn'.
            secrets: ecs.capability.secrets.asm.environment-variables ecs.capability.secrets.ssm.environment-variables
            secret name collides with a variable: rejected: The secret name must be unique and not shared with any new or existing environment variables set on the container, such as 'A'.
            eleven files: rejected: The maximum number of environment files was exceeded. Specify ten or less and try again.
            a role: com.amazonaws.ecs.capability.task-iam-role
            restarts: ecs.capability.container-restart-policy
            restart period too short: rejected: the 'restartAttemptPeriod' setting for container 'main' must be between 60 and 1800.
            logs without a group: rejected: Log driver awslogs requires options: awslogs-group
            logs to a file: com.amazonaws.ecs.capability.logging-driver.json-file
            half a GPU: barque.capability.gpu
            one and a half GPUs: rejected: Invalid 'resourceRequirements' setting for container 'main': '1.5' is not a number of GPUs.
            no GPU: rejected: Invalid 'resourceRequirements' setting for container 'main': '0' is not a number of GPUs.
        "#]],
    );
}

fn gpu(spec: &mut TaskDefinitionSpec, value: &str) {
    let requirement = ResourceRequirement { kind: ResourceType::Gpu, value: value.into(), sharing: None };
    spec.containers[0].resource_requirements = vec![requirement];
}

fn fargate(spec: &mut TaskDefinitionSpec, cpu_units: u32, memory_mib: u32) {
    spec.requires_compatibilities = vec!["FARGATE".into()];
    spec.network_mode = NetworkMode::Awsvpc;
    spec.cpu_units = Some(cpu_units);
    spec.memory_mib = Some(memory_mib);
}

#[test]
fn enforces_fargate_restrictions() {
    check(
        &[
            ("fine", |spec| fargate(spec, 256, 512)),
            ("bridge", |spec| {
                fargate(spec, 256, 512);
                spec.network_mode = NetworkMode::Bridge;
            }),
            ("no CPU", |spec| {
                fargate(spec, 256, 512);
                spec.cpu_units = None;
            }),
            ("no such size", |spec| fargate(spec, 256, 4096)),
            ("privileged", |spec| {
                fargate(spec, 256, 512);
                spec.containers[0].privileged = Some(true);
            }),
            ("host PID mode", |spec| {
                fargate(spec, 256, 512);
                spec.pid_mode = Some(PidMode::Host);
            }),
            ("ephemeral storage too small", |spec| {
                fargate(spec, 256, 512);
                spec.ephemeral_storage_gib = Some(20);
            }),
            ("ephemeral storage on EC2", |spec| spec.ephemeral_storage_gib = Some(30)),
            ("host volume", |spec| {
                fargate(spec, 256, 512);
                spec.volumes = vec![volume("a", VolumeSource::Host("/srv".into()))];
            }),
        ],
        expect![[r#"
            fine: com.amazonaws.ecs.capability.docker-remote-api.1.18 ecs.capability.task-eni
            bridge: rejected: Fargate only supports network mode ‘awsvpc’.
            no CPU: rejected: Fargate requires that 'cpu' be defined at the task level.
            no such size: rejected: No Fargate configuration exists for given values: 256 CPU, 4096 memory. See the Amazon ECS documentation for the valid values.
            privileged: rejected: Fargate requires that the 'privileged' setting be 'false'.
            host PID mode: rejected: Tasks using the Fargate launch type do not support pidMode 'host'. The supported value for pidMode is 'task'.
            ephemeral storage too small: rejected: EphemeralStorage size should be at least 21.
            ephemeral storage on EC2: rejected: Tasks using the EC2 launch type do not support EphemeralStorage.
            host volume: rejected: Fargate compatible task definitions do not support sourcePath
        "#]],
    );
}

#[test]
fn fargate_sizes_match_documented_table() {
    let sizes = [
        (256, 1024),
        (256, 1536),
        (512, 1024),
        (512, 1536),
        (4096, 30_720),
        (4096, 31_744),
        (16_384, 40_960),
    ];
    let fit = sizes.map(|(cpu, memory)| is_fargate_size(cpu, memory));
    assert_eq!(fit, [true, false, true, false, true, false, true]);
}

#[test]
fn derives_compatible_launch_types() {
    let mut spec = spec();
    assert_eq!(compatibilities(&spec), ["EXTERNAL", "EC2"]);
    spec.network_mode = NetworkMode::Awsvpc;
    assert_eq!(compatibilities(&spec), ["EC2"]);
    fargate(&mut spec, 512, 1024);
    assert_eq!(compatibilities(&spec), ["EC2", "FARGATE"]);
}
