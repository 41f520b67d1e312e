//! `barque logs`.
//!
//! A log is read from its task's agent. It is read from the masters if the options require that, or if the agent
//! or the task is gone.

mod follow;
mod join;
mod lines;
mod merge;
mod sources;
mod stored;

use crate::argument::ArgumentError;
use crate::connection::{MESSAGE_BYTES_MAX, Target};
use crate::container::ContainerName;
use crate::error::Error;
use crate::invoke::Invoker;
use barque_client::Channel;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{ListTasksRequest, LogsRequest, TaskView};
use barque_proto::types::v1::Task;
use clap::Args;
use jiff::{Span, SpanRelativeTo, Timestamp};
use join::WholeLines;
use lines::Printer;
use merge::{Head, Lines};
use stored::{Query, Reader, Source, Streams};

/// Options of `barque logs`.
#[derive(Debug, Args)]
pub struct Logs {
    /// Task IDs, unique ID prefixes or ARNs, or one service. Use TASK/CONTAINER to select one container
    #[arg(value_name = "TASK", required_unless_present_any = ["service", "group"])]
    tasks: Vec<ContainerName>,
    /// All tasks of this service; with -f, its running tasks and any that start later
    #[arg(long, conflicts_with = "tasks")]
    service: Option<String>,
    /// All streams of this log group, or those of the given tasks; implies --stored
    #[arg(long, conflicts_with = "service", value_name = "NAME")]
    group: Option<String>,
    /// Read the logs that the masters store (`awslogs`), including those of a service's earlier tasks
    #[arg(long)]
    stored: bool,
    /// Only lines that match this CloudWatch Logs filter pattern; implies --stored
    #[arg(long, value_name = "PATTERN", allow_hyphen_values = true)]
    filter: Option<String>,
    /// Only this container
    #[arg(long, short = 'c', default_value = "")]
    container: String,
    /// Keep printing new lines until the containers exit or, with --stored, until interrupted
    #[arg(long, short = 'f')]
    follow: bool,
    /// Only lines since a duration ago (5m, 2h) or a time (2026-11-23T10:00:00Z)
    #[arg(long, value_parser = since)]
    since: Option<u64>,
    /// Only this many of the most recent lines of each container
    #[arg(long, short = 'n', default_value_t = 0, value_name = "LINES")]
    tail: u32,
    /// Prefix each line with its timestamp
    #[arg(long, short = 't')]
    timestamps: bool,
    /// Cluster name
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
    /// If not empty, the tasks of these task definition families take the place of the service's.
    #[arg(skip)]
    families: Vec<String>,
}

/// The log of a task, or of one of its containers.
struct Log {
    /// The task label used in line prefixes.
    task: String,
    /// The selected containers.
    containers: Vec<String>,
    /// The task as the masters describe it.
    state: Task,
    request: LogsRequest,
}

impl Logs {
    /// Selects the tasks of several families, which are printed and followed like those of a service.
    pub(super) fn of_families(
        families: Vec<String>,
        (cluster, target): (String, Target),
        (follow, timestamps): (bool, bool),
        (since, tail): (Option<u64>, u32),
    ) -> Self {
        Self {
            tasks: Vec::new(),
            service: Some(String::new()),
            group: None,
            stored: false,
            filter: None,
            container: String::new(),
            follow,
            since,
            tail,
            timestamps,
            cluster,
            target,
            families,
        }
    }

    /// Follows the log of one task until it stops.
    pub(super) fn of_task(task: String, place: (String, Target)) -> Self {
        let tasks = vec![ContainerName { task, container: String::new() }];
        Self { tasks, service: None, ..Self::of_families(Vec::new(), place, (true, false), (None, 0)) }
    }

    pub(super) async fn run(mut self) -> Result<(), Error> {
        let channel = self.target.connect().await?;
        if let [ContainerName { task: name, container }] = self.tasks.clone().as_slice()
            && self.group.is_none()
            && super::task::names_service(&channel, &self.cluster, name).await
        {
            self.service = Some(name.clone());
            self.tasks.clear();
            if !container.is_empty() {
                self.container.clone_from(container);
            }
        }

        if self.stored || self.filter.is_some() || self.group.is_some() {
            return self.print_stored(&channel, self.follow).await;
        }
        let mut client = TaskServiceClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let logs = match &self.service {
            Some(service) => self.service_logs(&channel, service).await?,
            None => match self.task_logs(&mut client).await {
                Err(error) if super::task::is_unknown(&error) => {
                    if self.print_stored(&channel, false).await.is_ok() {
                        return Ok(());
                    }
                    return Err(self.explain(&channel, error).await);
                }
                logs => logs?,
            },
        };
        let is_single_container =
            self.service.is_none() && logs.iter().map(|log| log.containers.len()).sum::<usize>() == 1;
        let printer = Printer::new(self.timestamps, !is_single_container, &logs);
        // The logs of stopped tasks are complete, and may be only on the masters.
        if self.follow
            && (self.service.is_some() || logs.iter().any(|log| log.state.last_status != "STOPPED"))
        {
            return follow::run(&self, &channel, logs, printer).await;
        }
        let mut heads = Vec::new();
        for log in logs {
            match self.open(&channel, &mut client, &log).await {
                Ok(opened) => heads.extend(opened),
                Err(error) if self.service.is_some() => eprintln!("barque: {}: {error}", log.task),
                Err(error) => return Err(error),
            }
        }
        merge::run(heads, printer, false).await
    }

    /// Explains that a task is unknown. Only a single argument can be a service.
    async fn explain(&self, channel: &Channel, error: Error) -> Error {
        let [ContainerName { task, .. }] = self.tasks.as_slice() else { return error };
        super::task::explain_unknown(channel, &self.cluster, task, error).await
    }

    /// Opens a log on its agent or, if that fails and the masters have lines of it, on the masters.
    async fn open(
        &self,
        channel: &Channel,
        client: &mut TaskServiceClient<Channel>,
        log: &Log,
    ) -> Result<Vec<Head>, Error> {
        let live = async {
            let lines = client.logs(LogsRequest { follow: false, ..log.request.clone() }).await?.into_inner();
            Head::open(Lines::Live(log.task.clone(), Box::new(WholeLines::new(lines)))).await
        };
        let error = match live.await {
            Ok(head) => return Ok(vec![head]),
            Err(error) => error,
        };
        let sources = sources::of_task(channel, &log.state, &log.request.container).await.unwrap_or_default();
        let heads = self.open_stored(channel, &sources).await.unwrap_or_default();
        if heads.iter().all(Head::is_empty) {
            return Err(error);
        }
        if log.state.last_status != "STOPPED" {
            eprintln!(
                "barque: {}: showing the stored log, which may lack the latest lines: {error}",
                log.task
            );
        }
        Ok(heads)
    }

    async fn print_stored(&self, channel: &Channel, follow: bool) -> Result<(), Error> {
        let sources = self.sources(channel).await?;
        let is_single_stream = matches!(sources.as_slice(), [Source { streams: Streams::Named(_), .. }]);
        let printer = Printer::new(self.timestamps, !is_single_stream, &[]);
        merge::run(self.open_stored(channel, &sources).await?, printer, follow).await
    }

    /// Returns the stored streams that the options select.
    async fn sources(&self, channel: &Channel) -> Result<Vec<Source>, Error> {
        let found = |name: &str, sources: Vec<Source>| {
            let message =
                format!("{name} has no stored logs: only containers with the awslogs log driver do");
            if sources.is_empty() { Err(Error::CheckFailed(message)) } else { Ok(sources) }
        };
        if let Some(service) = &self.service {
            return found(
                service,
                sources::of_service(channel, (&self.cluster, service), &self.container).await?,
            );
        }
        if let Some(group) = self.group.clone().filter(|_| self.tasks.is_empty()) {
            return Ok(vec![Source { group, streams: Streams::All }]);
        }
        let mut client = TaskServiceClient::new(channel.clone());
        let invoker = Invoker::new(channel.clone());
        let mut all = Vec::new();
        for ContainerName { task, container } in &self.tasks {
            let container = if container.is_empty() { &self.container } else { container };
            let mut sources = match super::task::get(&mut client, &self.cluster, task).await {
                Ok(known) => {
                    let known = known.task.and_then(|view| view.task).unwrap_or_default();
                    sources::of_task(channel, &known, container).await?
                }
                Err(error) if super::task::is_unknown(&error) => {
                    let found = sources::search(&invoker, self.group.as_deref(), (task, container)).await?;
                    if found.is_empty() && self.group.is_none() {
                        return Err(self.explain(channel, error).await);
                    }
                    found
                }
                Err(error) => return Err(error),
            };
            sources.retain(|source| self.group.as_ref().is_none_or(|group| *group == source.group));
            all.extend(found(task, sources)?);
        }
        Ok(all)
    }

    async fn open_stored(&self, channel: &Channel, sources: &[Source]) -> Result<Vec<Head>, Error> {
        let since_ms = self.since.unwrap_or_default();
        let query = Query { pattern: self.filter.clone(), since_ms, tail: self.tail, follow: self.follow };
        let mut heads = Vec::new();
        for source in sources {
            let reader = Reader::new(Invoker::new(channel.clone()), source, query.clone());
            heads.push(Head::open(Lines::Stored(Box::new(reader))).await?);
        }
        Ok(heads)
    }

    async fn task_logs(&self, client: &mut TaskServiceClient<Channel>) -> Result<Vec<Log>, Error> {
        let mut logs = Vec::new();
        for ContainerName { task, container } in &self.tasks {
            let container = if container.is_empty() { &self.container } else { container };
            let found = super::task::get(client, &self.cluster, task).await?.task.unwrap_or_default();
            logs.push(self.log(&found, container));
        }
        Ok(logs)
    }

    /// Returns the logs of a service's tasks, including recently stopped ones.
    async fn service_logs(&self, channel: &Channel, service: &str) -> Result<Vec<Log>, Error> {
        let mut tasks = Vec::new();
        if self.families.is_empty() {
            tasks = super::task::list_service_tasks(channel, &self.cluster, service).await?;
        }
        for family in self.families.iter().cloned() {
            let cluster = self.cluster.clone();
            let desired_status = "ALL".into();
            let request = ListTasksRequest { cluster, family, desired_status, ..ListTasksRequest::default() };
            tasks.extend(channel.list(request).await?.tasks);
        }
        Ok(tasks.iter().map(|task| self.log(task, &self.container)).collect())
    }

    fn log(&self, view: &TaskView, container: &str) -> Log {
        let task = view.task.clone().unwrap_or_default();
        let all = task.containers.iter().map(|container| container.name.clone());
        Log {
            task: crate::output::short(&task.id),
            // The agent rejects an unknown container name and lists the valid ones.
            containers: if container.is_empty() { all.collect() } else { vec![container.to_owned()] },
            request: LogsRequest {
                cluster: self.cluster.clone(),
                task: task.id.clone(),
                container: container.to_owned(),
                follow: self.follow,
                since_ms: self.since.unwrap_or_default(),
                tail: self.tail,
            },
            state: task,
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
