//! The holder of a task: a container that sleeps, and whose network, processes or shared memory the others have with it.
//!
//! An Engine has containers join others and knows nothing else that they could have together. Containers come and go in the course of a
//! task; the holder stays until the task is over. Its network gets the interface of the task, from the same place as with the `oci`
//! runtime: so it is reached and guarded alike.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use barque_host::NetworkError;
use barque_host::network::{Attachment, BridgeConfig, TaskNetworks};
use barque_runtime::{
    ContainerState, NetworkMode, RuntimeError, RuntimeErrorKind, SandboxSpec, SecurityGroups, Sharing,
    TaskKey, TaskNetwork, resolv_conf,
};
use bollard::models::{ContainerCreateBody, ContainerInspectResponse, HostConfig, HostConfigLogConfig};
use bollard::query_parameters::{CreateContainerOptionsBuilder, RemoveContainerOptionsBuilder};
use bytes::Bytes;
use sha2::{Digest, Sha256};

use super::engine::{Engine, Whose};
use super::failure::{failure, status, within};
use super::{images, naming, observe};
use crate::sleeper;

const KIND: RuntimeErrorKind = RuntimeErrorKind::CannotCreateContainer;

/// The holders of an Engine, and the networks of their tasks.
pub(super) struct Holders {
    /// `None` where this process cannot reach into the Engine's containers.
    networks: Option<TaskNetworks>,
}

/// Whether a task has something that its containers share with nobody else.
fn is_needed(sandbox: &SandboxSpec) -> bool {
    attachment(sandbox).is_some() || [sandbox.processes, sandbox.ipc].contains(&Sharing::Task)
}

impl Holders {
    /// Finds those that run already.
    pub(super) async fn open(engine: &Engine, bridge: BridgeConfig) -> Result<Self, RuntimeError> {
        if !engine.is_within_reach().await {
            return Ok(Self { networks: None });
        }
        let holders = engine.inspect_all(Whose::Holders).await?;
        let running =
            holders.iter().filter(|it| matches!(observe::state(it), ContainerState::Running { .. }));
        let attached: BTreeMap<TaskKey, Attachment> = running
            .filter_map(|holder| naming::sandbox(holder.config.as_ref()?.labels.as_ref()?))
            .filter_map(|sandbox| Some((sandbox.task.clone(), attachment(&sandbox)?)))
            .collect();
        let owner = PathBuf::from(&engine.config.owner);
        Ok(Self { networks: Some(TaskNetworks::open(owner, bridge, attached).await) })
    }

    /// Whether tasks can have interfaces of their own, and whether their security groups hold.
    pub(super) fn abilities(&self) -> (bool, bool) {
        (self.networks.is_some(), self.networks.as_ref().is_some_and(TaskNetworks::is_filtering))
    }

    /// Sees to it that the holder of a task runs and is connected, if the task needs one. Answers with what the Engine says of it.
    pub(super) async fn provide(
        &self,
        engine: &Engine,
        sandbox: &SandboxSpec,
    ) -> Result<Option<ContainerInspectResponse>, RuntimeError> {
        if !is_needed(sandbox) {
            return Ok(None);
        }
        let name = naming::holder_name(sandbox);
        let runs = |found: &ContainerInspectResponse| {
            matches!(observe::state(found), ContainerState::Running { .. })
        };
        let mut found = engine.inspect_id(&name).await?;
        if !found.as_ref().is_some_and(runs) {
            if found.is_none() {
                create(engine, sandbox, &name).await?;
            }
            let call = engine.client.start_container(&name, None);
            let started = within(engine.config.deadlines.start, "started", call).await?;
            started.map_err(|error| failure(KIND, &error))?;
            found = engine.inspect_id(&name).await?;
        }
        let gone =
            || RuntimeError::new(RuntimeErrorKind::Unavailable, format!("the container {name} has ended"));
        let found = found.filter(runs).ok_or_else(gone)?;
        if let Some(attachment) = attachment(sandbox) {
            let refused = |why: &str| RuntimeError::new(KIND, format!("no network: {why}"));
            let elsewhere = "the Docker Engine is out of this agent's reach";
            let networks = self.networks.as_ref().ok_or_else(|| refused(elsewhere))?;
            let pid = observe::started(&found).pid;
            networks
                .connect(&sandbox.task, attachment, pid)
                .await
                .map_err(|why| refused(&why.to_string()))?;
        }
        Ok(Some(found))
    }

    /// Takes a task off the network.
    pub(super) async fn disconnect(&self, task: &TaskKey) -> Result<(), RuntimeError> {
        match &self.networks {
            Some(networks) => networks.disconnect(task).await.map_err(unavailable),
            None => Ok(()),
        }
    }

    /// Ends the holder of a task that is over, which has no network any more.
    pub(super) async fn remove(&self, engine: &Engine, task: &TaskKey) -> Result<(), RuntimeError> {
        for id in engine.ids_of(Whose::HolderOf(task)).await? {
            let options = RemoveContainerOptionsBuilder::new().v(true).force(true).build();
            let call = engine.client.remove_container(&id, Some(options));
            match within(engine.config.deadlines.remove, "removed", call).await? {
                Err(error) if status(&error) != Some(404) => {
                    return Err(failure(RuntimeErrorKind::Unavailable, &error));
                }
                Ok(()) | Err(_) => {}
            }
        }
        Ok(())
    }

    pub(super) async fn join(&self, network: &TaskNetwork) -> Result<(), RuntimeError> {
        match &self.networks {
            Some(networks) => networks.join(network).await.map_err(unavailable),
            None => Ok(()),
        }
    }

    pub(super) async fn secure(&self, groups: Arc<SecurityGroups>) -> Result<(), RuntimeError> {
        match &self.networks {
            Some(networks) => networks.secure(groups).await.map_err(unavailable),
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
    let body = body(&engine.config.owner, sandbox, image);
    let call = engine.client.create_container(Some(options), body);
    match within(engine.config.deadlines.create, "created", call).await? {
        // Another call makes it at this moment.
        Err(error) if status(&error) != Some(409) => Err(failure(KIND, &error)),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// The image of all holders, made when there is none.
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

/// A root file system with nothing but the program.
fn archive(program: &[u8]) -> io::Result<Vec<u8>> {
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o755);
    header.set_size(program.len() as u64);
    header.set_mtime(0);
    let mut archive = tar::Builder::new(Vec::new());
    archive.append_data(&mut header, sleeper::PATH.trim_start_matches('/'), program)?;
    archive.into_inner()
}

fn body(owner: &str, sandbox: &SandboxSpec, image: String) -> ContainerCreateBody {
    let mut host_config = HostConfig {
        network_mode: Some("none".to_owned()),
        ipc_mode: (sandbox.ipc == Sharing::Task).then(|| "shareable".to_owned()),
        readonly_rootfs: Some(true),
        cap_drop: Some(vec!["ALL".to_owned()]),
        security_opt: Some(vec!["no-new-privileges".to_owned()]),
        log_config: Some(HostConfigLogConfig { typ: Some("none".to_owned()), config: None }),
        ..HostConfig::default()
    };
    let mut hostname = None;
    if let NetworkMode::Awsvpc(interface) = sandbox.network_mode {
        // The others have its files for names.
        let servers = resolv_conf::servers(&resolv_conf::of_containers());
        host_config.dns = Some(servers.iter().map(ToString::to_string).collect());
        hostname = Some(sandbox.hostname.clone()).filter(|name| !name.is_empty());
        let own = hostname.iter().map(|name| format!("{name}:{}", interface.address));
        host_config.extra_hosts = Some(own.collect());
    }
    ContainerCreateBody {
        image: Some(image),
        hostname,
        labels: Some(naming::labels_of_holder(owner, sandbox)),
        host_config: Some(host_config),
        ..ContainerCreateBody::default()
    }
}
