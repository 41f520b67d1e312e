//! The container metadata file (`ECS_CONTAINER_METADATA_FILE`), on hosts where the operator has enabled it
//! (`ECS_ENABLE_CONTAINER_METADATA`).
//!
//! The file is in a directory that the container mounts read-only, and is replaced atomically. It first
//! contains what is known before the start (INITIAL) and later everything (READY).

use super::container::Network;
use crate::checkpoint::TaskState;
use crate::engine::each_port;
use crate::naming::{docker_name, scope};
use crate::session_view::SessionView;
use barque_host::metadata_listener::addresses_of;
use barque_model::task::NetworkBinding;
use barque_model::task_definition::NetworkMode;
use barque_runtime::{ContainerSpec, Mount, MountSource, TaskKey};
use barque_task_engine::Started;
use parking_lot::Mutex;
use serde::Serialize;
use std::io::{self, ErrorKind};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::fs;

const FILE: &str = "ecs-container-metadata.json";
const VARIABLE: &str = "ECS_CONTAINER_METADATA_FILE";
/// The path in the container under which the directory is mounted with a random name.
const CONTAINER_PATH: &str = "/opt/ecs/metadata";

/// The metadata files on this host, at `CLUSTER/TASK/CONTAINER/ecs-container-metadata.json` as with Amazon's
/// agent.
pub(crate) struct MetadataFiles {
    pub(crate) root: PathBuf,
    pub(crate) session: Arc<Mutex<SessionView>>,
    pub(crate) zone: String,
    /// The address at which other hosts reach this one.
    pub(crate) address: Ipv4Addr,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Document<'a> {
    cluster: String,
    #[serde(rename = "ContainerInstanceARN", skip_serializing_if = "Option::is_none")]
    container_instance_arn: Option<String>,
    #[serde(rename = "TaskARN")]
    task_arn: String,
    task_definition_family: String,
    task_definition_revision: String,
    container_name: &'a str,
    #[serde(flatten)]
    running: Option<Running<'a>>,
    metadata_file_status: &'static str,
    #[serde(skip_serializing_if = "str::is_empty")]
    availability_zone: &'a str,
    #[serde(rename = "HostPrivateIPv4Address")]
    host_address: Ipv4Addr,
}

/// The fields that are known only after the container has started.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Running<'a> {
    #[serde(rename = "ContainerID")]
    container_id: &'a str,
    docker_container_name: String,
    #[serde(rename = "ImageID")]
    image_id: &'a str,
    image_name: &'a str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    port_mappings: Vec<PortMapping>,
    networks: Vec<Network>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct PortMapping {
    container_port: u16,
    host_port: u16,
    bind_ip: String,
    protocol: &'static str,
}

impl From<NetworkBinding> for PortMapping {
    fn from(binding: NetworkBinding) -> Self {
        let NetworkBinding { container_port, host_port, bind_ip, protocol, .. } = binding;
        Self { container_port, host_port, bind_ip, protocol: protocol.as_str() }
    }
}

impl MetadataFiles {
    /// Writes the initial file for a container that is about to be created, and adds the mount and variable
    /// for reading it.
    pub(crate) async fn write_initial(
        &self,
        state: &TaskState,
        container: &mut ContainerSpec,
    ) -> io::Result<()> {
        let dir = self.directory(state, &container.id.name);
        fs::create_dir_all(&dir).await?;
        self.write(state, &container.id.name, None).await?;
        let container_path = format!("{CONTAINER_PATH}/{}", hex::encode(rand::random::<[u8; 16]>()));
        container.environment.insert(VARIABLE.to_owned(), format!("{container_path}/{FILE}"));
        container.mounts.push(Mount { source: MountSource::Host(dir), container_path, read_only: true });
        Ok(())
    }

    /// Writes the complete file once the container runs as process `pid`. Does nothing if the container was
    /// created without a file.
    pub(crate) async fn write_ready(
        &self,
        state: &TaskState,
        container: &str,
        (pid, started): (u32, &Started),
    ) -> io::Result<()> {
        if !fs::try_exists(self.directory(state, container)).await? {
            return Ok(());
        }
        let spec = &state.definition.spec;
        let definition = &state.definition.id;
        let addresses = match spec.network_mode {
            NetworkMode::Host | NetworkMode::None => Vec::new(),
            NetworkMode::Bridge | NetworkMode::Awsvpc => addresses_of(pid).await,
        };
        let running = Running {
            container_id: &started.runtime_id,
            docker_container_name: format!("/{}", docker_name(state.task.id, definition, container)),
            image_id: &started.image_digest,
            image_name: spec.container(container).map_or("", |container| &container.image),
            port_mappings: started.bindings.iter().flat_map(each_port).map(PortMapping::from).collect(),
            networks: vec![Network::new(spec.network_mode, &addresses)],
        };
        self.write(state, container, Some(running)).await
    }

    /// Removes the metadata files of a task.
    pub(crate) async fn remove(&self, task: &TaskKey) -> io::Result<()> {
        let mut clusters = match fs::read_dir(&self.root).await {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            clusters => clusters?,
        };
        while let Some(cluster) = clusters.next_entry().await? {
            match fs::remove_dir_all(cluster.path().join(&task.0)).await {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    fn directory(&self, state: &TaskState, container: &str) -> PathBuf {
        let task = &state.task;
        self.root.join(task.cluster.as_str()).join(task.id.to_string()).join(container)
    }

    async fn write(&self, state: &TaskState, name: &str, running: Option<Running<'_>>) -> io::Result<()> {
        let task = &state.task;
        let definition = &state.definition.id;
        let identity = self.session.lock().identity.clone();
        let scope = scope(&identity);
        let document = Document {
            cluster: task.cluster.to_string(),
            container_instance_arn: identity.instance.map(|id| scope.instance(&task.cluster, id)),
            task_arn: scope.task(&task.cluster, task.id),
            task_definition_family: definition.family.to_string(),
            task_definition_revision: definition.revision.to_string(),
            container_name: name,
            metadata_file_status: if running.is_some() { "READY" } else { "INITIAL" },
            running,
            availability_zone: &self.zone,
            host_address: self.address,
        };
        let dir = self.directory(state, name);
        let temp_path = dir.join(".coming");
        fs::write(&temp_path, serde_json::to_vec_pretty(&document)?).await?;
        fs::rename(temp_path, dir.join(FILE)).await
    }
}
