//! The `VolumeBackups` service. Each long operation runs inside its response stream, and so ends with the call.

use barque_backup::volume::VolumeBackup as StoredBackup;
use barque_operations::OperationError;
use barque_proto::control::v1::volume_backup_service_server::VolumeBackupService;
use barque_proto::control::v1::{
    CreateVolumeBackupRequest, CreateVolumeBackupResponse, DeleteVolumeBackupRequest,
    DeleteVolumeBackupResponse, ListVolumeBackupsRequest, ListVolumeBackupsResponse, MoveVolumeRequest,
    MoveVolumeResponse, RestoreVolumeRequest, RestoreVolumeResponse, SetVolumeBackupScheduleRequest,
    SetVolumeBackupScheduleResponse, VolumeBackup, VolumeBackupSchedule, VolumeOperationProgress,
};
use barque_state::command::ClientToken;
use barque_volumes::{CreatedBackup, Progress, Restore, Volume};
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use std::time::Duration;
use tonic::{Request, Response, Status};

use crate::call::{Api, with_timeout};
use crate::error::status;
use crate::input::non_empty;

/// Minimum time between two progress messages.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

type Messages<M> = BoxStream<'static, Result<M, Status>>;

#[tonic::async_trait]
impl VolumeBackupService for Api {
    type CreateVolumeBackupStream = Messages<CreateVolumeBackupResponse>;
    type RestoreVolumeStream = Messages<RestoreVolumeResponse>;
    type MoveVolumeStream = Messages<MoveVolumeResponse>;

    async fn create_volume_backup(
        &self,
        request: Request<CreateVolumeBackupRequest>,
    ) -> Result<Response<Self::CreateVolumeBackupStream>, Status> {
        let token = self.token(&request.get_ref().client_token, request.get_ref())?;
        let CreateVolumeBackupRequest { cluster, volume, .. } = request.into_inner();
        let volume = self.volume("barque:CreateVolumeBackup", &cluster, &volume).await?;

        let report = |progress| CreateVolumeBackupResponse { progress, ..Default::default() };
        self.run_with_progress(volume.progress.clone(), report, async move {
            let CreatedBackup { backup, paused_ms, lacking_masters } = back_up_once(&volume, token).await?;
            Ok(CreateVolumeBackupResponse {
                progress: None,
                backup: Some(view(backup)),
                paused_ms,
                lacking_masters,
            })
        })
    }

    async fn list_volume_backups(
        &self,
        request: Request<ListVolumeBackupsRequest>,
    ) -> Result<Response<ListVolumeBackupsResponse>, Status> {
        let ListVolumeBackupsRequest { cluster, volume } = request.into_inner();
        self.read(true, async {
            let volume = self.volume("barque:ListVolumeBackups", &cluster, &volume).await?;
            let listing = volume.list_backups().await.map_err(status)?;
            // A version that is read first cannot be newer than the value.
            self.operations
                .ready(barque_operations::Consistency::Linearizable)
                .await
                .map_err(|error| status(error.into()))?;
            let schedule_version = volume.schedule_version();
            let schedule = volume.schedule().await.map_err(status)?;

            Ok(ListVolumeBackupsResponse {
                backups: listing.backups.into_iter().map(view).collect(),
                schedule: schedule
                    .map(|found| VolumeBackupSchedule { interval_s: found.interval_s, keep: found.keep }),
                schedule_version,
                unreachable_masters: listing.unreachable.into_iter().map(|(master, _)| master).collect(),
            })
        })
        .await
    }

    async fn delete_volume_backup(
        &self,
        request: Request<DeleteVolumeBackupRequest>,
    ) -> Result<Response<DeleteVolumeBackupResponse>, Status> {
        let DeleteVolumeBackupRequest { cluster, volume, backup } = request.into_inner();
        self.change(async {
            let volume = self.volume("barque:DeleteVolumeBackup", &cluster, &volume).await?;
            volume.delete_backup(&backup).await.map_err(status)?;
            Ok(DeleteVolumeBackupResponse {})
        })
        .await
    }

    async fn set_volume_backup_schedule(
        &self,
        request: Request<SetVolumeBackupScheduleRequest>,
    ) -> Result<Response<SetVolumeBackupScheduleResponse>, Status> {
        let SetVolumeBackupScheduleRequest { cluster, volume, schedule, expected_version } =
            request.into_inner();
        self.change_if(expected_version, async {
            let volume = self.volume("barque:SetVolumeBackupSchedule", &cluster, &volume).await?;
            let changed = match schedule {
                Some(schedule) => volume.set_schedule(schedule.interval_s, schedule.keep).await,
                None => volume.remove_schedule().await,
            };
            changed.map(|()| SetVolumeBackupScheduleResponse {}).map_err(status)
        })
        .await
    }

    async fn restore_volume(
        &self,
        request: Request<RestoreVolumeRequest>,
    ) -> Result<Response<Self::RestoreVolumeStream>, Status> {
        let RestoreVolumeRequest { cluster, volume, backup, instance, new_name, copy } = request.into_inner();
        let [cluster, instance, new_name] = [&cluster, &instance, &new_name].map(|text| non_empty(text));
        let found = self.operations.authorize_relocation(
            "barque:RestoreVolume",
            cluster,
            &volume,
            new_name,
            instance,
        );
        let found = lookup(found).await?;

        if !copy.is_empty() && (!backup.is_empty() || found.new_key.is_some()) {
            return Err(status(OperationError::invalid(
                "A copy cannot be combined with a backup or a new name.",
            )));
        }

        let volume = self.bind(found.key);
        let restore = Restore { backup, target: found.target, new_key: found.new_key };
        let report = |progress| RestoreVolumeResponse { progress, ..Default::default() };
        self.run_with_progress(volume.progress.clone(), report, async move {
            let (backup, relocation) = if copy.is_empty() {
                volume.restore(restore).await.map(|(backup, relocation)| (Some(view(backup)), relocation))?
            } else {
                (None, volume.restore_copy(&restore.target, copy).await?)
            };
            Ok(RestoreVolumeResponse { progress: None, relocation: Some(relocation), backup })
        })
    }

    async fn move_volume(
        &self,
        request: Request<MoveVolumeRequest>,
    ) -> Result<Response<Self::MoveVolumeStream>, Status> {
        let MoveVolumeRequest { cluster, volume, instance, no_copy } = request.into_inner();
        let found = self.operations.authorize_relocation(
            "barque:MoveVolume",
            non_empty(&cluster),
            &volume,
            None,
            non_empty(&instance),
        );
        let found = lookup(found).await?;

        let volume = self.bind(found.key);
        let report = |progress| MoveVolumeResponse { progress, relocation: None };
        self.run_with_progress(volume.progress.clone(), report, async move {
            let relocation = volume.move_to(&found.target, no_copy).await?;
            Ok(MoveVolumeResponse { progress: None, relocation: Some(relocation) })
        })
    }
}

impl Api {
    /// Authorizes `action` on a volume.
    async fn volume(&self, action: &'static str, cluster: &str, name: &str) -> Result<Volume, Status> {
        Ok(self.bind(lookup(self.operations.authorize_backups(action, non_empty(cluster), name)).await?))
    }

    pub(crate) fn bind(&self, key: barque_model::VolumeKey) -> Volume {
        Volume {
            master: self.operations.to_context(),
            caller: self.caller().clone(),
            key,
            progress: Progress::default(),
        }
    }

    /// Returns the stream of the progress of `work`, followed by its result.
    fn run_with_progress<M: Send + 'static>(
        &self,
        progress: Progress,
        report: fn(Option<VolumeOperationProgress>) -> M,
        work: impl Future<Output = Result<M, OperationError>> + Send + 'static,
    ) -> Result<Response<Messages<M>>, Status> {
        let running = (work.boxed(), progress.subscribe(), self.admit_stream()?);

        let messages = futures::stream::unfold(Some(running), move |running| async move {
            let (mut work, mut changes, permit) = running?;
            let next_change = async {
                tokio::time::sleep(PROGRESS_INTERVAL).await;
                changes.changed().await
            };

            tokio::select! {
                result = &mut work => Some((result.map_err(status), None)),
                Ok(()) = next_change => {
                    let message = report(Some(changes.borrow_and_update().clone()));
                    Some((Ok(message), Some((work, changes, permit))))
                }
            }
        });
        Ok(Response::new(messages.boxed()))
    }
}

async fn lookup<T>(found: impl Future<Output = Result<T, OperationError>>) -> Result<T, Status> {
    with_timeout(async { found.await.map_err(status) }, "timed out looking up the volume").await
}

/// Backs a volume up, unless that has happened since an earlier call with `token`.
async fn back_up_once(volume: &Volume, token: Option<ClientToken>) -> Result<CreatedBackup, OperationError> {
    let now_ms = volume.master.replica().wall_clock().0;

    if let Some(since_ms) = volume.master.earlier_position(&volume.caller, token, now_ms).await? {
        let is_result = |backup: &StoredBackup| backup.created_at.0 >= since_ms && !backup.is_scheduled;
        let results = volume.list_backups().await?.backups.into_iter().filter(is_result);

        if let Some(backup) = results.min_by_key(|backup| backup.created_at) {
            return volume.distribute(&backup.id).await;
        }
    }
    volume.back_up(false).await
}

fn view(backup: StoredBackup) -> VolumeBackup {
    let StoredBackup { id, created_at, is_scheduled, size_bytes, mut masters } = backup;
    masters.sort();

    VolumeBackup { id, created_at_ms: created_at.0, size_bytes, is_scheduled, masters }
}
