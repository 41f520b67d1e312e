//! Masters with many tasks in their state, all of which run on simulated instances.

use crate::control::{Control, small, until};
use crate::options::Wanted;
use crate::peers::Masters;
use barque_proto::control::v1::CreateServiceRequest;
use std::time::Duration;
use tokio::process::Child;

/// Of 100 000 tasks each has fifty, as machines do.
const INSTANCES: u32 = 2_000;
const TASKS_OF_SERVICE: u32 = 5_000;
const PATIENCE: (Duration, Duration) = (Duration::from_secs(900), Duration::from_millis(200));

/// The family of all these tasks.
pub(crate) const FAMILY: &str = "load";
/// One of their services.
pub(crate) const SERVICE: &str = "load-0";

pub(crate) struct Population {
    pub(crate) masters: Masters,
    pub(crate) control: Control,
    /// They end with it.
    pub(crate) instances: Child,
}

impl Population {
    /// Starts everything and waits until so many tasks run.
    pub(crate) async fn start(wanted: &Wanted, tasks: u32) -> anyhow::Result<Self> {
        let masters =
            Masters::start_with(wanted.program.clone(), &["--agents", "0", "--runtime", "sim"]).await?;
        let control = Control::connect(&masters.addresses()).await?;
        let instances = masters.simulate("fleet", INSTANCES)?;
        until("the instances have joined", PATIENCE, async || {
            Ok(control.status().await?.connected_instance_count == INSTANCES)
        })
        .await?;
        control.register(FAMILY, "", small("any")).await?;
        for (number, first) in (0..tasks).step_by(TASKS_OF_SERVICE as usize).enumerate() {
            let request = CreateServiceRequest {
                name: format!("load-{number}"),
                task_definition: FAMILY.to_owned(),
                desired_count: (tasks - first).min(TASKS_OF_SERVICE),
                ..CreateServiceRequest::default()
            };
            control.create_service(request).await?;
        }
        until("all tasks run", PATIENCE, async || Ok(control.status().await?.running_task_count == tasks))
            .await?;
        Ok(Self { masters, control, instances })
    }

    /// Waits until no task is on its way: what one load has left to do is not the time of the next.
    pub(crate) async fn settle(&self) -> anyhow::Result<()> {
        let is_settled = async || Ok(self.control.status().await?.pending_task_count == 0);
        until("no task is pending", PATIENCE, is_settled).await.map(drop)
    }
}
