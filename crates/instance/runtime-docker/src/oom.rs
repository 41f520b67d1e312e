//! Whether the kernel has killed a container for its memory.
//!
//! An Engine hears of that from a watcher of the container's control group, and that one says nothing if the group is gone when it looks:
//! so it often is on a busy machine. The kernel's own log tells it too, before the process has ended.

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
/// No record of it is longer.
const RECORD_BYTES_MAX: usize = 8192;
/// The exit code of a process that was killed, by the kernel or by somebody else.
const EXIT_SIGKILL: i32 = 128 + 9;
/// The log is short: what ended before is not looked for any more.
const REMEMBERED: Duration = Duration::from_secs(60);
/// How far the log's clock may be from that of the Engine: nobody corrects it while the machine runs.
const CLOCKS_APART: Duration = Duration::from_secs(60);

/// Where a container stands, with an out-of-memory mark that its Engine has missed.
pub(super) async fn state(container: &ContainerInspectResponse) -> ContainerState {
    let mut state = observe::state(container);
    if let ContainerState::Exited { oom_killed, finished_at_ms, .. } = &mut state
        && is_doubtful(container)
        && since(*finished_at_ms) < REMEMBERED
    {
        let id = container.id.clone().unwrap_or_default();
        let ran_within = since(observe::started(container).started_at_ms) + CLOCKS_APART;
        let looked = tokio::task::spawn_blocking(move || is_in_log(&id, ran_within)).await;
        *oom_killed = looked.unwrap_or(false);
    }
    state
}

/// Whether it may have been killed for its memory, and its Engine does not say so.
pub(super) fn is_doubtful(container: &ContainerInspectResponse) -> bool {
    let is_limited = container.host_config.as_ref().and_then(|host| host.memory).unwrap_or(0) > 0;
    let ended = observe::state(container);
    is_limited && matches!(ended, ContainerState::Exited { exit_code: EXIT_SIGKILL, oom_killed: false, .. })
}

/// Whether the kernel's log is here to be read, which tells it before the container has ended: then one look is enough.
pub(super) async fn is_told_at_once(engine: &Engine) -> bool {
    engine.is_within_reach().await && open_log().is_some()
}

/// How long ago a time of Unix was.
fn since(unix_ms: u64) -> Duration {
    let now_ms = u64::try_from(Timestamp::now().as_millisecond()).unwrap_or(0);
    Duration::from_millis(now_ms.saturating_sub(unix_ms))
}

/// Reads the log from its beginning: who may not, learns nothing.
fn is_in_log(id: &str, within: Duration) -> bool {
    let Some(mut log) = open_log() else { return false };
    let now = clock_gettime(ClockId::Monotonic);
    let now = Duration::new(now.tv_sec.unsigned_abs(), 0);
    let mut record = [0; RECORD_BYTES_MAX];
    loop {
        match log.read(&mut record) {
            Ok(0) => return false,
            Ok(length) => {
                let record = String::from_utf8_lossy(&record[..length]);
                if killed_at(&record, id).is_some_and(|at| now.saturating_sub(at) <= within) {
                    return true;
                }
            }
            // It was overwritten before it was read.
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {}
            // The end.
            Err(_) => return false,
        }
    }
}

fn open_log() -> Option<File> {
    let flags = i32::try_from(OFlags::NONBLOCK.bits()).unwrap_or(0);
    OpenOptions::new().read(true).custom_flags(flags).open(KERNEL_LOG).ok()
}

/// When a container was killed, since the machine started, if a record tells that: `LEVEL,NUMBER,MICROSECONDS,FLAGS;TEXT`. The control
/// group of a container is named by its id.
fn killed_at(record: &str, id: &str) -> Option<Duration> {
    let (head, text) = record.split_once(';')?;
    let (_, group) = text.strip_prefix("oom-kill:")?.split_once("task_memcg=")?;
    let is_it = !id.is_empty() && group.split(',').next()?.contains(id);
    let at = head.split(',').nth(2)?.parse().ok()?;
    is_it.then(|| Duration::from_micros(at))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_tells_whom_the_kernel_has_killed() {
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
