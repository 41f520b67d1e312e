//! Measures the idle resource usage of three masters and an agent with twenty tasks, and the cost of a large
//! state.

use crate::control::{Control, TIMEOUT, small_container, until};
use crate::load::{largest, median};
use crate::measure::Measure;
use crate::options::BenchOptions;
use crate::peers::{Masters, run};
use crate::processes::{Memory, cpu_percent, shims};
use crate::restart;
use crate::start::{IMAGE, prepare};
use barque_proto::control::v1::CreateServiceRequest;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const TASKS: u32 = 20;
const MIB: f64 = 1024.0 * 1024.0;

pub(crate) fn measure(options: &BenchOptions) -> anyhow::Result<Vec<Measure>> {
    // Startup work must finish before idle usage is sampled.
    let (settle_time, duration) = if options.quick { (5, 5) } else { (20, 20) };
    let settle_time = Duration::from_secs(settle_time);
    let duration = Duration::from_secs(duration);
    run(async {
        let started = Instant::now();
        let masters =
            Masters::start_with(options.program.clone(), &["--agents", "1", "--runtime", "oci"]).await?;
        let ready_ms = started.elapsed().as_secs_f64() * 1000.0;
        sleep(settle_time).await;
        let agent = masters.agent()?;
        let pids = masters.processes();
        let mut idle = cpu_percent(&[&[agent], pids.as_slice()].concat(), duration).await?;
        let mut measures = vec![
            Measure::new("program", masters.binary_bytes()? / MIB, "MiB"),
            Measure::new("three masters and an agent, time to ready", ready_ms, "ms").with_target(3000.0),
            Measure::new("CPU: idle agent", idle.remove(0), "%").with_target(1.0),
            Measure::new("CPU: idle follower", median(idle.clone()), "%").with_target(1.0),
            Measure::new("CPU: idle leader", largest(idle), "%").with_target(1.0),
        ];
        measures.extend(Memory::largest(&pids)?.measures("largest idle master", Some(60.0)));
        measures.extend(Memory::of(agent)?.measures("idle agent", Some(20.0)));
        start_tasks(&masters).await?;
        let share = largest(cpu_percent(&[agent], duration).await?);
        measures.push(Measure::new(format!("CPU: agent with {TASKS} tasks"), share, "%").with_target(1.0));
        measures.extend(Memory::of(agent)?.measures(&format!("agent with {TASKS} tasks"), Some(40.0)));
        let shims = shims(masters.directory()).into_iter().map(|(pid, _)| pid);
        measures.extend(
            Memory::total(shims).measures(&format!("the shims of {TASKS} tasks and their zygote"), None),
        );
        masters.stop().await?;
        measures.extend(restart::measure(options).await?);
        Ok(measures)
    })
}

/// Starts the tasks and waits until they are running.
async fn start_tasks(masters: &Masters) -> anyhow::Result<()> {
    prepare(masters.directory())?;
    let control = Control::connect(&masters.addresses()).await?;
    control.register("idle", "none", small_container(IMAGE)).await?;
    let request = CreateServiceRequest {
        name: "idle".to_owned(),
        task_definition: "idle".to_owned(),
        desired_count: TASKS,
        ..CreateServiceRequest::default()
    };
    control.create_service(request).await?;
    let all_running = async || Ok(control.status().await?.running_task_count == TASKS);
    until("all tasks are running", (TIMEOUT, Duration::from_millis(100)), all_running).await.map(drop)
}
