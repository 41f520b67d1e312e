//! Places services on simulated instances, with the default strategy: spread by zone, then by instance.

use super::{PEER, PLACED, Stopwatch, TASK_CPU_UNITS, TASK_MEMORY_MIB, TASKS_PER_NODE, TIME_LIMIT, spread};
use crate::control::{Control, small_container, status_message, until};
use crate::measure::Measure;
use crate::options::BenchOptions;
use crate::peers::Masters;
use anyhow::Context;
use barque_proto::control::v1::CreateServiceRequest;
use barque_proto::types::v1::ContainerDefinition;
use futures::future::try_join_all;
use std::time::Duration;

const FAMILY: &str = "load";
/// The ECS limit on tasks per service.
const TASKS_PER_SERVICE_MAX: u32 = 5_000;
const WAIT: (Duration, Duration) = (TIME_LIMIT, Duration::from_millis(20));

pub(super) async fn measure(options: &BenchOptions, nodes: u32) -> anyhow::Result<Vec<Measure>> {
    let masters =
        Masters::start_with(options.program.clone(), &["--agents", "0", "--runtime", "sim"]).await?;
    let measures = place(&masters, nodes).await;
    masters.stop().await?;
    measures
}

async fn place(masters: &Masters, nodes: u32) -> anyhow::Result<Vec<Measure>> {
    let control = Control::connect(&masters.addresses()).await?;
    let instances = masters.simulate("fleet", nodes)?;
    let have_joined = async || Ok(control.status().await?.connected_instance_count == nodes);
    until("all instances have joined", WAIT, have_joined).await?;
    let container = ContainerDefinition {
        cpu_units: TASK_CPU_UNITS,
        memory_mib: Some(TASK_MEMORY_MIB),
        ..small_container("any")
    };
    control.register(FAMILY, "", container).await?;
    let tasks = nodes.saturating_mul(TASKS_PER_NODE);
    let services = (0..tasks).step_by(TASKS_PER_SERVICE_MAX as usize).map(|first| CreateServiceRequest {
        name: format!("load-{first}"),
        task_definition: FAMILY.to_owned(),
        desired_count: (tasks - first).min(TASKS_PER_SERVICE_MAX),
        ..CreateServiceRequest::default()
    });

    let simulator = Stopwatch::start(vec![instances.id().context("the simulated instances have exited")?])?;
    let stopwatch = Stopwatch::start(masters.processes())?;
    try_join_all(services.clone().map(|service| control.create_service(service))).await?;
    // The status is a linearizable read, and a task of these services is created together with its placement.
    let are_placed = async || {
        let status = control.status().await?;
        Ok(status.pending_task_count + status.running_task_count >= tasks)
    };
    until("all tasks are placed", WAIT, are_placed).await?;
    let mut measures = stopwatch.read(tasks, PLACED)?.map(|measure| measure.compared_with(PEER)).to_vec();
    let simulator_s = simulator.cpu_time_s()?;
    until("all tasks are running", WAIT, async || Ok(control.status().await?.running_task_count == tasks))
        .await?;
    measures.extend(stopwatch.read(tasks, "reported RUNNING")?);
    measures.push(Measure::new(format!("CPU time of simulated instances until {PLACED}"), simulator_s, "s"));

    let mut assignments = Vec::new();
    for service in services {
        let views = control.tasks(&service.name, "RUNNING").await.map_err(status_message)?;
        assignments.extend(views.into_iter().filter_map(|view| view.task).map(|task| task.instance));
    }
    measures.push(spread(&assignments, tasks)?);
    Ok(measures)
}
