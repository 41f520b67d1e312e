//! Task and container documents in the format of Amazon's task metadata endpoint, versions 2 to 4.

use super::caller::Caller;
use super::state::Owner;
use crate::clock::{ClockState, wall_ms};
use crate::engine::{ContainerView, TaskView, each_port, uses_dns_port};
use crate::naming::{docker_name, format_rfc3339, scope};
use barque_model::container_definition::{LogDriver, MountPoint};
use barque_model::task::NetworkBinding;
use barque_model::task_definition::NetworkMode;
use barque_model::volume::VolumeSource;
use barque_model::{ContainerDefinition, ContainerReport, Scope, Tag, TaskDefinition, Timestamp};
use barque_runtime::{ContainerId, Disk, resolv_conf};
use serde::Serialize;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Task {
    cluster: String,
    #[serde(rename = "TaskARN")]
    task_arn: String,
    family: String,
    revision: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    service_name: String,
    group: String,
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
    availability_zone: String,
    launch_type: &'static str,
    containers: Vec<Container>,
    #[serde(skip_serializing_if = "Option::is_none")]
    clock_drift: Option<ClockDrift>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ephemeral_storage_metrics: Option<Storage>,
    fault_injection_enabled: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    task_tags: Option<BTreeMap<String, String>>,
    /// The tags that the agent was started with. The instance may have been tagged further since.
    #[serde(skip_serializing_if = "Option::is_none")]
    container_instance_tags: Option<BTreeMap<String, String>>,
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
    #[serde(skip_serializing_if = "Option::is_none")]
    restart_count: Option<u32>,
    r#type: &'static str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    networks: Vec<Network>,
    #[serde(skip_serializing_if = "Option::is_none")]
    health: Option<Health>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    volumes: Vec<Volume>,
    #[serde(rename = "ContainerARN")]
    container_arn: String,
    log_driver: &'static str,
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
    #[serde(rename = "Memory")]
    memory_mib: u32,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Port {
    container_port: u16,
    protocol: &'static str,
    host_port: u16,
    host_ip: String,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Network {
    network_mode: &'static str,
    #[serde(rename = "IPv4Addresses")]
    ipv4_addresses: Vec<Ipv4Addr>,
    #[serde(flatten)]
    interface: Option<Interface>,
}

impl Network {
    /// Creates a network entry without interface details.
    pub(crate) fn plain(mode: NetworkMode, ipv4_addresses: Vec<Ipv4Addr>) -> Self {
        Self { network_mode: mode.as_str(), ipv4_addresses, interface: None }
    }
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

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Volume {
    /// The name of a named volume. Host path mounts have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    docker_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    source: Option<String>,
    destination: String,
}

/// Builds the metadata documents for a caller's task.
pub(super) struct DocumentBuilder<'a> {
    caller: &'a Caller,
    view: &'a TaskView,
    scope: Scope,
}

impl<'a> DocumentBuilder<'a> {
    pub(super) fn new(caller: &'a Caller) -> Self {
        let scope = scope(&caller.listener.endpoint.session.lock().identity);
        Self { caller, view: &caller.view, scope }
    }

    /// Builds the task document. `disk` is the task's dedicated disk, if it has one.
    pub(super) fn task(&self, with_tags: bool, disk: Option<&Disk>) -> Task {
        let (task, spec) = (&self.view.state.task, &self.view.state.definition.spec);
        let report = &self.view.report;
        let cpu_units = task.overrides.cpu_units.or(spec.cpu_units);
        let memory_mib = task.overrides.memory_mib.or(spec.memory_mib);
        let time = |at: Option<Timestamp>| at.and_then(format_rfc3339);
        Task {
            cluster: task.cluster.to_string(),
            task_arn: self.scope.task(&task.cluster, task.id),
            family: task.definition.family.to_string(),
            revision: task.definition.revision.to_string(),
            service_name: task.service.as_ref().map(|(name, _)| name.to_string()).unwrap_or_default(),
            group: task.group.clone(),
            desired_status: self.view.desired_status.as_str(),
            known_status: report.last_status.as_str(),
            limits: (cpu_units.is_some() || memory_mib.is_some()).then(|| TaskLimits {
                cpu_cores: cpu_units.map(|units| f64::from(units) / 1024.0),
                memory_mib,
            }),
            pull_started_at: time(report.pull_started_at),
            pull_stopped_at: time(report.pull_stopped_at),
            execution_stopped_at: time(report.execution_stopped_at),
            availability_zone: self.caller.listener.endpoint.zone.clone(),
            launch_type: task.launch_type.as_str(),
            containers: spec
                .containers
                .iter()
                .filter_map(|container| self.container(&container.name))
                .collect(),
            clock_drift: ClockDrift::read(),
            ephemeral_storage_metrics: disk.map(Storage::from),
            fault_injection_enabled: spec.enable_fault_injection == Some(true),
            task_tags: with_tags.then(|| by_key(&task.tags)),
            container_instance_tags: with_tags.then(|| by_key(&self.caller.listener.endpoint.tags)),
        }
    }

    pub(super) fn container(&self, name: &str) -> Option<Container> {
        let definition = self.view.state.definition.spec.container(name)?;
        let report = self.view.report.containers.iter().find(|report| report.name == name)?;
        let progress = self.view.containers.iter().find(|container| container.name == name)?;
        let task = &self.view.state.task;
        let overrides = task.overrides.containers.iter().find(|overrides| overrides.name == name);
        let log = definition.log_configuration.as_ref();
        let delivery = self.caller.listener.endpoint.log_deliveries.progress(task.id, name);
        Some(Container {
            docker_id: report.runtime_id.clone(),
            name: name.to_owned(),
            docker_name: docker_name(task.id, &task.definition, name),
            image: definition.image.clone(),
            image_id: report.image_digest.clone(),
            ports: ports(report),
            labels: self.labels(definition),
            desired_status: self.view.desired_status.as_str(),
            known_status: report.last_status.as_str(),
            exit_code: report.exit_code,
            limits: ContainerLimits {
                cpu_units: overrides
                    .and_then(|overrides| overrides.cpu_units)
                    .unwrap_or(definition.cpu_units),
                memory_mib: overrides
                    .and_then(|overrides| overrides.memory_mib)
                    .or(definition.memory_mib)
                    .unwrap_or_default(),
            },
            created_at: progress.created_at.and_then(format_rfc3339),
            started_at: progress.started_at.and_then(format_rfc3339),
            finished_at: progress.finished_at.and_then(format_rfc3339),
            restart_count: progress.restarts,
            r#type: "NORMAL",
            networks: self.networks(name),
            health: definition.health_check.is_some().then(|| self.health(report, progress)),
            volumes: volumes(&self.view.state.definition, definition),
            container_arn: format!("{}/{name}", self.scope.task(&task.cluster, task.id)).replacen(
                ":task/",
                ":container/",
                1,
            ),
            log_driver: log.map_or(LogDriver::JsonFile, |log| log.driver).as_str(),
            log_options: log.map(|log| log.options.clone()).unwrap_or_default(),
            dropped_log_lines: delivery.map(|progress| progress.dropped_lines),
        })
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
            ("cluster", task.cluster.to_string()),
            ("container-name", definition.name.clone()),
            ("task-arn", self.scope.task(&task.cluster, task.id)),
            ("task-definition-family", task.definition.family.to_string()),
            ("task-definition-version", task.definition.revision.to_string()),
        ];
        labels.extend(standard.map(|(name, value)| (format!("com.amazonaws.ecs.{name}"), value)));
        labels
    }

    /// Returns a container's networks. The result is empty for a sibling container without a listener, which
    /// has exited or never started.
    fn networks(&self, name: &str) -> Vec<Network> {
        let caller_listener = &self.caller.listener;
        let listener = match &caller_listener.owner {
            Owner::Container(caller_id) if caller_id.name != name => {
                let other = ContainerId { task: caller_id.task.clone(), name: name.to_owned() };
                caller_listener.endpoint.listeners.find(&other)
            }
            Owner::Container(_) | Owner::TaskOf(_) | Owner::Host => Some(Arc::clone(caller_listener)),
        };
        let Some(listener) = listener else { return Vec::new() };
        let definition = &self.view.state.definition;
        let network_mode = definition.spec.network_mode.as_str();
        let interface = self.view.state.task.interface.map(|interface| {
            let resolv = resolv_conf::for_containers();
            let resolv = if uses_dns_port(definition) { resolv } else { resolv_conf::prepend_agent(&resolv) };
            let domains = resolv_conf::search_domains(&resolv).into_iter().map(str::to_owned);
            Interface {
                attachment_index: 0,
                mac_address: interface.mac_string(),
                subnet: interface.network.to_string(),
                domain_name_servers: resolv_conf::servers(&resolv),
                domain_name_search_list: domains.collect(),
                private_dns_name: interface.private_dns_name(&self.scope.region),
                gateway: format!("{}/{}", interface.network.gateway(), interface.network.prefix()),
            }
        });
        vec![Network { network_mode, ipv4_addresses: listener.addresses.clone(), interface }]
    }
}

fn by_key(tags: &[Tag]) -> BTreeMap<String, String> {
    tags.iter().map(|tag| (tag.key.clone(), tag.value.clone())).collect()
}

/// Returns the volumes mounted in a container.
pub(crate) fn volumes(task: &TaskDefinition, container: &ContainerDefinition) -> Vec<Volume> {
    let mounted = |mount: &MountPoint| {
        let volume = task.spec.volumes.iter().find(|volume| volume.name == mount.source_volume)?;
        let source = if let VolumeSource::Host(path) = &volume.source { Some(path.clone()) } else { None };
        Some(Volume {
            docker_name: source.is_none().then(|| volume.name.clone()),
            source,
            destination: mount.container_path.clone(),
        })
    };
    container.mount_points.iter().filter_map(mounted).collect()
}

fn ports(report: &ContainerReport) -> Vec<Port> {
    let port = |binding: NetworkBinding| Port {
        container_port: binding.container_port,
        protocol: binding.protocol.as_str(),
        host_port: binding.host_port,
        host_ip: binding.bind_ip,
    };
    report.network_bindings.iter().flat_map(each_port).map(port).collect()
}
