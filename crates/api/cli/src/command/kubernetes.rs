//! `barque kubernetes`.

mod cluster;
mod create;
mod delete;
mod images;
mod kubeconfig;
mod snapshot;
mod update;

use crate::connection::Target;
use crate::error::Error;
use crate::invoke::{Invoker, print_document};
use crate::output::Output;
use clap::Subcommand;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Manage Kubernetes clusters and their snapshots.
#[derive(Debug, Subcommand)]
pub enum Kubernetes {
    /// Create a cluster with its roles and nodes, and add it to the kubeconfig; repeat the command to resume it
    Create(create::Create),
    /// List clusters
    Ls {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Show a cluster, its node groups and their problems
    Show {
        /// Name of the EKS cluster
        name: String,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Upgrade a cluster and its nodes, or change the number of nodes
    Update(update::Update),
    /// Delete a cluster, its nodes, volumes and load balancers, and the roles that `create` made
    Rm(delete::Delete),
    /// Add a cluster to the kubeconfig, and make it the current context
    Kubeconfig(kubeconfig::Kubeconfig),
    /// Print a login for kubectl, which runs this command itself
    Token(kubeconfig::Token),
    /// Build the images of control planes and nodes, and push them to the built-in registry
    Images(images::Images),
    /// List the snapshots of a cluster's etcd
    Snapshots {
        /// Name of the EKS cluster
        name: String,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Take a snapshot of a cluster's etcd, and print its ID
    Snapshot {
        /// Name of the EKS cluster
        name: String,
        #[command(flatten)]
        target: Target,
    },
    /// Replace all objects of a cluster with those of a snapshot, and wait until the cluster is ready
    Restore {
        /// Name of the EKS cluster
        name: String,
        /// ID of the snapshot. All later changes are lost
        snapshot: String,
        #[command(flatten)]
        target: Target,
    },
}

impl Kubernetes {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Create(command) => command.run().await,
            Self::Ls { target, output } => cluster::list(&Invoker::connect(&target).await?, output).await,
            Self::Show { name, target, output } => {
                cluster::Cluster { client: Invoker::connect(&target).await?, name }.show(output).await
            }
            Self::Update(command) => command.run().await,
            Self::Rm(command) => command.run().await,
            Self::Kubeconfig(command) => command.run().await,
            Self::Token(command) => command.run().await,
            Self::Images(command) => command.run().await,
            Self::Snapshots { name, target, output } => print_document(
                output,
                &snapshot::list(&Invoker::connect(&target).await?, &name).await?,
                snapshot::render,
            ),
            Self::Snapshot { name, target } => snapshot::take(&Invoker::connect(&target).await?, &name).await,
            Self::Restore { name, snapshot, target } => {
                snapshot::restore(&Invoker::connect(&target).await?, &name, &snapshot).await
            }
        }
    }
}
