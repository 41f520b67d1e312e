//! Whether the `oci` runtime can work on this machine, found out by trying.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::process::Command;

use barque_host::CgroupError;
use barque_host::cgroup::Setup;
use barque_host::network::masquerades;
use barque_host::privileges::is_rootless;
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use super::shim::PROBE;

/// That it works, and what it does without.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Support {
    /// For people: what it is built on, such as `root, overlayfs, control groups version 1` or `rootless in a user
    /// namespace, ...`.
    pub summary: String,
    /// For people: what does not work here.
    pub warnings: Vec<String>,
}

/// The reason that the `oci` runtime, or one of its features, cannot work on this host.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    /// The host's cgroups are unusable.
    #[error(transparent)]
    Cgroup(#[from] CgroupError),
    /// The probe's test cgroup cannot be removed.
    #[error("failed to remove the test cgroup: {0}")]
    RemoveCgroup(#[source] io::Error),
    /// The probe's thread or process could not start, or panicked.
    #[error("failed to run the probe: {0}")]
    Run(#[source] io::Error),
    /// The binary's `main` does not call `shim_main`.
    #[error("this binary does not pass `oci-shim` to shim_main")]
    NoShimCommand,
    /// The rootless probe failed; `stderr` is its error output.
    #[error("not running as root, and rootless containers are unavailable: {stderr}")]
    Rootless { stderr: String },
    /// `unshare` failed.
    #[error("failed to create namespaces: {0}")]
    Namespaces(#[source] Errno),
    /// `pivot_root` would fail, because `/` is not a mount point.
    #[error(
        "the root directory is not a mount point, as in a plain chroot; bind-mount the chroot's directory onto itself \
         before entering it"
    )]
    RootNotMountPoint,
    /// The process may not change mounts.
    #[error("failed to change mount propagation: {0}")]
    Mount(#[source] Errno),
    /// The kernel cannot mount overlayfs.
    #[error("failed to mount overlayfs: {0}")]
    Overlay(#[source] io::Error),
}

/// Tries what containers need: namespaces, an overlay mount, control groups. Leaves nothing behind.
///
/// Without root it runs this very program with the words `oci-shim --probe`, for only a process of one thread can enter
/// a user namespace: its `main` must hand those to [`shim_main`](super::shim_main), as it does for shims.
///
/// # Errors
/// For people: why it cannot work here.
pub fn probe() -> Result<Support, ProbeError> {
    if is_rootless() {
        return probe_rootless();
    }
    let setup = Setup::detect()?;
    // The thread's namespaces are its own and end with it.
    let tried = std::thread::Builder::new().name("probe".to_owned()).spawn(try_namespaces);
    let joined = tried.and_then(|thread| thread.join().map_err(|_| io::Error::other("a thread panicked")));
    joined.map_err(ProbeError::Run)??;
    let mut warnings = Vec::new();
    for (controller, consequence) in [
        ("memory", "containers have no memory limit"),
        ("cpu", "containers have no CPU limit"),
        ("pids", "containers may start any number of processes"),
    ] {
        if let Err(reason) = try_controller(&setup, controller) {
            warnings.push(format!("{consequence}: {reason}"));
        }
    }
    if let Err(reason) = masquerades() {
        warnings.push(format!("containers cannot reach the world beyond this machine: {reason}"));
    }
    let version = match setup {
        Setup::V1(_) => "version 1",
        Setup::V2 => "version 2",
        Setup::Absent => "not used",
    };
    Ok(Support { summary: format!("root, overlayfs, control groups {version}"), warnings })
}

/// Set for the program that is run to try: it must not try again itself.
const TRYING: &str = "BARQUE_OCI_PROBE";

fn probe_rootless() -> Result<Support, ProbeError> {
    if std::env::var_os(TRYING).is_some() {
        return Err(ProbeError::NoShimCommand);
    }
    let trial = Command::new("/proc/self/exe").args(["oci-shim", PROBE]).env(TRYING, "1").output();
    let trial = trial.map_err(ProbeError::Run)?;
    if !trial.status.success() {
        let reason = String::from_utf8_lossy(&trial.stderr).trim().to_owned();
        return Err(ProbeError::Rootless { stderr: reason });
    }
    let warnings = [
        "limits on CPU and memory are not enforced: control groups are root's",
        "limits on processes hold for the containers of a task together",
        "containers cannot reach this machine or the world beyond it, only be reached by their ports",
        "a container has one user, whom all its files belong to: programs that change to another fail",
    ];
    Ok(Support {
        summary: "rootless in a user namespace, overlayfs, no control groups".to_owned(),
        warnings: warnings.map(str::to_owned).into(),
    })
}

fn try_namespaces() -> Result<(), ProbeError> {
    let flags = CloneFlags::CLONE_FS
        | CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWUTS
        | CloneFlags::CLONE_NEWIPC;
    unshare(flags).map_err(ProbeError::Namespaces)?;
    let is_private =
        mount(None::<&str>, "/", None::<&str>, MsFlags::MS_PRIVATE | MsFlags::MS_REC, None::<&str>);
    // Only a mount point can change how mounts spread, and only into one can a container's root be moved.
    if is_private == Err(Errno::EINVAL) {
        return Err(ProbeError::RootNotMountPoint);
    }
    is_private.map_err(ProbeError::Mount)?;

    let base = std::env::temp_dir().join(format!("barque-probe-{:016x}", rand::random::<u64>()));
    let [lower, upper, work, merged] = ["lower", "upper", "work", "merged"].map(|name| base.join(name));
    let result =
        [&lower, &upper, &work, &merged].into_iter().try_for_each(fs::create_dir_all).and_then(|()| {
            // In memory: what lies below the data directory may be no good for an upper layer, but that is said when it
            // is opened.
            mount(Some("tmpfs"), &base, Some("tmpfs"), MsFlags::empty(), Some("size=1m"))?;
            [&lower, &upper, &work, &merged].into_iter().try_for_each(fs::create_dir_all)?;
            let show = |path: &PathBuf| path.display().to_string();
            let options =
                format!("lowerdir={},upperdir={},workdir={}", show(&lower), show(&upper), show(&work));
            mount(Some("overlay"), &merged, Some("overlay"), MsFlags::empty(), Some(options.as_str()))?;
            nix::mount::umount2(&merged, nix::mount::MntFlags::MNT_DETACH)?;
            Ok(())
        });
    let _ = nix::mount::umount2(&base, nix::mount::MntFlags::MNT_DETACH);
    let _ = fs::remove_dir_all(&base);
    result.map_err(ProbeError::Overlay)
}

fn try_controller(setup: &Setup, controller: &'static str) -> Result<(), ProbeError> {
    if !setup.has(controller) {
        return Err(CgroupError::MissingController(controller).into());
    }
    let group = format!("/barque-probe-{:016x}", rand::random::<u64>());
    let dir = setup.dir(controller, &group).ok_or(CgroupError::MissingController(controller))?;
    fs::create_dir(&dir).map_err(|source| CgroupError::Create { path: dir.clone(), source })?;
    fs::remove_dir(&dir).map_err(ProbeError::RemoveCgroup)
}
