//! Replays the published trace of a GPU cluster through placement, and reports GPU allocation at 100 % and
//! 130 % of capacity requested.
//!
//! Follows the authors' method: the trace's tasks, plus tasks sampled from it, arrive in random order until
//! they request 1.3 times the cluster's GPUs. Tasks never finish, and those that do not fit are skipped.

use crate::fleet::Rng;
use crate::measure::Measure;
use barque_model::container_definition::ResourceType;
use barque_model::placement::{BinpackField, PlacementStrategy};
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{
    ClusterName, ContainerInstance, Family, InstanceId, InstanceStatus, Resources, Timestamp, Verbatim,
};
use barque_placement::devices::WHOLE;
use barque_placement::{Candidate, Devices, Request, View, Workload, place};
use cpu_time::ThreadTime;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

/// Resources and devices of a task or machine in the trace.
type Shape = (Resources, Devices);

pub(crate) fn measure(directory: &Path, quick: bool) -> std::io::Result<Vec<Measure>> {
    let read = |name: &str| std::fs::read_to_string(directory.join(name));
    let machines: Vec<Shape> = rows(&read("openb_node_list_gpu_node.csv")?)
        .map(|row| (resources(&row), gpus(number(&row, 3), WHOLE)))
        .collect();
    let tasks: Vec<Shape> = rows(&read("openb_pod_list_default.csv")?)
        .map(|row| (resources(&row), gpus(number(&row, 3), number(&row, 4))))
        .collect();
    let workload = Arc::new(workload(&tasks));
    let seeds = if quick { 1 } else { 10 };
    let policies = [
        ("random", vec![PlacementStrategy::Random], None),
        ("binpack(cpu)", vec![PlacementStrategy::Binpack(BinpackField::Cpu)], None),
        ("fragmentation", Vec::new(), Some(workload)),
    ];
    let mut measures = Vec::new();
    for (name, strategies, workload) in policies {
        let mut sums = [0.0; 2];
        let mut spent = 0.0;
        let mut decisions = 0;
        for seed in 0..seeds {
            let arrivals = arrivals(&tasks, &machines, seed);
            let started = ThreadTime::now();
            let allocated = replay(&machines, &arrivals, |request| Request {
                strategies: strategies.clone(),
                workload: workload.clone(),
                ..request
            });
            spent += started.elapsed().as_secs_f64();
            decisions += arrivals.len();
            sums.iter_mut().zip(allocated).for_each(|(sum, percent)| *sum += percent);
        }
        for (sum, arrived) in sums.iter().zip([100, 130]) {
            let title = format!("GPUs allocated at {arrived} % requested: {name}");
            measures.push(Measure::new(title, sum / seeds as f64, "%"));
        }
        let rate = decisions as f64 / spent;
        measures.push(Measure::new(format!("decisions on the trace: {name}"), rate, "decisions/s"));
    }
    for row in rows(&read("published_default.csv")?) {
        for (column, arrived) in [(3, 100), (5, 130)] {
            let value = row.get(column).and_then(|text| text.parse().ok()).unwrap_or_default();
            let title = format!("GPUs allocated at {arrived} % requested: published {}", row[1]);
            measures.push(Measure::new(title, value, "%"));
        }
    }
    Ok(measures)
}

fn rows(text: &str) -> impl Iterator<Item = Vec<String>> {
    text.lines().skip(1).map(|line| line.split(',').map(Into::into).collect())
}

fn number(row: &[String], column: usize) -> u32 {
    row.get(column).and_then(|text| text.parse().ok()).unwrap_or_default()
}

/// Uses millicores directly as CPU units, because only their ratios matter.
fn resources(row: &[String]) -> Resources {
    Resources { cpu_units: number(row, 1), memory_mib: number(row, 2) }
}

fn gpus(count: u32, part: u32) -> Devices {
    if count == 0 { Devices::default() } else { Devices::of(ResourceType::Gpu, (0..count).map(|_| part)) }
}

fn amount(shape: &Shape) -> u64 {
    shape.1.parts(ResourceType::Gpu).iter().map(|part| u64::from(*part)).sum()
}

/// Returns the most frequent task shapes, which cover 95 % of the trace.
fn workload(tasks: &[Shape]) -> Workload {
    let mut counts: BTreeMap<&Shape, u32> = BTreeMap::new();
    for task in tasks {
        *counts.entry(task).or_default() += 1;
    }
    let mut counts: Vec<(&Shape, u32)> = counts.into_iter().collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let mut seen = 0;
    let typical = counts.iter().take_while(|(_, count)| {
        let is_typical = (seen as f64) < tasks.len() as f64 * 0.95;
        seen += count;
        is_typical
    });
    typical.fold(Workload::default(), |workload, ((resources, devices), count)| {
        workload.with(*resources, devices, *count)
    })
}

/// Returns shuffled tasks that together request 1.3 times the available GPUs.
fn arrivals(tasks: &[Shape], machines: &[Shape], seed: u64) -> Vec<Shape> {
    let mut rng = Rng::new(seed);
    let limit = machines.iter().map(amount).sum::<u64>() * 13 / 10;
    let mut arrivals = tasks.to_vec();
    let mut requested: u64 = arrivals.iter().map(amount).sum();
    while requested < limit {
        let task = rng.pick(tasks).clone();
        requested += amount(&task);
        arrivals.push(task);
    }
    for last in (1..arrivals.len()).rev() {
        let other = (rng.next() % (last as u64 + 1)) as usize;
        arrivals.swap(last, other);
    }
    arrivals
}

/// Returns the percentage of GPUs allocated once 100 % and 130 % of them have been requested.
fn replay(machines: &[Shape], arrivals: &[Shape], configure: impl Fn(Request) -> Request) -> [f64; 2] {
    let candidates = machines.iter().enumerate().map(|(number, (resources, devices))| {
        let instance = machine(number as u128 + 1, *resources);
        Candidate { devices: devices.clone(), ..Candidate::empty(Arc::new(instance)) }
    });
    let mut view = View::new(candidates).indexed();
    let capacity = machines.iter().map(amount).sum::<u64>() as f64;
    let spec = TaskDefinitionSpec::new(Family::new("trace").expect("the name should be valid"), Vec::new());
    let template = Request::new(&spec, "trace", 1).expect("a request without constraints should be valid");
    let mut requested = 0;
    let mut allocated = 0;
    let mut at_capacity = None;
    for (seed, task) in arrivals.iter().enumerate() {
        let (resources, devices) = task.clone();
        let request = configure(Request { resources, devices, ..template.clone() });
        if !place(&request, &mut view, seed as u64).placed.is_empty() {
            allocated += amount(task);
        }
        requested += amount(task);
        if requested as f64 >= capacity && at_capacity.is_none() {
            at_capacity = Some(allocated);
        }
    }
    [at_capacity.unwrap_or_default(), allocated].map(|allocated| allocated as f64 / capacity * 100.0)
}

fn machine(number: u128, registered: Resources) -> ContainerInstance {
    ContainerInstance {
        id: InstanceId(number),
        cluster: ClusterName::new("default").expect("the name should be valid"),
        name: String::new(),
        status: InstanceStatus::Active,
        connected: true,
        connectivity_changed_at: Timestamp(0),
        registered,
        reserved_ports: Vec::new(),
        attributes: Vec::new(),
        devices: Vec::new(),
        agent_version: String::new(),
        runtime_version: String::new(),
        registered_at: Timestamp(0),
        version: 1,
        tags: Vec::new(),
        verbatim: Verbatim::default(),
    }
}
