//! Requests for the volumes of agents, and the interface through which EFS authorizes mounts.

use crate::{Caller, Consistency, ErrorKind, MasterContext, OperationError};
use barque_model::persistent_volume::parse_copy_name;
use barque_model::volume::EfsVolume;
use barque_model::{InstanceId, PersistentVolume, Task, VolumeHold, VolumeKey};
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::volumes_request::Change;
use barque_proto::agent::v1::{SharedVolume, TaskVolume, VolumesRequest};
use barque_state::command::{ChangeVolume, VolumeChange};
use barque_state::{Command, State};
use std::sync::Arc;

/// The exit code with which an agent reports that a volume is in use (`proto/barque/agent/v1/machine.proto`).
const EXIT_IN_USE: i32 = 1;
/// Maximum number of volumes that are accepted from an agent.
const VOLUMES_MAX: usize = 10_000;
/// How long a deletion keeps tasks away. A task that starts later finds the data missing, and fails.
const DELETION_HOLD_MS: u64 = 60_000;

/// Decides whether and how a task may mount an EFS file system.
#[async_trait::async_trait]
pub trait MountAuthorizer: Send + Sync {
    /// Returns the mount of one volume of a live task. Its storage is unset if that is a persistent volume.
    ///
    /// # Errors
    ///
    /// `ClientException` and `AccessDeniedException` stop the task with their message. After any other error, the agent
    /// repeats its request.
    async fn authorize(
        &self,
        master: &MasterContext,
        task: &Task,
        volume: &EfsVolume,
    ) -> Result<TaskVolume, OperationError>;
}

impl MasterContext {
    /// Sets the authorizer. Without one, no task can mount a file system.
    #[must_use]
    pub fn with_mount_authorizer(self, authorizer: Arc<dyn MountAuthorizer>) -> Self {
        Self { mount_authorizer: Some(authorizer), ..self }
    }

    /// Returns the authorizer, if this master has one.
    #[must_use]
    pub fn mount_authorizer(&self) -> Option<&dyn MountAuthorizer> {
        self.mount_authorizer.as_deref()
    }

    /// Deletes the record of a persistent volume, if it exists, and all its copies on the home. Of a deregistered home,
    /// only the record is deleted.
    ///
    /// # Errors
    ///
    /// Returns `ResourceInUseException` while a task uses the volume, or an error of [`Self::request_volumes`].
    pub async fn erase_volume(&self, caller: &Caller, key: &VolumeKey) -> Result<(), OperationError> {
        let found = self.read(Consistency::Linearizable, |state| {
            let Some(volume) = state.volume(key) else { return Ok(None) };
            check_unused(state, volume)?;

            let until = self.replica().wall_clock().max(state.now()).plus_ms(DELETION_HOLD_MS);
            Ok(Some(VolumeHold { id: state.last_applied() + 1, until }))
        });
        let Some(hold) = found.await? else { return Ok(()) };

        let change =
            |change| self.propose(caller, Command::ChangeVolume(ChangeVolume { key: key.clone(), change }));
        change(VolumeChange::Hold(hold)).await?;

        let erased = self.erase_copy(caller, key).await;
        change(if erased.is_ok() { VolumeChange::Delete } else { VolumeChange::Release { id: hold.id } })
            .await?;
        erased
    }

    /// A task or a move may have come between the first look at the volume and the hold.
    async fn erase_copy(&self, caller: &Caller, key: &VolumeKey) -> Result<(), OperationError> {
        let found = self.read(Consistency::Linearizable, |state| {
            let volume = state.volume(key).filter(|volume| state.instance(volume.home).is_some());
            volume.map(|volume| check_unused(state, volume).map(|()| Arc::clone(volume))).transpose()
        });
        let Some(volume) = found.await? else { return Ok(()) };

        let request = |change| {
            self.request_volumes(volume.home, VolumesRequest { caller: caller.principal.clone(), change })
        };

        // A later volume of this name would adopt an old copy. The current one goes last, so a failure spares it.
        let current = volume.copy_name();
        let listed = request(None).await?.into_iter().map(|found| found.name);
        let old = listed.filter(|name| *name != current && parse_copy_name(name).0 == key.name());
        for copy in old.chain([volume.copy_name()]).collect::<Vec<_>>() {
            request(Some(Change::Delete(copy))).await?;
        }
        Ok(())
    }

    /// Sends a request to the agent of `instance`, and returns the volumes that it lists.
    ///
    /// # Errors
    ///
    /// Returns `TargetNotConnectedException` if the agent is unreachable, `ResourceInUseException` if a container uses
    /// a volume to delete, or `ClientException` if the agent fails.
    pub async fn request_volumes(
        &self,
        instance: InstanceId,
        request: VolumesRequest,
    ) -> Result<Vec<SharedVolume>, OperationError> {
        let mut stream = self.streams().open(instance, StreamRequest::Volumes(request)).await?;
        let mut volumes = Vec::new();
        loop {
            match stream.from_agent.recv().await.and_then(|frame| frame.frame) {
                Some(Frame::Volume(volume)) if volumes.len() < VOLUMES_MAX => volumes.push(volume),
                Some(Frame::End(end)) if !end.error.is_empty() => {
                    return Err(OperationError::client(end.error));
                }
                Some(Frame::End(end)) if end.exit_code == EXIT_IN_USE => {
                    let message =
                        "The volume cannot be deleted, because a container uses it. Stop that first.";
                    return Err(OperationError::new(ErrorKind::ResourceInUse, message));
                }
                Some(Frame::End(_)) => return Ok(volumes),
                Some(_) => {
                    let message = format!("The agent did not send a list of at most {VOLUMES_MAX} volumes.");
                    return Err(OperationError::client(message));
                }
                None => {
                    let message = "The connection to the agent was lost. Try again.";
                    return Err(OperationError::new(ErrorKind::TargetNotConnected, message));
                }
            }
        }
    }
}

fn check_unused(state: &State, volume: &PersistentVolume) -> Result<(), OperationError> {
    let Some(task) = state.tasks_using(volume).next() else { return Ok(()) };

    let message =
        format!("The volume {} cannot be deleted, because the task {} uses it.", volume.key.name(), task.id);
    Err(OperationError::new(ErrorKind::ResourceInUse, message))
}
