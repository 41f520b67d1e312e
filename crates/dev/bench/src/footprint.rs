//! What an installation takes while nothing happens, three masters and an agent with twenty tasks; and what many tasks in the state cost.

use crate::Wanted;
use crate::control::{Control, small, until};
use crate::load::{largest, median};
use crate::measure::Measure;
use crate::peers::{Masters, Missing, PATIENCE, run};
use crate::processes::{proportional, resident, resident_max, shares, shims};
use crate::restart;
use crate::start::{IMAGE, prepare};
use barque_proto::control::v1::CreateServiceRequest;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const TASKS: u32 = 20;
const MIB: f64 = 1024.0 * 1024.0;

pub(crate) fn measure(wanted: &Wanted) -> Result<Vec<Measure>, Missing> {
    // It has to settle first: what only the start needed is given back after a quarter of a minute.
    let (settles, lasts) = if wanted.quick { (16, 5) } else { (20, 20) };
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
            Measure::new("memory: largest idle master", resident_max(&pids)?, "MiB").aiming_at(60.0),
            Measure::new("memory: idle agent", resident(agent)?, "MiB").aiming_at(20.0),
            Measure::new("share of a core: idle agent", idle.remove(0), "%").aiming_at(1.0),
            Measure::new("share of a core: idle follower", median(idle.clone()), "%").aiming_at(1.0),
            Measure::new("share of a core: idle leader", largest(idle), "%").aiming_at(1.0),
        ];
        start_tasks(&masters).await?;
        let share = largest(shares(&[agent], lasts).await?);
        measures.push(
            Measure::new(format!("share of a core: agent with {TASKS} tasks"), share, "%").aiming_at(1.0),
        );
        measures.push(
            Measure::new(format!("memory: agent with {TASKS} tasks"), resident(agent)?, "MiB")
                .aiming_at(40.0),
        );
        let shims = shims(masters.directory());
        let of_shims: f64 = shims.iter().map(|(pid, _)| proportional(*pid)).sum();
        measures.push(Measure::new(
            format!("memory: the shims of {TASKS} tasks and their zygote"),
            of_shims,
            "MiB",
        ));
        masters.stop().await?;
        measures.extend(restart::measure(wanted).await?);
        Ok(measures)
    })
}

/// Runs the tasks and waits until they do.
async fn start_tasks(masters: &Masters) -> Result<(), Missing> {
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
