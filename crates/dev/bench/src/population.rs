//! Masters with many tasks in their state, all running on simulated instances.

use crate::control::{Control, small_container, until};
use crate::options::BenchOptions;
use crate::peers::Masters;
use barque_proto::control::v1::CreateServiceRequest;
use std::time::Duration;
use tokio::process::Child;

const TASKS_PER_SERVICE: u32 = 5_000;
const WAIT: (Duration, Duration) = (Duration::from_secs(900), Duration::from_millis(200));

/// Task definition family of all tasks.
pub(crate) const FAMILY: &str = "load";
/// Name of the first service.
pub(crate) const SERVICE: &str = "load-0";

pub(crate) struct Population {
    pub(crate) masters: Masters,
    pub(crate) control: Control,
    /// The process of the simulated instances, which is killed on drop.
    pub(crate) instances: Child,
}

impl Population {
    /// Starts the masters and instances, and waits until `tasks` tasks are running.
    pub(crate) async fn start(options: &BenchOptions, tasks: u32) -> anyhow::Result<Self> {
        let masters =
            Masters::start_with(options.program.clone(), &["--agents", "0", "--runtime", "sim"]).await?;
        let control = Control::connect(&masters.addresses()).await?;
        let instances = masters.simulate("fleet", options.instances)?;
        until("the instances have joined", WAIT, async || {
            Ok(control.status().await?.connected_instance_count == options.instances)
        })
        .await?;
        control.register(FAMILY, "", small_container("any")).await?;
        for (number, first) in (0..tasks).step_by(TASKS_PER_SERVICE as usize).enumerate() {
            let request = CreateServiceRequest {
                name: format!("load-{number}"),
                task_definition: FAMILY.to_owned(),
                desired_count: (tasks - first).min(TASKS_PER_SERVICE),
                ..CreateServiceRequest::default()
            };
            control.create_service(request).await?;
        }
        until(
            "all tasks are running",
            WAIT,
            async || Ok(control.status().await?.running_task_count == tasks),
        )
        .await?;
        Ok(Self { masters, control, instances })
    }

    /// Waits until no task is pending, so that leftover work from one run does not affect the next.
    pub(crate) async fn settle(&self) -> anyhow::Result<()> {
        let is_settled = async || Ok(self.control.status().await?.pending_task_count == 0);
        until("no task is pending", WAIT, is_settled).await.map(drop)
    }
}
