//! The bounds of a whole task: a control group that its containers are put below. An Engine knows no tasks, only containers.

use barque_host::cgroup::{self, Limits, Setup};
use barque_runtime::{ResourceLimits, RuntimeError, RuntimeErrorKind, SandboxSpec, TaskKey};
use bollard::models::SystemInfoCgroupDriverEnum;

use super::engine::Engine;
use super::error::TaskCgroupError;
use super::slice;

/// Who makes the control groups of tasks.
pub(super) enum Bounds {
    /// We: the Engine writes to the kernel too.
    Ours(Setup),
    /// systemd, as for the Engine.
    Slices,
    /// Nobody: the Engine is out of reach. Each container is bounded by itself.
    Absent,
}

impl Bounds {
    pub(super) async fn find(engine: &Engine) -> Self {
        let found = match engine.cgroup_driver() {
            _ if !engine.is_within_reach().await => Err(TaskCgroupError::Inaccessible),
            Some(SystemInfoCgroupDriverEnum::CGROUPFS) => Setup::detect().map(Self::Ours).map_err(Into::into),
            Some(SystemInfoCgroupDriverEnum::SYSTEMD) => slice::are_made().await.map(|()| Self::Slices),
            _ => Err(TaskCgroupError::NoDriver),
        };
        found.unwrap_or_else(|why| {
            tracing::warn!(%why, "limits of a whole task bound each of its containers, not all together");
            Self::Absent
        })
    }

    /// Makes the group of a task, if something bounds the task. Its name, for the containers.
    pub(super) async fn provide(&self, sandbox: &SandboxSpec) -> Result<Option<String>, RuntimeError> {
        let ResourceLimits { cpu_quota_millis, memory_mib, pids_max, .. } = sandbox.limits;
        if [cpu_quota_millis, memory_mib, pids_max] == [0; 3] {
            return Ok(None);
        }
        let limits = Limits::of(&sandbox.limits, 0);
        let provided = match self {
            Self::Absent => return Ok(None),
            Self::Slices => slice::provide(&sandbox.task, &limits).await,
            Self::Ours(setup) => {
                let (setup, group) = (setup.clone(), name(&sandbox.task));
                let limited = tokio::task::spawn_blocking(move || {
                    cgroup::limit_task(&setup, &group, &limits)?;
                    Ok(group)
                });
                limited.await.unwrap_or_else(|error| Err(error.into()))
            }
        };
        provided.map(Some).map_err(|why| {
            RuntimeError::new(
                RuntimeErrorKind::CannotCreateContainer,
                format!("the task has no bounds: {why}"),
            )
        })
    }

    /// Removes the group of a task whose containers are gone.
    pub(super) async fn remove(&self, task: &TaskKey) {
        match self {
            Self::Absent => {}
            Self::Slices => slice::remove(task).await,
            Self::Ours(setup) => {
                let (setup, group) = (setup.clone(), name(task));
                // What cannot be removed now is empty, and costs nothing.
                let _ = tokio::task::spawn_blocking(move || cgroup::remove(&setup, &group)).await;
            }
        }
    }
}

fn name(task: &TaskKey) -> String {
    format!("/barque-docker/{}", task.0)
}
