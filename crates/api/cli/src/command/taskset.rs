//! `barque taskset`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, age, table};
use barque_proto::control::v1::task_set_service_client::TaskSetServiceClient;
use barque_proto::control::v1::{
    CreateTaskSetRequest, DeleteTaskSetRequest, ListTaskSetsRequest, PromoteTaskSetRequest,
    ScaleTaskSetRequest, TaskSetView,
};
use clap::{Args, Subcommand};

/// Manage task sets.
#[derive(Debug, Subcommand)]
pub enum Taskset {
    /// List the task sets of a service
    Ls(ServiceArgs),
    /// Create a task set
    Create {
        #[command(flatten)]
        of: ServiceArgs,
        /// Task definition, as family or family:revision
        #[arg(long)]
        taskdef: String,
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
            Self::Ls(ServiceArgs { service, cluster, target, output }) => {
                let mut client = TaskSetServiceClient::new(target.connect().await?);
                let request = ListTaskSetsRequest { cluster, service, ..Default::default() };
                let listed = client.list_task_sets(request).await?.into_inner();
                output.print(&listed, |listed| render_table(&listed.task_sets))
            }
            Self::Create {
                of: ServiceArgs { service, cluster, target, output },
                taskdef,
                scale,
                external_id,
            } => {
                let mut client = TaskSetServiceClient::new(target.connect().await?);
                let request = CreateTaskSetRequest {
                    cluster,
                    service,
                    task_definition: taskdef,
                    scale_thousandths: thousandths(scale)?,
                    external_id,
                    ..CreateTaskSetRequest::default()
                };
                let created = client.create_task_set(request).await?.into_inner();
                output.print(&created, |created| render_table(created.task_set.as_slice()))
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
            format!("ecs-svc/{:019}", deployment.id),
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
