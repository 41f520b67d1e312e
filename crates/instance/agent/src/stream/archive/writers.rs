//! Finds and pauses the containers that use a volume.

use super::journal::{Entry, Undo};
use super::{ArchiveError, Transfer};
use crate::engine::container_id;
use crate::stream::volumes;
use barque_model::DesiredStatus;
use barque_runtime::{ContainerId, ContainerState};
use std::collections::BTreeMap;

/// The containers that have run with a volume. If two values are equal, no container has started, exited or begun
/// to stop in between.
#[derive(PartialEq, Eq)]
pub(super) struct Writers(BTreeMap<ContainerId, (ContainerState, bool)>);

impl Writers {
    pub(super) async fn find(transfer: &Transfer) -> Result<Self, ArchiveError> {
        // The agent's own view of a container lags behind the runtime's.
        let observed = transfer.shared().runtime.list().await?;
        let states: BTreeMap<_, _> = observed.into_iter().map(|found| (found.id, found.state)).collect();

        let mut writers = BTreeMap::new();
        for task in volumes::users(transfer.shared(), &transfer.volume) {
            let is_stopping = task.desired_status == DesiredStatus::Stopped;
            for id in task.containers.iter().map(|container| container_id(task.id, &container.name)) {
                if let Some(state) = states.get(&id).filter(|state| **state != ContainerState::Created) {
                    writers.insert(id, (state.clone(), is_stopping && is_running(state)));
                }
            }
        }
        Ok(Self(writers))
    }

    pub(super) fn running(&self) -> impl Iterator<Item = &ContainerId> {
        self.0.iter().filter(|(_, (state, _))| is_running(state)).map(|(id, _)| id)
    }

    /// Checks that no container can have written since this value was found, other than those that were running.
    pub(super) async fn check_unchanged(&self, transfer: &Transfer) -> Result<(), ArchiveError> {
        let now = Self::find(transfer).await?;

        // The Docker Engine resumes a container to deliver its stop signal. Exited containers may be cleaned up.
        let is_unchanged = now.0.iter().all(|(id, found)| !found.1 && self.0.get(id) == Some(found))
            && self.running().eq(now.running());
        if is_unchanged { Ok(()) } else { Err(ArchiveError::WritersChanged(transfer.volume.clone())) }
    }

    /// Pauses the running containers. Undoing `entry` resumes them, also after an error.
    pub(super) async fn pause(&self, transfer: &Transfer, entry: &mut Entry) -> Result<(), ArchiveError> {
        let shared = transfer.shared();
        entry
            .record(Undo::Pause(self.running().map(|id| (id.task.0.clone(), id.name.clone())).collect()))
            .await?;
        shared.paused.send_replace(self.running().cloned().collect());

        for id in self.running() {
            let paused = shared.runtime.pause_container(id).await;
            paused.map_err(|source| ArchiveError::Pause { container: id.name.clone(), source })?;
        }
        Ok(())
    }
}

const fn is_running(state: &ContainerState) -> bool {
    matches!(state, ContainerState::Running { .. })
}
