//! Compares Barque's placement of tasks on simulated instances with kube-scheduler's binding of pods to Node
//! objects.
//!
//! Both sides have identical nodes, two identical tasks per node, and three replicas that sync every commit
//! to the same disk. Every sample has a new cluster, and only one cluster runs at a time.

mod barque;
mod control_plane;
mod scheduling;

use crate::daemon::{INSTALL_UTIL_LINUX, require};
use crate::measure::{Measure, medians};
use crate::options::BenchOptions;
use crate::peers::run;
use crate::processes::total_cpu_time_s;
use anyhow::{Context, ensure};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

const TASKS_PER_NODE: u32 = 2;
/// Each task requests a sixteenth of a node's CPU and a thirty-second of its memory.
const TASK_CPU_UNITS: u32 = 256;
const TASK_MEMORY_MIB: u32 = 512;
const TIME_LIMIT: Duration = Duration::from_secs(900);
/// The peer in the summary.
const PEER: &str = "Kubernetes";
const PLACED: &str = "placed and committed";

/// The systems and their `percentageOfNodesToScore`. With 1, kube-scheduler scores its minimum of 100 nodes
/// per pod. With 0, it uses its default, which is 500 of 5,000 nodes.
const SYSTEMS: [(&str, Option<u32>); 3] =
    [("Barque", None), (PEER, Some(1)), ("Kubernetes with default scoring", Some(0))];

pub(crate) fn measure(options: &BenchOptions) -> anyhow::Result<Vec<Measure>> {
    for program in ["kube-apiserver", "kube-scheduler"] {
        require(program, "micromamba install -c conda-forge kubernetes-server")?;
    }
    require("etcd", "apt-get install etcd-server")?;
    require("setpriv", INSTALL_UTIL_LINUX)?;
    run(async {
        let mut measures = Vec::new();
        for nodes in options.sizes(if options.quick { &[200] } else { &[5_000] }) {
            for round in 0..options.rounds() {
                for (system, percentage) in SYSTEMS.into_iter().cycle().skip(round).take(SYSTEMS.len()) {
                    eprintln!("kubernetes: round {}, {nodes} nodes: {system}", round + 1);
                    let results = match percentage {
                        None => barque::measure(options, nodes).await,
                        Some(percentage) => scheduling::measure(nodes, percentage).await,
                    };
                    let results = results.context(system)?.into_iter();
                    measures.extend(results.map(|measure| measure.of(system).with_size(nodes, "nodes")));
                }
            }
        }
        Ok(medians(measures))
    })
}

/// Measures elapsed time and the CPU time of a set of processes.
struct Stopwatch {
    pids: Vec<u32>,
    started: Instant,
    cpu_before_s: f64,
}

impl Stopwatch {
    fn start(pids: Vec<u32>) -> anyhow::Result<Self> {
        Ok(Self { cpu_before_s: total_cpu_time_s(&pids)?, started: Instant::now(), pids })
    }

    fn cpu_time_s(&self) -> anyhow::Result<f64> {
        Ok(total_cpu_time_s(&self.pids)? - self.cpu_before_s)
    }

    /// Returns the elapsed time and the CPU time until `tasks` tasks reached `stage`.
    fn read(&self, tasks: u32, stage: &str) -> anyhow::Result<[Measure; 2]> {
        Ok([
            Measure::new(format!("{tasks} tasks {stage}"), self.started.elapsed().as_secs_f64(), "s"),
            Measure::new(format!("CPU time until {stage}"), self.cpu_time_s()?, "s"),
        ])
    }
}

/// Checks that `tasks` tasks have a node, and reports how evenly they are spread. `assignments` has the node
/// of each task, or an empty string if it has none.
fn spread(assignments: &[String], tasks: u32) -> anyhow::Result<Measure> {
    let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
    for node in assignments.iter().filter(|node| !node.is_empty()) {
        *counts.entry(node).or_default() += 1;
    }
    let placed: u32 = counts.values().sum();
    ensure!(placed == tasks, "{placed} tasks have a node instead of {tasks}");
    let largest = counts.into_values().max().unwrap_or_default();
    Ok(Measure::new("most tasks on one node", f64::from(largest), "tasks"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spread_requires_every_task_to_have_a_node() {
        assert_eq!(spread(&["a", "b", "a"].map(String::from), 3).unwrap().value, 2.0);
        assert!(spread(&["a", "", "a"].map(String::from), 3).is_err());
    }
}
