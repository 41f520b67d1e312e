//! Measures and pauses a container that has no cgroup, through the processes of its PID namespace.

use std::time::{Duration, Instant};
use std::{fs, io};

use barque_runtime::ContainerStats;
use procfs::process::Process;
use rustix::process::{Pid, Signal};

/// How long a process may take to stop. One that waits for a disk stops only afterwards.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Returns the processes that share the PID namespace of `init`, which must not be this process's.
fn members(init: u32) -> io::Result<Vec<Process>> {
    let namespace_of = |pid: &dyn std::fmt::Display| fs::read_link(format!("/proc/{pid}/ns/pid"));
    let namespace = namespace_of(&init)?;
    if namespace == namespace_of(&"self")? {
        return Err(io::Error::other("the container shares the host's PID namespace"));
    }

    let processes = procfs::process::all_processes().map_err(io::Error::other)?.flatten();
    Ok(processes.filter(|process| namespace_of(&process.pid).is_ok_and(|other| other == namespace)).collect())
}

/// Adds up the usage of the processes. Shared memory counts once, and the page cache does not count.
pub(crate) fn stats(init: u32) -> io::Result<ContainerStats> {
    let ns_per_tick = 1_000_000_000 / procfs::ticks_per_second();
    let mut stats = ContainerStats::default();

    for process in members(init)? {
        let Ok(stat) = process.stat() else { continue };
        // A parent inherits the counters of the children that it has reaped.
        stats.details.cpu_user_ns += stat.utime.saturating_add_signed(stat.cutime) * ns_per_tick;
        stats.details.cpu_kernel_ns += stat.stime.saturating_add_signed(stat.cstime) * ns_per_tick;
        stats.pids += stat.num_threads.unsigned_abs();

        let maps = process.smaps_rollup().map(|rollup| rollup.memory_map_rollup.0).unwrap_or_default();
        let proportional_bytes = maps.first().and_then(|map| map.extension.map.get("Pss").copied());
        stats.memory_usage_bytes += proportional_bytes.unwrap_or(stat.rss * procfs::page_size());

        if let Ok(io) = process.io() {
            stats.block_read_bytes += io.read_bytes;
            stats.block_write_bytes += io.write_bytes;
        }
    }

    stats.cpu_usage_ns = stats.details.cpu_user_ns + stats.details.cpu_kernel_ns;
    Ok(stats)
}

/// Stops all processes with `SIGSTOP`, and blocks until none of their threads runs.
///
/// # Errors
///
/// Returns an error if the container has exited or does not stop in time. Its processes then continue.
pub fn pause(init: u32) -> io::Result<()> {
    let deadline = Instant::now() + PAUSE_TIMEOUT;
    let mut was_stopped = false;

    while Instant::now() < deadline {
        let mut running = members(init)?;
        running.retain(is_running);

        // A process may have forked between the listing and its stop, so only a second listing is complete.
        if running.is_empty() && was_stopped {
            return Ok(());
        }
        was_stopped = running.is_empty();

        signal(&running, Signal::STOP);
        std::thread::sleep(POLL_INTERVAL);
    }

    resume(init);
    Err(io::Error::new(io::ErrorKind::TimedOut, "the container's processes did not stop in time"))
}

/// Lets the processes continue, if the container still exists.
pub fn resume(init: u32) {
    signal(&members(init).unwrap_or_default(), Signal::CONT);
}

fn is_running(process: &Process) -> bool {
    let threads = process.tasks().into_iter().flatten().flatten();
    threads.filter_map(|thread| thread.stat().ok()).any(|stat| !matches!(stat.state, 'T' | 't' | 'Z' | 'X'))
}

fn signal(processes: &[Process], signal: Signal) {
    for pid in processes.iter().filter_map(|process| Pid::from_raw(process.pid)) {
        // The process may have exited.
        let _ = rustix::process::kill_process(pid, signal);
    }
}
