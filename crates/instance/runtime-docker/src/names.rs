//! The doors of containers, and names that they ask for there.
//!
//! An Engine makes the network of a container only as it starts it. So for a moment it has no door, and asks the servers that the
//! Engine has given it: the agent is put before them once it can answer. Containers that share the network of a holder have their door
//! from the beginning.

use std::path::Path;

use barque_host::door::Ways;
use barque_runtime::{ContainerId, NetworkMode, SandboxSpec, resolv_conf};
use bollard::models::ContainerInspectResponse;
use tokio::fs;

use super::engine::Engine;
use super::{naming, observe};

/// Opens the door of a running container whose first process is `pid`.
pub(super) async fn open_door(engine: &Engine, id: &ContainerId, pid: u32) {
    if !engine.doors.are_served() {
        return;
    }
    let container = engine.inspect(id).await.unwrap_or_default();
    open(engine, id, pid, is_joined(&container), asks_agent(&container)).await;
}

/// Opens the door that the containers of a task share, before `id` starts as one of them.
pub(super) async fn open_shared_door(
    engine: &Engine,
    id: &ContainerId,
    sandbox: &SandboxSpec,
    holder: &ContainerInspectResponse,
) {
    if engine.doors.are_served() {
        let resolv_conf = holder.resolv_conf_path.clone();
        let resolv_conf = resolv_conf.filter(|path| sandbox.finds_services && !path.is_empty());
        open(engine, id, observe::started(holder).pid, true, resolv_conf).await;
    }
}

/// Whether a container has the network of another one.
pub(super) fn is_joined(container: &ContainerInspectResponse) -> bool {
    network(container).starts_with("container:")
}

async fn open(engine: &Engine, id: &ContainerId, pid: u32, is_shared: bool, resolv_conf: Option<String>) {
    engine.doors.open(id, pid, Ways { is_shared, has_names: resolv_conf.is_some() }).await;
    let Some(path) = resolv_conf else { return };
    if let Err(error) = put_before(Path::new(&path)).await {
        tracing::warn!(container = %id, path, %error, "the container finds no services by name");
    }
}

fn network(container: &ContainerInspectResponse) -> &str {
    let host = container.host_config.as_ref();
    host.and_then(|host| host.network_mode.as_deref()).unwrap_or_default()
}

/// The `/etc/resolv.conf` of a container that is to ask its agent for names.
fn asks_agent(container: &ContainerInspectResponse) -> Option<String> {
    let sandbox = naming::sandbox(container.config.as_ref()?.labels.as_ref()?)?;
    let has_network = is_joined(container) || network(container) == naming::network_name(NetworkMode::Bridge);
    let servers = container.host_config.as_ref()?.dns.as_ref();
    let has_servers = servers.is_some_and(|servers| !servers.is_empty());
    let asks = sandbox.finds_services && has_network && !has_servers;
    container.resolv_conf_path.clone().filter(|path| asks && !path.is_empty())
}

/// In place, for the container has this very file.
async fn put_before(path: &Path) -> std::io::Result<()> {
    let before = fs::read_to_string(path).await?;
    let after = resolv_conf::ask_agent(&before);
    if after == before { Ok(()) } else { fs::write(path, after).await }
}
