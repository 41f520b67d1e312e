//! Probes, from inside a user namespace, whether the kernel provides everything that rootless containers
//! need.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use rtnetlink::{LinkBridge, LinkVeth, new_connection};

use super::error::{ShimError, failed};
use super::uplink::Uplink;
use super::{fork, userns};

/// The flag that makes the shim probe instead of serve.
pub(crate) const PROBE: &str = "--probe";
/// The flags that probe the optional features: subordinate IDs and outbound networking.
pub(crate) const PROBE_IDS: &str = "--probe-ids";
pub(crate) const PROBE_UPLINK: &str = "--probe-uplink";

/// Runs the probe. Apart from one temporary directory, everything is created in namespaces that disappear
/// with this process and its children.
///
/// # Errors
///
/// Returns a human-readable description of what the kernel rejected.
pub(super) fn run() -> Result<(), ShimError> {
    let base = std::env::temp_dir().join(format!("barque-probe-{:016x}", rand::random::<u64>()));
    fs::create_dir(&base).map_err(failed(format!("create {}", base.display())))?;
    let result = userns::new_network().and_then(|network| {
        fork::in_child(|| {
            mount(Some("tmpfs"), &base, Some("tmpfs"), MsFlags::empty(), Some("size=1m"))
                .map_err(failed("mount tmpfs"))?;
            try_overlay(&base).map_err(failed("mount overlayfs in a user namespace"))?;
            try_kernel_mounts(&base)
        })?;
        fork::in_child(|| try_network(&network))
    });
    let _ = fs::remove_dir(&base);
    result
}

/// Connects an empty network namespace to the host's network.
pub(super) fn try_uplink() -> Result<(), ShimError> {
    barque_host::network::probe_masquerade()?;
    Uplink::start(&userns::new_network()?).map(drop)
}

fn try_overlay(base: &Path) -> io::Result<()> {
    let [lower, upper, work, merged] = ["lower", "upper", "work", "merged"].map(|name| base.join(name));
    [&lower, &upper, &work, &merged].into_iter().try_for_each(fs::create_dir)?;
    fs::write(lower.join("hidden"), "")?;
    let show = |path: &PathBuf| path.display().to_string();
    let options =
        format!("lowerdir={},upperdir={},workdir={},userxattr", show(&lower), show(&upper), show(&work));
    mount(Some("overlay"), &merged, Some("overlay"), MsFlags::empty(), Some(options.as_str()))?;
    // Deleting a lower file requires a whiteout.
    fs::remove_file(merged.join("hidden"))
}

/// Mounts `proc`, `sysfs` and `mqueue`. The kernel rejects this if parts of the host's mounts are masked, as
/// inside a container.
fn try_kernel_mounts(base: &Path) -> Result<(), ShimError> {
    let flags = CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWUTS
        | CloneFlags::CLONE_NEWIPC
        | CloneFlags::CLONE_NEWCGROUP;
    unshare(flags).map_err(failed("create namespaces"))?;
    fork::in_child(|| {
        for kind in ["proc", "sysfs", "mqueue"] {
            let target = base.join(kind);
            fs::create_dir(&target).map_err(failed("create a mount point"))?;
            mount(Some(kind), &target, Some(kind), MsFlags::empty(), None::<&str>).map_err(failed(
                format!("mount {kind} in a user namespace (is the agent running in a container?)"),
            ))?;
        }
        Ok(())
    })
}

fn try_network(network: &File) -> Result<(), ShimError> {
    setns(network.as_fd(), CloneFlags::CLONE_NEWNET).map_err(failed("enter a network namespace"))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(failed("start an async runtime"))?.block_on(async {
        let (connection, handle, _) = new_connection().map_err(failed("open a netlink socket"))?;
        // The driver task exits when the handle is dropped.
        drop(tokio::spawn(connection));
        let bridge = handle.link().add(LinkBridge::new("bqprobe0").build()).execute().await;
        bridge.map_err(failed("create a bridge in a user namespace"))?;
        let pair = handle.link().add(LinkVeth::new("bqprobe1", "bqprobe2").build()).execute().await;
        pair.map_err(failed("create a veth pair in a user namespace"))
    })
}
