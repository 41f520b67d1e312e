//! Moves a volume to another instance, or back to an old copy.

use crate::hold::{Held, check_target, not_connected};
use crate::{Volume, check_copyable};
use barque_context::{ErrorKind, OperationError};
use barque_model::persistent_volume::parse_copy_name;
use barque_model::{ContainerInstance, PersistentVolume};
use barque_proto::agent::v1::volume_archive_request::Action;
use barque_proto::agent::v1::{VolumeArchiveProgress, VolumesRequest};
use barque_proto::control::v1::VolumeRelocation;

impl Volume {
    /// Stops the volume's tasks and makes `target` its home. With `no_copy`, the operator has copied the data.
    ///
    /// # Errors
    ///
    /// Returns an error if either instance is unavailable or the copy fails. The volume then stays at its home, and
    /// services restart their tasks there.
    pub async fn move_to(
        &self,
        target: &ContainerInstance,
        no_copy: bool,
    ) -> Result<VolumeRelocation, OperationError> {
        check_target(&self.key, target)?;
        let held = Held::take(self).await?;
        let record = &held.record;

        let copy = async {
            self.check_move(record, target, no_copy)?;
            let others = held
                .stop_tasks(&format!("The volume {} is moving to {}", self.key.name(), target.name))
                .await?;
            if no_copy {
                return Ok(others);
            }

            self.copy(record, target, held.new_copy()).await?;
            Ok(others)
        };
        let others = held.during(copy).await?;
        let mut relocation = held.relocate(target, !no_copy, &others).await?;

        self.progress.begin("deleting the source");
        if no_copy || self.delete_copy(record.home, record.copy_name()).await {
            relocation.previous_home.clear();
            relocation.previous_copy.clear();
        }
        Ok(relocation)
    }

    /// Stops the volume's tasks, and continues with the data of the old copy `copy` on `target`. Both that copy and the
    /// current one are kept.
    ///
    /// # Errors
    ///
    /// Returns an error if `target` has no such copy, or is unavailable. The volume is then unchanged.
    pub async fn restore_copy(
        &self,
        target: &ContainerInstance,
        copy: String,
    ) -> Result<VolumeRelocation, OperationError> {
        check_target(&self.key, target)?;
        let record = self.record().await?;
        check_copyable(&record)?;

        let generation = parse_copy_name(&copy).1;
        let is_current = record.home == target.id && record.generation == generation;
        let request = VolumesRequest { caller: self.caller.principal.clone(), change: None };
        let exists =
            self.master.request_volumes(target.id, request).await?.iter().any(|found| found.name == copy);
        if !exists || is_current || self.key.copy_name(generation) != copy {
            let message = format!(
                "{} has no old copy {copy} of the volume {}. List the copies with `barque volume ls`.",
                target.name,
                self.key.name()
            );
            return Err(OperationError::new(ErrorKind::ResourceNotFound, message));
        }

        let held = Held::take_above(self, generation).await?;
        let source = PersistentVolume {
            home: target.id,
            home_name: target.name.clone(),
            generation,
            ..PersistentVolume::clone(&record)
        };
        let restore = async {
            let others = held
                .stop_tasks(&format!("The volume {} is being restored from {copy}", self.key.name()))
                .await?;
            self.copy(&source, target, held.new_copy()).await.map(|()| others)
        };

        let others = held.during(restore).await?;
        held.relocate(target, true, &others).await
    }

    /// Creates the shared volume `copy` on `target` from the copy that `source` names, which no task uses.
    async fn copy(
        &self,
        source: &PersistentVolume,
        target: &ContainerInstance,
        copy: String,
    ) -> Result<(), OperationError> {
        self.progress.begin("copying");
        let progress = self.progress.clone();
        let observe = move |reported: VolumeArchiveProgress| {
            progress.advance(reported.done_bytes, reported.total_bytes)
        };

        let archive = self.export(source, Action::Export, observe).await?;
        Ok(self.import(target, copy, archive).await?)
    }

    fn check_move(
        &self,
        record: &PersistentVolume,
        target: &ContainerInstance,
        no_copy: bool,
    ) -> Result<(), OperationError> {
        let name = self.key.name();
        if record.home == target.id {
            return Err(OperationError::invalid(format!("The volume {name} is already on {}.", target.name)));
        }
        if no_copy && record.is_copyable() {
            let message =
                format!("The volume {name} would be empty on {}. Move it without --no-copy.", target.name);
            return Err(OperationError::invalid(message));
        }
        if no_copy {
            return Ok(());
        }

        check_copyable(record)?;
        let is_connected = self
            .master
            .replica()
            .with_state(|state| state.instance(record.home).is_some_and(|home| home.connected));
        if is_connected { Ok(()) } else { Err(not_connected(&record.home_name)) }
    }
}
