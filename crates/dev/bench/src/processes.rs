//! What processes take, as the kernel counts it.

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

/// Ticks of the kernel's clock of processes in a second, on every machine that we know.
const TICKS_PER_SECOND: f64 = 100.0;

/// Shares of a core that processes use in the time that comes, in percent.
pub(crate) async fn shares(pids: &[u32], lasts: Duration) -> anyhow::Result<Vec<f64>> {
    let used = || pids.iter().map(|pid| used_s(*pid)).collect::<Result<Vec<_>, _>>();
    let (begun, before) = (Instant::now(), used()?);
    sleep(lasts).await;
    let took_s = begun.elapsed().as_secs_f64();
    let used = used()?.into_iter().zip(before).map(|(now, before)| now - before);
    Ok(used.map(|used_s| used_s / took_s * 100.0).collect())
}

/// Sends a signal to a process, unless it has ended.
pub(crate) fn signal(pid: u32, signal: Signal) -> anyhow::Result<()> {
    // To the kernel 0 means all of our own group.
    let pid = i32::try_from(pid).ok().filter(|pid| *pid > 0).context("there is no such process")?;
    match kill(Pid::from_raw(pid), signal) {
        Ok(()) | Err(Errno::ESRCH) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// One that has ended holds no memory, even if its parent has not asked for it yet.
pub(crate) fn is_running(pid: u32) -> bool {
    number_of::<u64>(&format!("/proc/{pid}/status"), "VmRSS:").is_some()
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
            number_of(&path, name).map(mib).with_context(|| format!("failed to read {name} from {path}"))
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
                aim: target_mib,
                ..Measure::new(format!("memory (PSS): {subject}"), self.pss_mib, "MiB")
            },
            Measure::new(format!("memory (anonymous): {subject}"), self.anonymous_mib, "MiB"),
        ]
    }
}

fn mib(kib: f64) -> f64 {
    kib / 1024.0
}

/// What a process gave the kernel to write to disks, in KiB; 0 if the kernel does not say.
pub(crate) fn written_kib(pid: u32) -> f64 {
    let bytes: f64 = number_of(&format!("/proc/{pid}/io"), "write_bytes:").unwrap_or_default();
    bytes / 1024.0
}

/// What a file of the kernel's says after a name.
fn number_of<T: FromStr>(path: &str, name: &str) -> Option<T> {
    let text = fs::read_to_string(path).ok()?;
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

/// Processor time that a process has used, in seconds.
pub(crate) fn used_s(pid: u32) -> anyhow::Result<f64> {
    let stat = procfs::process::Process::new(pid.cast_signed()).and_then(|process| process.stat());
    let stat = stat.map_err(|error| anyhow!("process {pid}: {error}"))?;
    Ok((stat.utime + stat.stime) as f64 / TICKS_PER_SECOND)
}

/// The shims of tasks whose directories are below this one, and their zygote, with their command lines.
pub(crate) fn shims(directory: &Path) -> Vec<(u32, String)> {
    let directory = directory.display().to_string();
    let command = |pid: u32| {
        let command = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        (pid, String::from_utf8_lossy(&command).into_owned())
    };
    let is_shim = |(_, command): &(u32, String)| command.contains("oci-shim") && command.contains(&directory);
    all().map(command).filter(is_shim).collect()
}

/// Processes whose parent is this one.
pub(crate) fn children(pid: u32) -> Vec<u32> {
    all().filter(|child| number_of(&format!("/proc/{child}/status"), "PPid:") == Some(pid)).collect()
}

fn all() -> impl Iterator<Item = u32> {
    procfs::process::all_processes()
        .into_iter()
        .flatten()
        .flatten()
        .map(|process| process.pid.cast_unsigned())
}
