//! Errors of the shim. They reach the agent as text, inside a `Failure` or on standard error.

use std::error::Error;
use std::fmt::Display;
use std::io;
use std::path::PathBuf;

use barque_host::{NetworkError, StageError};
use nix::sys::resource::RLIM_INFINITY;

/// A failure to set up the shim or one of its containers.
#[derive(Debug, thiserror::Error)]
pub(super) enum ShimError {
    /// A system call or a library call failed. `operation` is a verb phrase.
    #[error("failed to {operation}: {}", error_chain(source.as_ref()))]
    Operation { operation: String, source: Box<dyn Error + Send + Sync> },
    #[error(transparent)]
    Startup(io::Error),
    #[error(transparent)]
    Network(#[from] NetworkError),
    #[error(transparent)]
    Stage(#[from] StageError),
    /// The error text that a forked child wrote to its pipe.
    #[error("{0}")]
    Child(String),
    #[error("a child process of the shim failed without reporting an error")]
    ChildDied,
    /// `remedy` is empty, or a clause that names the sysctl to change.
    #[error("this host does not allow unprivileged users to create namespaces: {source}{remedy}")]
    NamespacesForbidden { source: nix::Error, remedy: String },
    #[error("failed to write /proc/self/{file}: {source}{remedy}")]
    IdMap { file: &'static str, source: io::Error, remedy: String },
    #[error("neither pasta nor slirp4netns is installed: install the package passt")]
    NoUplinkHelper,
    #[error("failed to open /dev/net/tun: {0}; as root, run `modprobe tun; chmod 666 /dev/net/tun`")]
    NoTunDevice(#[source] io::Error),
    #[error("{} did not start: give the host a default route, or install the package slirp4netns", .0.display())]
    UplinkFailed(PathBuf),
    #[error("unable to find user {0}: no matching entries in the image's passwd file")]
    UnknownUser(String),
    #[error("unable to find group {0}: no matching entries in the image's group file")]
    UnknownGroup(String),
    #[error("the working directory \"{}\" is not an absolute path inside the container", .0.display())]
    InvalidWorkingDirectory(PathBuf),
    #[error("/{0} in the image must be a directory")]
    NotADirectory(&'static str),
    #[error("invalid mount point {0}: too many levels of symbolic links")]
    MountPointLoop(String),
    #[error("invalid mount point {0}: it resolves to a path that is not UTF-8")]
    MountPointNotUtf8(String),
    #[error("invalid mount point {destination}: {resolved} is reserved for the container's own file system")]
    MountPointReserved { destination: String, resolved: String },
    #[error("the mount option {option} is not supported for the tmpfs at {path}")]
    UnsupportedTmpfsOption { option: String, path: String },
    #[error("there is no device at {0}")]
    MissingDevice(String),
    #[error(
        "devices are not supported on this host, because it cannot restrict a container's access to them"
    )]
    NoDeviceControl,
    #[error("the agent on this host cannot grant these capabilities: {}", .0.join(", "))]
    MissingCapabilities(Vec<&'static str>),
    #[error("the process configuration has no capability sets")]
    NoCapabilitySets,
    #[error("executable '{0}' not found in $PATH")]
    NotInPath(String),
    #[error("the oci runtime does not support the security option {0}")]
    UnsupportedSecurityOption(String),
    #[error("a swap limit requires a hard memory limit on the container or the task")]
    SwapWithoutMemoryLimit,
    #[error("unknown ulimit \"{0}\"")]
    UnknownUlimit(String),
    #[error(
        "the ulimit {name} cannot be raised to {}: the agent's hard limit is {}, and it lacks CAP_SYS_RESOURCE",
        format_limit(*requested),
        format_limit(*allowed)
    )]
    UlimitTooHigh { name: &'static str, requested: u64, allowed: u64 },
}

/// Returns a `map_err` function that wraps the error of an operation, which is given as a verb phrase.
pub(super) fn failed<E: Into<Box<dyn Error + Send + Sync>>>(
    operation: impl Display,
) -> impl Fn(E) -> ShimError {
    move |source| ShimError::Operation { operation: operation.to_string(), source: source.into() }
}

fn format_limit(limit: u64) -> String {
    if limit == RLIM_INFINITY { "unlimited".to_owned() } else { limit.to_string() }
}

/// Formats an error with its source chain, omitting repeated messages.
pub(super) fn error_chain(err: &dyn Error) -> String {
    let mut text = err.to_string();
    let mut source = err.source();
    while let Some(cause) = source {
        let cause_text = cause.to_string();
        if !text.contains(&cause_text) {
            text = format!("{text}: {cause_text}");
        }
        source = cause.source();
    }
    text
}
