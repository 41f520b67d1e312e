//! Restricts the host access that tasks may request. The operator sets the policy, and task definitions
//! cannot override it.
//!
//! By default tasks may do what ECS allows, except mount host paths that give control of the host
//! (`protected`).

mod device;
mod host_path;
mod managed;
mod mount_error;
mod mounts;
mod protected;
mod untrusted;
mod volume;

use barque_log_driver::Access;
use barque_outbound::{AddressPolicy, IpNet};
use barque_runtime::{
    ContainerSpec, MountSource, NamespaceMode, NetworkMode, RuntimeError, RuntimeErrorKind, SandboxSpec,
};
use host_path::resolve;
use mounts::MountTable;
use serde::{Deserialize, Serialize};
use std::cell::LazyCell;
use std::path::{Path, PathBuf};

/// The default process limit of an untrusted task. It suits a large JVM, and is an eighth of the smallest `pid_max`.
const UNTRUSTED_PIDS_MAX: u32 = 4096;

/// The host access that tasks may request. A rejection names the violated rule and becomes the reason of the task
/// or the container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct TaskPolicy {
    /// Rejects all access beyond a task's own containers, regardless of the other settings. Only explicitly
    /// allowed host paths remain available.
    pub untrusted: bool,
    /// Allows privileged containers (the inverse of `ECS_DISABLE_PRIVILEGED`). They are always rejected if
    /// any capability is denied.
    pub privileged: bool,
    /// Allows EKS to run Kubernetes nodes. They are privileged, regardless of `privileged` and
    /// `denied_capabilities`.
    pub kubernetes_nodes: bool,
    /// Allows `networkMode` `host`.
    pub host_network: bool,
    /// Allows `pidMode` `host`.
    pub host_processes: bool,
    /// Allows `ipcMode` `host`.
    pub host_ipc: bool,
    /// Allows disks (`/dev/sda`) and host memory (`/dev/mem`) in `devices`.
    pub disks: bool,
    /// Linux capabilities that cannot be added, such as `SYS_ADMIN`.
    pub denied_capabilities: Vec<String>,
    /// Host paths that cannot be mounted, in addition to the built-in ones. This covers their ancestors and
    /// descendants.
    pub denied_paths: Vec<PathBuf>,
    /// Host paths that can be mounted even if they are denied, with their descendants unless a more specific
    /// path is denied.
    pub allowed_paths: Vec<PathBuf>,
    /// Like `allowed_paths`, for read-only mounts only.
    pub allowed_read_only_paths: Vec<PathBuf>,
    /// Restricts mounts to `allowed_paths` and `allowed_read_only_paths`.
    pub only_allowed_paths: bool,
    /// Whether `untrusted` also allows what Fargate does. It is not a setting.
    #[serde(skip)]
    #[doc(hidden)]
    pub has_fargate_exceptions: bool,
}

impl Default for TaskPolicy {
    fn default() -> Self {
        Self {
            untrusted: false,
            privileged: true,
            kubernetes_nodes: false,
            host_network: true,
            host_processes: true,
            host_ipc: true,
            disks: false,
            denied_capabilities: Vec::new(),
            denied_paths: Vec::new(),
            allowed_paths: Vec::new(),
            allowed_read_only_paths: Vec::new(),
            only_allowed_paths: false,
            has_fargate_exceptions: false,
        }
    }
}

impl TaskPolicy {
    /// Returns the policy for the tasks of the Fargate pool, which any cluster can send to this host.
    pub(crate) fn for_pool(&self) -> Self {
        Self { untrusted: true, has_fargate_exceptions: !self.untrusted, ..self.clone() }
    }

    /// Whether containers may be privileged.
    pub(crate) fn allows_privileged(&self) -> bool {
        self.privileged && !self.untrusted
    }

    /// Whether tasks may use network mode `host`.
    pub(crate) fn allows_host_network(&self) -> bool {
        self.host_network && !self.untrusted
    }

    /// Returns the addresses of the registries and log servers that tasks may name, with the operator's `exceptions`.
    #[must_use]
    pub fn address_policy(&self, exceptions: &[IpNet]) -> AddressPolicy {
        let exceptions = exceptions.to_vec();
        if self.untrusted {
            // The agent's connections pass neither security groups nor the boundaries of VPCs.
            AddressPolicy::PublicOr(exceptions)
        } else if self.host_network {
            // Such a task could connect to loopback itself.
            AddressPolicy::LoopbackOr(exceptions)
        } else {
            AddressPolicy::RoutableOr(exceptions)
        }
    }

    /// Returns the destinations that tasks may choose for their logs, with the operator's exceptions.
    pub(crate) fn log_access(&self, networks: &[IpNet], sockets: &[PathBuf]) -> Access {
        let system_log = (!self.untrusted).then(|| PathBuf::from("/dev/log"));
        let sockets = sockets.iter().cloned().chain(system_log).collect();
        Access { addresses: self.address_policy(networks), sockets }
    }

    /// Returns the maximum number of processes and threads per task. 0 means no limit.
    pub(crate) const fn pids_max(&self, configured: u32) -> u32 {
        if self.untrusted && configured == 0 { UNTRUSTED_PIDS_MAX } else { configured }
    }

    /// Checks that a task may share the host namespaces that it requests.
    ///
    /// # Errors
    ///
    /// Returns an error naming the violated rule.
    pub(crate) fn admit_sandbox(&self, sandbox: &SandboxSpec) -> Result<(), RuntimeError> {
        let rules = [
            (
                sandbox.network_mode == NetworkMode::Host,
                "networkMode host",
                self.host_network,
                "host_network",
            ),
            (sandbox.pid_mode == NamespaceMode::Host, "pidMode host", self.host_processes, "host_processes"),
            (sandbox.ipc_mode == NamespaceMode::Host, "ipcMode host", self.host_ipc, "host_ipc"),
        ];
        for (is_requested, feature, is_allowed, setting) in rules {
            if is_requested && !is_allowed {
                return Err(policy_violation(&format!("tasks may not use {feature} (`tasks.{setting}`)")));
            }
        }
        Ok(())
    }

    /// Checks a container against the policy and resolves symbolic links in its host paths. The `oci` runtime
    /// rejects paths that change afterwards, but Docker Engine may follow new links, so call this before
    /// every start. Blocks on file system access.
    ///
    /// # Errors
    ///
    /// Returns an error naming the violated rule.
    pub(crate) fn admit(&self, container: &mut ContainerSpec) -> Result<(), RuntimeError> {
        if self.untrusted {
            // With raw sockets, a container could impersonate its neighbours and bypass its packet filter.
            container.linux.capabilities_drop.push("NET_RAW".to_owned());
        }
        if container.privileged && !self.privileged {
            return Err(policy_violation("tasks may not use privileged containers (`tasks.privileged`)"));
        }
        let normalize = |name: &str| name.trim_start_matches("CAP_").to_ascii_uppercase();
        let denied: Vec<String> = self.denied_capabilities.iter().map(|name| normalize(name)).collect();
        if let Some(name) = denied.first().filter(|_| container.privileged) {
            return Err(policy_violation(&format!(
                "tasks may not use privileged containers, which would have the denied capability {name}"
            )));
        }
        let linux = &container.linux;
        let dropped = |name: &String| linux.capabilities_drop.iter().any(|other| normalize(other) == *name);
        for added in linux.capabilities_add.iter().map(|name| normalize(name)) {
            // Adding `ALL` is rejected unless every denied capability is also dropped.
            let denied_by_all = denied.iter().find(|name| added == "ALL" && !dropped(name));
            if let Some(name) = denied.iter().find(|name| **name == added).or(denied_by_all) {
                return Err(policy_violation(&format!("tasks may not add the capability {name}")));
            }
        }
        let mounts = LazyCell::new(MountTable::read);
        for mount in &mut container.mounts {
            match &mut mount.source {
                MountSource::Host(path) => {
                    *path = self
                        .admit_path(path, mount.read_only, &mounts)
                        .map_err(|error| policy_violation(&error.to_string()))?;
                }
                MountSource::Volume(volume) => {
                    // A volume keeps its options, so another task could mount it writable by name alone.
                    volume::admit(volume, |path| self.admit_path(path, false, &mounts))
                        .map_err(|error| policy_violation(&error.to_string()))?;
                }
            }
        }
        for device in &container.linux.devices {
            let path =
                resolve(Path::new(&device.host_path)).unwrap_or_else(|_| PathBuf::from(&device.host_path));
            if let Some(host_device) = device::find_protected_device(&path).filter(|_| !self.disks) {
                return Err(policy_violation(&format!(
                    "tasks may not use the device {host_device}; to allow it, set `tasks.disks = true`"
                )));
            }
        }
        Ok(())
    }
}

fn policy_violation(reason: &str) -> RuntimeError {
    let message = format!("this is against the policy of the container instance: {reason}");
    RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_runtime::{LinuxSettings, Mount};

    #[test]
    fn rejects_denied_privileges_by_name() {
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
        let error = all_but_one.admit(&mut ContainerSpec { privileged: true, ..ContainerSpec::default() });
        assert!(error.unwrap_err().to_string().contains("SYS_ADMIN"));
        let error = with("ALL", "").unwrap_err().to_string();
        assert!(error.contains("add the capability SYS_ADMIN"), "{error}");
        policy.admit(&mut ContainerSpec { privileged: true, ..ContainerSpec::default() }).unwrap_err();
        let mount = Mount {
            source: MountSource::Host("/var/run/docker.sock".into()),
            container_path: "/docker.sock".into(),
            read_only: true,
        };
        policy.admit(&mut ContainerSpec { mounts: vec![mount], ..ContainerSpec::default() }).unwrap_err();

        let restrictive = TaskPolicy {
            host_network: false,
            host_processes: false,
            host_ipc: false,
            ..TaskPolicy::default()
        };
        let plain = SandboxSpec::default;
        for (sandbox, expected_error) in [
            (SandboxSpec { network_mode: NetworkMode::Host, ..plain() }, "networkMode host"),
            (SandboxSpec { pid_mode: NamespaceMode::Host, ..plain() }, "pidMode host"),
            (SandboxSpec { ipc_mode: NamespaceMode::Host, ..plain() }, "ipcMode host"),
        ] {
            assert!(restrictive.admit_sandbox(&sandbox).unwrap_err().to_string().contains(expected_error));
            TaskPolicy::default().admit_sandbox(&sandbox).unwrap();
        }
        restrictive.admit_sandbox(&plain()).unwrap();
    }
}
