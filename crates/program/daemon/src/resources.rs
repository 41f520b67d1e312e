//! Finds the resources of this process and its host that are nearly exhausted.

use nix::sys::resource::{Resource, getrlimit};
use nix::sys::statvfs::statvfs;
use procfs::process::Process;
use procfs::{Current, LoadAverage, Meminfo};
use std::path::Path;
use std::time::Duration;

/// Interval between checks.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// A resource is low from this use, and recovers only below the second, so that alarms do not flap.
const LOW_PERCENT: u128 = 90;
const RECOVERED_PERCENT: u128 = 85;

/// The name of a resource, with its used and total amounts if they are known.
pub(crate) type Gauge = (&'static str, Option<(u64, u64)>);

/// Reads the resources that masters and agents both need. Disk space has alarms of its own.
pub(crate) async fn of_host(data_dir: &Path) -> Vec<Gauge> {
    let data_dir = data_dir.to_owned();
    tokio::task::spawn_blocking(move || read(&data_dir)).await.unwrap_or_default()
}

fn read(data_dir: &Path) -> Vec<Gauge> {
    let sysctl =
        |name: &str| std::fs::read_to_string(format!("/proc/sys/{name}")).ok()?.trim().parse::<u64>().ok();
    let from_free = |free: u64, total: u64| (total.saturating_sub(free), total);

    let open = Process::myself().and_then(|process| process.fd_count()).ok().map(|count| count as u64);
    let open_max = getrlimit(Resource::RLIMIT_NOFILE).ok().map(|(soft, _)| soft);
    let threads = LoadAverage::current().ok().map(|load| u64::from(load.max));
    let memory = Meminfo::current().ok();
    let connections = sysctl("net/netfilter/nf_conntrack_count");

    vec![
        // Counting needs a descriptor itself.
        ("file-descriptors", open.or(open_max).zip(open_max)),
        ("inodes", statvfs(data_dir).ok().map(|disk| from_free(disk.files_available(), disk.files()))),
        ("memory", memory.and_then(|memory| Some(from_free(memory.mem_available?, memory.mem_total)))),
        ("process-ids", threads.zip(sysctl("kernel/pid_max").min(sysctl("kernel/threads-max")))),
        ("tracked-connections", connections.zip(sysctl("net/netfilter/nf_conntrack_max"))),
    ]
}

/// Returns the resources that are low, given those that were at the `previous` check.
pub(crate) fn low(gauges: Vec<Gauge>, previous: &[&str]) -> Vec<&'static str> {
    let is_low = |(name, amounts): &Gauge| {
        let percent = if previous.contains(name) { RECOVERED_PERCENT } else { LOW_PERCENT };
        amounts
            .is_some_and(|(used, total)| total > 0 && u128::from(used) * 100 >= u128::from(total) * percent)
    };

    gauges.into_iter().filter(is_low).map(|(name, _)| name).collect()
}
