//! `barque task`.

mod name;

pub(super) use name::{explain_unknown, is_unknown, names_service, resolve};

use crate::connection::{MESSAGE_BYTES_MAX, Target};
use crate::error::Error;
use crate::output::{Output, age, key_values, short, table, time, time_left};
use crate::wait::{self, Progress};
use barque_client::Channel;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{
    GetTaskRequest, GetTaskResponse, ListStoppedTasksRequest, ListTasksRequest, ProtectTasksRequest,
    StopTaskRequest, TaskView,
};
use clap::{Args, Subcommand};

/// Manage tasks.
#[derive(Debug, Subcommand)]
pub enum Task {
    /// List tasks
    Ls {
        /// Only tasks of this service
        #[arg(long, default_value = "")]
        service: String,
        /// Only tasks of this family
        #[arg(long, default_value = "")]
        family: String,
        /// Only tasks on this instance
        #[arg(long, default_value = "")]
        instance: String,
        /// List stopped tasks instead of running ones
        #[arg(long, conflicts_with = "all")]
        stopped: bool,
        /// With --stopped: include archived tasks that stopped since a duration ago (2d, 3h) or a time
        /// (2026-11-23T10:00:00Z)
        #[arg(long, requires = "stopped", conflicts_with = "instance", value_parser = super::logs::since)]
        since: Option<u64>,
        /// List both running and stopped tasks
        #[arg(long, short = 'a')]
        all: bool,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Show a task
    Show(TaskArgs),
    /// Protect a service task from scale-in and deployments
    Protect {
        #[command(flatten)]
        one: TaskArgs,
        /// Duration of the protection in minutes; 0 removes it
        #[arg(long, default_value_t = 120)]
        minutes: u32,
    },
    /// Stop a task
    Stop {
        #[command(flatten)]
        one: TaskArgs,
        /// Stop reason to record on the task
        #[arg(long, default_value = "")]
        reason: String,
        /// Wait until the task has stopped
        #[arg(long)]
        wait: bool,
        /// Maximum seconds to wait
        #[arg(long, default_value_t = 120, value_name = "SECONDS")]
        timeout: u64,
    },
    /// Discard a task; as in ECS, it remains among the stopped tasks for an hour
    Rm {
        #[command(flatten)]
        one: TaskArgs,
        /// Stop the task if it is running
        #[arg(long, short = 'f')]
        force: bool,
    },
}

/// Cluster, connection and output options.
#[derive(Debug, Args)]
pub struct CommonArgs {
    /// Cluster name
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

/// Arguments that identify one task.
#[derive(Debug, Args)]
pub struct TaskArgs {
    /// Task ID, unique ID prefix or ARN
    task: String,
    #[command(flatten)]
    scope: CommonArgs,
}

impl Task {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Ls { service, family, since: Some(since_ms), scope, .. } => {
                let cluster = scope.cluster.clone();
                let request =
                    ListStoppedTasksRequest { cluster, service, family, since_ms, ..Default::default() };
                let listed = scope.target.connect().await?.list(request).await?;
                scope.output.print(&listed, |listed| render_stopped(&listed.tasks))
            }
            Self::Ls { service, family, instance, stopped, all, scope, since: None } => {
                let desired_status = if all {
                    "ALL"
                } else if stopped {
                    "STOPPED"
                } else {
                    "RUNNING"
                };
                let request = ListTasksRequest {
                    cluster: scope.cluster.clone(),
                    service,
                    family,
                    instance,
                    desired_status: desired_status.into(),
                    ..ListTasksRequest::default()
                };
                let listed = scope.target.connect().await?.list(request).await?;
                scope.output.print(&listed, |listed| render_table(&listed.tasks))
            }
            Self::Show(TaskArgs { task, scope }) => {
                let mut client = client(&scope.target).await?;
                let found = get(&mut client, &scope.cluster, &task).await?;
                scope
                    .output
                    .print(&found, |found| found.task.as_ref().map(render_details).unwrap_or_default())
            }
            Self::Rm { one, force } => remove(one, force).await,
            Self::Protect { one, minutes } => protect(one, minutes).await,
            Self::Stop { one: TaskArgs { task, scope }, reason, wait, timeout } => {
                let mut client = client(&scope.target).await?;
                let request =
                    StopTaskRequest { cluster: scope.cluster.clone(), task, reason, ..Default::default() };
                let mut stopped = client.stop_task(request).await?.into_inner();
                if wait {
                    let id = id(stopped.task.as_ref());
                    stopped.task = until_stopped(&mut client, &scope, &id, timeout).await?.task;
                }
                scope.output.print(&stopped, |stopped| render_table(stopped.task.as_slice()))
            }
        }
    }
}

async fn protect(TaskArgs { task, scope }: TaskArgs, minutes: u32) -> Result<(), Error> {
    let mut client = client(&scope.target).await?;
    let found = get(&mut client, &scope.cluster, &task).await?;

    let tasks = vec![id(found.task.as_ref())];
    let request = ProtectTasksRequest { cluster: scope.cluster, tasks, minutes, ..Default::default() };
    let protected = client.protect_tasks(request).await?.into_inner();
    if let Some(failure) = protected.failures.first() {
        return Err(Error::Input(failure.detail.clone()));
    }
    scope.output.print(&protected, |protected| render_table(&protected.tasks))
}

async fn remove(TaskArgs { task, scope }: TaskArgs, force: bool) -> Result<(), Error> {
    let mut client = client(&scope.target).await?;
    let found = get(&mut client, &scope.cluster, &task).await?.task.and_then(|view| view.task);
    if !force && found.is_some_and(|task| task.desired_status != "STOPPED") {
        return Err(Error::Input(format!("the task {task} is running; pass --force to stop it")));
    }

    let request = StopTaskRequest { cluster: scope.cluster, task, ..Default::default() };
    let stopped = client.stop_task(request).await?.into_inner();
    scope.output.print(&stopped, |stopped| render_table(stopped.task.as_slice()))
}

async fn client(target: &Target) -> Result<TaskServiceClient<Channel>, Error> {
    Ok(TaskServiceClient::new(target.connect().await?).max_decoding_message_size(MESSAGE_BYTES_MAX))
}

/// Lists a service's tasks, including recently stopped ones.
pub(super) async fn list_service_tasks(
    channel: &Channel,
    cluster: &str,
    service: &str,
) -> Result<Vec<TaskView>, Error> {
    let request = ListTasksRequest {
        cluster: cluster.into(),
        service: service.into(),
        desired_status: "ALL".into(),
        ..ListTasksRequest::default()
    };
    Ok(channel.list(request).await?.tasks)
}

/// Lists the tasks of one deployment of a service, including the stopped ones.
pub(super) async fn list_deployment_tasks(
    channel: &Channel,
    cluster: &str,
    service: &str,
    deployment: u64,
) -> Result<Vec<TaskView>, Error> {
    let mut tasks = list_service_tasks(channel, cluster, service).await?;
    tasks.retain(|view| view.task.as_ref().is_some_and(|task| task.deployment == deployment));
    Ok(tasks)
}

/// Fetches a task with a linearizable read.
pub(super) async fn get(
    client: &mut TaskServiceClient<Channel>,
    cluster: &str,
    task: &str,
) -> Result<GetTaskResponse, Error> {
    let request = GetTaskRequest { cluster: cluster.into(), task: task.into(), stale: false };
    Ok(client.get_task(request).await?.into_inner())
}

async fn until_stopped(
    client: &mut TaskServiceClient<Channel>,
    scope: &CommonArgs,
    id: &str,
    timeout_s: u64,
) -> Result<GetTaskResponse, Error> {
    wait::until(timeout_s, scope.output.is_json(), async || {
        let found = get(client, &scope.cluster, id).await?;
        let status = last_status(found.task.as_ref());
        if status == "STOPPED" {
            Ok(Progress::Reached(found))
        } else {
            Ok(Progress::NotYet(format!("task {status}")))
        }
    })
    .await
}

/// Returns the task's ID.
pub(super) fn id(view: Option<&TaskView>) -> String {
    view.and_then(|view| view.task.as_ref()).map(|task| task.id.clone()).unwrap_or_default()
}

/// Returns the task's `lastStatus`.
pub(super) fn last_status(view: Option<&TaskView>) -> String {
    view.and_then(|view| view.task.as_ref()).map(|task| task.last_status.clone()).unwrap_or_default()
}

/// Renders tasks as a table.
pub(super) fn render_table(tasks: &[TaskView]) -> String {
    let rows = tasks.iter().map(|view| {
        let task = view.task.clone().unwrap_or_default();
        let service = if task.service.is_empty() { "-".into() } else { task.service.clone() };
        vec![
            short(&task.id),
            format!("{}:{}", task.family, task.revision),
            service,
            status(view),
            view.instance_name.clone(),
            view.zone.clone(),
            ports(view),
            age(task.created_at_ms),
        ]
    });
    table(&["task", "definition", "service", "status", "instance", "zone", "ports", "age"], rows)
}

/// Renders stopped tasks as a table, with their stop time and reason.
fn render_stopped(tasks: &[TaskView]) -> String {
    let rows = tasks.iter().map(|view| {
        let task = view.task.clone().unwrap_or_default();
        let exits = task.containers.iter().filter_map(|container| container.exit_code);
        let exits: Vec<String> = exits.map(|code| code.to_string()).collect();
        vec![
            short(&task.id),
            format!("{}:{}", task.family, task.revision),
            if task.service.is_empty() { "-".into() } else { task.service.clone() },
            time(task.stopped_at_ms),
            if exits.is_empty() { "-".into() } else { exits.join(", ") },
            task.stop_code.clone(),
            task.stopped_reason.clone(),
        ]
    });
    table(&["task", "definition", "service", "stopped", "exit", "code", "reason"], rows)
}

fn status(view: &TaskView) -> String {
    let task = view.task.clone().unwrap_or_default();
    let has_agent = !task.instance.is_empty() && task.last_status != "STOPPED";
    let suffix = if has_agent && !view.connected { " (agent disconnected)" } else { "" };
    format!("{}{suffix}", task.last_status)
}

fn ports(view: &TaskView) -> String {
    let containers = view.task.iter().flat_map(|task| &task.containers);
    let bindings = containers.flat_map(|container| &container.network_bindings);
    let ports = bindings.map(|binding| {
        let row = |first: u32| match binding.port_count {
            0 | 1 => first.to_string(),
            count => format!("{first}-{}", first + count - 1),
        };
        format!("{}->{}", row(binding.host_port), row(binding.container_port))
    });
    let ports: Vec<String> = ports.collect();
    if ports.is_empty() { "-".into() } else { ports.join(", ") }
}

/// Renders the details of one task.
pub(super) fn render_details(view: &TaskView) -> String {
    let task = view.task.clone().unwrap_or_default();
    let mut lines = vec![
        ("task", task.id.clone()),
        ("arn", view.arn.clone()),
        ("definition", format!("{}:{}", task.family, task.revision)),
        ("group", task.group.clone()),
        ("status", format!("{}, desired {}", status(view), task.desired_status)),
        ("health", task.health.clone()),
        ("instance", format!("{} ({}) in {}", view.instance_name, short(&task.instance), view.zone)),
        ("created", time(task.created_at_ms)),
        ("started", time(task.started_at_ms)),
    ];
    if let Some(interface) = &task.interface {
        lines.push(("address", interface.address.clone()));
    }
    if task.protected_until_ms != 0 {
        lines.push(("protected for", time_left(task.protected_until_ms)));
    }
    if !task.stop_code.is_empty() {
        lines.push(("stopped", time(task.stopped_at_ms)));
        lines.push(("stop code", task.stop_code.clone()));
        lines.push(("reason", task.stopped_reason.clone()));
    }
    let rows = task.containers.iter().map(|container| {
        vec![
            container.name.clone(),
            container.last_status.clone(),
            container.exit_code.map_or_else(|| "-".into(), |code| code.to_string()),
            container.restart_count.to_string(),
            container.health.clone(),
            container.image.clone(),
            container.reason.clone(),
        ]
    });
    format!(
        "{}\n{}",
        key_values(&lines),
        table(&["container", "status", "exit", "restarts", "health", "image", "reason"], rows)
    )
}
