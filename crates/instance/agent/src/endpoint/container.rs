//! The parts of a container's description that task metadata, the metadata file and introspection share.

use crate::engine::{ContainerView, TaskView, Views, each_port};
use barque_model::TaskDefinition;
use barque_model::container_definition::MountPoint;
use barque_model::task::NetworkBinding;
use barque_model::task_definition::NetworkMode;
use barque_model::volume::VolumeSource;
use serde::Serialize;
use std::net::Ipv4Addr;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Network {
    network_mode: &'static str,
    #[serde(rename = "IPv4Addresses")]
    ipv4_addresses: Vec<String>,
}

impl Network {
    /// Creates an entry. Like Docker, it lists one empty address if the container has none of its own.
    pub(crate) fn new(mode: NetworkMode, addresses: &[Ipv4Addr]) -> Self {
        let mut ipv4_addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
        if mode == NetworkMode::Host || addresses.is_empty() {
            ipv4_addresses = vec![String::new()];
        }
        Self { network_mode: mode.as_str(), ipv4_addresses }
    }

    /// Returns a container's network, or `None` if it is not known until the container starts.
    pub(crate) fn of(views: &Views, view: &TaskView, container: &ContainerView) -> Option<Self> {
        let addresses = match view.state.task.interface {
            Some(interface) => vec![interface.address],
            None if container.runtime_id.is_empty() => return None,
            None => views.addresses(view.id, &container.name),
        };
        Some(Self::new(view.state.definition.spec.network_mode, &addresses))
    }
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Port {
    container_port: u16,
    protocol: &'static str,
    host_port: u16,
    #[serde(skip_serializing_if = "String::is_empty")]
    host_ip: String,
}

/// Returns a container's ports. An `awsvpc` task publishes none on the host, so its mappings are listed.
pub(crate) fn ports(view: &TaskView, container: &ContainerView, with_host_ip: bool) -> Vec<Port> {
    let mut bindings = container.ports.clone();
    if view.state.task.interface.is_some() {
        let definition = view.state.definition.spec.container(&container.name);
        let mappings = definition.into_iter().flat_map(|definition| &definition.port_mappings);
        bindings = mappings
            .map(|mapping| {
                let (container_port, port_count) = mapping.container_span();
                let host_port = container_port;
                let protocol = mapping.protocol;
                NetworkBinding { bind_ip: String::new(), container_port, host_port, port_count, protocol }
            })
            .collect();
    }
    let port = |binding: NetworkBinding| Port {
        container_port: binding.container_port,
        protocol: binding.protocol.as_str(),
        host_port: binding.host_port,
        host_ip: if with_host_ip { binding.bind_ip } else { String::new() },
    };
    bindings.iter().flat_map(each_port).map(port).collect()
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

/// Returns the volumes mounted in a container, including those that it inherits through `volumesFrom`.
pub(crate) fn volumes(task: &TaskDefinition, container: &str) -> Vec<Volume> {
    let mut names = vec![container];
    let mut mounts = Vec::<&MountPoint>::new();
    let mut index = 0;
    while let Some(definition) = names.get(index).and_then(|name| task.spec.container(name)) {
        index += 1;
        for mount in &definition.mount_points {
            if mounts.iter().all(|other| other.container_path != mount.container_path) {
                mounts.push(mount);
            }
        }
        for from in &definition.volumes_from {
            if !names.contains(&from.source_container.as_str()) {
                names.push(&from.source_container);
            }
        }
    }
    let mounted = |mount: &MountPoint| {
        let volume = task.spec.volumes.iter().find(|volume| volume.name == mount.source_volume)?;
        let source = if let VolumeSource::Host(path) = &volume.source { Some(path.clone()) } else { None };
        Some(Volume {
            docker_name: source.is_none().then(|| volume.name.clone()),
            source,
            destination: mount.container_path.clone(),
        })
    };
    mounts.into_iter().filter_map(mounted).collect()
}
