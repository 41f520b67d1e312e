//! Reads process resource usage from `/proc`.

use crate::measure::Measure;
use anyhow::{Context, anyhow};
use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// `USER_HZ`, which is 100 on all supported platforms.
const TICKS_PER_SECOND: f64 = 100.0;

/// Measures each process's CPU usage over `duration`, in percent of a core.
pub(crate) async fn cpu_percent(pids: &[u32], duration: Duration) -> anyhow::Result<Vec<f64>> {
    let used = || pids.iter().map(|pid| cpu_time_s(*pid)).collect::<Result<Vec<_>, _>>();
    let started = Instant::now();
    let before = used()?;
    sleep(duration).await;
    let elapsed_s = started.elapsed().as_secs_f64();
    let used = used()?.into_iter().zip(before).map(|(now, before)| now - before);
    Ok(used.map(|used_s| used_s / elapsed_s * 100.0).collect())
}

/// Sends a signal. A process that has already exited is not an error.
pub(crate) fn signal(pid: u32, signal: Signal) -> anyhow::Result<()> {
    // PID 0 would signal this process's whole group.
    let pid = i32::try_from(pid).ok().filter(|pid| *pid > 0).context("invalid PID")?;
    match kill(Pid::from_raw(pid), signal) {
        Ok(()) | Err(Errno::ESRCH) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Returns whether the process is running. A zombie has no resident memory, so it counts as exited.
pub(crate) fn is_running(pid: u32) -> bool {
    proc_field::<u64>(&format!("/proc/{pid}/status"), "VmRSS:").is_some()
}

/// Memory usage from `/proc/PID/smaps_rollup`, in MiB.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Memory {
    /// Proportional set size: resident pages, each divided by the number of processes that share it.
    pub(crate) pss_mib: f64,
    /// This process's share of resident pages that no file backs, such as heap and stacks.
    pub(crate) anonymous_mib: f64,
}

impl Memory {
    /// Reads the usage of one process. Fails if the process has exited.
    pub(crate) fn of(pid: u32) -> anyhow::Result<Self> {
        let path = format!("/proc/{pid}/smaps_rollup");
        let field = |name| {
            proc_field(&path, name).map(mib).with_context(|| format!("failed to read {name} from {path}"))
        };
        Ok(Self { pss_mib: field("Pss:")?, anonymous_mib: field("Pss_Anon:")? })
    }

    /// Returns the usage of the process with the largest PSS.
    pub(crate) fn largest(pids: &[u32]) -> anyhow::Result<Self> {
        let all = pids.iter().map(|pid| Self::of(*pid)).collect::<Result<Vec<_>, _>>()?;
        Ok(all.into_iter().max_by(|a, b| a.pss_mib.total_cmp(&b.pss_mib)).unwrap_or_default())
    }

    /// Sums the usage of those processes that are still running.
    pub(crate) fn total(pids: impl Iterator<Item = u32>) -> Self {
        pids.filter_map(|pid| Self::of(pid).ok()).fold(Self::default(), |sum, each| Self {
            pss_mib: sum.pss_mib + each.pss_mib,
            anonymous_mib: sum.anonymous_mib + each.anonymous_mib,
        })
    }

    /// Returns one measure for PSS and one for anonymous memory. The target, if any, applies to PSS.
    pub(crate) fn measures(self, subject: &str, target_mib: Option<f64>) -> [Measure; 2] {
        [
            Measure {
                target: target_mib,
                ..Measure::new(format!("memory (PSS): {subject}"), self.pss_mib, "MiB")
            },
            Measure::new(format!("memory (anonymous): {subject}"), self.anonymous_mib, "MiB"),
        ]
    }
}

fn mib(kib: f64) -> f64 {
    kib / 1024.0
}

/// Returns the amount that a process has written to storage, in KiB, or 0 if it is unavailable.
pub(crate) fn written_kib(pid: u32) -> f64 {
    let bytes: f64 = proc_field(&format!("/proc/{pid}/io"), "write_bytes:").unwrap_or_default();
    bytes / 1024.0
}

/// Parses the number after `name` in a `/proc` file.
fn proc_field<T: FromStr>(path: &str, name: &str) -> Option<T> {
    let text = fs::read_to_string(path).ok()?;
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

/// Returns the CPU time of a process, in seconds.
fn cpu_time_s(pid: u32) -> anyhow::Result<f64> {
    let stat = procfs::process::Process::new(pid.cast_signed()).and_then(|process| process.stat());
    let stat = stat.map_err(|error| anyhow!("process {pid}: {error}"))?;
    Ok((stat.utime + stat.stime) as f64 / TICKS_PER_SECOND)
}

/// Returns the CPU time of several processes together, in seconds.
pub(crate) fn total_cpu_time_s(pids: &[u32]) -> anyhow::Result<f64> {
    pids.iter().copied().map(cpu_time_s).sum()
}

/// Returns the PIDs and command lines of the shims under `directory` and of their zygote.
pub(crate) fn shims(directory: &Path) -> Vec<(u32, String)> {
    let directory = directory.display().to_string();
    let command = |pid: u32| {
        let command = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        (pid, String::from_utf8_lossy(&command).into_owned())
    };
    let is_shim = |(_, command): &(u32, String)| command.contains("oci-shim") && command.contains(&directory);
    all_pids().map(command).filter(is_shim).collect()
}

/// Returns the children of `pid`.
pub(crate) fn children(pid: u32) -> Vec<u32> {
    all_pids().filter(|child| proc_field(&format!("/proc/{child}/status"), "PPid:") == Some(pid)).collect()
}

fn all_pids() -> impl Iterator<Item = u32> {
    procfs::process::all_processes()
        .into_iter()
        .flatten()
        .flatten()
        .map(|process| process.pid.cast_unsigned())
}
