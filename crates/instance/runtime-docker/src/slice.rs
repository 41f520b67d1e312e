//! Control groups of tasks where systemd keeps all of them: slices. Who writes to such a group beside systemd is undone at its next
//! reload, so systemd is asked to make it.

use barque_host::cgroup::{self, CPU_PERIOD_US, Limits};
use barque_runtime::TaskKey;
use tokio::process::Command;

use super::error::TaskCgroupError;

const MANAGER: [&str; 3] =
    ["org.freedesktop.systemd1", "/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager"];
/// What `StartTransientUnit` takes: a name, what becomes of jobs in its way, properties, and other units.
const UNIT_SIGNATURE: &str = "ssa(sv)a(sa(sv))";

/// Whether systemd answers here.
pub(super) async fn are_made() -> Result<(), TaskCgroupError> {
    let [service, object, interface] = MANAGER;
    run("busctl", ["get-property", service, object, interface, "Version"].map(str::to_owned)).await
}

/// Makes the slice of a task with its limits, if it is not there. Its name, for the containers.
pub(super) async fn provide(task: &TaskKey, limits: &Limits) -> Result<String, TaskCgroupError> {
    let name = name(task);
    if is_active(&name).await {
        return Ok(name);
    }
    match run("busctl", start(&name, limits)).await {
        // Another container of the task was sooner.
        Err(_) if is_active(&name).await => Ok(name),
        other => other.map(|()| name),
    }
}

/// Removes the slice of a task whose containers are gone. systemd forgets its limits with it.
pub(super) async fn remove(task: &TaskKey) {
    let name = name(task);
    if is_active(&name).await
        && let Err(why) = run("systemctl", ["stop".to_owned(), name]).await
    {
        tracing::warn!(task = task.0, %why, "the slice of an ended task stays: it is empty, and costs little");
    }
}

/// A dash stands for a level: the slices of all tasks are in `barque-docker.slice`.
fn name(task: &TaskKey) -> String {
    format!("barque-docker-{}.slice", task.0)
}

async fn is_active(name: &str) -> bool {
    run("systemctl", ["is-active", "--quiet", name].map(str::to_owned)).await.is_ok()
}

/// The call that makes a slice, as `busctl` wants it.
fn start(name: &str, limits: &Limits) -> Vec<String> {
    let positive = |value: i64| u64::try_from(value).ok().filter(|value| *value > 0);
    let a_second = |quota_us| quota_us * (1_000_000 / CPU_PERIOD_US);
    let numbers = [
        ("CPUWeight", Some(cgroup::weight(limits.cpu_shares))),
        ("CPUQuotaPerSecUSec", positive(limits.cpu_quota_us).map(a_second)),
        ("MemoryMax", positive(limits.memory_bytes)),
        ("TasksMax", positive(limits.pids)),
    ];
    let numbers: Vec<_> = numbers.iter().filter_map(|(name, value)| Some((name, (*value)?))).collect();
    let mut call = vec!["call"];
    call.extend(MANAGER);
    call.extend(["StartTransientUnit", UNIT_SIGNATURE, name, "fail"]);
    let mut call: Vec<String> = call.into_iter().map(str::to_owned).collect();
    call.push((numbers.len() + 1).to_string());
    call.extend(["Description", "s", "A task of Barque"].map(str::to_owned));
    for (name, value) in numbers {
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
    let said = String::from_utf8_lossy(&output.stderr);
    if output.status.success() {
        Ok(())
    } else {
        Err(TaskCgroupError::Command { program, stderr: said.trim().to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_runtime::ResourceLimits;

    #[test]
    fn a_slice_has_the_limits_of_its_task() {
        let limits = ResourceLimits {
            cpu_units: 1024,
            cpu_quota_millis: 500,
            memory_mib: 64,
            ..ResourceLimits::default()
        };
        let call = start(&name(&TaskKey("0af1".to_owned())), &Limits::of(&limits, 0)).join(" ");
        let (_, made) = call.split_once("StartTransientUnit ").unwrap();
        assert_eq!(
            made,
            "ssa(sv)a(sa(sv)) barque-docker-0af1.slice fail 4 Description s A task of Barque CPUWeight t 39 \
             CPUQuotaPerSecUSec t 500000 MemoryMax t 67108864 0"
        );
    }
}
