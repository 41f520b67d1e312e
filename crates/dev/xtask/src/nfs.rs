//! Tests EFS file systems on an NFS export, with two hosts and the kernel's server in the guest of [`cgroup_v2`].

use crate::cgroup_v2;
use anyhow::ensure;
use std::path::Path;

/// Builds `barque`, unless `BARQUE_TEST_BINARY` names one, and runs the test.
///
/// # Errors
///
/// Fails if a prerequisite is missing or the test fails.
pub fn run(root: &Path) -> anyhow::Result<()> {
    ensure!(Path::new("/usr/sbin/rpc.mountd").exists(), "the Debian package nfs-kernel-server is required");
    let script = format!("{}{}", cgroup_v2::set_arguments(root)?, include_str!("nfs/test.sh"));

    let console = cgroup_v2::run_in_guest(root, &script, 1)?;
    ensure!(console.iter().any(|line| line == "guest: nfs passed"), "the test failed; see the console above");
    Ok(())
}
