//! Restores a snapshot into the volume of a new member, which then founds a new etcd cluster.
//!
//! The previous members keep running until that has succeeded, so a failed restore changes nothing.

use super::definitions::{DATA_PATH, VOLUME_PATH};
use super::execute::{self, set_stage, update_members};
use super::plan::Observation;
use super::{ETCD, ETCD_PEER_PORT, snapshots};
use crate::driver::{ClusterContext, DriverError};
use crate::stored::{ControlPlane, Member, RestoreStatus, Stage};
use barque_model::Task;
use barque_proto::agent::v1::files_request::Action;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::{ContainerExecRequest, FilesRequest};
use barque_streams::{AgentStream, upload};
use bytes::Bytes;
use futures::{StreamExt, stream};
use object_store::ObjectStoreExt;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(1800);
/// The snapshot's name in the container's own file system, which is deleted with the task.
const FILE: &str = "snapshot.db";
/// Added to etcd's revision, so that it exceeds every revision that clients have seen and their caches are rebuilt.
const REVISION_BUMP: u64 = 1_000_000_000;
/// How much of a command's output an error quotes.
const OUTPUT_BYTES_MAX: usize = 500;
const TAR_BLOCK_BYTES: u64 = 512;

/// Fills the volume of the member `number`, and records the outcome.
pub(super) async fn run(
    context: &mut ClusterContext,
    seen: &Observation,
    number: u32,
) -> Result<(), DriverError> {
    let task = seen.members.get(&number).and_then(|state| state.task.as_ref());
    let (Some(task), Some(restore)) = (task, context.control_plane.restore.clone()) else { return Ok(()) };
    let member = execute::member(context, number)?;
    let filled = tokio::time::timeout(TIMEOUT, fill(context, member, task, &restore.snapshot)).await;
    let filled = filled.unwrap_or_else(|_| Err(DriverError::Unexpected("the copy timed out".to_owned())));
    let error = filled.err().map(|error| error.to_string());
    update_members(context, |row| {
        if row.restore.as_ref() == Some(&restore) {
            conclude(row, number, error.as_deref(), seen.now.0);
        }
    })
    .await
}

/// Makes the restored member the only one, or else discards it.
pub(super) fn conclude(row: &mut ControlPlane, number: u32, error: Option<&str>, now_ms: u64) {
    let Some(restore) = &mut row.restore else { return };
    if let Some(error) = error {
        restore.set_status(RestoreStatus::Failed);
        error.clone_into(&mut restore.error);
        return set_stage(row, number, Stage::Removed, now_ms);
    }
    restore.set_status(RestoreStatus::Starting);
    for member in &mut row.members {
        member.is_restored = member.number == number;
        member.set_stage(if member.is_restored { Stage::Founding } else { Stage::Removed });
        member.staged_at_ms = now_ms;
    }
}

async fn fill(
    context: &ClusterContext,
    member: &Member,
    task: &Task,
    snapshot: &str,
) -> Result<(), DriverError> {
    let master = &context.master;
    let row = &context.control_plane;
    let caller = context.caller();
    let object = master.blobs()?.get(&snapshots::path(row, snapshot)).await?;
    let (header, trailer) = tar_framing(object.meta.size)?;
    let archive = stream::iter([Ok(header)]).chain(object.into_stream()).chain(stream::iter([Ok(trailer)]));
    let id = task.id.to_string();
    let container = ETCD.to_owned();
    let request = FilesRequest {
        task: id.clone(),
        container: container.clone(),
        path: "/".into(),
        action: Action::Write.into(),
    };
    let AgentStream { to_agent, from_agent } = master.files(&caller, task, request).await?;
    tokio::try_join!(
        async { Ok(upload(&to_agent, archive).await?) },
        outcome("copy the snapshot", from_agent)
    )?;

    let name = row.member_name(member);
    let url = row.member_url(member, ETCD_PEER_PORT);
    let command = format!(
        "/usr/local/bin/etcdutl snapshot restore /{FILE} --data-dir={DATA_PATH} --name={name} \
         --initial-cluster={name}={url} --initial-advertise-peer-urls={url} --initial-cluster-token={name} \
         --bump-revision={REVISION_BUMP} --mark-compacted"
    );
    let command = command.split_whitespace().map(str::to_owned).collect();
    let request = ContainerExecRequest { task: id, container, command, ..ContainerExecRequest::default() };
    let AgentStream { to_agent: _input, from_agent } = master.exec(&caller, task, request).await?;
    outcome(&format!("restore the snapshot into {VOLUME_PATH}"), from_agent).await
}

/// Returns what precedes and what follows the content in a tar archive of one file.
fn tar_framing(size_bytes: u64) -> Result<(Bytes, Bytes), DriverError> {
    let mut header = tar::Header::new_gnu();
    header.set_path(FILE).map_err(|error| DriverError::Unexpected(error.to_string()))?;
    header.set_size(size_bytes);
    header.set_mode(0o600);
    header.set_uid(0);
    header.set_gid(0);
    header.set_cksum();
    let padding = size_bytes.next_multiple_of(TAR_BLOCK_BYTES) - size_bytes + 2 * TAR_BLOCK_BYTES;
    Ok((
        Bytes::copy_from_slice(header.as_bytes()),
        vec![0; usize::try_from(padding).unwrap_or_default()].into(),
    ))
}

/// Waits for the end of a stream. An error quotes the end of the output.
async fn outcome(
    action: &str,
    mut frames: tokio::sync::mpsc::Receiver<barque_proto::agent::v1::StreamFrame>,
) -> Result<(), DriverError> {
    let mut output = Vec::new();
    let cause = loop {
        match frames.recv().await.and_then(|frame| frame.frame) {
            Some(Frame::Output(more)) => {
                output.extend_from_slice(&more.data);
                output.drain(..output.len().saturating_sub(OUTPUT_BYTES_MAX));
            }
            Some(Frame::End(end)) if end.error.is_empty() && end.exit_code == 0 => return Ok(()),
            Some(Frame::End(end)) => {
                break format!("{}{}", end.error, String::from_utf8_lossy(&output).trim());
            }
            Some(_) => {}
            None => break "the stream to the agent was closed".to_owned(),
        }
    };
    Err(DriverError::Unexpected(format!("failed to {action}: {cause}")))
}
