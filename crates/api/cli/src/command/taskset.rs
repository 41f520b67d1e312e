//! `barque taskset`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, age, table};
use crate::{document, lookup};
use barque_proto::control::v1::task_set_service_client::TaskSetServiceClient;
use barque_proto::control::v1::{
    CreateTaskSetRequest, DeleteTaskSetRequest, ListTaskSetsRequest, ListTaskSetsResponse,
    PromoteTaskSetRequest, ScaleTaskSetRequest, TaskSetView,
};
use barque_proto::types::v1::Deployment;
use clap::{Args, Subcommand};
use std::path::{Path, PathBuf};

/// Manage task sets.
#[derive(Debug, Subcommand)]
pub enum Taskset {
    /// List the task sets of a service
    Ls(ServiceArgs),
    /// Show a task set
    Show(TaskSetArgs),
    /// Create a task set
    Create {
        #[command(flatten)]
        of: ServiceArgs,
        /// Task definition, as family or family:revision
        #[arg(long, required_unless_present = "file")]
        taskdef: Option<String>,
        /// Take the settings from the output of `barque taskset show -o json`; - is standard input
        #[arg(long, conflicts_with_all = ["taskdef", "scale", "external_id"])]
        file: Option<PathBuf>,
        /// Share of the service's desired count
        #[arg(long, value_name = "PERCENT", default_value_t = 100.0)]
        scale: f64,
        /// Your own identifier for the task set
        #[arg(long, default_value = "")]
        external_id: String,
    },
    /// Change a task set's share of the service's desired count
    Scale {
        #[command(flatten)]
        one: TaskSetArgs,
        /// New share
        #[arg(long, value_name = "PERCENT")]
        scale: f64,
    },
    /// Make a task set the primary task set of its service
    Promote(TaskSetArgs),
    /// Delete a task set
    Rm {
        #[command(flatten)]
        one: TaskSetArgs,
        /// Delete even if its scale is above 0
        #[arg(long)]
        force: bool,
    },
}

/// Arguments that identify a service, with connection and output options.
#[derive(Debug, Args)]
pub struct ServiceArgs {
    /// Service name
    service: String,
    /// Cluster name
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

/// Arguments that identify one task set.
#[derive(Debug, Args)]
pub struct TaskSetArgs {
    #[command(flatten)]
    of: ServiceArgs,
    /// Task set ID, as listed by `barque taskset ls`
    task_set: String,
}

impl Taskset {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Ls(of) => of.output.print(&of.list().await?, |listed| render_table(&listed.task_sets)),
            Self::Show(TaskSetArgs { of, task_set }) => {
                let id_of =
                    |view: &TaskSetView| if view.arn == task_set { view.arn.clone() } else { id(view) };
                let found = lookup::find("taskset", &task_set, of.list().await?.task_sets, id_of)?;
                of.output.print(&found, |found| render_table(std::slice::from_ref(found)))
            }
            Self::Create { of, taskdef, file, scale, external_id } => {
                let settings = match file {
                    Some(file) => read(&file)?,
                    None => CreateTaskSetRequest {
                        task_definition: taskdef.unwrap_or_default(),
                        scale_thousandths: thousandths(scale)?,
                        external_id,
                        ..CreateTaskSetRequest::default()
                    },
                };

                let mut client = TaskSetServiceClient::new(of.target.connect().await?);
                let request = CreateTaskSetRequest { cluster: of.cluster, service: of.service, ..settings };
                let created = client.create_task_set(request).await?.into_inner();
                of.output.print(&created, |created| render_table(created.task_set.as_slice()))
            }
            Self::Scale { one: TaskSetArgs { of, task_set }, scale } => {
                let mut client = TaskSetServiceClient::new(of.target.connect().await?);
                let cluster = of.cluster;
                let service = of.service;
                let scale_thousandths = thousandths(scale)?;
                let request = ScaleTaskSetRequest {
                    cluster,
                    service,
                    task_set,
                    scale_thousandths,
                    ..Default::default()
                };
                let scaled = client.scale_task_set(request).await?.into_inner();
                of.output.print(&scaled, |scaled| render_table(scaled.task_set.as_slice()))
            }
            Self::Promote(TaskSetArgs { of, task_set }) => {
                let mut client = TaskSetServiceClient::new(of.target.connect().await?);
                let request = PromoteTaskSetRequest {
                    cluster: of.cluster,
                    service: of.service,
                    task_set,
                    ..Default::default()
                };
                let promoted = client.promote_task_set(request).await?.into_inner();
                of.output.print(&promoted, |promoted| render_table(promoted.task_set.as_slice()))
            }
            Self::Rm { one: TaskSetArgs { of, task_set }, force } => {
                let mut client = TaskSetServiceClient::new(of.target.connect().await?);
                let request = DeleteTaskSetRequest {
                    cluster: of.cluster,
                    service: of.service,
                    task_set,
                    force,
                    ..Default::default()
                };
                let deleted = client.delete_task_set(request).await?.into_inner();
                of.output.print(&deleted, |deleted| render_table(deleted.task_set.as_slice()))
            }
        }
    }
}

impl ServiceArgs {
    async fn list(&self) -> Result<ListTaskSetsResponse, Error> {
        let mut client = TaskSetServiceClient::new(self.target.connect().await?);
        let request = ListTaskSetsRequest {
            cluster: self.cluster.clone(),
            service: self.service.clone(),
            ..Default::default()
        };
        Ok(client.list_task_sets(request).await?.into_inner())
    }
}

/// Returns the request that creates the task set in `file`, without a cluster and a service.
fn read(file: &Path) -> Result<CreateTaskSetRequest, Error> {
    let shown: Deployment = document::read(file, "/deployment")?;
    let task_set = shown.task_set.unwrap_or_default();
    let has_strategy = !task_set.capacity_provider_strategy.is_empty();

    Ok(CreateTaskSetRequest {
        task_definition: format!("{}:{}", shown.family, shown.revision),
        scale_thousandths: task_set.scale_thousandths,
        external_id: task_set.external_id,
        capacity_provider_strategy: task_set.capacity_provider_strategy,
        tags: task_set.tags,
        launch_type: if has_strategy { String::new() } else { task_set.launch_type },
        network_configuration: task_set.network_configuration,
        routing: task_set.routing,
        ..CreateTaskSetRequest::default()
    })
}

fn id(view: &TaskSetView) -> String {
    format!("ecs-svc/{:019}", view.deployment.as_ref().map_or(0, |deployment| deployment.id))
}

fn thousandths(percent: f64) -> Result<u32, Error> {
    if !(0.0..=100.0).contains(&percent) {
        return Err(Error::Input(format!("{percent} is not between 0 and 100 percent")));
    }
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the value is between 0 and 100,000"
    )]
    let thousandths = (percent * 1000.0).round() as u32;
    Ok(thousandths)
}

fn render_table(task_sets: &[TaskSetView]) -> String {
    let rows = task_sets.iter().map(|view| {
        let deployment = view.deployment.clone().unwrap_or_default();
        let task_set = deployment.task_set.unwrap_or_default();
        vec![
            id(view),
            if task_set.external_id.is_empty() { "-".into() } else { task_set.external_id },
            deployment.status,
            format!("{}:{}", deployment.family, deployment.revision),
            format!("{} %", f64::from(task_set.scale_thousandths) / 1000.0),
            deployment.desired_count.to_string(),
            view.running_count.to_string(),
            view.pending_count.to_string(),
            view.stability_status.clone(),
            age(deployment.created_at_ms),
        ]
    });
    let header = [
        "task set",
        "name",
        "status",
        "definition",
        "scale",
        "desired",
        "running",
        "pending",
        "stability",
        "age",
    ];
    table(&header, rows)
}
