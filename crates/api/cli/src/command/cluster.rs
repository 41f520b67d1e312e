//! `barque cluster`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, table};
use barque_proto::control::v1::cluster_service_client::ClusterServiceClient;
use barque_proto::control::v1::{
    ClusterView, CreateClusterRequest, DeleteClusterRequest, GetClusterRequest, ListClustersRequest,
};
use clap::Subcommand;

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
            Self::Show { name, target, output } => {
                let request = GetClusterRequest { cluster: name, stale: false };
                let found = ClusterServiceClient::new(target.connect().await?)
                    .get_cluster(request)
                    .await?
                    .into_inner();
                output.print(&found, |found| render_table(found.cluster.as_slice()))
            }
            Self::Create { name, target, output } => {
                let request = CreateClusterRequest { name, tags: Vec::new(), ..Default::default() };
                let created = ClusterServiceClient::new(target.connect().await?)
                    .create_cluster(request)
                    .await?
                    .into_inner();
                output.print(&created, |created| render_table(created.cluster.as_slice()))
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
