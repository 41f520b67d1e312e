//! The snapshots of a cluster's etcd.

use super::POLL_INTERVAL;
use crate::error::Error;
use crate::invoke::{Invoker, text};
use crate::output::{age, print, table};
use serde_json::{Value, json};

pub(super) async fn list(invoker: &Invoker, name: &str) -> Result<Value, Error> {
    invoker.call("barque:ListKubernetesSnapshots", json!({"clusterName": name})).await
}

pub(super) async fn take(invoker: &Invoker, name: &str) -> Result<(), Error> {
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

pub(super) async fn restore(invoker: &Invoker, name: &str, snapshot: &str) -> Result<(), Error> {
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
            _ => format!("Starting the control plane. `barque kubernetes show {name}` shows its progress."),
        };
        if status != reported {
            print(&message)?;
            reported = status;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

pub(super) fn render(listed: &Value) -> String {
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
