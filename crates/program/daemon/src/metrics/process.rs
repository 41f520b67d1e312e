//! Metrics of the process and its data directory. The `process_` metrics are Prometheus's standard ones.

use barque_telemetry::metrics::Catalog;
use nix::sys::resource::{Resource, getrlimit};
use nix::sys::statvfs::statvfs;
use procfs::process::Process;
use std::path::Path;

/// Adds the metrics. Values that cannot be read are omitted.
pub(crate) fn add(catalog: &mut Catalog, role: &str, data_dir: &Path) {
    let info = [([role, env!("CARGO_PKG_VERSION")], 1.0)];
    catalog.gauges("barque_build_info", "Always 1. `role` is `master` or `agent`", ["role", "version"], info);

    let disk = statvfs(data_dir).ok();
    let bytes = |blocks: f64| disk.map_or(0.0, |disk| blocks * disk.fragment_size() as f64);
    let size = disk.map(|disk| bytes(disk.blocks() as f64));
    catalog.gauge("barque_data_disk_size_bytes", "Size of the file system that holds `data_dir`", size);
    let free = disk.map(|disk| bytes(disk.blocks_available() as f64));
    catalog.gauge("barque_data_disk_free_bytes", "Available space on that file system", free);

    let process = Process::myself().ok();
    let stat = process.as_ref().and_then(|process| process.stat().ok());
    let stat = stat.as_ref();
    let seconds = |ticks: u64| ticks as f64 / procfs::ticks_per_second() as f64;
    let cpu = stat.map(|stat| seconds(stat.utime + stat.stime));
    catalog.counter("process_cpu_seconds", "User and system CPU time", cpu);
    let resident = stat.map(|stat| (stat.rss * procfs::page_size()) as f64);
    catalog.gauge("process_resident_memory_bytes", "Resident memory", resident);
    catalog.gauge("process_virtual_memory_bytes", "Virtual memory", stat.map(|stat| stat.vsize as f64));
    catalog.gauge("process_threads", "Threads", stat.map(|stat| stat.num_threads as f64));
    let boot = procfs::boot_time_secs().ok();
    let started = stat.zip(boot).map(|(stat, boot)| boot as f64 + seconds(stat.starttime));
    catalog.gauge("process_start_time_seconds", "Start time of the process", started);
    let open = process.and_then(|process| process.fd_count().ok());
    catalog.gauge("process_open_fds", "Open file descriptors", open.map(|count| count as f64));
    let limit = getrlimit(Resource::RLIMIT_NOFILE).ok();
    catalog.gauge("process_max_fds", "Limit on open file descriptors", limit.map(|(soft, _)| soft as f64));
}
