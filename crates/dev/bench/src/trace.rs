//! The published trace of a GPU cluster, replayed through placement: how much of all GPUs is allocated when as much has been
//! asked for as there is, and when 30 % more has been.
//!
//! As the authors did it: tasks of the trace, and then others drawn from it, come in any order until 1.3 times the GPUs of the
//! cluster have been asked for. None ever ends. Those that fit nowhere are passed over.

use crate::fleet::Numbers;
use crate::measure::Measure;
use barque_model::container_definition::ResourceType;
use barque_model::placement::{BinpackField, PlacementStrategy};
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{
    ClusterName, ContainerInstance, Family, InstanceId, InstanceStatus, Resources, Timestamp,
};
use barque_placement::devices::WHOLE;
use barque_placement::{Candidate, Devices, Request, View, Workload, place};
use cpu_time::ThreadTime;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

/// What a task of the trace takes.
type Shape = (Resources, Devices);

pub(crate) fn measure(folder: &Path, quick: bool) -> std::io::Result<Vec<Measure>> {
    let read = |name: &str| std::fs::read_to_string(folder.join(name));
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
        let (mut spent, mut decisions) = (0.0, 0);
        for seed in 0..seeds {
            let arrivals = arrivals(&tasks, &machines, seed);
            let begun = ThreadTime::now();
            let allocated = replay(&machines, &arrivals, |request| Request {
                strategies: strategies.clone(),
                workload: workload.clone(),
                ..request
            });
            spent += begun.elapsed().as_secs_f64();
            decisions += arrivals.len();
            sums.iter_mut().zip(allocated).for_each(|(sum, each)| *sum += each);
        }
        for (sum, arrived) in sums.iter().zip([100, 130]) {
            let title = format!("GPUs allocated at {arrived} % arrived: {name}");
            measures.push(Measure::new(title, sum / seeds as f64, "%"));
        }
        let rate = decisions as f64 / spent;
        measures.push(Measure::new(format!("decisions on the trace: {name}"), rate, "decisions/s"));
    }
    for row in rows(&read("published_default.csv")?) {
        for (column, arrived) in [(3, 100), (5, 130)] {
            let value = row.get(column).and_then(|text| text.parse().ok()).unwrap_or_default();
            let title = format!("GPUs allocated at {arrived} % arrived: published {}", row[1]);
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

/// Thousandths of cores serve as CPU units here: only their ratio matters.
fn resources(row: &[String]) -> Resources {
    Resources { cpu_units: number(row, 1), memory_mib: number(row, 2) }
}

fn gpus(count: u32, part: u32) -> Devices {
    if count == 0 { Devices::default() } else { Devices::of(ResourceType::Gpu, (0..count).map(|_| part)) }
}

fn amount(shape: &Shape) -> u64 {
    shape.1.parts(ResourceType::Gpu).iter().map(|part| u64::from(*part)).sum()
}

/// The kinds that make up most of the trace.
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

/// Tasks that together ask for 1.3 times the GPUs there are, shuffled.
fn arrivals(tasks: &[Shape], machines: &[Shape], seed: u64) -> Vec<Shape> {
    let mut numbers = Numbers::new(seed);
    let most = machines.iter().map(amount).sum::<u64>() * 13 / 10;
    let mut arrivals = tasks.to_vec();
    let mut asked: u64 = arrivals.iter().map(amount).sum();
    while asked < most {
        let task = numbers.pick(tasks).clone();
        asked += amount(&task);
        arrivals.push(task);
    }
    for last in (1..arrivals.len()).rev() {
        let other = (numbers.next() % (last as u64 + 1)) as usize;
        arrivals.swap(last, other);
    }
    arrivals
}

/// The share of all GPUs allocated, in percent, when 100 % and 130 % of them have been asked for.
fn replay(machines: &[Shape], arrivals: &[Shape], with: impl Fn(Request) -> Request) -> [f64; 2] {
    let candidates = machines.iter().enumerate().map(|(number, (resources, devices))| {
        let instance = machine(number as u128 + 1, *resources);
        Candidate { devices: devices.clone(), ..Candidate::empty(Arc::new(instance)) }
    });
    let mut view = View::new(candidates).kept();
    let all = machines.iter().map(amount).sum::<u64>() as f64;
    let spec = TaskDefinitionSpec::new(Family::new("trace").expect("a name"), Vec::new());
    let template = Request::new(&spec, "trace", 1).expect("it has no constraints");
    let (mut asked, mut allocated, mut at_all) = (0, 0, None);
    for (seed, task) in arrivals.iter().enumerate() {
        let (resources, devices) = task.clone();
        let request = with(Request { resources, devices, ..template.clone() });
        if !place(&request, &mut view, seed as u64).placed.is_empty() {
            allocated += amount(task);
        }
        asked += amount(task);
        if asked as f64 >= all && at_all.is_none() {
            at_all = Some(allocated);
        }
    }
    [at_all.unwrap_or_default(), allocated].map(|allocated| allocated as f64 / all * 100.0)
}

fn machine(number: u128, registered: Resources) -> ContainerInstance {
    ContainerInstance {
        id: InstanceId(number),
        cluster: ClusterName::new("default").expect("a name"),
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
    }
}
