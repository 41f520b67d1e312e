//! Converts a container's Linux settings into Docker's host configuration.

use barque_runtime::{ContainerSpec, LinuxSettings, NamespaceMode, SandboxSpec, Ulimit};
use bollard::models::{DeviceMapping, HostConfig, ResourcesUlimits};

use super::naming;

const MIB: i64 = 1024 * 1024;

/// Adds the Linux settings of `spec` to `host`.
pub(super) fn apply(host: &mut HostConfig, sandbox: &SandboxSpec, spec: &ContainerSpec) {
    let LinuxSettings {
        capabilities_add,
        capabilities_drop,
        devices,
        shared_memory_mib,
        ulimits,
        system_controls,
        init_process,
        security_options,
    } = &spec.linux;
    host.cap_add = non_empty_list(capabilities_add);
    host.cap_drop = non_empty_list(capabilities_drop);
    host.security_opt = non_empty_list(security_options);
    host.shm_size = (*shared_memory_mib > 0).then(|| i64::from(*shared_memory_mib) * MIB);
    host.init = init_process.then_some(true);
    host.sysctls = Some(system_controls.clone().into_iter().collect());
    host.ulimits = Some(ulimits.iter().map(ulimit).collect());
    host.devices = Some(
        devices
            .iter()
            .map(|device| DeviceMapping {
                path_on_host: Some(device.host_path.clone()),
                path_in_container: Some(device.container_path.clone()),
                cgroup_permissions: Some(device.access.clone()),
            })
            .collect(),
    );
    let options = |tmpfs: &barque_runtime::Tmpfs| {
        let size = format!("size={}m", tmpfs.size_mib);
        tmpfs.options.iter().cloned().chain([size]).collect::<Vec<_>>().join(",")
    };
    host.tmpfs =
        Some(spec.tmpfs.iter().map(|tmpfs| (tmpfs.container_path.clone(), options(tmpfs))).collect());
    let namespace_mode = |sharing: NamespaceMode| match sharing {
        // A private namespace is Docker's default.
        NamespaceMode::Private => None,
        NamespaceMode::Task => Some(naming::join_pause(sandbox)),
        NamespaceMode::Host => Some("host".to_owned()),
    };
    host.pid_mode = namespace_mode(sandbox.pid_mode);
    host.ipc_mode = namespace_mode(sandbox.ipc_mode);
}

fn non_empty_list(values: &[String]) -> Option<Vec<String>> {
    (!values.is_empty()).then(|| values.to_vec())
}

fn ulimit(limit: &Ulimit) -> ResourcesUlimits {
    let number = |limit: Option<u64>| Some(limit.and_then(|limit| i64::try_from(limit).ok()).unwrap_or(-1));
    ResourcesUlimits { name: Some(limit.name.clone()), soft: number(limit.soft), hard: number(limit.hard) }
}
