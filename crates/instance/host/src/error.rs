//! Errors of cgroup, mount and network setup.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ipnet::{Ipv4Net, PrefixLenError};
use thiserror::Error;
use tokio::task::JoinError;

/// A failure to find or configure cgroups.
#[derive(Debug, Error)]
pub enum CgroupError {
    /// The mount table cannot be read.
    #[error("failed to read /proc/self/mounts: {0}")]
    ReadMounts(#[source] io::Error),
    /// The host has no cgroup hierarchy.
    #[error("no cgroup hierarchy is mounted at /sys/fs/cgroup")]
    NotMounted,
    /// The host lacks the named controller.
    #[error("the cgroup controller {0} is not available on this host")]
    MissingController(&'static str),
    /// A cgroup directory cannot be created.
    #[error("failed to create cgroup {}: {source}", path.display())]
    Create { path: PathBuf, source: io::Error },
    /// The kernel rejected a write to a cgroup file.
    #[error("failed to write {}: {source}", path.display())]
    Write { path: PathBuf, source: io::Error },
}

/// A failure to bind-mount a host path.
#[derive(Debug, Error)]
pub enum StageError {
    /// The path contains a symbolic link, which a container may have created after the path was authorized.
    #[error("failed to mount {}: the path now contains a symbolic link", .0.display())]
    SymbolicLink(PathBuf),
    /// The mount point cannot be created.
    #[error("failed to create mount point {}: {source}", path.display())]
    CreateMountPoint { path: PathBuf, source: io::Error },
    /// The path cannot be opened or mounted.
    #[error("failed to mount {}: {source}", path.display())]
    Mount { path: PathBuf, source: io::Error },
}

/// A failure to set up or inspect a network.
#[derive(Debug, Error)]
pub enum NetworkError {
    /// The process that owns the network namespace has exited or is inaccessible.
    #[error("failed to open the network namespace of process {pid}: {source}")]
    OpenNamespace { pid: u32, source: io::Error },
    /// The host's interfaces or firewall rules cannot be listed or removed.
    #[error("failed to remove the container network: {0}")]
    RemoveNetwork(#[source] io::Error),
    /// The probe of the overlay could not be sent.
    #[error("failed to probe the other hosts: {0}")]
    Probe(#[source] io::Error),
    /// `setns` failed.
    #[error("failed to enter a network namespace: {0}")]
    EnterNamespace(#[source] nix::Error),
    /// A network namespace cannot be created or bound to its file.
    #[error("failed to create a network namespace: {0}")]
    CreateNamespace(#[source] io::Error),
    /// The thread that does the work could not start, or panicked.
    #[error("the network setup thread failed: {0}")]
    Thread(#[source] io::Error),
    /// The netlink socket cannot be opened.
    #[error("failed to open a netlink socket: {0}")]
    OpenNetlink(#[source] io::Error),
    /// The kernel rejected a netlink request. `operation` is a verb phrase.
    #[error("failed to {operation}: {source}")]
    Netlink { operation: String, source: rtnetlink::Error },
    /// The named interface was removed during setup.
    #[error("network interface {0} does not exist")]
    MissingInterface(String),
    /// The namespace that holds the bridge of a task network was removed.
    #[error("the namespace of the task network no longer exists")]
    MissingSwitch,
    /// Setup did not finish in time.
    #[error("network setup timed out after {0:?}")]
    Timeout(Duration),
    /// The bridge's subnet overlaps a network of the host.
    #[error("the host's address {address} is inside the bridge subnet {subnet}; choose another subnet")]
    SubnetConflict { address: Ipv4Addr, subnet: Ipv4Net },
    /// The subnet has no addresses besides the reserved ones.
    #[error("subnet {0} is too small for containers; choose a larger subnet")]
    SubnetTooSmall(Ipv4Net),
    /// All addresses of the subnet are leased.
    #[error("every address of subnet {0} is in use")]
    SubnetExhausted(Ipv4Net),
    /// The prefix length of a task network exceeds 32.
    #[error("invalid task network: {0}")]
    InvalidPrefix(#[from] PrefixLenError),
    /// A file in the network state directory cannot be written.
    #[error("failed to write {}: {source}", path.display())]
    WriteState { path: PathBuf, source: io::Error },
    /// The metadata listener cannot be bound.
    #[error("failed to listen on {address}: {source}")]
    Listen { address: SocketAddrV4, source: io::Error },
    /// The task has security groups, but the agent has not received their rules.
    #[error("timed out waiting for a master to send the rules of the task's security groups")]
    SecurityGroupsUnknown,
    /// The agent has not received the VXLAN ID and routes of the task's VPC, or cannot enforce them.
    #[error(
        "failed to connect to the task's VPC: no master has sent its settings, or this host cannot filter traffic"
    )]
    VpcUnknown,
    /// The kernel rejected a request to its WireGuard interface.
    #[error("failed to configure WireGuard: {0}")]
    WireGuard(#[source] io::Error),
    /// The host could not create a WireGuard interface when the agent started.
    #[error(
        "WireGuard is not available ({0}); restart the agent once the kernel has the module `wireguard` and this is corrected"
    )]
    MissingWireGuard(#[source] Arc<Self>),
    /// The installation requires encryption, and this host has failed to set it up.
    #[error(
        "task traffic must be encrypted, but this host failed to set up its tunnel, which needs nftables and UDP port 7060: {0}"
    )]
    TunnelUnavailable(#[source] Arc<Self>),
    /// The kernel lacks the module that passes bridged packets to nftables.
    #[error("the kernel module br_netfilter is not available")]
    MissingBridgeNetfilter,
    /// The kernel rejected firewall rules. `rules` is a noun phrase.
    #[error("failed to install {rules}: {source}")]
    InstallRules { rules: String, source: io::Error },
    /// The installed firewall rules cannot be read. `rules` is a noun phrase.
    #[error("failed to check {rules}: {source}")]
    CheckRules { rules: String, source: io::Error },
}

impl NetworkError {
    pub(crate) fn netlink(operation: impl Into<String>) -> impl FnOnce(rtnetlink::Error) -> Self {
        move |source| Self::Netlink { operation: operation.into(), source }
    }

    pub(crate) fn install_rules(rules: impl ToString) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::InstallRules { rules: rules.to_string(), source }
    }

    pub(crate) fn write_state(path: &Path) -> impl Fn(io::Error) -> Self + Copy {
        move |source| Self::WriteState { path: path.to_owned(), source }
    }
}

impl From<JoinError> for NetworkError {
    fn from(error: JoinError) -> Self {
        Self::Thread(error.into())
    }
}
