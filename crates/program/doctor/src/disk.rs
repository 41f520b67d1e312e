//! Checks the disk that holds a data directory.

use super::finding::Finding;
use nix::sys::statfs::{NFS_SUPER_MAGIC, OVERLAYFS_SUPER_MAGIC, statfs};
use nix::sys::statvfs::statvfs;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

/// Maximum number of timed writes, and their total time budget.
const SAMPLES_MAX: usize = 50;
const SAMPLING_TIME_MAX: Duration = Duration::from_secs(2);
/// Sync latency above which a warning is reported. Each Raft log append waits for the disks of a quorum.
const SYNC_TIME_MAX: Duration = Duration::from_millis(10);
const MIB: u64 = 1024 * 1024;

/// Returns `dir` or its nearest existing ancestor.
fn existing_ancestor(dir: &Path) -> &Path {
    dir.ancestors().find(|dir| dir.is_dir()).unwrap_or(Path::new("/"))
}

/// Checks free space. `free_bytes_min` maps the disk size to the required free space, in bytes.
pub(super) fn check_free_space(dir: &Path, free_bytes_min: impl Fn(u64) -> u64) -> Finding {
    let check_name = "disk";
    let name = dir.display();
    let disk = match statvfs(existing_ancestor(dir)) {
        Ok(disk) => disk,
        Err(error) => {
            let advice = "set data_dir to a directory on a local disk".into();
            return Finding::failure(check_name, format!("failed to inspect {name}: {error}"), advice);
        }
    };
    let bytes = |blocks: u64| blocks.saturating_mul(disk.fragment_size());
    let free = bytes(disk.blocks_available());
    let total = bytes(disk.blocks());
    let required = free_bytes_min(total);
    let found = format!("{name} has {} MiB free of {} MiB", free / MIB, total / MIB);
    if free >= required {
        return Finding::ok(check_name, found);
    }
    let advice = format!("free {} MiB, or set data_dir to a larger disk", (required - free).div_ceil(MIB));
    Finding::failure(check_name, format!("{found}: too little to accept new work"), advice)
}

/// Returns a failure if the file system cannot hold container layers.
pub(super) fn check_file_system(dir: &Path) -> Option<Finding> {
    let kind = statfs(existing_ancestor(dir)).ok()?.filesystem_type();
    let kinds = [(OVERLAYFS_SUPER_MAGIC, "overlayfs"), (NFS_SUPER_MAGIC, "NFS")];
    let (_, name) = kinds.into_iter().find(|(unsupported, _)| *unsupported == kind)?;
    Some(Finding::failure(
        "disk",
        format!("{} is on {name}, which cannot hold container layers", dir.display()),
        "set data_dir to a directory on ext4, xfs or btrfs; for an agent in a container, to a volume".into(),
    ))
}

/// Checks the latency of a small synced write. `latency_max` is the maximum that Raft tolerates.
pub(super) fn check_sync_latency(dir: &Path, latency_max: Duration) -> Finding {
    let check_name = "disk speed";
    match sync_time(existing_ancestor(dir)) {
        Ok(time) => {
            let found = format!("a synced write takes {:.1} ms", time.as_secs_f64() * 1000.0);
            let advice = "put data_dir on a dedicated SSD".into();
            match time {
                _ if time > latency_max => Finding::failure(check_name, found, advice),
                _ if time > SYNC_TIME_MAX => Finding::warning(check_name, found, advice),
                _ => Finding::ok(check_name, found),
            }
        }
        Err(error) => {
            let advice = format!("grant this user write access, or run as the owner of {}", dir.display());
            Finding::warning(
                check_name,
                format!("failed to write a test file in {}: {error}", dir.display()),
                advice,
            )
        }
    }
}

/// Returns the median latency of appends followed by `fdatasync`.
fn sync_time(dir: &Path) -> io::Result<Duration> {
    let mut file: File = tempfile::tempfile_in(dir)?;
    let started = Instant::now();
    let mut times = Vec::new();
    while times.is_empty() || (times.len() < SAMPLES_MAX && started.elapsed() < SAMPLING_TIME_MAX) {
        let write_started = Instant::now();
        file.write_all(&[0; 4096])?;
        file.sync_data()?;
        times.push(write_started.elapsed());
    }
    times.sort_unstable();
    Ok(times[times.len() / 2])
}

#[cfg(test)]
mod tests {
    use super::super::finding::Severity;
    use super::*;

    #[test]
    fn checks_free_space_of_missing_directory() {
        let dir = tempfile::tempdir().unwrap();
        let missing_dir = dir.path().join("not/yet");
        assert_eq!(check_free_space(&missing_dir, |_| 0).severity, Severity::Ok);
        let full = check_free_space(&missing_dir, |total| total + 5 * MIB);
        assert_eq!(full.severity, Severity::Failure);
        assert!(
            full.advice.starts_with("free ") && full.message.starts_with(&missing_dir.display().to_string())
        );
    }

    #[test]
    fn fails_when_disk_is_too_slow_for_raft() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(check_sync_latency(dir.path(), Duration::ZERO).severity, Severity::Failure);
        assert_ne!(check_sync_latency(dir.path(), Duration::from_secs(60)).severity, Severity::Failure);
    }
}
