//! Checks the prerequisites of tests and installations.

use std::path::Path;

pub use barque_test_support::need::{Need, check, python, require, terraform_dir};

/// Checks that masters with a data directory below `dir` would accept new data. Otherwise every scenario would
/// wait for its timeout.
///
/// # Panics
///
/// Panics if the disk is nearly full.
pub(crate) fn free_space(dir: &Path) {
    let disk = rustix::fs::statvfs(dir).expect("the temporary directory should exist");
    let mib = |blocks: u64| blocks.saturating_mul(disk.f_frsize) >> 20;
    // The blob store has the largest reserve: 1.5 times the default `disk_free_percent_min`, and at most 6 GiB.
    let required_mib = (mib(disk.f_blocks) * 15 / 100).min(6 << 10);
    let free_mib = mib(disk.f_bavail);

    assert!(
        free_mib >= required_mib,
        "{} has {free_mib} MiB free, but masters reject new data below {required_mib} MiB: free space or set TMPDIR",
        dir.display()
    );
}
