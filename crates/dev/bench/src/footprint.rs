//! What an installation takes while nothing happens, three masters and an agent with twenty tasks; and what many tasks in the state cost.

use crate::control::{Control, PATIENCE, small, until};
use crate::load::{largest, median};
use crate::measure::Measure;
use crate::options::Wanted;
use crate::peers::{Masters, run};
use crate::processes::{Memory, shares, shims};
use crate::restart;
use crate::start::{IMAGE, prepare};
use barque_proto::control::v1::CreateServiceRequest;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const TASKS: u32 = 20;
const MIB: f64 = 1024.0 * 1024.0;

pub(crate) fn measure(wanted: &Wanted) -> anyhow::Result<Vec<Measure>> {
    // Startup work must finish before idle usage is sampled.
    let (settles, lasts) = if wanted.quick { (5, 5) } else { (20, 20) };
    let (settles, lasts) = (Duration::from_secs(settles), Duration::from_secs(lasts));
    run(async {
        let begun = Instant::now();
        let masters =
            Masters::start_with(wanted.program.clone(), &["--agents", "1", "--runtime", "oci"]).await?;
        let ready_ms = begun.elapsed().as_secs_f64() * 1000.0;
        sleep(settles).await;
        let (agent, pids) = (masters.agent()?, masters.processes());
        let mut idle = shares(&[&[agent], pids.as_slice()].concat(), lasts).await?;
        let mut measures = vec![
            Measure::new("program", masters.program_bytes()? / MIB, "MiB"),
            Measure::new("three masters and an agent, start to ready", ready_ms, "ms").aiming_at(3000.0),
            Measure::new("share of a core: idle agent", idle.remove(0), "%").aiming_at(1.0),
            Measure::new("share of a core: idle follower", median(idle.clone()), "%").aiming_at(1.0),
            Measure::new("share of a core: idle leader", largest(idle), "%").aiming_at(1.0),
        ];
        measures.extend(Memory::largest(&pids)?.measures("largest idle master", Some(60.0)));
        measures.extend(Memory::of(agent)?.measures("idle agent", Some(20.0)));
        start_tasks(&masters).await?;
        let share = largest(shares(&[agent], lasts).await?);
        measures.push(
            Measure::new(format!("share of a core: agent with {TASKS} tasks"), share, "%").aiming_at(1.0),
        );
        measures.extend(Memory::of(agent)?.measures(&format!("agent with {TASKS} tasks"), Some(40.0)));
        let shims = shims(masters.directory()).into_iter().map(|(pid, _)| pid);
        measures.extend(
            Memory::total(shims).measures(&format!("the shims of {TASKS} tasks and their zygote"), None),
        );
        masters.stop().await?;
        measures.extend(restart::measure(wanted).await?);
        Ok(measures)
    })
}

/// Runs the tasks and waits until they do.
async fn start_tasks(masters: &Masters) -> anyhow::Result<()> {
    prepare(masters.directory())?;
    let control = Control::connect(&masters.addresses()).await?;
    control.register("idle", "none", small(IMAGE)).await?;
    let request = CreateServiceRequest {
        name: "idle".to_owned(),
        task_definition: "idle".to_owned(),
        desired_count: TASKS,
        ..CreateServiceRequest::default()
    };
    control.create_service(request).await?;
    let all_run = async || Ok(control.status().await?.running_task_count == TASKS);
    until("all tasks run", (PATIENCE, Duration::from_millis(100)), all_run).await.map(drop)
}
