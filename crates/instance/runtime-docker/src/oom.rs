//! Detects whether the kernel's OOM killer terminated a container.
//!
//! The Docker Engine learns of OOM kills from a cgroup watcher, which misses them if the cgroup is already
//! gone. That is common on a busy host. The kernel log also records the kill, before the process exits.

use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::time::Duration;

use barque_runtime::ContainerState;
use bollard::models::ContainerInspectResponse;
use jiff::Timestamp;
use rustix::fs::OFlags;
use rustix::time::{ClockId, clock_gettime};

use super::engine::Engine;
use super::observe;

const KERNEL_LOG: &str = "/dev/kmsg";
/// Maximum length of a kernel log record.
const RECORD_BYTES_MAX: usize = 8192;
/// Exit code of a process terminated by SIGKILL, whether by the OOM killer or not.
const EXIT_SIGKILL: i32 = 128 + 9;
/// The kernel log is short, so it is not searched for containers that exited longer ago than this.
const EXIT_AGE_MAX: Duration = Duration::from_secs(60);
/// Tolerated drift between the Docker Engine's clock and the kernel log's clock, which is never adjusted.
const CLOCK_DRIFT_MAX: Duration = Duration::from_secs(60);

/// Returns the state of a container, adding an OOM flag that the Docker Engine missed.
pub(super) async fn state(container: &ContainerInspectResponse) -> ContainerState {
    let mut state = observe::state(container);
    if let ContainerState::Exited { oom_killed, finished_at_ms, .. } = &mut state
        && may_be_oom_killed(container)
        && elapsed_since(*finished_at_ms) < EXIT_AGE_MAX
    {
        let id = container.id.clone().unwrap_or_default();
        let window = elapsed_since(observe::started(container).started_at_ms) + CLOCK_DRIFT_MAX;
        let found = tokio::task::spawn_blocking(move || is_in_log(&id, window)).await;
        *oom_killed = found.unwrap_or(false);
    }
    state
}

/// Returns whether the container may have been OOM-killed although the Docker Engine does not report it.
pub(super) fn may_be_oom_killed(container: &ContainerInspectResponse) -> bool {
    let is_limited = container.host_config.as_ref().and_then(|host| host.memory).unwrap_or(0) > 0;
    let current = observe::state(container);
    is_limited && matches!(current, ContainerState::Exited { exit_code: EXIT_SIGKILL, oom_killed: false, .. })
}

/// Returns whether the kernel log is readable. It records an OOM kill before the container exits, so a single
/// check suffices.
pub(super) async fn can_read_kernel_log(engine: &Engine) -> bool {
    engine.can_access_containers().await && open_log().is_some()
}

/// Returns the time elapsed since a Unix timestamp.
fn elapsed_since(unix_ms: u64) -> Duration {
    let now_ms = u64::try_from(Timestamp::now().as_millisecond()).unwrap_or(0);
    Duration::from_millis(now_ms.saturating_sub(unix_ms))
}

/// Searches the kernel log from the beginning. Returns `false` if the log is not readable.
fn is_in_log(id: &str, window: Duration) -> bool {
    let Some(mut log) = open_log() else { return false };
    let now = clock_gettime(ClockId::Monotonic);
    let now = Duration::new(now.tv_sec.unsigned_abs(), 0);
    let mut record = [0; RECORD_BYTES_MAX];
    loop {
        match log.read(&mut record) {
            Ok(0) => return false,
            Ok(length) => {
                let record = String::from_utf8_lossy(&record[..length]);
                if killed_at(&record, id).is_some_and(|at| now.saturating_sub(at) <= window) {
                    return true;
                }
            }
            // The record was overwritten before it was read.
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {}
            // End of the log.
            Err(_) => return false,
        }
    }
}

fn open_log() -> Option<File> {
    let flags = i32::try_from(OFlags::NONBLOCK.bits()).unwrap_or(0);
    OpenOptions::new().read(true).custom_flags(flags).open(KERNEL_LOG).ok()
}

/// Returns the time since boot at which container `id` was OOM-killed, if the record
/// (`LEVEL,NUMBER,MICROSECONDS,FLAGS;TEXT`) reports that. A container's cgroup name contains its ID.
fn killed_at(record: &str, id: &str) -> Option<Duration> {
    let (head, text) = record.split_once(';')?;
    let (_, group) = text.strip_prefix("oom-kill:")?.split_once("task_memcg=")?;
    let is_match = !id.is_empty() && group.split(',').next()?.contains(id);
    let at = head.split(',').nth(2)?.parse().ok()?;
    is_match.then(|| Duration::from_micros(at))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_oom_kill_record() {
        let record = "6,4711,26362855572,-;oom-kill:constraint=CONSTRAINT_MEMCG,nodemask=(null),cpuset=d148,\
            mems_allowed=0,oom_memcg=/docker/d148,task_memcg=/system.slice/docker-d148.scope,task=web,pid=7,uid=0\n";
        assert_eq!(killed_at(record, "d148"), Some(Duration::from_micros(26_362_855_572)));
        for (record, id) in
            [(record, "e148"), (record, ""), ("6,1,2,-;docker0: d148 task_memcg=d148", "d148")]
        {
            assert_eq!(killed_at(record, id), None, "{record} {id}");
        }
    }
}
