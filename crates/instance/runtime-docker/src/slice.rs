//! Task cgroups as systemd slices, for hosts where systemd manages all cgroups. systemd reverts direct writes
//! to its cgroups at the next reload, so slices are created through its API.

use barque_host::cgroup::{self, CPU_PERIOD_US, Limits};
use barque_runtime::TaskKey;
use tokio::process::Command;

use super::error::TaskCgroupError;

const MANAGER: [&str; 3] =
    ["org.freedesktop.systemd1", "/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager"];
/// D-Bus signature of `StartTransientUnit`: name, job mode, properties and auxiliary units.
const UNIT_SIGNATURE: &str = "ssa(sv)a(sa(sv))";

/// Checks that systemd is reachable.
pub(super) async fn check_available() -> Result<(), TaskCgroupError> {
    let [service, object, interface] = MANAGER;
    run("busctl", ["get-property", service, object, interface, "Version"].map(str::to_owned)).await
}

/// Creates the task's slice with its limits if it does not exist, and returns its name for use as the
/// containers' cgroup parent.
pub(super) async fn ensure(task: &TaskKey, limits: &Limits) -> Result<String, TaskCgroupError> {
    let name = name(task);
    if is_active(&name).await {
        return Ok(name);
    }
    match run("busctl", start_arguments(&name, limits)).await {
        // Another container of the task created it first.
        Err(_) if is_active(&name).await => Ok(name),
        other => other.map(|()| name),
    }
}

/// Removes the slice of a task whose containers have been removed. systemd discards its limits with it.
pub(super) async fn remove(task: &TaskKey) {
    let name = name(task);
    if is_active(&name).await
        && let Err(reason) = run("systemctl", ["stop".to_owned(), name]).await
    {
        tracing::warn!(task = task.0, %reason, "failed to remove the empty slice of a stopped task");
    }
}

/// Returns the slice name. Dashes denote hierarchy, so all task slices are inside `barque-docker.slice`.
fn name(task: &TaskKey) -> String {
    format!("barque-docker-{}.slice", task.0)
}

async fn is_active(name: &str) -> bool {
    run("systemctl", ["is-active", "--quiet", name].map(str::to_owned)).await.is_ok()
}

/// Returns the `busctl` arguments that create a slice.
fn start_arguments(name: &str, limits: &Limits) -> Vec<String> {
    let positive = |value: i64| u64::try_from(value).ok().filter(|value| *value > 0);
    let per_second = |quota_us| quota_us * (1_000_000 / CPU_PERIOD_US);
    let properties = [
        ("CPUWeight", Some(cgroup::weight(limits.cpu_shares))),
        ("CPUQuotaPerSecUSec", positive(limits.cpu_quota_us).map(per_second)),
        ("MemoryMax", positive(limits.memory_bytes)),
        ("TasksMax", positive(limits.pids)),
    ];
    let properties: Vec<_> = properties.iter().filter_map(|(name, value)| Some((name, (*value)?))).collect();
    let mut call = vec!["call"];
    call.extend(MANAGER);
    call.extend(["StartTransientUnit", UNIT_SIGNATURE, name, "fail"]);
    let mut call: Vec<String> = call.into_iter().map(str::to_owned).collect();
    call.push((properties.len() + 1).to_string());
    call.extend(["Description", "s", "A task of Barque"].map(str::to_owned));
    for (name, value) in properties {
        call.extend([(*name).to_owned(), "t".to_owned(), value.to_string()]);
    }
    call.push("0".to_owned());
    call
}

async fn run(
    program: &'static str,
    arguments: impl IntoIterator<Item = String>,
) -> Result<(), TaskCgroupError> {
    let output = Command::new(program).args(arguments).kill_on_drop(true).output().await;
    let output = output.map_err(|source| TaskCgroupError::Spawn { program, source })?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    if output.status.success() {
        Ok(())
    } else {
        Err(TaskCgroupError::Command { program, stderr: stderr.trim().to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_runtime::ResourceLimits;

    #[test]
    fn slice_has_task_limits() {
        let limits = ResourceLimits {
            cpu_units: 1024,
            cpu_quota_millis: 500,
            memory_mib: 64,
            ..ResourceLimits::default()
        };
        let call =
            start_arguments(&name(&TaskKey("0af1".to_owned())), &Limits::from_resources(&limits)).join(" ");
        let (_, arguments) = call.split_once("StartTransientUnit ").unwrap();
        assert_eq!(
            arguments,
            "ssa(sv)a(sa(sv)) barque-docker-0af1.slice fail 4 Description s A task of Barque CPUWeight t 39 \
             CPUQuotaPerSecUSec t 500000 MemoryMax t 67108864 0"
        );
    }
}
