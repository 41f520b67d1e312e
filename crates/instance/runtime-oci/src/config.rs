//! Configuration of the `oci` runtime.

use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use barque_host::host_ports::dynamic_range;
use barque_host::network::{BridgeConfig, PortNat};
use barque_host::privileges::is_rootless;
use barque_image::PullOptions;

use super::cdi;
use crate::logfile::Rotation;

/// Settings of [`super::OciRuntime`]. [`OciConfig::new`] provides defaults that suit most hosts.
#[derive(Debug, Clone)]
pub struct OciConfig {
    /// State directory of this runtime. It must not be shared with another runtime.
    pub root: PathBuf,
    /// Directory of the image store. Runtimes on the same host may share it.
    pub images: PathBuf,
    /// The executable that runs [`super::shim_main`], and the arguments that precede `--task-dir`.
    pub shim_command: Vec<OsString>,
    /// Settings of the host's bridge.
    pub bridge: BridgeConfig,
    /// Host address on which ports are published. The unspecified address includes IPv6.
    pub publish_address: Ipv4Addr,
    /// Inclusive range of dynamic host ports.
    pub dynamic_ports: (u16, u16),
    /// Parent cgroup of all tasks, such as `/barque`.
    pub cgroup_parent: String,
    /// Directories that contain CDI specifications of the host's GPUs. Later directories take precedence.
    pub cdi_directories: Vec<PathBuf>,
    /// Rotation policy for each container's log.
    pub log_rotation: Rotation,
    /// Timeouts and registry settings for pulls.
    pub pull: PullOptions,
    /// Timeout for calls to a shim.
    pub shim_timeout: Duration,
}

impl OciConfig {
    /// Returns the defaults for a runtime in `root` that starts its shims with `shim_command`.
    #[must_use]
    pub fn new(root: impl Into<PathBuf>, shim_command: Vec<OsString>) -> Self {
        let root = root.into();
        let mut bridge = BridgeConfig::default();
        if is_rootless() {
            // In rootless mode each task has its own bridge, so addresses need no host-wide coordination.
            bridge.state = root.join("network");
        }
        Self {
            images: root.join("images"),
            root,
            shim_command,
            bridge,
            publish_address: Ipv4Addr::UNSPECIFIED,
            dynamic_ports: dynamic_range(),
            cgroup_parent: "/barque".to_owned(),
            cdi_directories: cdi::DIRECTORIES.map(PathBuf::from).to_vec(),
            log_rotation: Rotation::default(),
            pull: PullOptions::default(),
            shim_timeout: Duration::from_secs(60),
        }
    }

    /// Returns the NAT table for published ports, which requires root.
    pub(crate) fn port_nat(&self) -> Option<PortNat> {
        PortNat::new(&self.bridge).filter(|_| !is_rootless())
    }
}
