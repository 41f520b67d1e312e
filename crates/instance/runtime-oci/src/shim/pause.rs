//! Process 1 of a PID namespace that the containers of a task share (`pidMode: task`).
//!
//! Any process can read another's mounts and sockets in `/proc`, so this one keeps nothing of the host: it is
//! the init program with an empty root directory, its own network, a seccomp filter and no capabilities.

use std::convert::Infallible;
use std::fs::File;
use std::io::{self, PipeWriter, Read, Write};
use std::path::Path;

use libcontainer::oci_spec::runtime::LinuxCapabilities;
use libcontainer::syscall::syscall::create_syscall;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use rustix::process::{Pid, Signal};
use serde_json::json;

use super::error::{ShimError, failed};
use super::fork;
use super::init::{Init, Role};
use super::seccomp::Filter;

/// Starts the process in a new PID namespace. It exits with the shim. `mount_point` is any existing
/// directory.
pub(super) fn start(init: &Init, mount_point: &Path) -> io::Result<Pid> {
    let shim_namespace = File::open("/proc/self/ns/pid")?;
    let (mut errors, mut reporter) = io::pipe()?;
    unshare(CloneFlags::CLONE_NEWPID)?;
    let pause = fork::fork(move || {
        let Err(err) = become_pause(init, mount_point, &reporter);
        let _ = reporter.write_all(err.to_string().as_bytes());
        1
    });
    // Later children start in the shim's own namespace.
    setns(&shim_namespace, CloneFlags::CLONE_NEWPID)?;
    let mut error = String::new();
    errors.read_to_string(&mut error)?;
    if error.is_empty() { pause } else { Err(io::Error::other(error)) }
}

fn become_pause(init: &Init, mount_point: &Path, reporter: &PipeWriter) -> Result<Infallible, ShimError> {
    let syscall = create_syscall();
    fork::forbid_inspection()?;
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))
        .map_err(failed("tie the pause process to the shim"))?;
    nix::unistd::dup2_stdout(reporter).map_err(failed("redirect the pause process"))?;
    syscall.close_range(0).map_err(failed("mark descriptors close-on-exec"))?;
    unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWIPC)
        .map_err(failed("create the namespaces of the pause process"))?;
    mount(Some("tmpfs"), mount_point, Some("tmpfs"), MsFlags::MS_RDONLY, None::<&str>)
        .map_err(failed("mount an empty root directory"))?;
    syscall.pivot_rootfs(mount_point).map_err(failed("enter the empty root directory"))?;
    Filter::new(&[])?.install().map_err(failed("install the seccomp filter"))?;
    let none = json!({ "bounding": [], "effective": [], "permitted": [], "inheritable": [], "ambient": [] });
    let none: LinuxCapabilities = serde_json::from_value(none).map_err(failed("build capability sets"))?;
    libcontainer::capabilities::drop_privileges(&none, syscall.as_ref())
        .map_err(failed("drop capabilities"))?;
    init.exec(Role::Pause, &[], &[]).map_err(failed("run init"))
}
