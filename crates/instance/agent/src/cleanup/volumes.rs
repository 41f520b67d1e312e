//! Stops a task whose volumes grow into the space that a master on the same disk needs.
//!
//! A volume outlives its task, so stopping the task frees nothing. Only growth is therefore a reason, and never size.

use super::{GarbageCollector, QUERY_TIMEOUT, call_runtime};
use crate::engine::{Command, container_id};
use barque_model::TaskId;
use barque_model::task::VOLUME_FILLED_DISK_REASON;
use barque_runtime::Disk;
use std::collections::BTreeMap;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use walkdir::WalkDir;

/// The share of the master's reserve by which a task's volumes may grow.
const GROWTH_PERCENT_MAX: u64 = 5;

/// The age below which a file counts as growth at the first measurement. A fast writer fills the disk before it.
const NEW_FILE_AGE_MAX: Duration = Duration::from_secs(30);

/// The size in bytes that each task's volumes had shortly before the disk became nearly full.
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
                let files = files_on_disk(&paths, &disk_path);
                let size_bytes: u64 = files.values().map(|file| file.size_bytes).sum();
                let old_bytes = files.values().filter(|file| !file.is_new).map(|file| file.size_bytes).sum();

                let first_bytes = first_sizes.entry(task).or_insert(old_bytes);
                *first_bytes = size_bytes.min(*first_bytes);
                (size_bytes - *first_bytes, task)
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

            // Growth counts anew from the next measurement. The entries stay, or new files would count a second time,
            // against another task that mounts the same volume.
            if let Ok(mut first_sizes) = self.volume_sizes.try_lock() {
                first_sizes.values_mut().for_each(|size_bytes| *size_bytes = u64::MAX);
            }

            // The send fails only when the agent is shutting down.
            let _ = self.commands.send(Command::Evict(vec![task], VOLUME_FILLED_DISK_REASON)).await;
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

struct FileUsage {
    size_bytes: u64,
    is_new: bool,
}

impl FileUsage {
    fn of(file: &Metadata) -> Self {
        // Not every file system records the time of creation.
        let age = file.created().ok().and_then(|at| at.elapsed().ok());
        Self { size_bytes: file.blocks() * 512, is_new: age.is_some_and(|age| age < NEW_FILE_AGE_MAX) }
    }
}

/// Returns the files below `mounts` that are on the file system of `disk`, by inode.
fn files_on_disk(mounts: &[PathBuf], disk: &Path) -> BTreeMap<u64, FileUsage> {
    let device = |path: &Path| Some(path.metadata().ok()?.dev());
    let on_disk = mounts.iter().filter(|mount| device(mount) == device(disk));
    let entries = on_disk.flat_map(|mount| WalkDir::new(mount).same_file_system(true)).flatten();

    // Mounts can overlap, and a file can have several names.
    let files = entries.flat_map(|entry| entry.metadata());
    files.map(|file| (file.ino(), FileUsage::of(&file))).collect()
}
