//! Without root: the user namespace of a task, in which the user is root over what belongs to the user and nothing else.
//!
//! The namespace knows one user and one group, for more than that takes programs of root. So every file of an image
//! belongs to the user, whatever the image says, and a container that is to run as another user *appears as* that user:
//! its first process begins a namespace inside, where the same one user has the number that was asked for.
//!
//! The shim stays in the network of the host, so that the ports it binds are the host's. The bridge is in a network of
//! the task's own, which only short-lived children and the carriers of ports enter.

use std::convert::Infallible;
use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::resource::{Resource, getrlimit, setrlimit};

use super::error::{ShimError, failed};

/// The word that tells a shim that it is inside already.
pub(super) const INSIDE: &str = "--in-user-namespace";

/// What a shim without root has.
#[derive(Debug)]
pub(super) struct Rootless {
    /// The task's network, if its containers have one together.
    pub(super) network: Option<File>,
}

/// Enters namespaces of users, mounts and control groups, and begins this very program anew there.
///
/// Anew, because `/proc` shows a process as that namespace's in which its program began: otherwise neither its network
/// nor its other namespaces could be opened by the shim, who is nobody outside.
///
/// # Errors
/// In words; there is no other way to come back.
pub(super) fn enter() -> Result<Infallible, ShimError> {
    let (uid, gid) = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
    unshare(CloneFlags::CLONE_NEWUSER).map_err(forbidden)?;
    // The price of mapping one's own group without root.
    write_map("setgroups", "deny")?;
    write_map("uid_map", &format!("0 {uid} 1"))?;
    write_map("gid_map", &format!("0 {gid} 1"))?;
    unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWCGROUP).map_err(forbidden)?;
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_SLAVE | MsFlags::MS_REC, None::<&str>)
        .map_err(forbidden)?;
    // Of whatever version those of the host are, libcontainer forgives only version 2 that they are not ours to write.
    mount(Some("cgroup2"), "/sys/fs/cgroup", Some("cgroup2"), MsFlags::empty(), None::<&str>)
        .map_err(failed("mount cgroup v2 at /sys/fs/cgroup"))?;
    let mut args = std::env::args_os();
    let own_name = args.next().unwrap_or_default();
    let err = Command::new("/proc/self/exe").arg0(own_name).args(args).arg(INSIDE).exec();
    Err(failed("re-execute the shim in a user namespace")(err))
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

/// What root can do about it, as far as a switch is known to be off.
fn remedy() -> String {
    let is = |path: &str, value: &str| fs::read_to_string(path).is_ok_and(|text| text.trim() == value);
    let switches = [
        ("kernel/unprivileged_userns_clone", "0", "kernel.unprivileged_userns_clone=1"),
        (
            "kernel/apparmor_restrict_unprivileged_userns",
            "1",
            "kernel.apparmor_restrict_unprivileged_userns=0",
        ),
        ("user/max_user_namespaces", "0", "user.max_user_namespaces=15000"),
    ];
    let off = switches.into_iter().find(|(path, value, _)| is(&format!("/proc/sys/{path}"), value));
    off.map_or_else(String::new, |(_, _, setting)| format!("; root can allow it: sysctl -w {setting}"))
}

/// A network of our own, held by its descriptor alone.
///
/// # Errors
/// In words.
pub(super) fn new_network() -> Result<File, ShimError> {
    // A network belongs to a thread, and this one's ends with it: the shim stays where it is, and alone.
    let made = std::thread::Builder::new().name("network".to_owned()).spawn(|| {
        unshare(CloneFlags::CLONE_NEWNET)?;
        File::open("/proc/thread-self/ns/net")
    });
    let joined = made.map_err(failed("start a thread"))?.join();
    let result = joined.unwrap_or_else(|_| Err(io::Error::other("a thread panicked")));
    result.map_err(failed("create a network namespace"))
}

/// Makes this process, which must have one thread, appear as another user and group.
pub(super) fn appear_as((uid, gid): (u32, u32)) -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWUSER)?;
    fs::write("/proc/self/uid_map", format!("{uid} 0 1"))?;
    fs::write("/proc/self/gid_map", format!("{gid} 0 1"))
}

/// Bounds the processes of this task's user namespace for this process and those it starts.
pub(super) fn bound_processes(max: u64) -> io::Result<()> {
    let (_, hard) = getrlimit(Resource::RLIMIT_NPROC)?;
    let max = max.min(hard);
    Ok(setrlimit(Resource::RLIMIT_NPROC, max, max)?)
}
