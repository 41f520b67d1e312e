//! The operations on snapshots of etcd, which `barque kubernetes` calls. EKS has no such operations, so they are a
//! service of their own with actions that begin with `barque:`.

use crate::shapes::code;
use crate::stored::{Cluster, ControlPlane, Restore, RestoreStatus, SnapshotReason, Status};
use barque_aws_protocol::shape::{Empty, Operation};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Service, Transaction, View, tags};
use serde::Deserialize;
use serde_json::{Value, json};

/// Returns the service that lists, takes and restores the snapshots of Kubernetes clusters.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../model/snapshots.json"))
        .query::<List>()
        .mutation::<Create>()
        .mutation::<RestoreOne>()
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Request {
    cluster_name: String,
    #[serde(default)]
    snapshot_id: String,
}

fn access(view: &View<'_>, input: &Request) -> Result<Vec<Access>, Error> {
    let scope = view.scope();
    let name = &input.cluster_name;
    let arn = scope.arn("eks", format_args!("cluster/{name}"));
    Ok(vec![Access::on(arn).resource_tags(tags::of::<Cluster>(view, name)?)])
}

fn find(view: &View<'_>, name: &str) -> Result<(Cluster, ControlPlane), Error> {
    let missing = || Error::new(code::RESOURCE_NOT_FOUND, format!("No cluster found for name: {name}."));
    let cluster = view.get::<Cluster>(name)?.ok_or_else(missing)?.value;
    Ok((cluster, view.get::<ControlPlane>(name)?.map(|row| row.value).unwrap_or_default()))
}

/// Returns the control plane of an active cluster.
fn find_active(view: &View<'_>, name: &str) -> Result<ControlPlane, Error> {
    let (cluster, row) = find(view, name)?;
    if cluster.status() != Status::Active || row.cluster.is_empty() {
        return Err(Error::new(
            code::RESOURCE_IN_USE,
            format!("The cluster {name} is not ACTIVE. Wait until it is."),
        ));
    }
    Ok(row)
}

struct List;

impl Operation for List {
    const NAME: &'static str = "ListKubernetesSnapshots";
    type Input = Request;
    type Output = Value;
}

impl Query for List {
    const FIELDS: &'static [&'static str] = &["clusterName"];

    fn access(view: &View<'_>, input: &Request) -> Result<Vec<Access>, Error> {
        access(view, input)
    }

    fn run(view: &View<'_>, input: &Request) -> Result<Value, Error> {
        let (_, row) = find(view, &input.cluster_name)?;
        let snapshots = row.snapshots.iter().map(|snapshot| {
            json!({
                "id": snapshot.id, "createdAtMs": snapshot.created_at_ms, "sizeBytes": snapshot.size_bytes,
                "version": snapshot.version,
                "reason": snapshot.reason().as_str_name().trim_start_matches("SNAPSHOT_REASON_"),
            })
        });
        let mut output = json!({
            "snapshots": Vec::from_iter(snapshots),
            "isSnapshotPending": row.requested_snapshot() != SnapshotReason::Unspecified,
            "snapshotError": row.snapshot_error,
        });
        if let Some(restore) = &row.restore {
            let status = restore.status().as_str_name().trim_start_matches("RESTORE_STATUS_");
            output["restore"] =
                json!({"snapshotId": restore.snapshot, "status": status, "error": restore.error});
        }
        Ok(output)
    }
}

struct Create;

impl Operation for Create {
    const NAME: &'static str = "CreateKubernetesSnapshot";
    type Input = Request;
    type Output = Empty;
}

impl Mutation for Create {
    const FIELDS: &'static [&'static str] = &["clusterName"];

    fn access(view: &View<'_>, input: &Request) -> Result<Vec<Access>, Error> {
        access(view, input)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Request) -> Result<Empty, Error> {
        let mut row = find_active(tx, &input.cluster_name)?;
        row.set_requested_snapshot(SnapshotReason::Manual);
        row.snapshot_error.clear();
        tx.put(&row)?;
        Ok(Empty {})
    }
}

struct RestoreOne;

impl Operation for RestoreOne {
    const NAME: &'static str = "RestoreKubernetesSnapshot";
    type Input = Request;
    type Output = Empty;
}

impl Mutation for RestoreOne {
    const FIELDS: &'static [&'static str] = &["clusterName", "snapshotId"];

    fn access(view: &View<'_>, input: &Request) -> Result<Vec<Access>, Error> {
        access(view, input)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Request) -> Result<Empty, Error> {
        let name = &input.cluster_name;
        let id = &input.snapshot_id;
        let mut row = find_active(tx, name)?;
        if row.snapshots.iter().all(|snapshot| snapshot.id != *id) {
            return Err(Error::new(
                code::RESOURCE_NOT_FOUND,
                format!("The cluster {name} has no snapshot '{id}'."),
            ));
        }
        if let Some(other) = row.restore.as_ref().filter(|restore| restore.status() == RestoreStatus::Copying)
        {
            let message =
                format!("The snapshot {} is being restored. Wait until it has been copied.", other.snapshot);
            return Err(Error::new(code::RESOURCE_IN_USE, message));
        }
        let status = RestoreStatus::Copying.into();
        row.restore =
            Some(Restore { snapshot: id.clone(), requested_at_ms: tx.now().0, status, error: String::new() });
        tx.put(&row)?;
        Ok(Empty {})
    }
}
