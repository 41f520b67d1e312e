//! Reads, writes and deletes the copies of a volume through the agents.

use crate::Volume;
use barque_backup::BackupError;
use barque_backup::volume::Content;
use barque_context::OperationError;
use barque_model::{ContainerInstance, InstanceId, PersistentVolume};
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::volume_archive_request::Action;
use barque_proto::agent::v1::volumes_request::Change;
use barque_proto::agent::v1::{
    InputEnd, StreamFrame, VolumeArchiveProgress, VolumeArchiveRequest, VolumesRequest,
};
use barque_streams::AgentStream;
use futures::{StreamExt, stream};
use std::time::Duration;
use tokio::sync::mpsc;

/// An agent reports its progress every second, so one that is silent for this long is gone.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// Timeout for deleting a copy, which can have millions of files.
const DELETE_TIMEOUT: Duration = Duration::from_secs(10 * 60);

impl Volume {
    /// Returns the archive of the copy that `record` names. `observe` receives the agent's progress.
    pub(crate) async fn export(
        &self,
        record: &PersistentVolume,
        action: Action,
        observe: impl FnMut(VolumeArchiveProgress) + Send + 'static,
    ) -> Result<Content, OperationError> {
        let agent = self.open(record.home, &record.home_name, record.copy_name(), action).await?;
        let host = record.home_name.clone();

        let chunks = stream::try_unfold((agent, host, observe), |(mut agent, host, mut observe)| async {
            loop {
                match next_frame(&mut agent.from_agent, &host).await? {
                    Some(Frame::Output(output)) => return Ok(Some((output.data, (agent, host, observe)))),
                    Some(Frame::VolumeProgress(progress)) => observe(progress),
                    Some(_) => {}
                    None => return Ok(None),
                }
            }
        });
        Ok(chunks.boxed())
    }

    /// Creates the shared volume `copy` on `target` from `archive`. After an error, it does not exist.
    pub(crate) async fn import(
        &self,
        target: &ContainerInstance,
        copy: String,
        archive: Content,
    ) -> Result<(), BackupError> {
        let opened = self.open(target.id, &target.name, copy.clone(), Action::Import).await;
        let AgentStream { to_agent, mut from_agent } =
            opened.map_err(|error| BackupError::Source(error.message))?;

        let mut failure = None;
        let upload = async {
            failure = barque_streams::upload(&to_agent, archive).await.err();
            if failure.is_some() {
                // The agent rejects the truncated archive, and answers once it has deleted the files.
                let _ = to_agent.send(StreamFrame { frame: Some(Frame::InputEnd(InputEnd {})) }).await;
            }
            std::future::pending().await
        };
        let answer = async {
            while next_frame(&mut from_agent, &target.name).await?.is_some() {}
            Ok(())
        };
        let outcome = tokio::select! {
            outcome = answer => outcome,
            never = upload => never,
        };

        // The source can also fail after its last byte.
        if failure.is_some() && outcome.is_ok() {
            self.delete_copy(target.id, copy).await;
        }
        failure.map_or(outcome, Err)
    }

    /// Deletes a copy that is not the current one. Returns whether it is gone.
    pub(crate) async fn delete_copy(&self, instance: InstanceId, copy: String) -> bool {
        let request =
            VolumesRequest { caller: self.caller.principal.clone(), change: Some(Change::Delete(copy)) };
        let delete = async {
            let mut agent =
                self.master.streams().open(instance, StreamRequest::Volumes(request)).await.ok()?;
            agent.from_agent.recv().await?.frame
        };

        let end = tokio::time::timeout(DELETE_TIMEOUT, delete).await;
        matches!(end, Ok(Some(Frame::End(end))) if end.exit_code == 0 && end.error.is_empty())
    }

    async fn open(
        &self,
        instance: InstanceId,
        host: &str,
        name: String,
        action: Action,
    ) -> Result<AgentStream, OperationError> {
        let request =
            VolumeArchiveRequest { caller: self.caller.principal.clone(), name, action: action.into() };
        let opened = self.master.streams().open(instance, StreamRequest::VolumeArchive(request)).await;
        opened.map_err(|_| crate::hold::not_connected(host))
    }
}

/// Returns the agent's next frame, or `None` once it has succeeded.
async fn next_frame(
    frames: &mut mpsc::Receiver<StreamFrame>,
    host: &str,
) -> Result<Option<Frame>, BackupError> {
    let failed =
        |cause: &str| BackupError::Source(format!("The transfer of the volume failed on {host}: {cause}."));
    let received = tokio::time::timeout(SILENCE_MAX, frames.recv()).await;

    match received.ok().flatten().and_then(|frame| frame.frame) {
        Some(Frame::End(end)) if end.error.is_empty() && end.exit_code == 0 => Ok(None),
        Some(Frame::End(end)) => Err(failed(&end.error)),
        Some(frame) => Ok(Some(frame)),
        None => Err(failed("the connection to its agent was lost")),
    }
}
