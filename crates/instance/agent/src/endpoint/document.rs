//! Task and container documents in the format of Amazon's task metadata endpoint, versions 2 to 4.

use super::caller::Caller;
use super::container::{Network, Port, Volume, ports, volumes};
use crate::clock::{ClockState, wall_ms};
use crate::engine::{ContainerView, TaskView, uses_dns_port};
use crate::naming::{docker_name, format_rfc3339, scope};
use barque_model::container_definition::{LogConfiguration, LogDriver};
use barque_model::{ContainerDefinition, ContainerReport, LaunchType, Scope, TaskStatus, Timestamp};
use barque_proto::agent::v1::GetTaskTagsResponse;
use barque_proto::types::v1::Tag;
use barque_runtime::{Disk, resolv_conf};
use barque_task_engine::Phase;
use serde::Serialize;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// The CPU units reported for a container that reserves fewer. This is the kernel's minimum CPU share.
const CPU_UNITS_MIN: u32 = 2;

/// A version of the endpoint. Versions 2 and 3 have the same documents, and version 4 adds fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    V2,
    V3,
    V4,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Task {
    cluster: String,
    #[serde(rename = "TaskARN")]
    task_arn: String,
    family: String,
    revision: String,
    desired_status: &'static str,
    known_status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    limits: Option<TaskLimits>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pull_started_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pull_stopped_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    execution_stopped_at: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    availability_zone: String,
    containers: Vec<Container>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    task_tags: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    container_instance_tags: BTreeMap<String, String>,
    #[serde(flatten)]
    version_4: Option<TaskVersion4>,
}

/// The task fields that version 4 adds.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct TaskVersion4 {
    launch_type: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    service_name: Option<String>,
    group: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    clock_drift: Option<ClockDrift>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ephemeral_storage_metrics: Option<Storage>,
    fault_injection_enabled: bool,
}

/// The accuracy of the host's clock.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ClockDrift {
    /// Maximum clock error in milliseconds.
    clock_error_bound: f64,
    reference_timestamp: String,
    clock_synchronization_status: &'static str,
}

impl ClockDrift {
    fn read() -> Option<Self> {
        let state = ClockState::read()?;
        Some(Self {
            clock_error_bound: Duration::from_micros(state.error_max_us).as_secs_f64() * 1000.0,
            reference_timestamp: format_rfc3339(Timestamp(wall_ms()))?,
            clock_synchronization_status: if state.is_synchronized {
                "SYNCHRONIZED"
            } else {
                "NOT_SYNCHRONIZED"
            },
        })
    }
}

/// The ephemeral storage of a `FARGATE` task, in MiB.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Storage {
    utilized: u64,
    reserved: u64,
}

impl From<&Disk> for Storage {
    fn from(disk: &Disk) -> Self {
        Self {
            utilized: disk.total_bytes.saturating_sub(disk.free_bytes) >> 20,
            reserved: disk.total_bytes >> 20,
        }
    }
}

/// Task-level limits, in cores and MiB.
#[derive(Serialize)]
struct TaskLimits {
    #[serde(rename = "CPU", skip_serializing_if = "Option::is_none")]
    cpu_cores: Option<f64>,
    #[serde(rename = "Memory", skip_serializing_if = "Option::is_none")]
    memory_mib: Option<u32>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Container {
    docker_id: String,
    name: String,
    docker_name: String,
    image: String,
    #[serde(rename = "ImageID")]
    image_id: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ports: Vec<Port>,
    labels: BTreeMap<String, String>,
    desired_status: &'static str,
    known_status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    exit_code: Option<i32>,
    limits: ContainerLimits,
    #[serde(skip_serializing_if = "Option::is_none")]
    created_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    started_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    finished_at: Option<String>,
    r#type: &'static str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    networks: Vec<NetworkWithInterface>,
    #[serde(skip_serializing_if = "Option::is_none")]
    health: Option<Health>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    volumes: Vec<Volume>,
    #[serde(flatten)]
    version_4: Option<ContainerVersion4>,
}

/// The container fields that version 4 adds.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ContainerVersion4 {
    #[serde(rename = "ContainerARN")]
    container_arn: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    restart_count: Option<u32>,
    /// How a `FARGATE` container's root file system is assembled.
    #[serde(skip_serializing_if = "Option::is_none")]
    snapshotter: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    log_driver: Option<&'static str>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    log_options: BTreeMap<String, String>,
    /// Number of lines that the log driver dropped. Amazon's agent does not report this.
    #[serde(skip_serializing_if = "Option::is_none")]
    dropped_log_lines: Option<u64>,
}

/// Container limits, in CPU units and MiB.
#[derive(Serialize)]
struct ContainerLimits {
    #[serde(rename = "CPU")]
    cpu_units: u32,
    #[serde(rename = "Memory", skip_serializing_if = "Option::is_none")]
    memory_mib: Option<u32>,
}

#[derive(Serialize)]
struct NetworkWithInterface {
    #[serde(flatten)]
    network: Network,
    #[serde(flatten)]
    interface: Option<Interface>,
}

/// Details of an `awsvpc` interface.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Interface {
    attachment_index: u32,
    #[serde(rename = "MACAddress")]
    mac_address: String,
    #[serde(rename = "IPv4SubnetCIDRBlock")]
    subnet: String,
    domain_name_servers: Vec<IpAddr>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    domain_name_search_list: Vec<String>,
    #[serde(rename = "PrivateDNSName")]
    private_dns_name: String,
    #[serde(rename = "SubnetGatewayIpv4Address")]
    gateway: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Health {
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    status_since: Option<String>,
    /// The exit code of the last check.
    #[serde(skip_serializing_if = "Option::is_none")]
    exit_code: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    output: Option<String>,
}

/// Builds the metadata documents for a caller's task.
pub(super) struct DocumentBuilder<'a> {
    caller: &'a Caller,
    view: &'a TaskView,
    scope: Scope,
    version: Version,
}

impl<'a> DocumentBuilder<'a> {
    pub(super) fn new(caller: &'a Caller, version: Version) -> Self {
        let scope = scope(&caller.listener.endpoint.session.lock().identity);
        Self { caller, view: &caller.view, scope, version }
    }

    /// Builds the task document. `disk` is the task's dedicated disk, if it has one.
    pub(super) fn task(&self, tags: Option<GetTaskTagsResponse>, disk: Option<&Disk>) -> Task {
        let task = &self.view.state.task;
        let spec = &self.view.state.definition.spec;
        let report = &self.view.report;
        let cpu_units = task.overrides.cpu_units.or(spec.cpu_units);
        let memory_mib = task.overrides.memory_mib.or(spec.memory_mib);
        let time = |at: Option<Timestamp>| at.and_then(format_rfc3339);
        let tags = tags.unwrap_or_default();
        // Versions 2 and 3 omit containers that have no ID yet.
        let containers = self.view.containers.iter();
        let containers =
            containers.filter(|container| self.is_version_4() || !container.runtime_id.is_empty());
        Task {
            cluster: self.cluster(),
            task_arn: self.scope.task(&task.cluster, task.id),
            family: task.definition.family.to_string(),
            revision: task.definition.revision.to_string(),
            desired_status: self.view.desired_status.as_str(),
            known_status: self.task_status(),
            limits: (cpu_units.is_some() || memory_mib.is_some()).then(|| TaskLimits {
                cpu_cores: cpu_units.map(|units| f64::from(units) / 1024.0),
                memory_mib,
            }),
            pull_started_at: time(report.pull_started_at),
            pull_stopped_at: time(report.pull_stopped_at),
            execution_stopped_at: time(report.execution_stopped_at),
            availability_zone: self.caller.listener.endpoint.zone.clone(),
            containers: containers.filter_map(|container| self.container(&container.name)).collect(),
            task_tags: by_key(tags.task_tags),
            container_instance_tags: by_key(tags.instance_tags),
            version_4: self.is_version_4().then(|| TaskVersion4 {
                launch_type: task.launch_type.as_str(),
                service_name: task.service.as_ref().map(|(name, _)| name.to_string()),
                group: task.group.clone(),
                clock_drift: ClockDrift::read(),
                ephemeral_storage_metrics: disk.map(Storage::from),
                fault_injection_enabled: spec.enable_fault_injection == Some(true),
            }),
        }
    }

    pub(super) fn container(&self, name: &str) -> Option<Container> {
        let task = &self.view.state.task;
        let spec = &self.view.state.definition.spec;
        let (index, definition) =
            spec.containers.iter().enumerate().find(|(_, container)| container.name == name)?;
        let report = self.view.report.containers.iter().find(|report| report.name == name)?;
        let progress = self.view.containers.get(index)?;
        let overrides = task.overrides.containers.iter().find(|overrides| overrides.name == name);
        let cpu_units = overrides.and_then(|overrides| overrides.cpu_units).unwrap_or(definition.cpu_units);
        let memory_mib = overrides.and_then(|overrides| overrides.memory_mib).or(definition.memory_mib);
        let log = definition.log_configuration.as_ref();
        let endpoint = &self.caller.listener.endpoint;
        let network = Network::of(&endpoint.views, self.view, progress);
        let network = network.map(|network| NetworkWithInterface { network, interface: self.interface() });
        Some(Container {
            docker_id: report.runtime_id.clone(),
            name: name.to_owned(),
            docker_name: if self.is_fargate() {
                name.to_owned()
            } else {
                docker_name(task.id, &task.definition, name)
            },
            image: definition.image.clone(),
            image_id: report.image_digest.clone(),
            ports: ports(self.view, progress, self.is_version_4()),
            labels: self.labels(definition),
            desired_status: self.view.desired_status.as_str(),
            known_status: match progress.phase {
                Phase::Waiting => "NONE",
                Phase::Pulled => "PULLED",
                Phase::Created => "CREATED",
                Phase::Restarting | Phase::Running => "RUNNING",
                Phase::Ended => "STOPPED",
            },
            exit_code: report.exit_code,
            limits: ContainerLimits {
                cpu_units: cpu_units.max(CPU_UNITS_MIN),
                memory_mib: if self.is_fargate() { memory_mib } else { memory_mib.or(Some(0)) },
            },
            created_at: progress.created_at.and_then(format_rfc3339),
            started_at: progress.started_at.and_then(format_rfc3339),
            finished_at: progress.finished_at.and_then(format_rfc3339),
            r#type: "NORMAL",
            networks: network.into_iter().collect(),
            health: definition.health_check.is_some().then(|| self.health(report, progress)),
            volumes: volumes(&self.view.state.definition, name),
            version_4: self.is_version_4().then(|| ContainerVersion4 {
                container_arn: self.scope.container(&task.cluster, task.id, index),
                restart_count: progress.restarts,
                snapshotter: self.is_fargate().then_some("overlayfs"),
                log_driver: log.map(|log| log.driver.as_str()),
                log_options: log.map(|log| self.log_options(log, name)).unwrap_or_default(),
                dropped_log_lines: endpoint
                    .log_deliveries
                    .progress(task.id, name)
                    .map(|log| log.dropped_lines),
            }),
        })
    }

    fn is_version_4(&self) -> bool {
        self.version == Version::V4
    }

    fn is_fargate(&self) -> bool {
        self.view.state.task.launch_type == LaunchType::Fargate
    }

    /// Returns the cluster's ARN for a `FARGATE` task, and otherwise its name.
    fn cluster(&self) -> String {
        if self.is_fargate() { self.scope.cluster(&self.view.cluster) } else { self.view.cluster.to_string() }
    }

    /// Returns the task's status in the terms of Amazon's agent, which has fewer states than the ECS API.
    fn task_status(&self) -> &'static str {
        match self.view.last_status {
            TaskStatus::Provisioning | TaskStatus::Pending => {
                let is_created =
                    self.view.containers.iter().all(|container| container.phase >= Phase::Created);
                if is_created { "CREATED" } else { "NONE" }
            }
            TaskStatus::Activating
            | TaskStatus::Running
            | TaskStatus::Deactivating
            | TaskStatus::Stopping => "RUNNING",
            TaskStatus::Deprovisioning | TaskStatus::Stopped => "STOPPED",
        }
    }

    /// Returns the options as the log driver receives them. ECS replaces the `awslogs` stream prefix with the
    /// stream's name, which OpenTelemetry's resource detectors read.
    fn log_options(&self, log: &LogConfiguration, container: &str) -> BTreeMap<String, String> {
        let mut options = log.options.clone();
        if log.driver == LogDriver::Awslogs
            && let Some(prefix) = options.remove("awslogs-stream-prefix")
        {
            options.insert("awslogs-stream".to_owned(), format!("{prefix}/{container}/{}", self.view.id));
        }
        options
    }

    fn health(&self, report: &ContainerReport, progress: &ContainerView) -> Health {
        let check = self.caller.listener.endpoint.views.last_check(self.view.id, &report.name);
        Health {
            status: report.health.as_str(),
            status_since: progress.health_since.and_then(format_rfc3339),
            exit_code: check.as_ref().map(|check| check.exit_code),
            output: check.map(|check| check.output),
        }
    }

    /// Returns the definition's labels, overridden by the standard ECS labels.
    fn labels(&self, definition: &ContainerDefinition) -> BTreeMap<String, String> {
        let task = &self.view.state.task;
        let mut labels = definition.docker_labels.clone();
        let standard = [
            ("cluster", self.cluster()),
            ("container-name", definition.name.clone()),
            ("task-arn", self.scope.task(&task.cluster, task.id)),
            ("task-definition-family", task.definition.family.to_string()),
            ("task-definition-version", task.definition.revision.to_string()),
        ];
        labels.extend(standard.map(|(name, value)| (format!("com.amazonaws.ecs.{name}"), value)));
        labels
    }

    /// Returns the details of an `awsvpc` task's interface, which only version 4 reports.
    fn interface(&self) -> Option<Interface> {
        let interface = self.view.state.task.interface.filter(|_| self.is_version_4())?;
        let resolv = resolv_conf::for_containers();
        let resolv = if uses_dns_port(&self.view.state.definition) {
            resolv
        } else {
            resolv_conf::prepend_agent(&resolv)
        };
        let domains = resolv_conf::search_domains(&resolv).into_iter().map(str::to_owned);
        Some(Interface {
            attachment_index: 0,
            mac_address: interface.mac_string(),
            subnet: interface.network.to_string(),
            domain_name_servers: resolv_conf::servers(&resolv),
            domain_name_search_list: domains.collect(),
            private_dns_name: interface.private_dns_name(&self.scope.region),
            gateway: format!("{}/{}", interface.network.gateway(), interface.network.prefix()),
        })
    }
}

fn by_key(tags: Vec<Tag>) -> BTreeMap<String, String> {
    tags.into_iter().map(|tag| (tag.key, tag.value)).collect()
}
