//! `barque logs`.

mod follow;
mod lines;
mod merge;

use crate::argument::ArgumentError;
use crate::connection::{MESSAGE_BYTES_MAX, Target};
use crate::container::ContainerName;
use crate::error::Error;
use barque_proto::control::v1::tasks_client::TasksClient;
use barque_proto::control::v1::{LogsRequest, TaskView};
use clap::Args;
use jiff::{Span, SpanRelativeTo, Timestamp};
use lines::Printer;
use tonic::transport::Channel;

/// Options of `barque logs`.
#[derive(Debug, Args)]
pub struct Logs {
    /// Tasks: their ids, unique beginnings of them, or ARNs. TASK/CONTAINER is one of its containers
    #[arg(value_name = "TASK", required_unless_present = "service")]
    tasks: Vec<ContainerName>,
    /// All tasks of this service; with -f those that run, and those that come
    #[arg(long, conflicts_with = "tasks")]
    service: Option<String>,
    /// Only of this container
    #[arg(long, short = 'c', default_value = "")]
    container: String,
    /// Go on with new lines until the containers end
    #[arg(long, short = 'f')]
    follow: bool,
    /// Only lines since then: 5m, 2h, or a time such as 2026-11-23T10:00:00Z
    #[arg(long, value_parser = since)]
    since: Option<u64>,
    /// Only the last so many lines of each container
    #[arg(long, default_value_t = 0, value_name = "LINES")]
    tail: u32,
    /// Begin each line with its time
    #[arg(long, short = 't')]
    timestamps: bool,
    /// The cluster
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
}

/// The log of a task, or of one of its containers.
struct Log {
    /// What the task is called before its lines.
    task: String,
    /// Its containers that are wanted.
    containers: Vec<String>,
    /// As ECS says it.
    last_status: String,
    request: LogsRequest,
}

impl Logs {
    pub(super) async fn run(self) -> Result<(), Error> {
        let channel = self.target.connect().await?;
        let mut client = TasksClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let logs = match &self.service {
            Some(service) => self.of_service(&mut client, service).await?,
            None => self.named(&mut client).await?,
        };
        let is_one =
            self.service.is_none() && logs.iter().map(|log| log.containers.len()).sum::<usize>() == 1;
        let printer = Printer::new(self.timestamps, !is_one, &logs);
        if self.follow {
            follow::run(&self, client, logs, printer).await
        } else {
            merge::run(client, logs, printer, self.service.is_some()).await
        }
    }

    async fn named(&self, client: &mut TasksClient<Channel>) -> Result<Vec<Log>, Error> {
        let mut logs = Vec::new();
        for ContainerName { task, container } in &self.tasks {
            let container = if container.is_empty() { &self.container } else { container };
            let found = super::task::get(client, &self.cluster, task).await?.task.unwrap_or_default();
            logs.push(self.log(&found, container));
        }
        Ok(logs)
    }

    /// The tasks of a service, also those that have stopped lately.
    async fn of_service(&self, client: &mut TasksClient<Channel>, service: &str) -> Result<Vec<Log>, Error> {
        let tasks = super::task::of_service(client, &self.cluster, service).await?;
        Ok(tasks.iter().map(|task| self.log(task, &self.container)).collect())
    }

    fn log(&self, view: &TaskView, container: &str) -> Log {
        let task = view.task.clone().unwrap_or_default();
        let all = task.containers.into_iter().map(|container| container.name);
        Log {
            task: crate::output::short(&task.id),
            // One that is not there is refused by the agent, which names those that are.
            containers: if container.is_empty() { all.collect() } else { vec![container.to_owned()] },
            last_status: task.last_status,
            request: LogsRequest {
                cluster: self.cluster.clone(),
                task: task.id,
                container: container.to_owned(),
                follow: self.follow,
                since_ms: self.since.unwrap_or_default(),
                tail: self.tail,
            },
        }
    }
}

/// A point in time, or how long ago.
pub(super) fn since(text: &str) -> Result<u64, ArgumentError> {
    let out_of_range = || ArgumentError::TimeOutOfRange(text.to_owned());
    let at = match text.parse::<Timestamp>() {
        Ok(at) => at,
        Err(_) => {
            let ago: Span = text.parse().map_err(|_| ArgumentError::Time(text.to_owned()))?;
            let days = SpanRelativeTo::days_are_24_hours();
            let ago = ago.to_duration(days).map_err(|_| out_of_range())?;
            Timestamp::now().checked_sub(ago).map_err(|_| out_of_range())?
        }
    };
    u64::try_from(at.as_millisecond()).map_err(|_| out_of_range())
}
