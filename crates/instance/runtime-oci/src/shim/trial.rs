//! Whether a shim without root can live here, tried from within: everything its containers will need of the kernel.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use rtnetlink::{LinkBridge, LinkVeth, new_connection};

use super::error::{ShimError, failed};
use super::{fork, userns};

/// What the agent asks a shim by, to try and not to serve.
pub(crate) const PROBE: &str = "--probe";

/// Tries it. Whatever is made is in namespaces that end with this process and its children, but for one directory.
///
/// # Errors
/// For people: what the kernel refused.
pub(super) fn run() -> Result<(), ShimError> {
    let base = std::env::temp_dir().join(format!("barque-probe-{:016x}", rand::random::<u64>()));
    fs::create_dir(&base).map_err(failed(format!("create {}", base.display())))?;
    let result = userns::new_network().and_then(|network| {
        fork::in_child(|| {
            mount(Some("tmpfs"), &base, Some("tmpfs"), MsFlags::empty(), Some("size=1m"))
                .map_err(failed("mount tmpfs"))?;
            try_overlay(&base).map_err(failed("mount overlayfs in a user namespace"))?;
            try_views(&base)
        })?;
        fork::in_child(|| try_network(&network))
    });
    let _ = fs::remove_dir(&base);
    result
}

fn try_overlay(base: &Path) -> io::Result<()> {
    let [lower, upper, work, merged] = ["lower", "upper", "work", "merged"].map(|name| base.join(name));
    [&lower, &upper, &work, &merged].into_iter().try_for_each(fs::create_dir)?;
    fs::write(lower.join("hidden"), "")?;
    let show = |path: &PathBuf| path.display().to_string();
    let options =
        format!("lowerdir={},upperdir={},workdir={},userxattr", show(&lower), show(&upper), show(&work));
    mount(Some("overlay"), &merged, Some("overlay"), MsFlags::empty(), Some(options.as_str()))?;
    // Needs a whiteout.
    fs::remove_file(merged.join("hidden"))
}

/// Mounts what shows a container its processes and its interfaces. Refused where the host's are covered in places, as
/// inside of a container.
fn try_views(base: &Path) -> Result<(), ShimError> {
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
        // Its driver ends with the handle.
        drop(tokio::spawn(connection));
        let bridge = handle.link().add(LinkBridge::new("bqprobe0").build()).execute().await;
        bridge.map_err(failed("create a bridge in a user namespace"))?;
        let pair = handle.link().add(LinkVeth::new("bqprobe1", "bqprobe2").build()).execute().await;
        pair.map_err(failed("create a veth pair in a user namespace"))
    })
}
