//! What processes take, as the kernel counts it.

use crate::peers::Missing;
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
pub(crate) async fn shares(pids: &[u32], lasts: Duration) -> Result<Vec<f64>, Missing> {
    let used = || pids.iter().map(|pid| used_s(*pid)).collect::<Result<Vec<_>, _>>();
    let (begun, before) = (Instant::now(), used()?);
    sleep(lasts).await;
    let took_s = begun.elapsed().as_secs_f64();
    let used = used()?.into_iter().zip(before).map(|(now, before)| now - before);
    Ok(used.map(|used_s| used_s / took_s * 100.0).collect())
}

/// Sends a signal to a process, unless it has ended.
pub(crate) fn signal(pid: u32, signal: Signal) -> Result<(), Missing> {
    // To the kernel 0 means all of our own group.
    let pid = i32::try_from(pid).ok().filter(|pid| *pid > 0).ok_or("there is no such process")?;
    match kill(Pid::from_raw(pid), signal) {
        Ok(()) | Err(Errno::ESRCH) => Ok(()),
        Err(error) => Err(error.to_string()),
    }
}

/// One that has ended holds no memory, even if its parent has not asked for it yet.
pub(crate) fn is_running(pid: u32) -> bool {
    resident(pid).is_ok()
}

/// Memory that the largest of these processes holds, in MiB.
pub(crate) fn resident_max(pids: &[u32]) -> Result<f64, Missing> {
    pids.iter().try_fold(0.0, |most: f64, pid| Ok(most.max(resident(*pid)?)))
}

/// Memory that a process holds, in MiB.
pub(crate) fn resident(pid: u32) -> Result<f64, Missing> {
    let kib = number_of(&format!("/proc/{pid}/status"), "VmRSS:");
    kib.map(mib).ok_or_else(|| format!("process {pid} has ended"))
}

/// Memory that a process holds, in MiB, with its part of what it shares with others.
pub(crate) fn proportional(pid: u32) -> f64 {
    number_of(&format!("/proc/{pid}/smaps_rollup"), "Pss:").map(mib).unwrap_or_default()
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
pub(crate) fn used_s(pid: u32) -> Result<f64, Missing> {
    let stat =
        fs::read_to_string(format!("/proc/{pid}/stat")).map_err(|error| format!("process {pid}: {error}"))?;
    // The name in parentheses may hold anything.
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11).take(2);
    Ok(fields.filter_map(|ticks| ticks.parse::<f64>().ok()).sum::<f64>() / TICKS_PER_SECOND)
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
    let pids = fs::read_dir("/proc").into_iter().flatten().flatten();
    pids.filter_map(|entry| entry.file_name().to_string_lossy().parse().ok())
}
