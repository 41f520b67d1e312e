//! Pauses containers: with the freezer, or in rootless mode with signals.

use barque_host::cgroup::Frozen;
use barque_host::pid_namespace;
use barque_host::privileges::is_rootless;
use barque_runtime::{ContainerId, RuntimeError};
use tokio::task::spawn_blocking;

use super::access::init_process;
use super::host::{Host, not_found, unavailable};

pub(super) async fn pause(host: &Host, id: &ContainerId) -> Result<(), RuntimeError> {
    let record = host.container_record(id).ok_or_else(|| not_found(id))?;

    if is_rootless() {
        let init = init_process(host, id).map_err(unavailable)?;
        return spawn_blocking(move || pid_namespace::pause(init.pid))
            .await
            .map_err(unavailable)?
            .map_err(unavailable);
    }

    let cgroups = host.cgroups.clone();
    if !cgroups.dir("freezer", &record.cgroup).is_some_and(|dir| dir.exists()) {
        return Err(unavailable("the container has no freezer cgroup"));
    }
    let frozen = spawn_blocking(move || Frozen::new(&cgroups, &record.cgroup)).await;
    frozen.map_err(unavailable)?.map(Frozen::persist).map_err(unavailable)
}

pub(super) async fn resume(host: &Host, id: &ContainerId) -> Result<(), RuntimeError> {
    if let Some(init) = init_process(host, id).ok().filter(|_| is_rootless()) {
        spawn_blocking(move || pid_namespace::resume(init.pid)).await.map_err(unavailable)?;
    } else if let Some(record) = host.container_record(id) {
        Frozen::thaw(&host.cgroups, &record.cgroup);
    }
    Ok(())
}
