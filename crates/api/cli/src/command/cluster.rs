//! `barque cluster`.

use crate::connection::Target;
use crate::document::{self, Edit, changed};
use crate::error::Error;
use crate::invoke::Invoker;
use crate::output::{Output, table};
use barque_client::Channel;
use barque_proto::control::v1::cluster_service_client::ClusterServiceClient;
use barque_proto::control::v1::{
    ClusterView, CreateClusterRequest, CreateClusterResponse, DeleteClusterRequest, GetClusterRequest,
    GetClusterResponse, ListClustersRequest, UpdateClusterRequest,
};
use barque_proto::types::v1;
use clap::Subcommand;
use serde_json::json;
use std::path::{Path, PathBuf};

/// The place of the cluster in the output of `show`.
const POINTER: &str = "/cluster/cluster";
/// The fields that a file can change.
const EDITABLE: [&str; 5] = [
    "settings/container_insights",
    "settings/execute_command",
    "settings/capacity",
    "settings/default_namespace_arn",
    "tags",
];

/// Manage clusters.
#[derive(Debug, Subcommand)]
pub enum Cluster {
    /// List clusters
    Ls {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Show a cluster
    Show {
        /// Cluster name
        #[arg(default_value = "default")]
        name: String,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Create a cluster
    Create {
        /// Cluster name
        name: String,
        /// Take the settings from the output of `barque cluster show -o json`; - is standard input
        #[arg(long)]
        file: Option<PathBuf>,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Change a cluster's settings, capacity providers and tags
    Update {
        /// Cluster name
        name: String,
        #[command(flatten)]
        edit: Edit,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Delete an empty cluster
    Rm {
        /// Cluster name
        name: String,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
}

impl Cluster {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Ls { target, output } => {
                let all = target.connect().await?.list(ListClustersRequest::default()).await?;
                output.print(&all, |all| render_table(&all.clusters))
            }
            Self::Show { name, target, output } => show(&target.connect().await?, &name, output).await,
            Self::Create { name, file, target, output } => {
                let channel = target.connect().await?;
                let created = create(&channel, name, file.as_deref()).await?;
                output.print(&created, |created| render_table(created.cluster.as_slice()))
            }
            Self::Update { name, edit, target, output } => {
                let channel = target.connect().await?;
                let view = get(&channel, &name).await?.cluster.unwrap_or_default();
                let current = view.cluster.unwrap_or_default();
                let wanted = document::read_edit(&edit.file, POINTER, &current, &EDITABLE)?;

                apply_settings(&channel, &wanted, &current).await?;
                super::tag::replace(&channel, view.arn, &wanted.tags, &current.tags).await?;
                show(&channel, &name, output).await
            }
            Self::Rm { name, target, output } => {
                let request = DeleteClusterRequest { cluster: name, ..Default::default() };
                let deleted = ClusterServiceClient::new(target.connect().await?)
                    .delete_cluster(request)
                    .await?
                    .into_inner();
                output.print(&deleted, |deleted| render_table(deleted.cluster.as_slice()))
            }
        }
    }
}

async fn get(channel: &Channel, name: &str) -> Result<GetClusterResponse, Error> {
    let request = GetClusterRequest { cluster: name.to_owned(), stale: false };
    Ok(ClusterServiceClient::new(channel.clone()).get_cluster(request).await?.into_inner())
}

async fn show(channel: &Channel, name: &str, output: Output) -> Result<(), Error> {
    output.print(&get(channel, name).await?, |found| render_table(found.cluster.as_slice()))
}

async fn create(
    channel: &Channel,
    name: String,
    file: Option<&Path>,
) -> Result<CreateClusterResponse, Error> {
    let mut client = ClusterServiceClient::new(channel.clone());
    let request = CreateClusterRequest { name: name.clone(), ..Default::default() };
    let Some(file) = file else { return Ok(client.create_cluster(request).await?.into_inner()) };

    let wanted: v1::Cluster = document::read(file, POINTER)?;

    // `CreateCluster` also succeeds for an existing cluster, whose settings must not be overwritten.
    let existing = get(channel, &name).await.ok().and_then(|found| found.cluster?.cluster);
    if existing.is_some_and(|cluster| cluster.active) {
        let message = format!("the cluster {name} already exists; `barque cluster update {name}` changes it");
        return Err(Error::Input(message));
    }

    let created =
        client.create_cluster(CreateClusterRequest { tags: wanted.tags.clone(), ..request }).await?;
    let current = created.into_inner().cluster.and_then(|view| view.cluster).unwrap_or_default();
    let applied = apply_settings(channel, &wanted, &current).await;
    applied.map_err(|error| document::incomplete("cluster", &name, &error))?;
    Ok(CreateClusterResponse { cluster: get(channel, &name).await?.cluster })
}

async fn apply_settings(channel: &Channel, wanted: &v1::Cluster, current: &v1::Cluster) -> Result<(), Error> {
    let new = wanted.settings.clone().unwrap_or_default();
    let old = current.settings.clone().unwrap_or_default();
    if new == old {
        return Ok(());
    }

    let request = UpdateClusterRequest {
        cluster: current.name.clone(),
        container_insights: changed(new.container_insights, &old.container_insights).unwrap_or_default(),
        execute_command: changed(new.execute_command, &old.execute_command).map(Option::unwrap_or_default),
        capacity: changed(new.capacity, &old.capacity).map(Option::unwrap_or_default),
        expected_version: Some(current.version),
    };
    ClusterServiceClient::new(channel.clone()).update_cluster(request).await?;

    // Only the AWS API resolves a namespace, and an empty one removes the default.
    if let Some(namespace) = changed(new.default_namespace_arn, &old.default_namespace_arn) {
        let input = json!({"cluster": current.name, "serviceConnectDefaults": {"namespace": namespace}});
        let updated = Invoker::new(channel.clone()).call("ecs:UpdateCluster", input).await;
        updated.map_err(|error| document::interrupted("cluster", &current.name, &error))?;
    }
    Ok(())
}

fn render_table(clusters: &[ClusterView]) -> String {
    let rows = clusters.iter().map(|view| {
        let cluster = view.cluster.clone().unwrap_or_default();
        vec![
            cluster.name,
            if cluster.active { "ACTIVE".into() } else { "INACTIVE".into() },
            view.instance_count.to_string(),
            view.active_service_count.to_string(),
            view.running_task_count.to_string(),
            view.pending_task_count.to_string(),
            format!("{} %", view.cpu_reservation_percent),
            format!("{} %", view.memory_reservation_percent),
        ]
    });
    table(&["cluster", "status", "instances", "services", "running", "pending", "cpu", "memory"], rows)
}
