//! The state of one simulated host: containers, ports and images. It is plain data, modified only under the
//! world's lock.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use barque_runtime::{
    ContainerId, ContainerSpec, ContainerState, Disk, EventHub, HostPort, LogLine, LogPosition, NetworkMode,
    ObservedContainer, PortMapping, Protocol, PulledImage, RuntimeError, RuntimeErrorKind, RuntimeEvent,
    SandboxSpec, StartedContainer, TaskKey,
};
use tempfile::TempDir;

use super::behaviour::Behaviour;
use super::random;

/// Linux's default ephemeral port range.
const DYNAMIC_PORT_MIN: u16 = 32768;
const DYNAMIC_PORT_MAX: u16 = 60999;
/// The size of every simulated image.
pub(super) const IMAGE_BYTES: u64 = 4 * 1024 * 1024;
/// Maximum number of lines retained in a container's log.
const LOG_LINES_MAX: usize = 100;

#[derive(Debug, Default)]
pub(super) struct Instance {
    pub(super) hub: EventHub,
    pub(super) containers: BTreeMap<ContainerId, Container>,
    pub(super) sandboxes: BTreeMap<TaskKey, SandboxSpec>,
    /// Logs outlive their containers until the sandbox is removed.
    pub(super) logs: BTreeMap<ContainerId, Vec<LogLine>>,
    /// Images, with their time of last use in Unix milliseconds.
    pub(super) images: BTreeMap<String, u64>,
    /// The simulated disk, if any.
    pub(super) disk: Option<Disk>,
    /// Number of pulls per image.
    pub(super) pulls: BTreeMap<String, u64>,
    ports: BTreeSet<(Protocol, u16)>,
    /// Whether to drop events, as if the stream had failed silently.
    pub(super) lose_events: bool,
    /// Whether all signals are ignored, including SIGKILL.
    pub(super) hang_stops: bool,
}

#[derive(Debug)]
pub(super) struct Container {
    pub(super) behaviour: Behaviour,
    pub(super) state: ContainerState,
    /// Whether a stop signal has already scheduled the container's exit.
    pub(super) stopping: bool,
    /// Distinguishes this container from earlier ones with the same name, so that stale timers are ignored.
    pub(super) incarnation: u64,
    generation: u64,
    image: String,
    runtime_id: String,
    port_mappings: Vec<PortMapping>,
    excluded_host_ports: Vec<u16>,
    pub(super) ports: Vec<HostPort>,
    /// The root directory, created on first file access.
    pub(super) files: Option<Arc<TempDir>>,
}

impl Instance {
    pub(super) fn create(&mut self, spec: &ContainerSpec, incarnation: u64) -> Result<(), RuntimeError> {
        if self.containers.contains_key(&spec.id) {
            return Ok(());
        }
        let create_error =
            |message: String| RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message);
        let task = &spec.id.task;
        let missing_sandbox = || create_error(format!("task {} has no sandbox: create it first", task.0));
        let sandbox = self.sandboxes.get(task).ok_or_else(missing_sandbox)?;
        if !self.images.contains_key(&spec.image) {
            return Err(create_error(format!("No such image: {}", spec.image)));
        }
        let container = Container {
            behaviour: Behaviour::from_spec(spec),
            state: ContainerState::Created,
            stopping: false,
            incarnation,
            generation: sandbox.generation,
            image: spec.image.clone(),
            runtime_id: random::digest(&spec.id.to_string()),
            port_mappings: spec.port_mappings.clone(),
            excluded_host_ports: spec.excluded_host_ports.clone(),
            ports: Vec::new(),
            files: None,
        };
        self.containers.insert(spec.id.clone(), container);
        Ok(())
    }

    /// Resets an exited container to the created state.
    pub(super) fn renew(&mut self, id: &ContainerId, incarnation: u64) -> Result<(), RuntimeError> {
        let container = self.containers.get_mut(id).ok_or_else(|| not_found(id))?;
        if matches!(container.state, ContainerState::Exited { .. }) {
            container.state = ContainerState::Created;
            container.stopping = false;
            container.incarnation = incarnation;
        }
        Ok(())
    }

    /// Starts a created container and publishes its ports.
    pub(super) fn start(&mut self, id: &ContainerId, now_ms: u64) -> Result<(), RuntimeError> {
        let mode = self.sandboxes.get(&id.task).map_or(NetworkMode::Bridge, |sandbox| sandbox.network_mode);
        let mappings = self.container(id)?.port_mappings.clone();
        let excluded = self.container(id)?.excluded_host_ports.clone();
        let ports = self.publish(mode, &mappings, &excluded)?;
        let container = self.containers.get_mut(id).ok_or_else(|| not_found(id))?;
        container.ports = ports;
        container.state = ContainerState::Running { pid: 0, started_at_ms: now_ms };
        let lines = self.logs.entry(id.clone()).or_default();
        if let Some((source, text)) = &container.behaviour.line {
            let position = LogPosition(lines.last().map_or(1, |last| last.position.0 + 1), 0);
            let bytes = text.clone().into_bytes();
            lines.push(LogLine { at_ms: now_ms, source: *source, bytes, is_partial: false, position });
            let excess = lines.len().saturating_sub(LOG_LINES_MAX);
            lines.drain(..excess);
        }
        Ok(())
    }

    /// Marks a running container as exited and publishes the event. Returns `false` if it is not running.
    pub(super) fn exit(&mut self, id: &ContainerId, exit_code: i32, oom_killed: bool, at_ms: u64) -> bool {
        let Some(container) = self.containers.get_mut(id) else { return false };
        if !matches!(container.state, ContainerState::Running { .. }) {
            return false;
        }
        container.state = ContainerState::Exited { exit_code, oom_killed, finished_at_ms: at_ms };
        for port in std::mem::take(&mut container.ports).iter().flat_map(host_ports) {
            self.ports.remove(&port);
        }
        if !self.lose_events {
            self.hub.publish(&RuntimeEvent::Exited { id: id.clone(), exit_code, oom_killed, at_ms });
        }
        true
    }

    /// Removes all state of a task.
    pub(super) fn remove_task(&mut self, task: &TaskKey) {
        let ids: Vec<_> = self.containers.keys().filter(|id| id.task == *task).cloned().collect();
        for id in ids {
            for port in self
                .containers
                .remove(&id)
                .map(|container| container.ports)
                .unwrap_or_default()
                .iter()
                .flat_map(host_ports)
            {
                self.ports.remove(&port);
            }
        }
        self.logs.retain(|id, _| id.task != *task);
        self.sandboxes.remove(task);
    }

    pub(super) fn container(&self, id: &ContainerId) -> Result<&Container, RuntimeError> {
        self.containers.get(id).ok_or_else(|| not_found(id))
    }

    /// Returns the images as image garbage collection sees them.
    pub(super) fn pulled_images(&self) -> Vec<PulledImage> {
        let image = |(reference, used_at_ms): (&String, &u64)| PulledImage {
            reference: reference.clone(),
            used_at_ms: *used_at_ms,
            is_used: self.containers.values().any(|container| container.image == *reference),
            size_bytes: IMAGE_BYTES,
        };
        self.images.iter().map(image).collect()
    }

    pub(super) fn observed(&self) -> Vec<ObservedContainer> {
        let observe = |(id, container): (&ContainerId, &Container)| ObservedContainer {
            id: id.clone(),
            generation: container.generation,
            runtime_id: container.runtime_id.clone(),
            image: container.image.clone(),
            image_id: image_id(&container.image),
            state: container.state.clone(),
            ports: container.ports.clone(),
        };
        self.containers.iter().map(observe).collect()
    }

    /// Publishes all of the ports, or none on failure.
    fn publish(
        &mut self,
        mode: NetworkMode,
        mappings: &[PortMapping],
        excluded: &[u16],
    ) -> Result<Vec<HostPort>, RuntimeError> {
        let mut taken = self.ports.clone();
        let mut ports = Vec::new();
        let is_published = matches!(mode, NetworkMode::Bridge | NetworkMode::Host);
        for port in if is_published { mappings } else { &[] } {
            let requested = if mode == NetworkMode::Host { port.container_port } else { port.host_port };
            let PortMapping { container_port, port_count, protocol, .. } = *port;
            let range =
                |first: u16| (0..port_count).map(move |offset| (protocol, first.saturating_add(offset)));
            let is_allowed = |number| requested != 0 || !excluded.contains(&number);
            let is_free =
                |first: &u16| range(*first).all(|port| !taken.contains(&port) && is_allowed(port.1));
            let mut candidates = if requested == 0 {
                DYNAMIC_PORT_MIN..=DYNAMIC_PORT_MAX.saturating_sub(port_count - 1)
            } else {
                requested..=requested
            };
            let host_port = candidates.find(is_free).ok_or_else(|| {
                let message = format!("Bind for 0.0.0.0:{requested} failed: port is already allocated");
                RuntimeError::new(RuntimeErrorKind::CannotStartContainer, message)
            })?;
            taken.extend(range(host_port));
            let bind_ip = "0.0.0.0".to_owned();
            ports.push(HostPort { bind_ip, container_port, host_port, port_count, protocol });
        }
        self.ports = taken;
        Ok(ports)
    }
}

/// Expands a published port range into single host ports.
fn host_ports(port: &HostPort) -> impl Iterator<Item = (Protocol, u16)> + use<> {
    let protocol = port.protocol;
    let first = port.host_port;
    (0..port.port_count).map(move |offset| (protocol, first.saturating_add(offset)))
}

impl Container {
    /// Returns whether the container simulates listening on a port.
    pub(super) fn listens(&self, port: u16) -> bool {
        let is_tcp = |mapping: &&PortMapping| mapping.protocol == Protocol::Tcp;
        self.port_mappings.iter().filter(is_tcp).any(|mapping| mapping.container_port == port)
    }

    /// Returns the result of the container's start, or `None` if it has not started.
    pub(super) fn started(&self) -> Option<StartedContainer> {
        let started_at_ms = match self.state {
            ContainerState::Created => return None,
            ContainerState::Running { started_at_ms, .. } => started_at_ms,
            ContainerState::Exited { finished_at_ms, .. } => finished_at_ms,
        };
        Some(StartedContainer {
            runtime_id: self.runtime_id.clone(),
            pid: 0,
            image_id: image_id(&self.image),
            ports: self.ports.clone(),
            started_at_ms,
        })
    }
}

/// Returns the ID of a simulated image, which is the same on every host.
pub(super) fn image_id(reference: &str) -> String {
    format!("sha256:{}", random::digest(reference))
}

pub(super) fn not_found(id: &ContainerId) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::NotFound, format!("container {id} not found"))
}
