use barque_backup::StoredBackup;
use barque_proto::control::v1::backup_service_server::BackupService;
use barque_proto::control::v1::{
    Backup, CreateBackupRequest, CreateBackupResponse, ListBackupsRequest, ListBackupsResponse,
};
use tonic::{Request, Response, Status};

use crate::call::Api;
use crate::error::status;

#[tonic::async_trait]
impl BackupService for Api {
    async fn create_backup(
        &self,
        request: Request<CreateBackupRequest>,
    ) -> Result<Response<CreateBackupResponse>, Status> {
        let token = self.token(&request.get_ref().client_token, request.get_ref())?;
        self.change(async {
            let created = self.operations.create_backup(self.caller(), token).await.map_err(status)?;
            Ok(CreateBackupResponse { backup: Some(view(created)) })
        })
        .await
    }

    async fn list_backups(
        &self,
        _: Request<ListBackupsRequest>,
    ) -> Result<Response<ListBackupsResponse>, Status> {
        // The backup list is not part of the replicated state, so no read index is needed.
        self.read(true, async {
            let (location, stored) = self.operations.list_backups().await.map_err(status)?;
            Ok(ListBackupsResponse { location, backups: stored.into_iter().map(view).collect() })
        })
        .await
    }
}

fn view(stored: StoredBackup) -> Backup {
    Backup {
        name: stored.name,
        made_at_ms: stored.created_at.0,
        index: stored.index,
        size_bytes: stored.size_bytes,
    }
}
