//! What tasks may ask of this machine. The operator sets it, and no task definition overrides it.
//!
//! By default tasks may do what ECS allows, except mount host paths that give control of the machine (`protected`).

mod device;
mod host_path;
mod mount_error;
mod mounts;
mod protected;
mod untrusted;
mod volume;

use barque_runtime::{
    ContainerSpec, MountSource, NetworkMode, RuntimeError, RuntimeErrorKind, SandboxSpec, Sharing,
};
use host_path::resolve;
use mounts::MountTable;
use serde::{Deserialize, Serialize};
use std::cell::LazyCell;
use std::path::{Path, PathBuf};

/// What tasks may ask of this machine. A refusal names the rule, and stands as the reason of the container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct TaskPolicy {
    /// Refuses everything that reaches beyond a task's own containers, whatever the other settings allow. Only explicitly allowed
    /// host paths remain available.
    pub untrusted: bool,
    /// Containers with all rights (`ECS_DISABLE_PRIVILEGED` is the opposite). None has them where a capability is denied.
    pub privileged: bool,
    /// `networkMode` host.
    pub host_network: bool,
    /// `pidMode` host.
    pub host_processes: bool,
    /// `ipcMode` host.
    pub host_ipc: bool,
    /// Disks (`/dev/sda`) and the machine's memory (`/dev/mem`) as `devices`.
    pub disks: bool,
    /// Capabilities of the kernel that cannot be added, such as `SYS_ADMIN`.
    pub denied_capabilities: Vec<String>,
    /// Host paths that cannot be mounted, in addition to the built-in ones. This covers their ancestors and descendants.
    pub denied_paths: Vec<PathBuf>,
    /// Host paths that can be mounted even if they are denied, with their descendants unless a more specific path is denied.
    pub allowed_paths: Vec<PathBuf>,
    /// Like `allowed_paths`, for read-only mounts only.
    pub allowed_read_only_paths: Vec<PathBuf>,
    /// Only the paths in those two lists can be mounted.
    pub only_allowed_paths: bool,
}

impl Default for TaskPolicy {
    fn default() -> Self {
        Self {
            untrusted: false,
            privileged: true,
            host_network: true,
            host_processes: true,
            host_ipc: true,
            disks: false,
            denied_capabilities: Vec::new(),
            denied_paths: Vec::new(),
            allowed_paths: Vec::new(),
            allowed_read_only_paths: Vec::new(),
            only_allowed_paths: false,
        }
    }
}

impl TaskPolicy {
    /// Whether containers may be privileged.
    pub(crate) fn allows_privileged(&self) -> bool {
        self.privileged && !self.untrusted
    }

    /// Whether tasks may use network mode `host`.
    pub(crate) fn allows_host_network(&self) -> bool {
        self.host_network && !self.untrusted
    }

    /// Whether a task may share what it asks for.
    ///
    /// # Errors
    /// Which rule stands against it.
    pub(crate) fn admit_sandbox(&self, sandbox: &SandboxSpec) -> Result<(), RuntimeError> {
        let rules = [
            (
                sandbox.network_mode == NetworkMode::Host,
                "networkMode host",
                self.host_network,
                "host_network",
            ),
            (sandbox.processes == Sharing::Host, "pidMode host", self.host_processes, "host_processes"),
            (sandbox.ipc == Sharing::Host, "ipcMode host", self.host_ipc, "host_ipc"),
        ];
        for (is_requested, what, is_allowed, setting) in rules {
            if is_requested && self.untrusted {
                return Err(untrusted::refuse(what));
            }
            if is_requested && !is_allowed {
                return Err(refuse(&format!("it does not let tasks have {what} (`tasks.{setting}`)")));
            }
        }
        Ok(())
    }

    /// Whether a container may be as it asks to be. Paths of the machine come out as they really are, without links. The `oci`
    /// runtime refuses those that have changed since; a Docker Engine may follow them, so ask again before each start. Reads the file
    /// system, so it may take as long as that.
    ///
    /// # Errors
    /// Which rule stands against it.
    pub(crate) fn admit(&self, container: &mut ContainerSpec) -> Result<(), RuntimeError> {
        if self.untrusted {
            untrusted::confine(container)?;
        }
        if container.privileged && !self.privileged {
            return Err(refuse("it does not let tasks have privileged containers (`tasks.privileged`)"));
        }
        let bare = |name: &str| name.trim_start_matches("CAP_").to_ascii_uppercase();
        let denied: Vec<String> = self.denied_capabilities.iter().map(|name| bare(name)).collect();
        if let Some(name) = denied.first().filter(|_| container.privileged) {
            return Err(refuse(&format!(
                "it does not let tasks have privileged containers, which would have the capability {name}"
            )));
        }
        let linux = &container.linux;
        let dropped = |name: &String| linux.capabilities_drop.iter().any(|other| bare(other) == *name);
        for added in linux.capabilities_add.iter().map(|name| bare(name)) {
            // All of them are too many if one is denied and not taken away again.
            let too_many = denied.iter().find(|name| added == "ALL" && !dropped(name));
            if let Some(name) = denied.iter().find(|name| **name == added).or(too_many) {
                return Err(refuse(&format!("it does not let tasks add the capability {name}")));
            }
        }
        let mounts = LazyCell::new(MountTable::read);
        for mount in &mut container.mounts {
            match &mut mount.source {
                MountSource::Host(path) => {
                    *path = self
                        .admit_path(path, mount.read_only, &mounts)
                        .map_err(|error| refuse(&error.to_string()))?;
                }
                MountSource::Volume(volume) => {
                    // A volume keeps its options, so another task could mount it writable by name alone.
                    volume::admit(volume, |path| self.admit_path(path, false, &mounts))
                        .map_err(|error| refuse(&error.to_string()))?;
                }
            }
        }
        for device in &container.linux.devices {
            let path =
                resolve(Path::new(&device.host_path)).unwrap_or_else(|_| PathBuf::from(&device.host_path));
            if let Some(machine) = device::holds_machine(&path).filter(|_| !self.disks) {
                return Err(refuse(&format!(
                    "it does not let tasks have the device {machine} (`tasks.disks`)"
                )));
            }
        }
        Ok(())
    }
}

fn refuse(why: &str) -> RuntimeError {
    let message = format!("this is against the policy of the container instance: {why}");
    RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_runtime::{LinuxSettings, Mount};

    #[test]
    fn rights_are_refused_by_name() {
        let policy = TaskPolicy {
            privileged: false,
            denied_capabilities: vec!["SYS_ADMIN".into()],
            ..TaskPolicy::default()
        };
        let with = |add: &str, drop: &str| {
            let words = |text: &str| text.split_whitespace().map(str::to_owned).collect();
            let linux = LinuxSettings {
                capabilities_add: words(add),
                capabilities_drop: words(drop),
                ..LinuxSettings::default()
            };
            policy.admit(&mut ContainerSpec { linux, ..ContainerSpec::default() })
        };
        with("NET_ADMIN", "").unwrap();
        with("ALL", "SYS_ADMIN").unwrap();
        with("SYS_ADMIN", "").unwrap_err();
        let all_but_one = TaskPolicy { privileged: true, ..policy.clone() };
        let refused = all_but_one.admit(&mut ContainerSpec { privileged: true, ..ContainerSpec::default() });
        assert!(refused.unwrap_err().to_string().contains("SYS_ADMIN"));
        let refused = with("ALL", "").unwrap_err().to_string();
        assert!(refused.contains("add the capability SYS_ADMIN"), "{refused}");
        policy.admit(&mut ContainerSpec { privileged: true, ..ContainerSpec::default() }).unwrap_err();
        let mount = Mount {
            source: MountSource::Host("/var/run/docker.sock".into()),
            container_path: "/docker.sock".into(),
            read_only: true,
        };
        policy.admit(&mut ContainerSpec { mounts: vec![mount], ..ContainerSpec::default() }).unwrap_err();

        let closed = TaskPolicy {
            host_network: false,
            host_processes: false,
            host_ipc: false,
            ..TaskPolicy::default()
        };
        let plain = SandboxSpec::default;
        for (sandbox, refusal) in [
            (SandboxSpec { network_mode: NetworkMode::Host, ..plain() }, "networkMode host"),
            (SandboxSpec { processes: Sharing::Host, ..plain() }, "pidMode host"),
            (SandboxSpec { ipc: Sharing::Host, ..plain() }, "ipcMode host"),
        ] {
            assert!(closed.admit_sandbox(&sandbox).unwrap_err().to_string().contains(refusal));
            TaskPolicy::default().admit_sandbox(&sandbox).unwrap();
        }
        closed.admit_sandbox(&plain()).unwrap();
    }
}
