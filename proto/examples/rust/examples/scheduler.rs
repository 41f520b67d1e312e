//! A custom scheduler that keeps a number of tasks running and starts each on the instance with the fewest.
//!
//! Usage: `scheduler NAME TASK_DEFINITION COUNT`

use barque_client::control::task_service_client::TaskServiceClient;
use barque_client::control::{StartTaskRequest, StopTaskRequest};
use barque_client::{Config, Kind, Mirror};

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let Ok([_, name, task_definition, count]) = <[String; 4]>::try_from(Vec::from_iter(std::env::args()))
    else {
        anyhow::bail!("usage: scheduler NAME TASK_DEFINITION COUNT");
    };
    let count: usize = count.parse()?;
    let start = StartTaskRequest { task_definition, started_by: name.clone(), ..Default::default() };

    let channel = Config::from_env()?.connect().await?;
    let mut client = TaskServiceClient::new(channel.clone());
    let mut mirror = Mirror::new(&channel, "default", &[Kind::Instance, Kind::Task]);

    'reconcile: loop {
        // The copy must include the previous action, or the scheduler would repeat it.
        mirror.sync().await?;
        let own = mirror.tasks().values().filter(|task| task.started_by == name);
        let own = Vec::from_iter(own.filter(|task| task.desired_status == "RUNNING"));
        println!(
            "tasks: {}",
            String::from_iter(own.iter().map(|task| format!("{}@{} ", task.id, task.version)))
        );

        if let Some(excess) = own.get(count) {
            client.stop_task(StopTaskRequest { task: excess.id.clone(), ..Default::default() }).await?;
            continue;
        }

        if own.len() < count {
            let mut instances = Vec::from_iter(mirror.instances().keys());
            instances.sort_by_key(|id| own.iter().filter(|task| task.instance == **id).count());

            // The masters refuse an instance that is full, draining or disconnected.
            for id in instances {
                let request = StartTaskRequest { instances: vec![id.clone()], ..start.clone() };
                if !client.start_task(request).await?.into_inner().tasks.is_empty() {
                    continue 'reconcile;
                }
            }
        }
        mirror.changed().await?;
    }
}
