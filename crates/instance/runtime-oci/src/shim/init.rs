//! The init program (`init.c`), through which every process enters a container.
//!
//! A fork of the shim exposes the host through `/proc/PID`: the `barque` binary, shared libraries, open
//! descriptors and memory. If it executed a container's program directly, that program could also name those
//! as its own interpreter (CVE-2019-5736, CVE-2024-21626). So a fork of the shim only ever executes this
//! small static program, which holds nothing of the host. The init program then starts the container's
//! program.

use std::convert::Infallible;
use std::ffi::CString;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{OwnedFd, RawFd};

use nix::fcntl::AtFlags;
use rustix::fs::{Mode, OFlags};
use rustix::mount::{self, FsMountFlags, FsOpenFlags, MountAttrFlags};

const EXECUTABLE: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/init"));
const NAME: &str = "init";

/// The signal for which [`Role::Exec`] and [`Role::Supervise`] wait before they run the program.
pub(super) const START_SIGNAL: i32 = 64;

/// The mode in which the init program runs.
#[derive(Debug, Clone, Copy)]
pub(super) enum Role {
    /// Replaces itself with the program.
    Exec,
    /// Stays the program's parent, forwards signals and reaps orphans (`initProcessEnabled`).
    Supervise,
    /// Starts the program as a child of the shim and exits. Writes native `i32` values to the descriptor: the
    /// process ID, and a negative error number if the program cannot be run.
    Spawn(RawFd),
    /// Keeps a PID namespace alive. Closes its standard streams once it is confined.
    Pause,
}

/// A task's own copy of the init program, on a detached read-only file system.
#[derive(Debug)]
pub(super) struct Init(OwnedFd);

impl Init {
    /// Creates the copy. A sealed memfd is not sufficient: its mode can be changed, and `vm.memfd_noexec` can
    /// forbid executing it.
    pub(super) fn new() -> io::Result<Self> {
        let context = mount::fsopen("tmpfs", FsOpenFlags::FSOPEN_CLOEXEC)?;
        mount::fsconfig_create(&context)?;
        let root = mount::fsmount(&context, FsMountFlags::FSMOUNT_CLOEXEC, MountAttrFlags::empty())?;
        let create = OFlags::WRONLY | OFlags::CREATE | OFlags::CLOEXEC;
        File::from(rustix::fs::openat(&root, NAME, create, Mode::from_raw_mode(0o555))?)
            .write_all(EXECUTABLE)?;
        mount::fsconfig_set_flag(&context, "ro")?;
        mount::fsconfig_reconfigure(&context)?;
        Ok(Self(rustix::fs::openat(&root, NAME, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?))
    }

    /// Replaces this process with the init program. `args` and `env` are those of the container's program.
    pub(super) fn exec(&self, role: Role, args: &[String], env: &[String]) -> io::Result<Infallible> {
        let options = match role {
            Role::Exec => vec!["--exec".to_owned()],
            Role::Supervise => vec!["--".to_owned()],
            Role::Spawn(report) => vec!["--spawn".to_owned(), report.to_string()],
            Role::Pause => vec!["--pause".to_owned()],
        };
        let args = c_strings(&[&[NAME.to_owned()][..], &options, args].concat())?;
        Ok(nix::unistd::execveat(&self.0, c"", &args, &c_strings(env)?, AtFlags::AT_EMPTY_PATH)?)
    }
}

fn c_strings(texts: &[String]) -> io::Result<Vec<CString>> {
    texts.iter().map(|text| Ok(CString::new(text.as_str())?)).collect()
}
