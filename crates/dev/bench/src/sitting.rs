//! When and where something was measured, beside whom, and what else the machine had to do.

use serde::Serialize;
use std::fmt;
use std::fs::read_to_string;
use std::process::Command;

/// Where `/proc/stat` counts the time that the host of a virtual machine gave to others.
const STOLEN: usize = 7;

#[derive(Debug, Serialize)]
pub(crate) struct Sitting {
    date: String,
    machine: String,
    /// Versions of the others, as far as they are installed.
    peers: Vec<String>,
    /// Of the minute before.
    load_average: Option<f64>,
    stolen_percent: f64,
}

impl Sitting {
    /// That in which `measure` runs.
    pub(crate) fn of<T>(measure: impl FnOnce() -> T) -> (Self, T) {
        let load_average = kernel("loadavg").split(' ').next().and_then(|load| load.parse().ok());
        let before = ticks();
        let measured = measure();
        let passed: Vec<f64> = ticks().iter().zip(before).map(|(now, before)| now - before).collect();
        let stolen_percent = passed.get(STOLEN).unwrap_or(&0.0) * 100.0 / passed.iter().sum::<f64>().max(1.0);
        let date = jiff::Timestamp::now().strftime("%F %R UTC").to_string();
        let peers = ["etcd", "dockerd"].into_iter().filter_map(version).collect();
        (Self { date, machine: machine(), peers, load_average, stolen_percent }, measured)
    }
}

impl fmt::Display for Sitting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { date, machine, peers, load_average, stolen_percent } = self;
        let load = load_average.unwrap_or(f64::NAN);
        write!(
            f,
            "{date}; {machine}; load before {load:.2}; {stolen_percent:.1} % of the time taken by the host"
        )?;
        peers.iter().try_for_each(|peer| write!(f, "\n{peer}"))
    }
}

fn kernel(file: &str) -> String {
    read_to_string(format!("/proc/{file}")).unwrap_or_default()
}

fn ticks() -> Vec<f64> {
    kernel("stat")
        .split_whitespace()
        .skip(1)
        .take(STOLEN + 1)
        .filter_map(|ticks| ticks.parse().ok())
        .collect()
}

fn machine() -> String {
    let processors = kernel("cpuinfo");
    let model = processors.lines().find_map(|line| line.strip_prefix("model name")?.split(": ").nth(1));
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    format!(
        "{cores} cores of {}, Linux {}, {} mounts",
        model.unwrap_or(std::env::consts::ARCH),
        kernel("sys/kernel/osrelease").trim(),
        // Whoever starts a container reads this table again and again.
        kernel("self/mountinfo").lines().count()
    )
}

fn version(program: &str) -> Option<String> {
    let said = Command::new(program).arg("--version").output().ok()?.stdout;
    String::from_utf8_lossy(&said).lines().next().map(str::to_owned)
}
