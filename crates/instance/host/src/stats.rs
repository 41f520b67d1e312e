//! Container resource usage, read from the kernel's cgroup and network counters.

mod details;

use std::collections::BTreeMap;
use std::fs;

use barque_runtime::{ContainerStats, NetworkStats};
use procfs::FromRead;
use procfs::net::{DeviceStatus, InterfaceDeviceStatus};

use crate::cgroup::CgroupLayout;

/// cgroup v1 reports "unlimited" as the largest page counter value, which exceeds this threshold.
const UNLIMITED_BYTES: u64 = 1 << 62;
/// The kernel reports host CPU time in hundredths of a second, regardless of its internal tick rate.
const NS_PER_TICK: u64 = 10_000_000;

/// Returns the usage of the container whose init process is `pid`, or `None` if it has exited or cannot be measured.
pub fn for_process(cgroups: &CgroupLayout, pid: u32) -> Option<ContainerStats> {
    for_container(cgroups, pid, None)
}

/// Like [`for_process`], but reads the container's `cgroup` if it is known. The init process of a privileged
/// container may have moved to a child cgroup, which covers only part of the container.
pub fn for_container(cgroups: &CgroupLayout, pid: u32, cgroup: Option<&str>) -> Option<ContainerStats> {
    let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
    let interfaces = InterfaceDeviceStatus::from_file(format!("/proc/{pid}/net/dev")).ok()?;
    let read = |controller: &str, file: &str| -> Option<String> {
        let group = cgroup.or_else(|| group_of(&groups, cgroups, controller))?;
        fs::read_to_string(cgroups.dir(controller, group)?.join(file)).ok()
    };
    let mut stats = match cgroups {
        CgroupLayout::V2 => {
            ContainerStats { details: details::read_cgroup_v2(&read), ..read_cgroup_v2(&read) }
        }
        CgroupLayout::V1(_) => {
            ContainerStats { details: details::read_cgroup_v1(&read), ..read_cgroup_v1(&read) }
        }
        CgroupLayout::Unavailable => match crate::pid_namespace::stats(pid) {
            Ok(stats) => stats,
            // Another user's daemon runs the container, in a cgroup that every user can read.
            Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied && cgroup.is_none() => {
                return for_process(&CgroupLayout::mounted().ok()?, pid);
            }
            Err(_) => return None,
        },
    };
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    stats.online_cpus = u32::try_from(cpus).unwrap_or(u32::MAX);
    stats.system_cpu_ns = fs::read_to_string("/proc/stat").map_or(0, |text| host_cpu_ns(&text));
    stats.networks = networks(interfaces);
    Some(stats)
}

/// Returns a process's cgroup for one controller, from its `/proc/PID/cgroup`.
fn group_of<'a>(groups: &'a str, cgroups: &CgroupLayout, controller: &str) -> Option<&'a str> {
    groups.lines().find_map(|line| {
        let mut parts = line.splitn(3, ':');
        let _ = parts.next()?;
        let controllers = parts.next()?;
        let group = parts.next()?;
        let is_match = match cgroups {
            CgroupLayout::V2 => controllers.is_empty(),
            CgroupLayout::V1(_) | CgroupLayout::Unavailable => {
                controllers.split(',').any(|name| name == controller)
            }
        };
        is_match.then_some(group)
    })
}

fn read_cgroup_v1(read: &impl Fn(&str, &str) -> Option<String>) -> ContainerStats {
    let read_number =
        |controller, file| read(controller, file).and_then(|text| text.trim().parse::<u64>().ok());
    let limit = read_number("memory", "memory.limit_in_bytes").unwrap_or_default();
    let blocks = read("blkio", "blkio.throttle.io_service_bytes").unwrap_or_default();
    let bytes = |key: &str| {
        let lines = blocks.lines().filter_map(|line| {
            let mut parts = line.split_whitespace();
            let _ = parts.next()?;
            let kind = parts.next()?;
            let count = parts.next()?;
            (kind == key).then(|| count.parse::<u64>().ok()).flatten()
        });
        lines.sum()
    };
    ContainerStats {
        cpu_usage_ns: read_number("cpuacct", "cpuacct.usage").unwrap_or_default(),
        memory_usage_bytes: read_number("memory", "memory.usage_in_bytes").unwrap_or_default(),
        memory_limit_bytes: if limit >= UNLIMITED_BYTES { 0 } else { limit },
        pids: read_number("pids", "pids.current").unwrap_or_default(),
        block_read_bytes: bytes("Read"),
        block_write_bytes: bytes("Write"),
        ..ContainerStats::default()
    }
}

fn read_cgroup_v2(read: &impl Fn(&str, &str) -> Option<String>) -> ContainerStats {
    let read_number =
        |file| read("", file).and_then(|text| text.trim().parse::<u64>().ok()).unwrap_or_default();
    let cpu = read("", "cpu.stat").unwrap_or_default();
    let usage_us = cpu.lines().find_map(|line| line.strip_prefix("usage_usec ")?.trim().parse::<u64>().ok());
    let blocks = read("", "io.stat").unwrap_or_default();
    let bytes = |key: &str| {
        blocks.split_whitespace().filter_map(|field| field.strip_prefix(key)?.parse::<u64>().ok()).sum()
    };
    ContainerStats {
        cpu_usage_ns: usage_us.unwrap_or_default() * 1000,
        memory_usage_bytes: read_number("memory.current"),
        // "max" does not parse and becomes 0, which means unlimited.
        memory_limit_bytes: read_number("memory.max"),
        pids: read_number("pids.current"),
        block_read_bytes: bytes("rbytes="),
        block_write_bytes: bytes("wbytes="),
        ..ContainerStats::default()
    }
}

/// Returns the total time of all CPUs from `/proc/stat`.
fn host_cpu_ns(text: &str) -> u64 {
    let line = text.lines().find_map(|line| line.strip_prefix("cpu ")).unwrap_or_default();
    // Guest time, in the last two columns, is already included in the first two.
    let ticks: u64 = line.split_whitespace().take(8).filter_map(|ticks| ticks.parse::<u64>().ok()).sum();
    ticks * NS_PER_TICK
}

/// Parses `/proc/PID/net/dev`.
fn networks(interfaces: InterfaceDeviceStatus) -> BTreeMap<String, NetworkStats> {
    let convert = |device: DeviceStatus| NetworkStats {
        rx_bytes: device.recv_bytes,
        rx_packets: device.recv_packets,
        rx_errors: device.recv_errs,
        rx_dropped: device.recv_drop,
        tx_bytes: device.sent_bytes,
        tx_packets: device.sent_packets,
        tx_errors: device.sent_errs,
        tx_dropped: device.sent_drop,
    };
    interfaces
        .0
        .into_iter()
        .filter(|(name, _)| name != "lo")
        .map(|(name, device)| (name, convert(device)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_network_and_cpu_counters() {
        let interfaces = "Inter-|   Receive                |  Transmit\n \
            face |bytes packets errs drop fifo frame compressed multicast|bytes packets errs drop fifo colls carrier compressed\n    \
            lo:       5       1    0    0    0     0          0         0        5       1    0    0    0     0       0          0\n  \
            eth0:     906      11    0    2    0     0          0         0      656       8    1    0    0     0       0          0\n";
        let eth0 = NetworkStats {
            rx_bytes: 906,
            rx_packets: 11,
            rx_dropped: 2,
            tx_bytes: 656,
            tx_packets: 8,
            tx_errors: 1,
            ..NetworkStats::default()
        };
        let interfaces = InterfaceDeviceStatus::from_read(interfaces.as_bytes()).unwrap();
        assert_eq!(networks(interfaces), BTreeMap::from([("eth0".to_owned(), eth0)]));
        assert_eq!(host_cpu_ns("cpu  1 2 3 4 0 0 0 0 100 100\ncpu0 1 2 3 4\n"), 10 * NS_PER_TICK);
    }

    #[test]
    fn cgroup_v1_and_v2_report_same_stats() {
        let version_1_files = |controller: &str, file: &str| {
            let text = match (controller, file) {
                ("cpuacct", "cpuacct.usage") => "7000\n",
                ("memory", "memory.usage_in_bytes") => "4096\n",
                ("memory", "memory.limit_in_bytes") => "9223372036854771712\n",
                ("pids", "pids.current") => "2\n",
                ("blkio", _) => "8:0 Read 10\n8:0 Write 20\n8:0 Total 30\n8:16 Read 1\nTotal 31\n",
                _ => return None,
            };
            Some(text.to_owned())
        };
        let version_2_files = |_: &str, file: &str| {
            let text = match file {
                "cpu.stat" => "usage_usec 7\nuser_usec 3\n",
                "memory.current" => "4096\n",
                "memory.max" => "max\n",
                "pids.current" => "2\n",
                "io.stat" => "8:0 rbytes=10 wbytes=20 rios=1\n8:16 rbytes=1 wbytes=0 rios=1\n",
                _ => return None,
            };
            Some(text.to_owned())
        };
        let stats = read_cgroup_v1(&version_1_files);
        assert_eq!(stats, read_cgroup_v2(&version_2_files));
        assert_eq!((stats.cpu_usage_ns, stats.block_read_bytes, stats.memory_limit_bytes), (7000, 11, 0));
    }

    #[test]
    fn finds_cgroup_of_process() {
        let groups = "12:cpu,cpuacct:/docker/a\n4:memory:/docker/a\n0::/b\n";
        let cgroups = CgroupLayout::V1(Vec::new());
        assert_eq!(group_of(groups, &cgroups, "cpuacct"), Some("/docker/a"));
        assert_eq!(group_of(groups, &cgroups, "pids"), None);
        assert_eq!(group_of(groups, &CgroupLayout::V2, "memory"), Some("/b"));
        assert!(for_process(&cgroups, std::process::id()).is_some());
        assert_eq!(for_process(&cgroups, u32::MAX), None);
    }
}
