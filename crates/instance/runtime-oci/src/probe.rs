//! Probes whether the `oci` runtime can work on this host.

use std::path::PathBuf;
use std::process::Command;
use std::{fs, io};

use barque_host::CgroupError;
use barque_host::cgroup::CgroupLayout;
use barque_host::network::probe_masquerade;
use barque_host::privileges::{has_subordinate_ids, is_rootless};
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use super::shim::{PROBE, PROBE_IDS, PROBE_UPLINK};

/// The result of a successful probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Support {
    /// A human-readable summary of the mechanisms in use, such as `root, overlayfs, cgroups version 1` or
    /// `rootless in a user namespace, ...`.
    pub summary: String,
    /// Human-readable descriptions of features that do not work on this host.
    pub warnings: Vec<String>,
    /// Whether ordinary images work. If not, a warning names what to install or allow.
    pub is_complete: bool,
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

/// Tests the kernel features that containers need (namespaces, an overlay mount and cgroups) and cleans up
/// afterwards.
///
/// In rootless mode this runs the current binary with `oci-shim --probe`, because only a single-threaded
/// process can enter a user namespace. The binary's `main` must pass those arguments to
/// [`shim_main`](super::shim_main), as it does for shims.
///
/// # Errors
///
/// Returns a human-readable reason if the runtime cannot work on this host.
pub fn probe() -> Result<Support, ProbeError> {
    if is_rootless() {
        return probe_rootless();
    }
    let cgroups = CgroupLayout::detect()?;
    // The thread's namespaces are private and are destroyed when it exits.
    let thread = std::thread::Builder::new().name("probe".to_owned()).spawn(try_namespaces);
    let joined = thread.and_then(|thread| {
        thread.join().map_err(|_| io::Error::other("the network namespace thread panicked"))
    });
    joined.map_err(ProbeError::Run)??;
    let mut warnings = Vec::new();
    for (controller, consequence) in [
        ("memory", "containers have no memory limit"),
        ("cpu", "containers have no CPU limit"),
        ("pids", "containers have no process limit"),
    ] {
        if let Err(reason) = try_controller(&cgroups, controller) {
            warnings.push(format!("{consequence}: {reason}"));
        }
    }
    if let Err(reason) = probe_masquerade() {
        warnings.push(format!("containers cannot reach destinations beyond this host: {reason}"));
    }
    if let Err(reason) = crate::disk::probe(&std::env::temp_dir()) {
        warnings
            .push(format!("Fargate tasks cannot run, because their disk space cannot be limited: {reason}"));
    }
    let version = match cgroups {
        CgroupLayout::V1(_) => "version 1",
        CgroupLayout::V2 => "version 2",
        CgroupLayout::Unavailable => "not used",
    };
    Ok(Support { summary: format!("root, overlayfs, cgroups {version}"), warnings, is_complete: true })
}

/// Set for the probe subprocess, to prevent it from probing recursively.
const PROBE_ENV: &str = "BARQUE_OCI_PROBE";

fn probe_rootless() -> Result<Support, ProbeError> {
    if std::env::var_os(PROBE_ENV).is_some() {
        return Err(ProbeError::NoShimCommand);
    }
    run_shim(PROBE)?;

    let ids = if has_subordinate_ids() { Ok(()) } else { run_shim(PROBE_IDS) };
    let features = [
        (ids, "images that switch users, such as databases, fail"),
        (run_shim(PROBE_UPLINK), "containers have no outbound network"),
    ];

    let mut warnings = Vec::new();
    for (outcome, consequence) in features {
        match outcome {
            Ok(()) => {}
            Err(ProbeError::Rootless { stderr }) => warnings.push(format!("{consequence}: {stderr}")),
            Err(error) => return Err(error),
        }
    }
    let is_complete = warnings.is_empty();

    warnings.push("limits on CPU and memory, task roles and the network mode awsvpc need root".to_owned());
    Ok(Support {
        summary: "rootless in a user namespace, overlayfs, no cgroups".to_owned(),
        warnings,
        is_complete,
    })
}

/// Checks that rootless containers work, and that this user has subordinate IDs for them.
pub(crate) fn try_subordinate_ids() -> Result<(), ProbeError> {
    run_shim(PROBE_IDS).and_then(|()| run_shim(PROBE))
}

fn run_shim(flag: &str) -> Result<(), ProbeError> {
    let output = Command::new("/proc/self/exe").args(["oci-shim", flag]).env(PROBE_ENV, "1").output();
    let output = output.map_err(ProbeError::Run)?;

    let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    if output.status.success() { Ok(()) } else { Err(ProbeError::Rootless { stderr }) }
}

fn try_namespaces() -> Result<(), ProbeError> {
    let flags = CloneFlags::CLONE_FS
        | CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWUTS
        | CloneFlags::CLONE_NEWIPC;
    unshare(flags).map_err(ProbeError::Namespaces)?;
    let made_private =
        mount(None::<&str>, "/", None::<&str>, MsFlags::MS_PRIVATE | MsFlags::MS_REC, None::<&str>);
    // Changing mount propagation and `pivot_root` both require the root to be a mount point.
    if made_private == Err(Errno::EINVAL) {
        return Err(ProbeError::RootNotMountPoint);
    }
    made_private.map_err(ProbeError::Mount)?;

    let base = std::env::temp_dir().join(format!("barque-probe-{:016x}", rand::random::<u64>()));
    let [lower, upper, work, merged] = ["lower", "upper", "work", "merged"].map(|name| base.join(name));
    let result =
        [&lower, &upper, &work, &merged].into_iter().try_for_each(fs::create_dir_all).and_then(|()| {
            // Use tmpfs. The data directory's file system may be unsuitable for an upper layer, but that is
            // reported when it is opened.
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

fn try_controller(cgroups: &CgroupLayout, controller: &'static str) -> Result<(), ProbeError> {
    if !cgroups.has_controller(controller) {
        return Err(CgroupError::MissingController(controller).into());
    }
    let group = format!("/barque-probe-{:016x}", rand::random::<u64>());
    let dir = cgroups.dir(controller, &group).ok_or(CgroupError::MissingController(controller))?;
    fs::create_dir(&dir).map_err(|source| CgroupError::Create { path: dir.clone(), source })?;
    fs::remove_dir(&dir).map_err(ProbeError::RemoveCgroup)
}
