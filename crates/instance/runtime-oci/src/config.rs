//! How an `oci` runtime is set up.

use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use barque_host::host_ports::dynamic_range;
use barque_host::network::BridgeConfig;
use barque_host::privileges::is_rootless;
use barque_image::PullOptions;

use super::cdi;
use crate::logfile::Rotation;

/// Settings of [`super::OciRuntime`]. [`OciConfig::new`] gives those that suit most machines.
#[derive(Debug, Clone)]
pub struct OciConfig {
    /// Directory of this runtime; no two runtimes share one.
    pub root: PathBuf,
    /// Directory of the image store; runtimes of one machine may share it.
    pub images: PathBuf,
    /// Program that runs [`super::shim_main`], and the arguments before `--task-dir`.
    pub shim_command: Vec<OsString>,
    /// The bridge of this machine.
    pub bridge: BridgeConfig,
    /// Address of the host on which ports are published.
    pub publish_address: Ipv4Addr,
    /// Where dynamic host ports come from, both ends included.
    pub dynamic_ports: (u16, u16),
    /// Control group above all tasks, such as `/barque`.
    pub cgroup_parent: String,
    /// Most processes of a container whose task definition does not say.
    pub pids_default: u32,
    /// Where CDI specifications of the machine's GPUs lie; what the later directory says counts more.
    pub cdi_directories: Vec<PathBuf>,
    /// Log files of each container.
    pub log_rotation: Rotation,
    /// How to ask registries.
    pub pull: PullOptions,
    /// A shim that does not answer within this has failed.
    pub shim_timeout: Duration,
}

impl OciConfig {
    /// Defaults for a runtime in `root`, whose shims are started by `shim_command`.
    #[must_use]
    pub fn new(root: impl Into<PathBuf>, shim_command: Vec<OsString>) -> Self {
        let root = root.into();
        let mut bridge = BridgeConfig::default();
        if is_rootless() {
            // Every task has a bridge of its own: addresses need to be told apart nowhere else.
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
            pids_default: 4096,
            cdi_directories: cdi::DIRECTORIES.map(PathBuf::from).to_vec(),
            log_rotation: Rotation::default(),
            pull: PullOptions::default(),
            shim_timeout: Duration::from_secs(60),
        }
    }
}
