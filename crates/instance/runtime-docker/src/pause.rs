//! The pause container of a task: a sleeping container whose network, PID or IPC namespace the task's
//! containers join.
//!
//! Docker can only share a namespace by joining another container. Task containers start and stop over time,
//! while the pause container runs until the task stops. Its network interface is set up by the same code as
//! in the `oci` runtime, so routing and security groups behave identically.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use barque_host::NetworkError;
use barque_host::network::{Attachment, BridgeConfig, TaskNetworks};
use barque_runtime::{
    ContainerState, NamespaceMode, NetworkMode, RuntimeError, RuntimeErrorKind, SandboxSpec, SecurityGroups,
    TaskKey, TaskNetwork, WireGuardKey, resolv_conf,
};
use bollard::models::{ContainerCreateBody, ContainerInspectResponse, HostConfig, HostConfigLogConfig};
use bollard::query_parameters::{CreateContainerOptionsBuilder, RemoveContainerOptionsBuilder};
use bytes::Bytes;
use sha2::{Digest, Sha256};

use super::engine::{ContainerFilter, Engine};
use super::failure::{failure, status, with_timeout};
use super::{images, naming, observe};
use crate::sleeper;

const KIND: RuntimeErrorKind = RuntimeErrorKind::CannotCreateContainer;

/// Manages pause containers and the networks of their tasks.
pub(super) struct PauseContainers {
    /// `None` if this process cannot access the Docker Engine's containers.
    networks: Option<TaskNetworks>,
}

/// Returns whether a task has task-private namespaces and therefore needs a pause container.
fn is_needed(sandbox: &SandboxSpec) -> bool {
    attachment(sandbox).is_some()
        || sandbox.needs_early_listener
        || [sandbox.pid_mode, sandbox.ipc_mode].contains(&NamespaceMode::Task)
}

impl PauseContainers {
    /// Recovers the pause containers that are already running.
    pub(super) async fn open(engine: &Engine, bridge: BridgeConfig) -> Result<Self, RuntimeError> {
        if !engine.can_access_containers().await {
            return Ok(Self { networks: None });
        }
        let containers = engine.inspect_all(ContainerFilter::PauseContainers).await?;
        let running = containers
            .iter()
            .filter(|container| matches!(observe::state(container), ContainerState::Running { .. }));
        let attached: BTreeMap<TaskKey, Attachment> = running
            .filter_map(|container| naming::sandbox(container.config.as_ref()?.labels.as_ref()?))
            .filter_map(|sandbox| Some((sandbox.task.clone(), attachment(&sandbox)?)))
            .collect();
        let owner = PathBuf::from(&engine.config.owner);
        Ok(Self { networks: Some(TaskNetworks::open(owner, bridge, attached).await) })
    }

    /// Returns whether `awsvpc` interfaces are supported and whether security groups are enforced.
    pub(super) fn capabilities(&self) -> (bool, bool) {
        (self.networks.is_some(), self.networks.as_ref().is_some_and(TaskNetworks::is_filtering))
    }

    /// Ensures that the task's pause container is running and connected, and returns its inspect response.
    /// Returns `None` if the task needs no pause container.
    pub(super) async fn ensure(
        &self,
        engine: &Engine,
        sandbox: &SandboxSpec,
    ) -> Result<Option<ContainerInspectResponse>, RuntimeError> {
        if !is_needed(sandbox) {
            return Ok(None);
        }
        let name = naming::pause_name(sandbox);
        let is_running = |container: &ContainerInspectResponse| {
            matches!(observe::state(container), ContainerState::Running { .. })
        };
        let mut container = engine.inspect_id(&name).await?;
        if !container.as_ref().is_some_and(is_running) {
            if container.is_none() {
                create(engine, sandbox, &name).await?;
            }
            let call = engine.client.start_container(&name, None);
            let started = with_timeout(engine.config.timeouts.start, "started", call).await?;
            started.map_err(|error| failure(KIND, &error))?;
            container = engine.inspect_id(&name).await?;
        }
        let exited =
            || RuntimeError::new(RuntimeErrorKind::Unavailable, format!("pause container {name} has exited"));
        let container = container.filter(is_running).ok_or_else(exited)?;
        if let Some(attachment) = attachment(sandbox) {
            let network_error = |reason: &str| {
                RuntimeError::new(KIND, format!("failed to set up the task network: {reason}"))
            };
            let inaccessible = "the Docker Engine's containers are not accessible to this agent";
            let networks = self.networks.as_ref().ok_or_else(|| network_error(inaccessible))?;
            let pid = observe::started(&container).pid;
            networks
                .connect(&sandbox.task, attachment, pid)
                .await
                .map_err(|reason| network_error(&reason.to_string()))?;
        }
        Ok(Some(container))
    }

    /// Disconnects a task from the network.
    pub(super) async fn disconnect(&self, task: &TaskKey) -> Result<(), RuntimeError> {
        match &self.networks {
            Some(networks) => networks.disconnect(task).await.map_err(unavailable),
            None => Ok(()),
        }
    }

    /// Removes the pause container of a stopped task that has already been disconnected.
    pub(super) async fn remove(&self, engine: &Engine, task: &TaskKey) -> Result<(), RuntimeError> {
        for id in engine.list_ids(ContainerFilter::PauseContainer(task)).await? {
            let options = RemoveContainerOptionsBuilder::new().v(true).force(true).build();
            let call = engine.client.remove_container(&id, Some(options));
            match with_timeout(engine.config.timeouts.remove, "removed", call).await? {
                Err(error) if status(&error) != Some(404) => {
                    return Err(failure(RuntimeErrorKind::Unavailable, &error));
                }
                Ok(()) | Err(_) => {}
            }
        }
        Ok(())
    }

    pub(super) fn interface_namespace(&self, id: &str) -> Option<PathBuf> {
        self.networks.as_ref()?.interface_namespace(id)
    }

    pub(super) fn wireguard_key(&self) -> Option<WireGuardKey> {
        self.networks.as_ref()?.wireguard_key()
    }

    pub(super) async fn join_network(&self, network: &TaskNetwork) -> Result<(), RuntimeError> {
        match &self.networks {
            Some(networks) => networks.join_network(network).await.map_err(unavailable),
            None => Ok(()),
        }
    }

    pub(super) async fn apply_security_groups(
        &self,
        groups: Arc<SecurityGroups>,
    ) -> Result<(), RuntimeError> {
        match &self.networks {
            Some(networks) => networks.apply_security_groups(groups).await.map_err(unavailable),
            None => Ok(()),
        }
    }
}

fn unavailable(error: NetworkError) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::Unavailable, error.to_string())
}

fn attachment(sandbox: &SandboxSpec) -> Option<Attachment> {
    let NetworkMode::Awsvpc(interface) = sandbox.network_mode else { return None };
    Some(Attachment { interface, security_groups: sandbox.security_groups.clone() })
}

async fn create(engine: &Engine, sandbox: &SandboxSpec, name: &str) -> Result<(), RuntimeError> {
    let image = image(engine).await?;
    let options = CreateContainerOptionsBuilder::new().name(name).build();
    let body = request_body(&engine.config.owner, sandbox, image);
    let call = engine.client.create_container(Some(options), body);
    match with_timeout(engine.config.timeouts.create, "created", call).await? {
        // A 409 means that a concurrent call is creating the container.
        Err(error) if status(&error) != Some(409) => Err(failure(KIND, &error)),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Returns the name of the pause image, importing the image if it is missing.
async fn image(engine: &Engine) -> Result<String, RuntimeError> {
    let name = format!("barque.local/holder:{}", &hex::encode(Sha256::digest(sleeper::EXECUTABLE))[..12]);
    if images::find(engine, &name).await?.is_none() {
        let archive =
            archive(sleeper::EXECUTABLE).map_err(|error| RuntimeError::new(KIND, error.to_string()))?;
        let changes = [format!("ENTRYPOINT [\"{}\"]", sleeper::PATH)];
        images::import(engine, &name, Bytes::from(archive), &changes).await?;
    }
    Ok(name)
}

/// Builds a root file system archive that contains only the pause binary.
fn archive(binary: &[u8]) -> io::Result<Vec<u8>> {
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o755);
    header.set_size(binary.len() as u64);
    header.set_mtime(0);
    let mut archive = tar::Builder::new(Vec::new());
    archive.append_data(&mut header, sleeper::PATH.trim_start_matches('/'), binary)?;
    archive.into_inner()
}

fn request_body(owner: &str, sandbox: &SandboxSpec, image: String) -> ContainerCreateBody {
    let network = if sandbox.needs_early_listener { NetworkMode::Bridge } else { NetworkMode::None };
    let mut host_config = HostConfig {
        network_mode: Some(naming::network_name(network).to_owned()),
        ipc_mode: (sandbox.ipc_mode == NamespaceMode::Task).then(|| "shareable".to_owned()),
        readonly_rootfs: Some(true),
        cap_drop: Some(vec!["ALL".to_owned()]),
        security_opt: Some(vec!["no-new-privileges".to_owned()]),
        log_config: Some(HostConfigLogConfig { typ: Some("none".to_owned()), config: None }),
        ..HostConfig::default()
    };
    let mut hostname = None;
    if let NetworkMode::Awsvpc(interface) = sandbox.network_mode {
        // The task's containers inherit this container's `resolv.conf` and `hosts` files.
        let servers = resolv_conf::servers(&resolv_conf::for_containers());
        host_config.dns = Some(servers.iter().map(ToString::to_string).collect());
        hostname = Some(sandbox.hostname.clone()).filter(|name| !name.is_empty());
        let host_entries = hostname.iter().map(|name| format!("{name}:{}", interface.address));
        host_config.extra_hosts = Some(host_entries.collect());
    }
    ContainerCreateBody {
        image: Some(image),
        hostname,
        labels: Some(naming::pause_labels(owner, sandbox)),
        host_config: Some(host_config),
        ..ContainerCreateBody::default()
    }
}
