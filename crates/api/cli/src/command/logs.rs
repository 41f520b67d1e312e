//! `barque logs`.

mod follow;
mod join;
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
    /// Task IDs, unique ID prefixes or ARNs. Use TASK/CONTAINER to select one container
    #[arg(value_name = "TASK", required_unless_present = "service")]
    tasks: Vec<ContainerName>,
    /// All tasks of this service; with -f, its running tasks and any that start later
    #[arg(long, conflicts_with = "tasks")]
    service: Option<String>,
    /// Only this container
    #[arg(long, short = 'c', default_value = "")]
    container: String,
    /// Keep printing new lines until the containers exit
    #[arg(long, short = 'f')]
    follow: bool,
    /// Only lines since a duration ago (5m, 2h) or a time (2026-11-23T10:00:00Z)
    #[arg(long, value_parser = since)]
    since: Option<u64>,
    /// Only this many of the most recent lines of each container
    #[arg(long, default_value_t = 0, value_name = "LINES")]
    tail: u32,
    /// Prefix each line with its timestamp
    #[arg(long, short = 't')]
    timestamps: bool,
    /// Cluster name
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
}

/// The log of a task, or of one of its containers.
struct Log {
    /// The task label used in line prefixes.
    task: String,
    /// The selected containers.
    containers: Vec<String>,
    /// The task's `lastStatus`.
    last_status: String,
    request: LogsRequest,
}

impl Logs {
    pub(super) async fn run(self) -> Result<(), Error> {
        let channel = self.target.connect().await?;
        let mut client = TasksClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let logs = match &self.service {
            Some(service) => self.service_logs(&mut client, service).await?,
            None => self.task_logs(&mut client).await?,
        };
        let is_single_container =
            self.service.is_none() && logs.iter().map(|log| log.containers.len()).sum::<usize>() == 1;
        let printer = Printer::new(self.timestamps, !is_single_container, &logs);
        if self.follow {
            follow::run(&self, client, logs, printer).await
        } else {
            merge::run(client, logs, printer, self.service.is_some()).await
        }
    }

    async fn task_logs(&self, client: &mut TasksClient<Channel>) -> Result<Vec<Log>, Error> {
        let mut logs = Vec::new();
        for ContainerName { task, container } in &self.tasks {
            let container = if container.is_empty() { &self.container } else { container };
            let found = super::task::get(client, &self.cluster, task).await?.task.unwrap_or_default();
            logs.push(self.log(&found, container));
        }
        Ok(logs)
    }

    /// Returns the logs of a service's tasks, including recently stopped ones.
    async fn service_logs(
        &self,
        client: &mut TasksClient<Channel>,
        service: &str,
    ) -> Result<Vec<Log>, Error> {
        let tasks = super::task::list_service_tasks(client, &self.cluster, service).await?;
        Ok(tasks.iter().map(|task| self.log(task, &self.container)).collect())
    }

    fn log(&self, view: &TaskView, container: &str) -> Log {
        let task = view.task.clone().unwrap_or_default();
        let all = task.containers.into_iter().map(|container| container.name);
        Log {
            task: crate::output::short(&task.id),
            // The agent rejects an unknown container name and lists the valid ones.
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

/// Parses a timestamp or a duration ago into milliseconds since the Unix epoch.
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
