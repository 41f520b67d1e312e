//! Context of a benchmark run: date, host, peer versions and background load.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::fs::read_to_string;
use std::process::Command;

/// Index of the steal time column in `/proc/stat`.
const STEAL_COLUMN: usize = 7;
/// The programs whose versions are recorded.
const PEER_PROGRAMS: [&str; 5] = ["etcd", "dockerd", "nomad", "kube-scheduler", "wrk"];

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct RunInfo {
    date: String,
    machine: String,
    /// Versions of the installed comparison systems.
    peers: Vec<String>,
    /// One-minute load average before the run.
    load_average: Option<f64>,
    stolen_percent: f64,
}

impl RunInfo {
    /// Runs `measure` and records its context.
    pub(crate) fn record<T>(measure: impl FnOnce() -> T) -> (Self, T) {
        let load_average = read_proc("loadavg").split(' ').next().and_then(|load| load.parse().ok());
        let before = ticks();
        let measured = measure();
        let passed: Vec<f64> = ticks().iter().zip(before).map(|(now, before)| now - before).collect();
        let stolen_percent =
            passed.get(STEAL_COLUMN).unwrap_or(&0.0) * 100.0 / passed.iter().sum::<f64>().max(1.0);
        let date = jiff::Timestamp::now().strftime("%F %R UTC").to_string();
        let peers = PEER_PROGRAMS.into_iter().filter_map(version).collect();
        (Self { date, machine: machine(), peers, load_average, stolen_percent }, measured)
    }
}

impl fmt::Display for RunInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { date, machine, peers, load_average, stolen_percent } = self;
        let load = load_average.unwrap_or(f64::NAN);
        write!(f, "{date}; {machine}; load before {load:.2}; {stolen_percent:.1} % steal time")?;
        peers.iter().try_for_each(|peer| write!(f, "\n{peer}"))
    }
}

fn read_proc(file: &str) -> String {
    read_to_string(format!("/proc/{file}")).unwrap_or_default()
}

fn ticks() -> Vec<f64> {
    read_proc("stat")
        .split_whitespace()
        .skip(1)
        .take(STEAL_COLUMN + 1)
        .filter_map(|ticks| ticks.parse().ok())
        .collect()
}

fn machine() -> String {
    let processors = read_proc("cpuinfo");
    let model = processors.lines().find_map(|line| line.strip_prefix("model name")?.split(": ").nth(1));
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    format!(
        "{cores} cores of {}, Linux {}, {} mounts",
        model.unwrap_or(std::env::consts::ARCH),
        read_proc("sys/kernel/osrelease").trim(),
        // The size of the mount table affects container start time.
        read_proc("self/mountinfo").lines().count()
    )
}

fn version(program: &str) -> Option<String> {
    let stdout = Command::new(program).arg("--version").output().ok()?.stdout;
    String::from_utf8_lossy(&stdout).lines().next().map(str::to_owned)
}
