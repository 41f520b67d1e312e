//! One simulated machine: its containers, ports and images. Plain data, changed only under the world's lock.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use barque_runtime::{
    ContainerId, ContainerSpec, ContainerState, Disk, EventHub, HostPort, KeptImage, LogLine, LogPosition,
    NetworkMode, ObservedContainer, PortMapping, Protocol, RuntimeError, RuntimeErrorKind, RuntimeEvent,
    SandboxSpec, StartedContainer, TaskKey,
};
use tempfile::TempDir;

use super::behaviour::Behaviour;
use super::chance;

/// The dynamic range of host ports, as Linux gives them out.
const DYNAMIC_PORT_MIN: u16 = 32768;
const DYNAMIC_PORT_MAX: u16 = 60999;
/// What every simulated image weighs.
pub(super) const IMAGE_BYTES: u64 = 4 * 1024 * 1024;
/// Lines that a container's log keeps.
const LOG_LINES_MAX: usize = 100;

#[derive(Debug, Default)]
pub(super) struct Instance {
    pub(super) hub: EventHub,
    pub(super) containers: BTreeMap<ContainerId, Container>,
    pub(super) sandboxes: BTreeMap<TaskKey, SandboxSpec>,
    /// Logs outlive their containers until the sandbox goes.
    pub(super) logs: BTreeMap<ContainerId, Vec<LogLine>>,
    /// Images, with when each was asked for last.
    pub(super) images: BTreeMap<String, u64>,
    /// The disk that it fills, if it is to have one.
    pub(super) disk: Option<Disk>,
    /// How often each image was asked for.
    pub(super) pulls: BTreeMap<String, u64>,
    ports: BTreeSet<(Protocol, u16)>,
    /// Events vanish, as if the stream had broken unnoticed.
    pub(super) lose_events: bool,
    /// Signals do nothing, not even SIGKILL.
    pub(super) hang_stops: bool,
}

#[derive(Debug)]
pub(super) struct Container {
    pub(super) behaviour: Behaviour,
    pub(super) state: ContainerState,
    /// A stop signal is on its way to end it.
    pub(super) stopping: bool,
    /// Tells a container from an earlier one of the same name, for timers that come too late.
    pub(super) incarnation: u64,
    generation: u64,
    image: String,
    runtime_id: String,
    wanted_ports: Vec<PortMapping>,
    pub(super) ports: Vec<HostPort>,
    /// Its root directory, once somebody has asked for files.
    pub(super) files: Option<Arc<TempDir>>,
}

impl Instance {
    pub(super) fn create(&mut self, spec: &ContainerSpec, incarnation: u64) -> Result<(), RuntimeError> {
        if self.containers.contains_key(&spec.id) {
            return Ok(());
        }
        let cannot = |message: String| RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message);
        let task = &spec.id.task;
        let missing_sandbox = || cannot(format!("task {} has no sandbox here: create it first", task.0));
        let sandbox = self.sandboxes.get(task).ok_or_else(missing_sandbox)?;
        if !self.images.contains_key(&spec.image) {
            return Err(cannot(format!("No such image: {}", spec.image)));
        }
        let container = Container {
            behaviour: Behaviour::of(spec),
            state: ContainerState::Created,
            stopping: false,
            incarnation,
            generation: sandbox.generation,
            image: spec.image.clone(),
            runtime_id: chance::digest(&spec.id.to_string()),
            wanted_ports: spec.port_mappings.clone(),
            ports: Vec::new(),
            files: None,
        };
        self.containers.insert(spec.id.clone(), container);
        Ok(())
    }

    /// Makes an ended container one that has not been started.
    pub(super) fn renew(&mut self, id: &ContainerId, incarnation: u64) -> Result<(), RuntimeError> {
        let container = self.containers.get_mut(id).ok_or_else(|| not_found(id))?;
        if matches!(container.state, ContainerState::Exited { .. }) {
            container.state = ContainerState::Created;
            container.stopping = false;
            container.incarnation = incarnation;
        }
        Ok(())
    }

    /// Sets a created container running, with its ports.
    pub(super) fn start(&mut self, id: &ContainerId, now_ms: u64) -> Result<(), RuntimeError> {
        let mode = self.sandboxes.get(&id.task).map_or(NetworkMode::Bridge, |sandbox| sandbox.network_mode);
        let wanted = self.container(id)?.wanted_ports.clone();
        let ports = self.publish(mode, &wanted)?;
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

    /// Ends a running container and tells whoever listens. False if it does not run.
    pub(super) fn end(&mut self, id: &ContainerId, exit_code: i32, oom_killed: bool, at_ms: u64) -> bool {
        let Some(container) = self.containers.get_mut(id) else { return false };
        if !matches!(container.state, ContainerState::Running { .. }) {
            return false;
        }
        container.state = ContainerState::Exited { exit_code, oom_killed, finished_at_ms: at_ms };
        for port in std::mem::take(&mut container.ports).iter().flat_map(each) {
            self.ports.remove(&port);
        }
        if !self.lose_events {
            self.hub.publish(&RuntimeEvent::Exited { id: id.clone(), exit_code, oom_killed, at_ms });
        }
        true
    }

    /// Removes everything of a task.
    pub(super) fn forget(&mut self, task: &TaskKey) {
        let of_task: Vec<_> = self.containers.keys().filter(|id| id.task == *task).cloned().collect();
        for id in of_task {
            for port in self
                .containers
                .remove(&id)
                .map(|container| container.ports)
                .unwrap_or_default()
                .iter()
                .flat_map(each)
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

    /// Its images, as those who clean up see them.
    pub(super) fn kept_images(&self) -> Vec<KeptImage> {
        let image = |(reference, used_at_ms): (&String, &u64)| KeptImage {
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

    /// All of the ports or none.
    fn publish(&mut self, mode: NetworkMode, wanted: &[PortMapping]) -> Result<Vec<HostPort>, RuntimeError> {
        let mut taken = self.ports.clone();
        let mut ports = Vec::new();
        let is_published = matches!(mode, NetworkMode::Bridge | NetworkMode::Host);
        for port in if is_published { wanted } else { &[] } {
            let asked = if mode == NetworkMode::Host { port.container_port } else { port.host_port };
            let PortMapping { container_port, port_count, protocol, .. } = *port;
            let row =
                |first: u16| (0..port_count).map(move |further| (protocol, first.saturating_add(further)));
            let is_free = |first: &u16| row(*first).all(|port| !taken.contains(&port));
            let mut possible = if asked == 0 {
                DYNAMIC_PORT_MIN..=DYNAMIC_PORT_MAX.saturating_sub(port_count - 1)
            } else {
                asked..=asked
            };
            let host_port = possible.find(is_free).ok_or_else(|| {
                let message = format!("Bind for 0.0.0.0:{asked} failed: port is already allocated");
                RuntimeError::new(RuntimeErrorKind::CannotStartContainer, message)
            })?;
            taken.extend(row(host_port));
            let bind_ip = "0.0.0.0".to_owned();
            ports.push(HostPort { bind_ip, container_port, host_port, port_count, protocol });
        }
        self.ports = taken;
        Ok(ports)
    }
}

/// Each port of the host that is published.
fn each(port: &HostPort) -> impl Iterator<Item = (Protocol, u16)> + use<> {
    let (protocol, first) = (port.protocol, port.host_port);
    (0..port.port_count).map(move |further| (protocol, first.saturating_add(further)))
}

impl Container {
    /// Whether it pretends to listen on a port.
    pub(super) fn listens(&self, port: u16) -> bool {
        let is_tcp = |mapping: &&PortMapping| mapping.protocol == Protocol::Tcp;
        self.wanted_ports.iter().filter(is_tcp).any(|mapping| mapping.container_port == port)
    }

    /// What starting it gave; `None` if it has not been started.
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

/// The id that a simulated image has everywhere.
pub(super) fn image_id(reference: &str) -> String {
    format!("sha256:{}", chance::digest(reference))
}

pub(super) fn not_found(id: &ContainerId) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::NotFound, format!("no container {id} here"))
}
