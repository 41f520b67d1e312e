//! Keeps containers in network mode `bridge` away from link-local addresses.
//!
//! The Docker Engine creates a container's namespace only when it starts the container. A filter on the bridge
//! therefore covers the start, and one in the namespace outlasts reloads of the host's firewall.

use barque_host::network::{block_link_local_from_bridge, block_link_local_from_process};
use barque_runtime::{ContainerId, RuntimeError, RuntimeErrorKind};

use super::engine::Engine;

const BRIDGE: &str = "docker0";

pub(super) async fn block_before_start(engine: &Engine) -> Result<(), RuntimeError> {
    let failed = |cause: &dyn std::fmt::Display| {
        let message = format!(
            "failed to block link-local addresses for `tasks.untrusted`: {cause}; use the oci runtime"
        );
        RuntimeError::new(RuntimeErrorKind::CannotStartContainer, message)
    };

    if !engine.can_access_containers().await {
        return Err(failed(&"the Docker Engine's containers are not accessible to this agent"));
    }
    block_link_local_from_bridge(BRIDGE).await.map_err(|error| failed(&error))
}

/// A container that has already exited has no namespace, so a failure is only logged.
pub(super) async fn block_after_start(id: &ContainerId, pid: u32) {
    if pid != 0
        && let Err(error) = block_link_local_from_process(pid).await
    {
        tracing::warn!(container = %id, %error, "failed to filter link-local addresses inside the container");
    }
}
