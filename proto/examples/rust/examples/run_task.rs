//! Runs one task exactly once and prints its status until it stops, even if masters fail in between.
//!
//! Usage: `run_task TASK_DEFINITION`

use anyhow::Context;
use barque_client::control::RunTaskRequest;
use barque_client::control::task_service_client::TaskServiceClient;
use barque_client::{Config, Kind, Mirror};

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let task_definition = std::env::args().nth(1).context("usage: run_task TASK_DEFINITION")?;
    let channel = Config::from_env()?.connect().await?;

    let request = RunTaskRequest { task_definition, ..Default::default() };
    let run = TaskServiceClient::new(channel.clone()).run_task(request).await?.into_inner();
    let task = run.tasks.into_iter().find_map(|view| view.task);
    let id = task.with_context(|| format!("failed to place the task: {:?}", run.failures))?.id;

    let mut mirror = Mirror::new(&channel, "default", &[Kind::Task]);
    let mut printed = String::new();
    while printed != "STOPPED" {
        mirror.changed().await?;
        let task = mirror.tasks().get(&id).context("the task no longer exists")?;
        if task.last_status != printed {
            println!("{id} {}", task.last_status);
            printed.clone_from(&task.last_status);
        }
    }
    Ok(())
}
