//! What a container asks of the kernel, as the Engine wants it.

use barque_runtime::{ContainerSpec, LinuxSettings, SandboxSpec, Sharing, Ulimit};
use bollard::models::{DeviceMapping, HostConfig, ResourcesUlimits};

use super::naming;

const MIB: i64 = 1024 * 1024;

/// Adds the settings of the kernel to a request.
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
    host.cap_add = given(capabilities_add);
    host.cap_drop = given(capabilities_drop);
    host.security_opt = given(security_options);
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
    let shared = |sharing: Sharing| match sharing {
        // The default.
        Sharing::Own => None,
        Sharing::Task => Some(naming::with_holder(sandbox)),
        Sharing::Host => Some("host".to_owned()),
    };
    host.pid_mode = shared(sandbox.processes);
    host.ipc_mode = shared(sandbox.ipc);
}

fn given(words: &[String]) -> Option<Vec<String>> {
    (!words.is_empty()).then(|| words.to_vec())
}

fn ulimit(limit: &Ulimit) -> ResourcesUlimits {
    let number = |limit: Option<u64>| Some(limit.and_then(|limit| i64::try_from(limit).ok()).unwrap_or(-1));
    ResourcesUlimits { name: Some(limit.name.clone()), soft: number(limit.soft), hard: number(limit.hard) }
}
