//! Keeps tasks out of the space that a master on the same disk needs.

use super::{GarbageCollector, QUERY_TIMEOUT, call_runtime};
use crate::engine::{Command, container_id};
use barque_model::TaskId;
use barque_runtime::Disk;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

const EVICTION_REASON: &str = "The task's files have filled a disk that a master uses";

impl GarbageCollector {
    /// Stops and removes the task with the largest files, if tasks are why the master's disk is nearly full.
    pub(super) async fn protect_master(&self, disks: &[Disk]) {
        let limit_bytes = |disk: &Disk| self.threshold.limit(disk.total_bytes);
        let is_at_risk = |disk: &&Disk| disk.free_bytes < limit_bytes(disk) && self.has_master(disk);
        let Some(disk) = disks.iter().find(is_at_risk) else { return self.forget_volume_sizes() };

        self.stop_volume_writer(disk).await;

        // Tasks keep running if they are too small to have used up the reserve.
        let sizes = self.task_sizes().await;
        let tasks_bytes: u64 = sizes.iter().map(|(size_bytes, _)| size_bytes).sum();
        let are_the_cause = tasks_bytes >= limit_bytes(disk);
        let Some((size_bytes, task)) = sizes.into_iter().max().filter(|_| are_the_cause) else { return };

        tracing::warn!(%task, size_bytes, "evicting a task that has filled the disk of a master");
        for command in [Command::Evict(vec![task], EVICTION_REASON), Command::CleanUp(vec![task])] {
            // The send fails only when the agent is shutting down.
            let _ = self.commands.send(command).await;
        }
    }

    fn has_master(&self, disk: &Disk) -> bool {
        let device = |path: &Path| Some(path.metadata().ok()?.dev());
        self.settings
            .master_dir
            .as_deref()
            .and_then(device)
            .is_some_and(|master| device(&disk.path) == Some(master))
    }

    async fn task_sizes(&self) -> Vec<(u64, TaskId)> {
        let mut sizes = Vec::new();
        for task in self.shared.views.all() {
            let containers: Vec<_> =
                task.containers.iter().map(|container| container_id(task.id, &container.name)).collect();
            let measured = self.shared.runtime.written_bytes(&containers);

            let size_bytes = call_runtime(measured, QUERY_TIMEOUT, "failed to measure a task's files").await;
            sizes.extend(size_bytes.map(|size_bytes| (size_bytes, task.id)));
        }
        sizes
    }
}
