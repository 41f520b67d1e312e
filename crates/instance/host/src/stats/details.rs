//! The cgroup counters that Docker's statistics contain beyond the totals.

use std::collections::BTreeMap;

use barque_runtime::{BlockCounter, StatsDetails};

use super::NS_PER_TICK;

/// Reads the counters of cgroup v1. `read` returns a file of a controller.
pub(super) fn read_cgroup_v1(read: &impl Fn(&str, &str) -> Option<String>) -> StatsDetails {
    let text = |controller, file| read(controller, file).unwrap_or_default();
    let number = |controller, file| text(controller, file).trim().parse::<u64>().ok();
    let ticks = counters(&text("cpuacct", "cpuacct.stat"));
    let cpu = counters(&text("cpu", "cpu.stat"));
    let blocks = |file| {
        let parse = |line: &str| {
            let mut parts = line.split_whitespace();
            block_counter(parts.next()?, parts.next()?, parts.next()?)
        };
        text("blkio", file).lines().filter_map(parse).collect()
    };
    let per_cpu = text("cpuacct", "cpuacct.usage_percpu");
    StatsDetails {
        cpu_user_ns: scaled(&ticks, "user", NS_PER_TICK),
        cpu_kernel_ns: scaled(&ticks, "system", NS_PER_TICK),
        per_cpu_ns: per_cpu.split_whitespace().filter_map(|ns| ns.parse().ok()).collect(),
        periods: scaled(&cpu, "nr_periods", 1),
        throttled_periods: scaled(&cpu, "nr_throttled", 1),
        throttled_ns: scaled(&cpu, "throttled_time", 1),
        memory_peak_bytes: number("memory", "memory.max_usage_in_bytes"),
        memory_limit_hits: number("memory", "memory.failcnt"),
        memory: counters(&text("memory", "memory.stat")),
        pids_limit: number("pids", "pids.max"),
        block_bytes: blocks("blkio.throttle.io_service_bytes"),
        block_operations: blocks("blkio.throttle.io_serviced"),
    }
}

/// Reads the counters of cgroup v2.
pub(super) fn read_cgroup_v2(read: &impl Fn(&str, &str) -> Option<String>) -> StatsDetails {
    let text = |file| read("", file).unwrap_or_default();
    let cpu = counters(&text("cpu.stat"));
    let io = text("io.stat");
    let blocks = |keys: [(&str, &str); 2]| {
        let parse = |line: &str, (key, operation): (&str, &str)| {
            let mut parts = line.split_whitespace();
            block_counter(parts.next()?, operation, parts.find_map(|field| field.strip_prefix(key))?)
        };
        io.lines().flat_map(|line| keys.map(|key| parse(line, key))).flatten().collect()
    };
    StatsDetails {
        cpu_user_ns: scaled(&cpu, "user_usec", 1000),
        cpu_kernel_ns: scaled(&cpu, "system_usec", 1000),
        periods: scaled(&cpu, "nr_periods", 1),
        throttled_periods: scaled(&cpu, "nr_throttled", 1),
        throttled_ns: scaled(&cpu, "throttled_usec", 1000),
        memory: counters(&text("memory.stat")),
        pids_limit: text("pids.max").trim().parse().ok(),
        block_bytes: blocks([("rbytes=", "read"), ("wbytes=", "write")]),
        block_operations: blocks([("rios=", "read"), ("wios=", "write")]),
        ..StatsDetails::default()
    }
}

/// Parses lines of the form `NAME NUMBER`.
fn counters(text: &str) -> BTreeMap<String, u64> {
    let pairs = text.lines().filter_map(|line| line.split_once(' '));
    pairs.filter_map(|(name, value)| Some((name.to_owned(), value.parse().ok()?))).collect()
}

fn scaled(counters: &BTreeMap<String, u64>, name: &str, factor: u64) -> u64 {
    counters.get(name).map_or(0, |value| value.saturating_mul(factor))
}

fn block_counter(device: &str, operation: &str, value: &str) -> Option<BlockCounter> {
    let (major, minor) = device.split_once(':')?;
    Some(BlockCounter {
        major: major.parse().ok()?,
        minor: minor.parse().ok()?,
        operation: operation.to_owned(),
        value: value.parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(files: &'static [(&str, &str)]) -> impl Fn(&str, &str) -> Option<String> {
        move |_, file| files.iter().find(|(name, _)| *name == file).map(|(_, text)| (*text).to_owned())
    }

    #[test]
    fn converts_both_versions_to_the_same_units() {
        let v1 = read_cgroup_v1(&files(&[
            ("cpuacct.stat", "user 2\nsystem 3\n"),
            ("cpu.stat", "nr_periods 9\nnr_throttled 4\nthrottled_time 5000\n"),
            ("memory.stat", "inactive_file 8192\n"),
            ("pids.max", "max\n"),
            ("blkio.throttle.io_service_bytes", "8:16 Read 10\n8:16 Write 20\nTotal 30\n"),
        ]));
        let v2 = read_cgroup_v2(&files(&[
            (
                "cpu.stat",
                "user_usec 20000\nsystem_usec 30000\nnr_periods 9\nnr_throttled 4\nthrottled_usec 5\n",
            ),
            ("memory.stat", "inactive_file 8192\n"),
            ("pids.max", "max\n"),
            ("io.stat", "8:16 rbytes=10 wbytes=20 rios=1 wios=2\n"),
        ]));
        for details in [v1, v2] {
            assert_eq!((details.cpu_user_ns, details.cpu_kernel_ns), (20_000_000, 30_000_000));
            assert_eq!((details.periods, details.throttled_periods, details.throttled_ns), (9, 4, 5000));
            assert_eq!((details.memory["inactive_file"], details.pids_limit), (8192, None));
            let blocks: Vec<_> = details.block_bytes.iter().map(|block| (block.minor, block.value)).collect();
            assert_eq!(blocks, [(16, 10), (16, 20)]);
        }
    }
}
