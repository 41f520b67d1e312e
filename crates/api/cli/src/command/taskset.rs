//! `barque taskset`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, age, table};
use barque_proto::control::v1::task_sets_client::TaskSetsClient;
use barque_proto::control::v1::{
    CreateTaskSetRequest, DeleteTaskSetRequest, ListTaskSetsRequest, PromoteTaskSetRequest,
    ScaleTaskSetRequest, TaskSetView,
};
use clap::{Args, Subcommand};

/// What to do with task sets.
#[derive(Debug, Subcommand)]
pub enum Taskset {
    /// List the task sets of a service
    Ls(Of),
    /// Create a task set
    Create {
        #[command(flatten)]
        of: Of,
        /// family or family:revision
        #[arg(long)]
        taskdef: String,
        /// Which part of the service's count it has
        #[arg(long, value_name = "PERCENT", default_value_t = 100.0)]
        scale: f64,
        /// A name of your own
        #[arg(long, default_value = "")]
        external_id: String,
    },
    /// Give a task set another part of the service's count
    Scale {
        #[command(flatten)]
        one: One,
        /// Which part
        #[arg(long, value_name = "PERCENT")]
        scale: f64,
    },
    /// Make a task set the primary one of its service
    Promote(One),
    /// Delete a task set
    Rm {
        #[command(flatten)]
        one: One,
        /// Even if it should have tasks
        #[arg(long)]
        force: bool,
    },
}

/// A service, and how to print.
#[derive(Debug, Args)]
pub struct Of {
    /// The service
    service: String,
    /// The cluster
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

/// One task set.
#[derive(Debug, Args)]
pub struct One {
    #[command(flatten)]
    of: Of,
    /// The task set, as `barque taskset ls` shows it
    task_set: String,
}

impl Taskset {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Ls(Of { service, cluster, target, output }) => {
                let mut client = TaskSetsClient::new(target.connect().await?);
                let request = ListTaskSetsRequest { cluster, service, stale: false };
                let listed = client.list_task_sets(request).await?.into_inner();
                output.print(&listed, |listed| people(&listed.task_sets))
            }
            Self::Create { of: Of { service, cluster, target, output }, taskdef, scale, external_id } => {
                let mut client = TaskSetsClient::new(target.connect().await?);
                let request = CreateTaskSetRequest {
                    cluster,
                    service,
                    task_definition: taskdef,
                    scale_thousandths: thousandths(scale)?,
                    external_id,
                    ..CreateTaskSetRequest::default()
                };
                let created = client.create_task_set(request).await?.into_inner();
                output.print(&created, |created| people(created.task_set.as_slice()))
            }
            Self::Scale { one: One { of, task_set }, scale } => {
                let mut client = TaskSetsClient::new(of.target.connect().await?);
                let (cluster, service) = (of.cluster, of.service);
                let scale_thousandths = thousandths(scale)?;
                let request = ScaleTaskSetRequest { cluster, service, task_set, scale_thousandths };
                let scaled = client.scale_task_set(request).await?.into_inner();
                of.output.print(&scaled, |scaled| people(scaled.task_set.as_slice()))
            }
            Self::Promote(One { of, task_set }) => {
                let mut client = TaskSetsClient::new(of.target.connect().await?);
                let request = PromoteTaskSetRequest { cluster: of.cluster, service: of.service, task_set };
                let promoted = client.promote_task_set(request).await?.into_inner();
                of.output.print(&promoted, |promoted| people(promoted.task_set.as_slice()))
            }
            Self::Rm { one: One { of, task_set }, force } => {
                let mut client = TaskSetsClient::new(of.target.connect().await?);
                let request =
                    DeleteTaskSetRequest { cluster: of.cluster, service: of.service, task_set, force };
                let deleted = client.delete_task_set(request).await?.into_inner();
                of.output.print(&deleted, |deleted| people(deleted.task_set.as_slice()))
            }
        }
    }
}

fn thousandths(percent: f64) -> Result<u32, Error> {
    if !(0.0..=100.0).contains(&percent) {
        return Err(Error::Input(format!("{percent} is not between 0 and 100 percent")));
    }
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is within 0 to 100 000")]
    let thousandths = (percent * 1000.0).round() as u32;
    Ok(thousandths)
}

fn people(task_sets: &[TaskSetView]) -> String {
    let rows = task_sets.iter().map(|view| {
        let known = view.deployment.clone().unwrap_or_default();
        let told = known.task_set.unwrap_or_default();
        vec![
            format!("ecs-svc/{:019}", known.id),
            if told.external_id.is_empty() { "-".into() } else { told.external_id },
            known.status,
            format!("{}:{}", known.family, known.revision),
            format!("{} %", f64::from(told.scale_thousandths) / 1000.0),
            known.desired_count.to_string(),
            view.running_count.to_string(),
            view.pending_count.to_string(),
            view.stability_status.clone(),
            age(known.created_at_ms),
        ]
    });
    let head = [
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
    table(&head, rows)
}
