//! Stops a task whose volumes grow into the space that a master on the same disk needs.
//!
//! A volume outlives its task, so stopping the task frees nothing. Only growth is therefore a reason, and never size.

use super::eviction::EVICTION_REASON;
use super::{GarbageCollector, QUERY_TIMEOUT, call_runtime};
use crate::engine::{Command, container_id};
use barque_model::TaskId;
use barque_runtime::Disk;
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::Mutex;
use walkdir::WalkDir;

/// The share of the master's reserve by which a task's volumes may grow.
const GROWTH_PERCENT_MAX: u64 = 5;

/// The size in bytes that each task's volumes had when the disk became nearly full.
pub(super) type FirstSizes = Arc<Mutex<BTreeMap<TaskId, u64>>>;

impl GarbageCollector {
    /// Measures the volumes on a nearly full disk, and stops the task whose volumes have grown the most.
    pub(super) async fn stop_volume_writer(&self, disk: &Disk) {
        // A mount of an unreachable file server blocks its thread, so only one measurement runs at a time.
        let Ok(mut first_sizes) = Arc::clone(&self.volume_sizes).try_lock_owned() else { return };

        let mounts = self.writable_mounts().await;
        let disk_path = disk.path.clone();
        let measured = tokio::task::spawn_blocking(move || {
            let growths = mounts.into_iter().map(|(task, paths)| {
                let size_bytes = size_on_disk(&paths, &disk_path);
                (size_bytes.saturating_sub(*first_sizes.entry(task).or_insert(size_bytes)), task)
            });
            growths.max()
        });
        let Ok(Ok(Some((growth_bytes, task)))) = tokio::time::timeout(QUERY_TIMEOUT, measured).await else {
            return;
        };

        // The first half of the reserve gives the operator time to react to the alarm.
        let reserve_bytes = self.threshold.limit(disk.total_bytes);
        if disk.free_bytes < reserve_bytes / 2 && growth_bytes > reserve_bytes / 100 * GROWTH_PERCENT_MAX {
            tracing::warn!(%task, growth_bytes, "stopping a task whose volumes are filling the disk of a master");
            self.forget_volume_sizes();

            // The send fails only when the agent is shutting down.
            let _ = self.commands.send(Command::Evict(vec![task], EVICTION_REASON)).await;
        }
    }

    pub(super) fn forget_volume_sizes(&self) {
        if let Ok(mut first_sizes) = self.volume_sizes.try_lock() {
            first_sizes.clear();
        }
    }

    async fn writable_mounts(&self) -> BTreeMap<TaskId, Vec<PathBuf>> {
        let mut mounts = BTreeMap::<_, Vec<_>>::new();
        for task in self.shared.views.all() {
            for container in task.containers.iter().filter(|container| container.is_running) {
                let id = container_id(task.id, &container.name);
                let listed = self.shared.runtime.writable_mounts(&id);

                let paths = call_runtime(listed, QUERY_TIMEOUT, "failed to list a container's volumes").await;
                mounts.entry(task.id).or_default().extend(paths.unwrap_or_default());
            }
        }
        mounts
    }
}

/// Returns the bytes that the files below `mounts` take on the file system of `disk`.
fn size_on_disk(mounts: &[PathBuf], disk: &Path) -> u64 {
    let device = |path: &Path| Some(path.metadata().ok()?.dev());
    let on_disk = mounts.iter().filter(|mount| device(mount) == device(disk));
    let entries = on_disk.flat_map(|mount| WalkDir::new(mount).same_file_system(true)).flatten();

    // Mounts can overlap, and a file can have several names.
    let files = entries.flat_map(|entry| entry.metadata());
    let by_inode: BTreeMap<u64, u64> = files.map(|file| (file.ino(), file.blocks() * 512)).collect();
    by_inode.values().sum()
}
