//! Runs one task exactly once and prints its status until it stops, even if masters fail in between.
//!
//! Usage: `run_task TASK_DEFINITION`

use anyhow::Context;
use barque_examples::{Client, Watch, index_of};
use barque_proto::control::v1::change::Value;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{GetTaskRequest, RunTaskRequest};
use barque_proto::types::v1::Task;

const CLUSTER: &str = "default";

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let task_definition = std::env::args().nth(1).context("usage: run_task TASK_DEFINITION")?;
    let mut client = Client::from_env()?;

    // With a client token, a repeated call returns the same task instead of starting another one.
    let client_token = format!("{:032x}", rand::random::<u128>());
    let request =
        RunTaskRequest { cluster: CLUSTER.into(), task_definition, client_token, ..Default::default() };
    let run =
        client.retry(async |channel| TaskServiceClient::new(channel).run_task(request.clone()).await).await?;
    let run = run.into_inner();
    let task = run.tasks.into_iter().find_map(|view| view.task);
    let id = task.with_context(|| format!("failed to place the task: {:?}", run.failures))?.id;

    let mut printed = String::new();
    loop {
        let request = GetTaskRequest { cluster: CLUSTER.into(), task: id.clone(), stale: false };
        let read = client
            .retry(async |channel| TaskServiceClient::new(channel).get_task(request.clone()).await)
            .await?;
        let mut watch = Watch::after(index_of(&read)?, CLUSTER);
        let mut tasks: Vec<Task> = read.into_inner().task.and_then(|view| view.task).into_iter().collect();
        loop {
            for task in tasks.iter().filter(|task| task.id == id) {
                if task.last_status != printed {
                    println!("{id} {}", task.last_status);
                    printed.clone_from(&task.last_status);
                }
                if task.last_status == "STOPPED" {
                    println!("{}", task.stopped_reason);
                    return Ok(());
                }
            }
            let Some(changes) = watch.next(&mut client).await? else { break };
            let values = changes.into_iter().filter_map(|change| change.value);
            tasks = values
                .filter_map(|value| if let Value::Task(task) = value { Some(task) } else { None })
                .collect();
        }
    }
}
