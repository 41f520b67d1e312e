//! The final steps of a process that enters a container: it drops its privileges and executes the init
//! program.
//!
//! libcontainer builds the namespaces and mounts of the first process and hands it over while it is still
//! privileged. That lets the runtime install a seccomp filter without `no_new_privs`. Exec sessions take the
//! same steps.

use std::collections::HashMap;
use std::convert::Infallible;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::path::Path;
use std::rc::Rc;

use libcontainer::oci_spec::runtime::{Process, Spec};
use libcontainer::syscall::syscall::create_syscall;
use libcontainer::workload::{Executor, ExecutorError, ExecutorSetEnvsError, ExecutorValidationError};
use nix::sched::{CloneFlags, setns};
use nix::sys::signal::SigSet;
use nix::unistd::Gid;
use rustix::fs::{Access, AtFlags, FileType, Mode, OFlags, ResolveFlags, Uid};
use rustix::io::Errno;
use serde::Deserialize;
use serde_json::{Value, json};

use super::error::{ShimError, failed};
use super::init::{Init, Role};
use super::mounts::DeferredChanges;
use super::seccomp::Filter;
use super::{device, fork, root_files, userns};
use crate::protocol::CreateContainer;

/// A container's program, and the confinement that all of its processes share.
#[derive(Clone)]
pub(super) struct Program {
    init: Rc<Init>,
    /// The `process` section of the OCI configuration.
    pub(super) process: Process,
    /// `None` for a privileged container.
    filter: Option<Rc<Filter>>,
    mounts: DeferredChanges,
    has_init: bool,
    has_null_input: bool,
    /// Whether the container has `SYS_PTRACE`.
    pub(super) can_trace: bool,
    /// Whether the shim runs in a user namespace without subordinate IDs.
    pub(super) has_single_user: bool,
    /// The UID and GID that the process appears to have, if there is a single user.
    pub(super) mapped_user: Option<(u32, u32)>,
    /// The task's process limit, in rootless mode.
    pub(super) processes_max: Option<u64>,
}

impl Program {
    /// Moves the process settings out of an OCI configuration, leaving libcontainer a process that keeps the
    /// shim's privileges.
    pub(super) fn take(
        config: &mut Value,
        spec: &CreateContainer,
        init: Rc<Init>,
    ) -> Result<Self, ShimError> {
        let full = config["process"].take();
        let process = Process::deserialize(&full).map_err(failed("parse the process settings"))?;
        let granted = full["capabilities"]["bounding"].as_array().into_iter().flatten();
        let granted: Vec<&str> = granted.filter_map(Value::as_str).collect();
        let filter = (!spec.privileged).then(|| Filter::new(&granted).map(Rc::new)).transpose()?;
        let can_trace = granted.contains(&"CAP_SYS_PTRACE");
        // Without a HOME, libcontainer calls getpwuid(3), which loads NSS modules from the image
        // (CVE-2019-14271).
        config["process"] = json!({
            "user": { "uid": 0, "gid": 0 },
            "cwd": "/",
            "env": ["HOME=/"],
            "args": full["args"],
            "terminal": full["terminal"],
            "rlimits": full["rlimits"],
            "apparmorProfile": full["apparmorProfile"],
        });
        Ok(Self {
            init,
            process,
            filter,
            mounts: DeferredChanges::from_mounts(&config["mounts"]),
            has_init: spec.linux.init_process,
            has_null_input: !spec.interactive && !spec.pseudo_terminal,
            can_trace,
            has_single_user: false,
            mapped_user: None,
            processes_max: None,
        })
    }

    /// Confines this process, which must be privileged and in the container's mount namespace. In rootless
    /// mode, an exec session passes the `user_namespace` that the first process created to map another user.
    pub(super) fn confine(&self, user_namespace: Option<&File>) -> Result<(), ShimError> {
        let syscall = create_syscall();
        self.enter_working_directory()
            .map_err(failed(format!("enter the working directory \"{}\"", self.process.cwd().display())))?;
        if let Some(max) = self.processes_max {
            userns::limit_processes(max).map_err(failed("limit the number of processes"))?;
        }
        let user = self.process.user();
        if !self.has_single_user {
            // Set the groups even if the list is empty, so that the agent's own groups are not inherited.
            let groups: Vec<Gid> =
                user.additional_gids().iter().flatten().copied().map(Gid::from_raw).collect();
            nix::unistd::setgroups(&groups).map_err(failed("set the supplementary groups"))?;
        }
        // This keeps the capabilities, which the following steps need.
        syscall.set_id(user.uid().into(), user.gid().into()).map_err(failed("switch the user"))?;
        match (user_namespace, self.mapped_user) {
            (Some(namespace), _) => {
                setns(namespace, CloneFlags::CLONE_NEWUSER).map_err(failed("join the user namespace"))?;
            }
            (None, Some(user)) => userns::map_user(user).map_err(failed("create a user namespace"))?,
            (None, None) => {}
        }
        fork::forbid_inspection()?;
        if self.process.no_new_privileges() == Some(true) {
            rustix::thread::set_no_new_privs(true).map_err(failed("set no_new_privs"))?;
        }
        if let Some(filter) = &self.filter {
            filter.install().map_err(failed("install the seccomp filter"))?;
        }
        let capabilities = self.process.capabilities().as_ref().ok_or(ShimError::NoCapabilitySets)?;
        libcontainer::capabilities::drop_privileges(capabilities, syscall.as_ref())
            .map_err(failed("drop capabilities"))
    }

    /// Gives the standard streams to the container's user, who could otherwise not open `/dev/stdout`.
    pub(super) fn own_standard_streams(&self) -> Result<(), ShimError> {
        let user = self.process.user().uid();
        for stream in [io::stdin().as_fd(), io::stdout().as_fd(), io::stderr().as_fd()] {
            let stat = rustix::fs::fstat(stream).map_err(failed("inspect a standard stream"))?;
            let is_pipe = FileType::from_raw_mode(stat.st_mode) == FileType::Fifo;
            if stat.st_uid != user && !self.has_single_user && (is_pipe || rustix::termios::isatty(stream)) {
                rustix::fs::fchown(stream, Some(Uid::from_raw(user)), None)
                    .map_err(failed("change the owner of a standard stream"))?;
            }
        }
        Ok(())
    }

    /// Completes the container in its first process, and confines that process.
    fn prepare_first_process(&self) -> Result<(), ShimError> {
        self.mounts.apply()?;
        device::repair_dev().map_err(failed("set up /dev"))?;
        // A mount may cover the directory that was created in the image. Entering it reports any error.
        let _ = File::open("/").map(|root| root_files::create_directories(&root.into(), self.process.cwd()));
        if self.has_null_input {
            // libcontainer opens it read-only, but programs that expect a terminal write to it.
            let null = File::options().read(true).write(true).open("/dev/null");
            null.and_then(|null| Ok(nix::unistd::dup2_stdin(null)?)).map_err(failed("open /dev/null"))?;
        }
        reset_priorities();
        self.own_standard_streams()?;
        self.confine(None)?;
        self.check_executable()
    }

    /// Checks that this process, which must be confined, may execute the container's program.
    fn check_executable(&self) -> Result<(), ShimError> {
        let name = self.process.args().iter().flatten().next().map_or("", String::as_str);
        let check = |path: &Path| {
            rustix::fs::accessat(rustix::fs::CWD, path, Access::EXEC_OK, AtFlags::EACCESS)?;
            if path.is_file() { Ok(()) } else { Err(Errno::ACCESS) }
        };
        if name.contains('/') {
            return check(Path::new(name)).map_err(failed(format!("execute '{name}'")));
        }
        let search_path = self.env().iter().find_map(|variable| variable.strip_prefix("PATH="));
        let mut directories = search_path.unwrap_or_default().split(':');
        if directories.any(|directory| check(&Path::new(directory).join(name)).is_ok()) {
            return Ok(());
        }
        Err(ShimError::NotInPath(name.to_owned()))
    }

    /// Rejects magic links, because one such as `/proc/self/fd/7` could lead to a host directory
    /// (CVE-2024-21626).
    fn enter_working_directory(&self) -> rustix::io::Result<()> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let path = self.process.cwd();
        let resolve = ResolveFlags::NO_MAGICLINKS;
        let directory = rustix::fs::openat2(rustix::fs::CWD, path, flags, Mode::empty(), resolve)?;
        rustix::process::fchdir(directory.as_fd())
    }

    /// Returns the environment of the container's program.
    pub(super) fn env(&self) -> &[String] {
        self.process.env().as_deref().unwrap_or_default()
    }

    /// Replaces this process, which must be confined, with the init program.
    pub(super) fn exec_init(&self, role: Role, args: &[String], env: &[String]) -> io::Result<Infallible> {
        self.init.exec(role, args, env)
    }
}

/// Resets the nice value and the OOM score, so that a container does not inherit the preference that the
/// agent's service has. Undoing a handicap may need privileges that the agent lacks, which is harmless.
pub(super) fn reset_priorities() {
    let _ = rustix::process::setpriority_process(None, 0);
    let _ = fs::write("/proc/self/oom_score_adj", "0");
}

impl Executor for Program {
    /// Runs in the first process after its mounts are set up and before it executes the init program. This is
    /// the last callback whose error reaches the shim.
    fn validate(&self, _: &Spec) -> Result<(), ExecutorValidationError> {
        // A signal that arrives before the init program runs stays pending.
        let _ = SigSet::all().thread_block();
        self.prepare_first_process()
            .map_err(|err| ExecutorValidationError::ArgValidationError(err.to_string()))
    }

    /// The environment is passed to `execveat` instead, so that it cannot influence the shim's code.
    fn setup_envs(&self, _: HashMap<String, String>) -> Result<(), ExecutorSetEnvsError> {
        Ok(())
    }

    fn exec(&self, _: &Spec) -> Result<(), ExecutorError> {
        let role = if self.has_init { Role::Supervise } else { Role::Exec };
        let Err(err) = self.exec_init(role, self.process.args().as_deref().unwrap_or_default(), self.env());
        // The shim no longer waits for a result, so the error goes to the container's log.
        eprintln!("failed to run the container's command: {err}");
        Err(ExecutorError::Other(err.to_string()))
    }
}
