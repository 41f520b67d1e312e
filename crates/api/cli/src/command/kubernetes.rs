//! `barque kubernetes`.

use crate::connection::Target;
use crate::error::Error;
use crate::invoke::{Invoker, print_document, text};
use crate::output::{Output, age, print, table};
use clap::Subcommand;
use serde_json::{Value, json};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Manage the snapshots of Kubernetes clusters.
#[derive(Debug, Subcommand)]
pub enum Kubernetes {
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
            Self::Snapshots { name, target, output } => {
                print_document(output, &list(&Invoker::connect(&target).await?, &name).await?, render)
            }
            Self::Snapshot { name, target } => snapshot(&Invoker::connect(&target).await?, &name).await,
            Self::Restore { name, snapshot, target } => {
                restore(&Invoker::connect(&target).await?, &name, &snapshot).await
            }
        }
    }
}

async fn list(invoker: &Invoker, name: &str) -> Result<Value, Error> {
    invoker.call("barque:ListKubernetesSnapshots", json!({"clusterName": name})).await
}

async fn snapshot(invoker: &Invoker, name: &str) -> Result<(), Error> {
    invoker.call("barque:CreateKubernetesSnapshot", json!({"clusterName": name})).await?;
    loop {
        let listed = list(invoker, name).await?;
        if listed["isSnapshotPending"] != true {
            let newest = listed["snapshots"].as_array().and_then(|snapshots| snapshots.last());
            return print(&newest.map(|snapshot| text(&snapshot["id"])).unwrap_or_default());
        }
        let error = text(&listed["snapshotError"]);
        if !error.is_empty() {
            return Err(Error::CheckFailed(format!(
                "failed to take a snapshot; the leader keeps trying: {error}"
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn restore(invoker: &Invoker, name: &str, snapshot: &str) -> Result<(), Error> {
    invoker
        .call("barque:RestoreKubernetesSnapshot", json!({"clusterName": name, "snapshotId": snapshot}))
        .await?;
    let mut reported = String::new();
    loop {
        let restore = list(invoker, name).await?["restore"].take();
        let status = text(&restore["status"]);
        let message = match status.as_str() {
            _ if restore["snapshotId"] != snapshot => {
                return Err(Error::CheckFailed("another restore has superseded this one".to_owned()));
            }
            "SUCCESSFUL" => return print(&format!("Restored {name} from {snapshot}.")),
            "FAILED" => {
                let cause = text(&restore["error"]);
                return Err(Error::CheckFailed(format!("the restore failed, and changed nothing: {cause}")));
            }
            "COPYING" => "Copying the snapshot to a new etcd member.".to_owned(),
            _ => format!(
                "Starting the control plane. `aws eks describe-cluster --name {name}` shows its progress."
            ),
        };
        if status != reported {
            print(&message)?;
            reported = status;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn render(listed: &Value) -> String {
    let rows = listed["snapshots"].as_array().into_iter().flatten().map(|snapshot| {
        vec![
            text(&snapshot["id"]),
            age(snapshot["createdAtMs"].as_u64().unwrap_or_default()),
            text(&snapshot["reason"]).to_lowercase(),
            text(&snapshot["version"]),
            format!("{:.1} MiB", snapshot["sizeBytes"].as_f64().unwrap_or_default() / f64::from(1 << 20)),
        ]
    });
    table(&["ID", "AGE", "REASON", "VERSION", "SIZE"], rows)
}
