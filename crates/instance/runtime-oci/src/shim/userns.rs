//! The user namespace of a rootless task, in which the agent's user is root over its own resources only.
//!
//! If the agent has [subordinate IDs](crate::subordinate), the namespace has the same. Otherwise it maps one user and
//! one group, who own every image file. A container configured for another user then only *appears as* that user: its
//! first process creates a nested namespace that maps the same user to the requested ID.
//!
//! The shim stays in the host's network namespace so that it binds host ports. The bridge is in a separate
//! namespace of the task, which only short-lived children and port proxies enter.

use std::convert::Infallible;
use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::resource::{Resource, getrlimit, setrlimit};

use super::error::{ShimError, failed};

/// The flag that marks a shim as already running in its user namespace.
pub(super) const IN_USERNS: &str = "--in-user-namespace";

/// The additional state of a rootless shim.
#[derive(Debug)]
pub(super) struct Rootless {
    /// The network namespace of the task's bridge, if it uses one.
    pub(super) network: Option<File>,
    /// Whether the kernel lets the task filter and masquerade packets, without which it gets no uplink.
    pub(super) has_netfilter: bool,
    /// Whether the namespace lacks subordinate IDs.
    pub(super) has_single_user: bool,
}

/// Enters new user, mount and cgroup namespaces and re-executes this binary in them.
///
/// Re-executing is necessary because `/proc` attributes a process to the user namespace in which it last
/// called `execve`. Otherwise the shim, which has no privileges outside, could not open its own namespace
/// files.
///
/// # Errors
///
/// Returns only on failure, with a message and a remedy if one is known.
pub(super) fn enter() -> Result<Infallible, ShimError> {
    if barque_host::privileges::has_subordinate_ids() {
        crate::subordinate::nest().map_err(failed("create the task's user namespace"))?;
    } else {
        map_single_user()?;
    }

    unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWCGROUP).map_err(forbidden)?;
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_SLAVE | MsFlags::MS_REC, None::<&str>)
        .map_err(forbidden)?;
    // libcontainer tolerates unwritable cgroups only on cgroup v2, so mount that regardless of the host's
    // version. The kernel does not mount a file system directly on itself, so a tmpfs goes in between. The
    // mount is read-only, because nothing would remove cgroups that are created in a delegated one.
    for kind in ["tmpfs", "cgroup2"] {
        mount(Some(kind), "/sys/fs/cgroup", Some(kind), MsFlags::MS_RDONLY, None::<&str>)
            .map_err(failed(format!("mount {kind} at /sys/fs/cgroup")))?;
    }
    let mut args = std::env::args_os();
    let own_name = args.next().unwrap_or_default();
    let err = Command::new("/proc/self/exe").arg0(own_name).args(args).arg(IN_USERNS).exec();
    Err(failed("re-execute the shim in a user namespace")(err))
}

fn map_single_user() -> Result<(), ShimError> {
    let uid = rustix::process::geteuid().as_raw();
    let gid = rustix::process::getegid().as_raw();
    unshare(CloneFlags::CLONE_NEWUSER).map_err(forbidden)?;

    // An unprivileged process must deny `setgroups` before it may map its group.
    write_map("setgroups", "deny")?;
    write_map("uid_map", &format!("0 {uid} 1"))?;
    write_map("gid_map", &format!("0 {gid} 1"))
}

fn write_map(file: &'static str, text: &str) -> Result<(), ShimError> {
    fs::write(format!("/proc/self/{file}"), text).map_err(|source| ShimError::IdMap {
        file,
        source,
        remedy: remedy(),
    })
}

fn forbidden(err: nix::Error) -> ShimError {
    ShimError::NamespacesForbidden { source: err, remedy: remedy() }
}

/// Returns a hint if a sysctl is known to disable unprivileged user namespaces.
fn remedy() -> String {
    let has_value = |path: &str, value: &str| fs::read_to_string(path).is_ok_and(|text| text.trim() == value);
    let sysctls = [
        ("kernel/unprivileged_userns_clone", "0", "kernel.unprivileged_userns_clone=1"),
        (
            "kernel/apparmor_restrict_unprivileged_userns",
            "1",
            "kernel.apparmor_restrict_unprivileged_userns=0",
        ),
        ("user/max_user_namespaces", "0", "user.max_user_namespaces=15000"),
    ];
    let blocking =
        sysctls.into_iter().find(|(path, value, _)| has_value(&format!("/proc/sys/{path}"), value));
    blocking.map_or_else(String::new, |(_, _, setting)| format!("; root can allow it: sysctl -w {setting}"))
}

/// Creates a network namespace that is kept alive only by the returned descriptor.
///
/// # Errors
///
/// Returns an error if the namespace cannot be created.
pub(super) fn new_network() -> Result<File, ShimError> {
    // Use a temporary thread, so that the shim stays in its own namespace and is single-threaded again
    // afterwards.
    let thread = std::thread::Builder::new().name("network".to_owned()).spawn(|| {
        unshare(CloneFlags::CLONE_NEWNET)?;
        File::open("/proc/thread-self/ns/net")
    });
    let joined = thread.map_err(failed("start a thread"))?.join();
    let result = joined.unwrap_or_else(|_| Err(io::Error::other("the network namespace thread panicked")));
    result.map_err(failed("create a network namespace"))
}

/// Makes this process appear as another user and group. It must be single-threaded.
pub(super) fn map_user((uid, gid): (u32, u32)) -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWUSER)?;
    fs::write("/proc/self/uid_map", format!("{uid} 0 1"))?;
    fs::write("/proc/self/gid_map", format!("{gid} 0 1"))
}

/// Limits the number of processes in the task's user namespace, for this process and its descendants.
pub(super) fn limit_processes(max: u64) -> io::Result<()> {
    let (_, hard) = getrlimit(Resource::RLIMIT_NPROC)?;
    let max = max.min(hard);
    Ok(setrlimit(Resource::RLIMIT_NPROC, max, max)?)
}
