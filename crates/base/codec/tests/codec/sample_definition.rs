//! A task definition with every field set. It backs golden files and must never change.

use barque_model::container_definition::*;
use barque_model::task_definition::*;
use barque_model::volume::*;
use barque_model::*;

use crate::samples::{definition, map, tags, texts};

pub(crate) fn spec() -> TaskDefinitionSpec {
    let init = ContainerDefinition { name: "init".into(), image: "busybox".into(), ..Default::default() };
    TaskDefinitionSpec {
        family: definition().family,
        containers: vec![web(), init],
        network_mode: NetworkMode::Bridge,
        network_mode_given: true,
        cpu_units: Some(512),
        memory_mib: Some(1024),
        task_role_arn: "arn:aws:iam::000000000000:role/task".into(),
        execution_role_arn: "arn:aws:iam::000000000000:role/execution".into(),
        placement_constraints: vec![PlacementConstraint::MemberOf("runningTasksCount < 5".into())],
        requires_compatibilities: texts(&["EC2", "EXTERNAL"]),
        volumes: volumes(),
        pid_mode: Some(PidMode::Task),
        ipc_mode: Some(IpcMode::None),
        proxy_configuration: Some(ProxyConfiguration {
            container_name: "envoy".into(),
            properties: map(&[("ProxyIngressPort", "15000")]),
        }),
        ephemeral_storage_gib: Some(50),
        runtime_platform: Some(RuntimePlatform {
            cpu_architecture: Some(CpuArchitecture::Arm64),
            operating_system_family: Some(OperatingSystemFamily::Linux),
        }),
        trusted_execution: Some(TrustedExecution {
            isolation_mode: IsolationMode::ConfidentialSandbox,
            attestation_policy: "policy".into(),
        }),
        enable_fault_injection: Some(true),
        tags: tags(),
        verbatim: Verbatim::default(),
    }
}

fn volumes() -> Vec<Volume> {
    let sources = [
        VolumeSource::Scratch,
        VolumeSource::Host("/srv/data".into()),
        VolumeSource::Docker(DockerVolume {
            scope: Some(VolumeScope::Shared),
            autoprovision: Some(true),
            driver: "local".into(),
            driver_options: map(&[("type", "nfs")]),
            labels: map(&[("app", "front")]),
        }),
        VolumeSource::Efs(EfsVolume {
            file_system_id: "fs-1".into(),
            root_directory: "/".into(),
            transit_encryption: Some(true),
            transit_encryption_port: Some(2999),
            access_point_id: "fsap-1".into(),
            iam: Some(true),
        }),
        VolumeSource::FsxWindows(FsxWindowsVolume {
            file_system_id: "fs-2".into(),
            root_directory: "share".into(),
            credentials_parameter: "secret".into(),
            domain: "corp.example".into(),
        }),
        VolumeSource::S3Files(S3FilesVolume {
            file_system_arn: "arn:files".into(),
            root_directory: "/data".into(),
            access_point_arn: "arn:point".into(),
            transit_encryption_port: Some(2998),
        }),
        VolumeSource::AtLaunch,
    ];
    let volume = |(number, source)| Volume { name: format!("volume-{number}"), source };
    sources.into_iter().enumerate().map(volume).collect()
}

fn web() -> ContainerDefinition {
    let secret = Secret { name: "TOKEN".into(), value_from: "arn:secret".into() };
    ContainerDefinition {
        name: "web".into(),
        image: "nginx:1.27".into(),
        repository_credentials: "arn:registry".into(),
        version_consistency: Some(true),
        cpu_units: 256,
        memory_mib: Some(512),
        memory_reservation_mib: Some(256),
        resource_requirements: vec![ResourceRequirement {
            kind: ResourceType::Gpu,
            value: "2".into(),
            sharing: Some(NvidiaMps { memory_mib: 1024, max_compute_percent: Some(50) }),
        }],
        essential: true,
        restart_policy: Some(RestartPolicy {
            enabled: true,
            ignored_exit_codes: vec![0, 42],
            attempt_period_s: Some(180),
        }),
        entry_point: texts(&["/entry"]),
        command: texts(&["nginx", "-g", "daemon off;"]),
        environment: map(&[("MODE", "prod"), ("EMPTY", "")]),
        environment_files: texts(&["arn:aws:s3:::bucket/web.env"]),
        secrets: vec![secret.clone()],
        working_directory: "/srv".into(),
        user: "1000:1000".into(),
        readonly_root_filesystem: Some(true),
        privileged: Some(true),
        docker_security_options: texts(&["no-new-privileges"]),
        credential_specs: texts(&["credentialspec:arn"]),
        interactive: Some(true),
        pseudo_terminal: Some(false),
        docker_labels: map(&[("app", "front")]),
        ..host_settings(secret)
    }
}

/// Returns the network, mount, kernel, health check and logging settings of the container.
fn host_settings(secret: Secret) -> ContainerDefinition {
    ContainerDefinition {
        port_mappings: vec![
            PortMapping {
                container_port: 80,
                host_port: 8080,
                name: "http".into(),
                application_protocol: Some(ApplicationProtocol::Http2),
                ..PortMapping::default()
            },
            PortMapping {
                container_port_range: Some(PortRange { first: 9000, last: 9010 }),
                protocol: Protocol::Udp,
                ..PortMapping::default()
            },
        ],
        links: texts(&["init:setup"]),
        hostname: "front".into(),
        disable_networking: Some(false),
        dns_servers: texts(&["10.0.0.2"]),
        dns_search_domains: texts(&["corp.example"]),
        extra_hosts: vec![HostEntry { hostname: "db".into(), ip_address: "10.0.0.3".into() }],
        mount_points: vec![MountPoint {
            source_volume: "volume-0".into(),
            container_path: "/data".into(),
            read_only: Some(true),
        }],
        volumes_from: vec![VolumeFrom { source_container: "init".into(), read_only: Some(false) }],
        linux_parameters: Some(linux()),
        ulimits: vec![Ulimit { name: UlimitName::Nofile, soft_limit: 1024, hard_limit: -1 }],
        system_controls: vec![SystemControl { namespace: "net.core.somaxconn".into(), value: "512".into() }],
        depends_on: vec![ContainerDependency {
            container_name: "init".into(),
            condition: DependencyCondition::Success,
        }],
        start_timeout_s: Some(60),
        stop_timeout_s: Some(30),
        health_check: Some(HealthCheck {
            command: texts(&["CMD-SHELL", "curl -f http://localhost/"]),
            interval_s: 30,
            timeout_s: 5,
            retries: 3,
            start_period_s: Some(10),
        }),
        log_configuration: Some(LogConfiguration {
            driver: LogDriver::Awslogs,
            options: map(&[("awslogs-group", "web")]),
            secret_options: vec![secret],
        }),
        firelens_configuration: Some(FirelensConfiguration {
            kind: FirelensType::Fluentbit,
            options: map(&[("enable-ecs-log-metadata", "true")]),
        }),
        ..ContainerDefinition::default()
    }
}

fn linux() -> LinuxParameters {
    LinuxParameters {
        capabilities_add: texts(&["SYS_PTRACE"]),
        capabilities_drop: texts(&["NET_RAW"]),
        devices: vec![Device {
            host_path: "/dev/fuse".into(),
            container_path: "/dev/fuse0".into(),
            permissions: vec![DevicePermission::Read, DevicePermission::Mknod],
        }],
        init_process_enabled: Some(true),
        max_swap_mib: Some(0),
        swappiness: Some(60),
        shared_memory_size_mib: Some(128),
        tmpfs: vec![Tmpfs { container_path: "/run".into(), size_mib: 64, mount_options: texts(&["noexec"]) }],
    }
}
