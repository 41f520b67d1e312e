//! Measures how the work of the control plane grows, by counts that do not depend on the host's load.
//!
//! Each size runs once in a child process, under callgrind if `valgrind` is installed. The child prints the
//! operations of each phase, and callgrind writes one profile per phase.

mod cluster;

use crate::measure::Measure;
use crate::options::BenchOptions;
use anyhow::{Context, ensure};
use clap::ValueEnum;
use cluster::{Cluster, Counts};
use std::path::Path;
use std::process::Command;

/// The environment variable that makes `growth` run one shape, `INSTANCES,SERVICES,TASKS_PER_SERVICE`.
const SHAPE_VARIABLE: &str = "BARQUE_BENCH_GROWTH_SHAPE";

type Phase = (&'static str, fn(&mut Cluster) -> anyhow::Result<()>);

const PHASES: [Phase; 6] = [
    ("start all tasks", Cluster::start_services),
    ("rolling update", |cluster| cluster.update_services(100, 200)),
    ("rolling update in steps of 10%", |cluster| cluster.update_services(100, 110)),
    ("rolling update that stops tasks first", |cluster| cluster.update_services(50, 100)),
    ("register half as many instances again", Cluster::add_instances),
    ("lose a third of the instances", Cluster::lose_a_third),
];

/// What grows. The number of tasks grows in proportion, except for `services`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Axis {
    /// Instances, with a service of 10 tasks for every 10 instances.
    Fleet,
    /// Instances, with one service that has a task on each.
    Service,
    /// Tasks, in services of 10 on 100 instances.
    Tasks,
    /// Services, which share 1 000 tasks on 1 000 instances.
    Services,
}

impl Axis {
    /// Returns the name of the size, and the instances, services and tasks per service at that size.
    fn shape(self, size: u32) -> (&'static str, [u32; 3]) {
        match self {
            Self::Fleet => ("instances and services", [size, size / 10, 10]),
            Self::Service => ("instances and tasks of one service", [size, 1, size]),
            Self::Tasks => ("tasks on 100 instances", [100, size / 10, 10]),
            Self::Services => ("services with 1000 tasks in all", [1000, size, 1000 / size]),
        }
    }

    const fn sizes(self, quick: bool) -> &'static [u32] {
        match (self, quick) {
            (Self::Fleet | Self::Service | Self::Tasks, true) => &[100, 400],
            (Self::Fleet | Self::Service | Self::Tasks, false) => &[250, 1_000, 4_000],
            (Self::Services, true) => &[10, 100],
            (Self::Services, false) => &[4, 20, 100],
        }
    }
}

pub(crate) fn measure(options: &BenchOptions) -> anyhow::Result<Vec<Measure>> {
    if let Ok(shape) = std::env::var(SHAPE_VARIABLE) {
        return run_phases(serde_json::from_str(&format!("[{shape}]"))?).map(|()| Vec::new());
    }
    let has_valgrind = Command::new("valgrind").arg("--version").output().is_ok();
    if !has_valgrind {
        eprintln!("growth: instructions are not counted, because valgrind is not installed");
    }
    let mut measures = Vec::new();
    for axis in if options.axes.is_empty() { Axis::value_variants() } else { &options.axes } {
        for size in options.sizes(axis.sizes(options.quick)) {
            let (dimension, shape) = axis.shape(size);
            eprintln!("growth: {size} {dimension}");
            let counts = count(shape, has_valgrind)?;
            measures.extend(counts.into_iter().map(|measure| measure.with_size(size, dimension)));
        }
    }
    Ok(measures)
}

/// Runs one shape in a child process.
fn count([instances, services, tasks]: [u32; 3], has_valgrind: bool) -> anyhow::Result<Vec<Measure>> {
    let directory = tempfile::tempdir()?;
    let program = std::env::current_exe()?;
    let mut command = Command::new(if has_valgrind { Path::new("valgrind") } else { &program });
    if has_valgrind {
        let options =
            ["--tool=callgrind", "--callgrind-out-file=phase", "--zero-before=*::growth::run_phase"];
        command.args(options).arg("--dump-after=*::growth::run_phase").arg(&program);
    }
    command.args(["growth", "--plot", "/dev/null"]).current_dir(directory.path());
    let output = command.env(SHAPE_VARIABLE, format!("{instances},{services},{tasks}")).output()?;
    let stdout = String::from_utf8_lossy(&output.stdout);
    let phases: Vec<Counts> = stdout.lines().map_while(|line| serde_json::from_str(line).ok()).collect();
    ensure!(phases.len() == PHASES.len(), "a phase failed: {}", String::from_utf8_lossy(&output.stderr));
    let mut measures = Vec::new();
    for (number, ((phase, _), mut counts)) in (1..).zip(PHASES.iter().zip(phases)) {
        if has_valgrind {
            let profile = std::fs::read_to_string(directory.path().join(format!("phase.{number}")))?;
            let total = profile.lines().find_map(|line| line.strip_prefix("summary:")?.trim().parse().ok());
            counts.insert("instructions".into(), total.context("callgrind's profile has no summary")?);
        }
        #[expect(clippy::cast_precision_loss, reason = "counts are far below 2^52")]
        let measure =
            |(name, count): (String, usize)| Measure::new(format!("{phase}: {name}"), count as f64, "");
        measures.extend(counts.into_iter().map(measure));
    }
    Ok(measures)
}

/// Prints the counts of each phase as a line of JSON.
fn run_phases([instances, services, tasks]: [u32; 3]) -> anyhow::Result<()> {
    let mut cluster = Cluster::new(instances, services, tasks)?;
    for (name, phase) in PHASES {
        run_phase(phase, &mut cluster).context(name)?;
        println!("{}", serde_json::to_string(&cluster.take_counts()?)?);
    }
    Ok(())
}

/// Callgrind counts the instructions within this function, which it finds by name.
#[inline(never)]
fn run_phase(phase: fn(&mut Cluster) -> anyhow::Result<()>, cluster: &mut Cluster) -> anyhow::Result<()> {
    // The result is kept opaque, so that the call does not become a jump.
    std::hint::black_box(phase(cluster))
}
