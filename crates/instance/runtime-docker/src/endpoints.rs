//! Opens the metadata and DNS listeners of Docker containers.
//!
//! The Docker Engine creates a container's network namespace only when it starts the container. The container
//! therefore briefly has no metadata listener and uses the DNS servers that Docker configured; the agent is
//! prepended to them once it is listening. Containers that join a pause container's network have their
//! listener from the start.

use std::path::Path;

use barque_host::metadata_listener::ListenerOptions;
use barque_runtime::{ContainerId, NetworkMode, SandboxSpec, resolv_conf};
use bollard::models::ContainerInspectResponse;
use tokio::fs;

use super::engine::Engine;
use super::{naming, observe};

/// Opens the metadata listener of a running container whose init process is `pid`.
pub(super) async fn open_listener(engine: &Engine, id: &ContainerId, pid: u32) {
    if !engine.metadata_listeners.has_subscriber() {
        return;
    }
    let container = engine.inspect(id).await.unwrap_or_default();
    // Docker ignores the search domains of a container that joins another's network.
    let domains = container.host_config.as_ref().and_then(|host| host.dns_search.as_deref());
    let resolv_conf = agent_resolv_conf(&container).map(|path| (path, domains.unwrap_or_default()));
    open(engine, id, pid, joins_other_network(&container), resolv_conf).await;
}

/// Opens the metadata listener that the containers of a task share, before container `id` starts.
pub(super) async fn open_shared_listener(
    engine: &Engine,
    id: &ContainerId,
    sandbox: &SandboxSpec,
    pause: &ContainerInspectResponse,
) {
    if engine.metadata_listeners.has_subscriber() {
        let resolv_conf = pause.resolv_conf_path.clone();
        let resolv_conf = resolv_conf.filter(|path| sandbox.uses_service_discovery && !path.is_empty());
        open(engine, id, observe::started(pause).pid, true, resolv_conf.map(|path| (path, &[][..]))).await;
    }
}

/// Returns whether a container joins another container's network namespace.
pub(super) fn joins_other_network(container: &ContainerInspectResponse) -> bool {
    network_mode(container).starts_with("container:")
}

/// `resolv_conf` is the path of the file that should name the agent, and the search domains to write to it.
async fn open(
    engine: &Engine,
    id: &ContainerId,
    pid: u32,
    is_shared: bool,
    resolv_conf: Option<(String, &[String])>,
) {
    engine
        .metadata_listeners
        .open(id, pid, ListenerOptions { is_shared, has_dns: resolv_conf.is_some() })
        .await;
    let Some((path, domains)) = resolv_conf else { return };
    if let Err(error) = prepend_agent_dns(Path::new(&path), domains).await {
        tracing::warn!(container = %id, path, %error, "failed to update resolv.conf; the container cannot resolve service names");
    }
}

fn network_mode(container: &ContainerInspectResponse) -> &str {
    let host = container.host_config.as_ref();
    host.and_then(|host| host.network_mode.as_deref()).unwrap_or_default()
}

/// Returns the host path of the container's `/etc/resolv.conf` if the container should use the agent for DNS.
fn agent_resolv_conf(container: &ContainerInspectResponse) -> Option<String> {
    let sandbox = naming::sandbox(container.config.as_ref()?.labels.as_ref()?)?;
    let has_network = joins_other_network(container)
        || network_mode(container) == naming::network_name(NetworkMode::Bridge);
    let servers = container.host_config.as_ref()?.dns.as_ref();
    let has_servers = servers.is_some_and(|servers| !servers.is_empty());
    let uses_agent_dns = sandbox.uses_service_discovery && has_network && !has_servers;
    container.resolv_conf_path.clone().filter(|path| uses_agent_dns && !path.is_empty())
}

/// Prepends the agent's DNS server. The file is rewritten in place because it is bind-mounted into the
/// container.
async fn prepend_agent_dns(path: &Path, search_domains: &[String]) -> std::io::Result<()> {
    let before = fs::read_to_string(path).await?;
    let after = resolv_conf::prepend_agent(&resolv_conf::with_search_domains(&before, search_domains));
    if after == before { Ok(()) } else { fs::write(path, after).await }
}
