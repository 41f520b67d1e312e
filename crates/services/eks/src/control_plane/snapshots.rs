//! Copies snapshots of etcd to the blob store, and deletes those that are no longer kept.

use super::etcd::Etcd;
use super::{observe, update};
use crate::driver::{ClusterContext, DriverError, Progress};
use crate::settings::{self, Settings};
use crate::stored::{ControlPlane, RestoreStatus, Snapshot, SnapshotReason, Stage};
use crate::tunnel::{self, JSON};
use barque_model::Timestamp;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::{StreamExt, TryStreamExt};
use http_body_util::BodyExt;
use hyper::Method;
use object_store::path::Path;
use object_store::{ObjectStoreExt, WriteMultipart};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::io;
use std::time::Duration;
use tokio_util::codec::{FramedRead, LinesCodec};
use tokio_util::io::StreamReader;

/// The number of snapshots that a cluster keeps of its upgrades, and the number of manual ones.
const REQUESTED_COUNT: usize = 5;
/// The timeout for each piece of a snapshot.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// The delay after a failure.
const RETRY_BACKOFF: Duration = Duration::from_secs(10);
/// etcd sends 32 KiB at a time.
const LINE_BYTES_MAX: usize = 4 << 20;

fn directory(row: &ControlPlane) -> Path {
    Path::from(format!("eks/{}", row.resource_id))
}

pub(super) fn path(row: &ControlPlane, snapshot: &str) -> Path {
    Path::from(format!("{}/{snapshot}", directory(row)))
}

/// Takes a snapshot if one is due. During the cluster's deletion, it deletes all of them.
pub(crate) async fn reconcile(context: &ClusterContext) -> Result<Progress, DriverError> {
    let row = &context.control_plane;
    let settings = settings::of(&context.master);
    if context.is_deleting() {
        delete_others(context, &[]).await?;
        return Ok(Progress::Idle);
    }
    let now = context.master.replica().now();
    let Some(reason) = due(row, &settings, now) else { return Ok(Progress::Idle) };
    // The random part keeps the names of two leaders apart.
    let time = jiff::Timestamp::from_millisecond(now.0.cast_signed()).unwrap_or_default();
    let id = format!("{}-{:04x}", time.strftime("%Y%m%dT%H%M%SZ"), rand::random::<u16>());
    let size_bytes = match take(context, &path(row, &id)).await {
        Ok(size_bytes) => size_bytes,
        Err(error) => {
            update(context, |row| row.snapshot_error = error.to_string()).await?;
            tokio::time::sleep(RETRY_BACKOFF).await;
            return Err(error);
        }
    };
    let version = context.cluster.version.clone();
    let snapshot = Snapshot { id, created_at_ms: now.0, size_bytes, version, reason: reason.into() };
    let row = update(context, |row| record(row, snapshot.clone(), &settings)).await?;
    tracing::info!(cluster = row.cluster, snapshot = snapshot.id, size_bytes, "took a snapshot of etcd");
    delete_others(context, &row.snapshots).await?;
    Ok(Progress::Idle)
}

/// Returns the reason for which a snapshot is due, if any.
fn due(row: &ControlPlane, settings: &Settings, now: Timestamp) -> Option<SnapshotReason> {
    let is_recent = |snapshot: &Snapshot| {
        now.since_ms(Timestamp(snapshot.created_at_ms)) < u64::from(settings.snapshot_interval_s) * 1000
    };
    match row.requested_snapshot() {
        SnapshotReason::Unspecified if row.snapshots.last().is_some_and(is_recent) => None,
        SnapshotReason::Unspecified => Some(SnapshotReason::Periodic),
        reason @ (SnapshotReason::Periodic | SnapshotReason::Upgrade | SnapshotReason::Manual) => {
            Some(reason)
        }
    }
}

/// Adds a snapshot, and drops the oldest of its kind beyond their number, and any beyond the budget. The newest of each
/// kind stays, as does one that is being restored.
fn record(row: &mut ControlPlane, snapshot: Snapshot, settings: &Settings) {
    let reason = snapshot.reason();
    if row.requested_snapshot() == reason {
        row.set_requested_snapshot(SnapshotReason::Unspecified);
    }
    row.snapshot_error.clear();
    row.snapshots.push(snapshot);
    let count =
        if reason == SnapshotReason::Periodic { settings.snapshot_count.into() } else { REQUESTED_COUNT };
    let mut surplus = row.snapshots.iter().filter(|it| it.reason() == reason).count().saturating_sub(count);
    let in_use =
        row.restore.as_ref().filter(|it| it.status() == RestoreStatus::Copying).map(|it| &it.snapshot);
    row.snapshots.retain(|snapshot| {
        let is_surplus = surplus > 0 && snapshot.reason() == reason;
        surplus -= usize::from(is_surplus);
        !is_surplus || Some(&snapshot.id) == in_use
    });

    let budget_bytes = u64::from(settings.snapshot_budget_mib) << 20;
    while row.snapshots.iter().map(|it| it.size_bytes).sum::<u64>() > budget_bytes {
        // The snapshots that a user or an upgrade has requested go last.
        let is_superseded =
            |index: usize, reason| row.snapshots[index + 1..].iter().any(|it| it.reason == reason);
        let all = row.snapshots.iter().enumerate();
        let unused = all.filter(|(index, it)| is_superseded(*index, it.reason) && Some(&it.id) != in_use);
        let Some((index, _)) = unused.min_by_key(|(_, it)| it.reason() != SnapshotReason::Periodic) else {
            break;
        };

        row.snapshots.remove(index);
    }
}

/// Deletes the cluster's objects that are not among `kept`, including those of interrupted attempts. One that is
/// newer than all of `kept` may belong to the next leader.
async fn delete_others(context: &ClusterContext, kept: &[Snapshot]) -> Result<(), DriverError> {
    let store = match context.master.blobs() {
        Err(error) if error.kind == barque_context::ErrorKind::UnsupportedFeature => return Ok(()),
        store => store?,
    };
    let objects: Vec<_> = store.list(Some(&directory(&context.control_plane))).try_collect().await?;
    for object in objects {
        let name = object.location.filename().unwrap_or_default();
        if kept.iter().all(|it| it.id != name) && kept.last().is_none_or(|newest| name < newest.id.as_str()) {
            store.delete(&object.location).await?;
        }
    }
    Ok(())
}

/// Stores a snapshot of the first member that is up to date, and returns its size in bytes.
async fn take(context: &ClusterContext, path: &Path) -> Result<u64, DriverError> {
    let row = &context.control_plane;
    let mut error = DriverError::Unexpected("no etcd member is running".to_owned());
    for member in row.members_in(Stage::Active) {
        let Some(task) = observe::running_task(context, &row.member_name(member)) else { continue };
        let connect = async {
            let mut etcd = Etcd::connect(context, &task).await?;
            etcd.members().await.map(|_| etcd)
        };
        match connect.await {
            Ok(etcd) => {
                let upload = context.master.blobs_for_write().await?.put_multipart(path).await?;
                let mut writer = WriteMultipart::new(upload);
                return match copy(etcd, &mut writer).await {
                    Ok(size_bytes) => Ok(writer.finish().await.map(|_| size_bytes)?),
                    Err(error) => writer.abort().await.map_err(DriverError::from).and(Err(error)),
                };
            }
            Err(cause) => error = cause.into(),
        }
    }
    Err(error)
}

/// Copies a snapshot, whose last piece is the SHA-256 of the others.
async fn copy(mut etcd: Etcd, writer: &mut WriteMultipart) -> Result<u64, DriverError> {
    let timed_out = |_| tunnel::Error::TimedOut;
    let input = json!({});
    let request = etcd.0.send(Method::POST, "/v3/maintenance/snapshot", Some((JSON, &input)));
    let body = tokio::time::timeout(READ_TIMEOUT, request).await.map_err(timed_out)??;
    let reader = StreamReader::new(body.into_data_stream().map_err(io::Error::other));
    let mut lines = FramedRead::new(reader, LinesCodec::new_with_max_length(LINE_BYTES_MAX));
    let mut digest = Sha256::new();
    let mut last = Vec::new();
    let mut size_bytes = 0;
    while let Some(line) = tokio::time::timeout(READ_TIMEOUT, lines.next()).await.map_err(timed_out)? {
        let message: Value =
            serde_json::from_str(&line.map_err(tunnel::Error::transport)?).unwrap_or_default();
        let piece = message["result"]["blob"].as_str().and_then(|blob| STANDARD.decode(blob).ok());
        let Some(piece) = piece else { break };
        writer.wait_for_capacity(2).await?;
        writer.write(&piece);
        size_bytes += piece.len() as u64;
        digest.update(std::mem::replace(&mut last, piece));
    }
    if digest.finalize()[..] != last[..] {
        return Err(DriverError::Unexpected("the snapshot that etcd sent is incomplete".to_owned()));
    }
    Ok(size_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stored::Restore;

    fn snapshot(created_at_ms: u64, reason: SnapshotReason) -> Snapshot {
        Snapshot {
            id: created_at_ms.to_string(),
            created_at_ms,
            reason: reason.into(),
            ..Snapshot::default()
        }
    }

    #[test]
    fn a_snapshot_is_due_after_the_interval_or_on_request() {
        let mut row = ControlPlane::default();
        let settings = Settings { snapshot_interval_s: 10, ..Settings::default() };
        assert_eq!(due(&row, &settings, Timestamp(0)), Some(SnapshotReason::Periodic));
        row.set_requested_snapshot(SnapshotReason::Upgrade);
        // This one began before the request, so it does not satisfy it.
        record(&mut row, snapshot(0, SnapshotReason::Periodic), &settings);
        assert_eq!(due(&row, &settings, Timestamp(1)), Some(SnapshotReason::Upgrade));
        record(&mut row, snapshot(1000, SnapshotReason::Upgrade), &settings);
        assert_eq!(due(&row, &settings, Timestamp(10_999)), None);
        assert_eq!(due(&row, &settings, Timestamp(11_000)), Some(SnapshotReason::Periodic));
    }

    #[test]
    fn budget_drops_periodic_snapshots_first_and_never_the_newest_of_a_kind() {
        let settings = Settings { snapshot_budget_mib: 3, ..Settings::default() };
        let mut row = ControlPlane::default();
        let mut add = |at, reason, size_mib: u64| {
            record(&mut row, Snapshot { size_bytes: size_mib << 20, ..snapshot(at, reason) }, &settings);
            Vec::from_iter(row.snapshots.iter().map(|it| it.created_at_ms))
        };

        add(1, SnapshotReason::Manual, 1);
        add(2, SnapshotReason::Periodic, 1);
        assert_eq!(add(3, SnapshotReason::Periodic, 1), [1, 2, 3]);
        assert_eq!(add(4, SnapshotReason::Periodic, 1), [1, 3, 4]);
        assert_eq!(add(5, SnapshotReason::Periodic, 4), [1, 5]);
        assert_eq!(add(6, SnapshotReason::Manual, 4), [5, 6]);
    }

    #[test]
    fn retention_spares_other_kinds_and_the_snapshot_in_use() {
        let settings = Settings { snapshot_count: 2, ..Settings::default() };
        let restore =
            Restore { snapshot: "2".into(), status: RestoreStatus::Copying.into(), ..Restore::default() };
        let mut row = ControlPlane { restore: Some(restore), ..ControlPlane::default() };
        record(&mut row, snapshot(1, SnapshotReason::Manual), &settings);
        (2..=6).for_each(|at| record(&mut row, snapshot(at, SnapshotReason::Periodic), &settings));
        assert_eq!(Vec::from_iter(row.snapshots.iter().map(|it| it.created_at_ms)), [1, 2, 5, 6]);
    }
}
