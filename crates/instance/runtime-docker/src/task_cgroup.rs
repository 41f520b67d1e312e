//! Task-level resource limits, enforced by a parent cgroup for the task's containers. Docker has no concept
//! of a task.

use barque_host::cgroup::{self, CgroupLayout, Limits};
use barque_runtime::{ResourceLimits, RuntimeError, RuntimeErrorKind, SandboxSpec, TaskKey};
use bollard::models::SystemInfoCgroupDriverEnum;

use super::engine::Engine;
use super::error::TaskCgroupError;
use super::slice;

/// How task cgroups are managed.
pub(super) enum TaskCgroups {
    /// Directly through cgroupfs, matching the Docker Engine's cgroup driver.
    Cgroupfs(CgroupLayout),
    /// As systemd slices, matching the Docker Engine's cgroup driver.
    Systemd,
    /// Not at all, because the Docker Engine's cgroups are inaccessible. Each container is limited
    /// individually.
    Unavailable,
}

impl TaskCgroups {
    pub(super) async fn detect(engine: &Engine) -> Self {
        let detected = match engine.cgroup_driver() {
            _ if !engine.can_access_containers().await => Err(TaskCgroupError::Inaccessible),
            Some(SystemInfoCgroupDriverEnum::CGROUPFS) => {
                CgroupLayout::detect().map(Self::Cgroupfs).map_err(Into::into)
            }
            Some(SystemInfoCgroupDriverEnum::SYSTEMD) => {
                slice::check_available().await.map(|()| Self::Systemd)
            }
            _ => Err(TaskCgroupError::NoDriver),
        };
        detected.unwrap_or_else(|reason| {
            tracing::warn!(%reason, "task-level limits will apply to each container individually, not to the task as a whole");
            Self::Unavailable
        })
    }

    /// Creates the task's cgroup if the task has limits, and returns its name for use as the containers'
    /// cgroup parent.
    pub(super) async fn ensure(&self, sandbox: &SandboxSpec) -> Result<Option<String>, RuntimeError> {
        let ResourceLimits { cpu_quota_millis, memory_mib, pids_max, .. } = sandbox.limits;
        if [cpu_quota_millis, memory_mib, pids_max] == [0; 3] {
            return Ok(None);
        }
        let limits = Limits::from_resources(&sandbox.limits);
        let result = match self {
            Self::Unavailable => return Ok(None),
            Self::Systemd => slice::ensure(&sandbox.task, &limits).await,
            Self::Cgroupfs(setup) => {
                let setup = setup.clone();
                let group = cgroup_name(&sandbox.task);
                let limited = tokio::task::spawn_blocking(move || {
                    cgroup::limit_task(&setup, &group, &limits)?;
                    Ok(group)
                });
                limited.await.unwrap_or_else(|error| Err(error.into()))
            }
        };
        result.map(Some).map_err(|reason| {
            RuntimeError::new(
                RuntimeErrorKind::CannotCreateContainer,
                format!("failed to apply task-level limits: {reason}"),
            )
        })
    }

    /// Removes the cgroup of a task whose containers have been removed.
    pub(super) async fn remove(&self, task: &TaskKey) {
        match self {
            Self::Unavailable => {}
            Self::Systemd => slice::remove(task).await,
            Self::Cgroupfs(setup) => {
                let setup = setup.clone();
                let group = cgroup_name(task);
                // A cgroup that cannot be removed now is empty and harmless.
                let _ = tokio::task::spawn_blocking(move || cgroup::remove(&setup, &group)).await;
            }
        }
    }
}

fn cgroup_name(task: &TaskKey) -> String {
    format!("/barque-docker/{}", task.0)
}
