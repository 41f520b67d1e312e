//! A custom scheduler that keeps a number of tasks running and starts each on the instance with the fewest.
//!
//! Usage: `scheduler NAME TASK_DEFINITION COUNT`

use anyhow::bail;
use barque_examples::{Client, Watch, index_of};
use barque_proto::control::v1::change::Value;
use barque_proto::control::v1::instance_service_client::InstanceServiceClient;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{ListInstancesRequest, ListTasksRequest, StartTaskRequest, StopTaskRequest};
use std::collections::{BTreeMap, BTreeSet};
use tonic::Status;
use tonic::transport::Channel;

const CLUSTER: &str = "default";

struct Scheduler {
    /// The `startedBy` value that marks this scheduler's tasks.
    name: String,
    task_definition: String,
    count: usize,
    /// IDs of the instances that accept tasks.
    instances: BTreeSet<String>,
    /// The instance of each task that has not been stopped, by task ID.
    tasks: BTreeMap<String, String>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let Ok([_, name, task_definition, count]) = <[String; 4]>::try_from(std::env::args().collect::<Vec<_>>())
    else {
        bail!("usage: scheduler NAME TASK_DEFINITION COUNT");
    };
    let count = count.parse()?;
    let mut scheduler =
        Scheduler { name, task_definition, count, instances: BTreeSet::new(), tasks: BTreeMap::new() };
    let mut client = Client::from_env()?;
    loop {
        let mut watch = Watch::after(scheduler.list(&mut client).await?, CLUSTER);
        loop {
            // StartTask is not idempotent. After a failure, only a new list shows whether the task exists.
            if let Err(status) = scheduler.reconcile(client.channel().await).await {
                client.recover(status).await?;
                break;
            }
            let Some(changes) = watch.next(&mut client).await? else { break };
            for change in changes {
                scheduler.update(&change.id, change.value);
            }
        }
    }
}

impl Scheduler {
    /// Replaces the cache. Returns the index of the first page: later pages are at least as recent, so a
    /// watch from this index misses nothing.
    async fn list(&mut self, client: &mut Client) -> anyhow::Result<u64> {
        (self.instances, self.tasks) = Default::default();
        let mut index = u64::MAX;
        let mut request = ListInstancesRequest { cluster: CLUSTER.into(), ..Default::default() };
        loop {
            let list =
                async |channel| InstanceServiceClient::new(channel).list_instances(request.clone()).await;
            let page = client.retry(list).await?;
            index = index.min(index_of(&page)?);
            let page = page.into_inner();
            for instance in page.instances.into_iter().filter_map(|view| view.instance) {
                self.update(&instance.id.clone(), Some(Value::Instance(instance)));
            }
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                break;
            }
        }
        let started_by = self.name.clone();
        let mut request = ListTasksRequest { cluster: CLUSTER.into(), started_by, ..Default::default() };
        loop {
            let list = async |channel| TaskServiceClient::new(channel).list_tasks(request.clone()).await;
            let page = client.retry(list).await?.into_inner();
            self.tasks.extend(
                page.tasks.into_iter().filter_map(|view| view.task).map(|task| (task.id, task.instance)),
            );
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                return Ok(index);
            }
        }
    }

    /// Updates the cache with the current value of a resource, which is absent if it was deleted.
    fn update(&mut self, id: &str, value: Option<Value>) {
        match value {
            Some(Value::Instance(instance)) if instance.status == "ACTIVE" && instance.connected => {
                self.instances.insert(instance.id);
            }
            Some(Value::Task(task))
                if task.started_by == self.name
                    && task.desired_status == "RUNNING"
                    && task.last_status != "STOPPED" =>
            {
                self.tasks.insert(task.id, task.instance);
            }
            Some(Value::Instance(_) | Value::Task(_)) | None => {
                self.instances.remove(id);
                self.tasks.remove(id);
            }
            Some(_) => {}
        }
    }

    async fn reconcile(&mut self, channel: Channel) -> Result<(), Status> {
        let mut client = TaskServiceClient::new(channel);
        let mut candidates = self.instances.clone();
        while self.tasks.len() < self.count {
            let load = |instance: &&String| self.tasks.values().filter(|other| other == instance).count();
            let Some(instance) = candidates.iter().min_by_key(load).cloned() else { break };
            let request = StartTaskRequest {
                cluster: CLUSTER.into(),
                task_definition: self.task_definition.clone(),
                instances: vec![instance.clone()],
                started_by: self.name.clone(),
                ..Default::default()
            };
            // The masters check that the task fits, so a stale cache cannot overcommit an instance.
            match client.start_task(request).await?.into_inner().tasks.into_iter().find_map(|view| view.task)
            {
                Some(task) => {
                    println!("started {} on {instance}", task.id);
                    self.tasks.insert(task.id, instance);
                }
                None => drop(candidates.remove(&instance)),
            }
        }
        while self.tasks.len() > self.count
            && let Some((task, _)) = self.tasks.pop_last()
        {
            println!("stopping {task}");
            client.stop_task(StopTaskRequest { cluster: CLUSTER.into(), task, ..Default::default() }).await?;
        }
        Ok(())
    }
}
