//! Both sides of `VolumeBackupService`, through which a master reaches the stores of the others.

use super::local::Local;
use super::{Content, VolumeBackups};
use crate::error::BackupError;
use barque_identity::Security;
use barque_proto::backup::v1::volume_backup_service_client::VolumeBackupServiceClient;
use barque_proto::backup::v1::volume_backup_service_server::{
    VolumeBackupService, VolumeBackupServiceServer,
};
use barque_proto::backup::v1::{
    CopyName, DeleteCopyRequest, DeleteCopyResponse, ListCopiesRequest, ListCopiesResponse, ReadCopyRequest,
    ReadCopyResponse, WriteCopyRequest, WriteCopyResponse,
};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt, TryStreamExt};
use std::collections::BTreeMap;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Response, Status, Streaming};

/// A transfer has no time limit, so pings detect a master that is gone.
const PING_INTERVAL: Duration = Duration::from_secs(15);

/// The store of another master.
pub(super) struct Remote {
    master: String,
    client: VolumeBackupServiceClient<Channel>,
}

impl Remote {
    pub(super) fn new(master: &str, address: &str, security: &Security) -> Result<Self, BackupError> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|error| failed(master, &error.to_string()))?;
        let endpoint = endpoint.connect_timeout(PING_INTERVAL).http2_keep_alive_interval(PING_INTERVAL);
        Ok(Self {
            master: master.to_owned(),
            client: VolumeBackupServiceClient::new(security.connect_lazy(&endpoint)),
        })
    }

    pub(super) async fn list(mut self, volume: &str) -> Result<BTreeMap<String, u64>, BackupError> {
        let listed = self.client.list_copies(ListCopiesRequest { volume: volume.to_owned() }).await;
        Ok(listed.map_err(|status| failed(&self.master, status.message()))?.into_inner().sizes)
    }

    pub(super) async fn read(mut self, name: &CopyName) -> Result<Content, BackupError> {
        let failed = move |status: Status| failed(&self.master, status.message());
        let parts =
            self.client.read_copy(ReadCopyRequest { name: Some(name.clone()) }).await.map_err(&failed)?;
        Ok(parts.into_inner().map_ok(|part| part.data).map_err(failed).boxed())
    }

    pub(super) async fn write(mut self, name: &CopyName, file: Content) -> Result<(), BackupError> {
        let first = WriteCopyRequest { name: Some(name.clone()), ..WriteCopyRequest::default() };

        // An error cuts the file short, so the other master's verification rejects it.
        let parts = file
            .scan((), |(), data| std::future::ready(data.ok()))
            .map(|data| WriteCopyRequest { name: None, data });
        let requests: BoxStream<'static, WriteCopyRequest> = stream::iter([first]).chain(parts).boxed();
        let written = self.client.write_copy(Request::new(requests)).boxed().await;
        written.map(drop).map_err(|status| failed(&self.master, status.message()))
    }

    pub(super) async fn delete(mut self, name: &CopyName) -> Result<(), BackupError> {
        let deleted = self.client.delete_copy(DeleteCopyRequest { name: Some(name.clone()) }).await;
        deleted.map(drop).map_err(|status| failed(&self.master, status.message()))
    }
}

pub(super) fn failed(master: &str, reason: &str) -> BackupError {
    BackupError::Store { location: format!("master {master}"), reason: reason.to_owned() }
}

/// Returns the gRPC service for the handle that `current` returns. The caller must restrict it to masters.
pub fn service(
    current: impl Fn() -> Option<VolumeBackups> + Send + Sync + 'static,
) -> VolumeBackupServiceServer<impl VolumeBackupService> {
    VolumeBackupServiceServer::new(Server(Box::new(current)))
}

struct Server(Box<dyn Fn() -> Option<VolumeBackups> + Send + Sync>);

impl Server {
    fn local(&self) -> Result<Local, Status> {
        Ok(self.0().ok_or_else(|| Status::failed_precondition("backups are not configured"))?.local)
    }
}

#[tonic::async_trait]
impl VolumeBackupService for Server {
    type ReadCopyStream = BoxStream<'static, Result<ReadCopyResponse, Status>>;

    async fn list_copies(
        &self,
        request: Request<ListCopiesRequest>,
    ) -> Result<Response<ListCopiesResponse>, Status> {
        let sizes = self.local()?.list(&request.get_ref().volume).await.map_err(status)?;
        Ok(Response::new(ListCopiesResponse { sizes }))
    }

    async fn read_copy(
        &self,
        request: Request<ReadCopyRequest>,
    ) -> Result<Response<Self::ReadCopyStream>, Status> {
        let file = self.local()?.read(&required(request.into_inner().name)?).await.map_err(status)?;
        Ok(Response::new(file.map_ok(|data| ReadCopyResponse { data }).map_err(status).boxed()))
    }

    async fn write_copy(
        &self,
        request: Request<Streaming<WriteCopyRequest>>,
    ) -> Result<Response<WriteCopyResponse>, Status> {
        let mut parts = request.into_inner();
        let name = required(parts.message().await?.and_then(|first| first.name))?;
        let file =
            parts.map_ok(|part| part.data).map_err(|status| BackupError::Source(status.message().to_owned()));

        self.local()?.write(&name, file.boxed()).await.map_err(status)?;
        Ok(Response::new(WriteCopyResponse {}))
    }

    async fn delete_copy(
        &self,
        request: Request<DeleteCopyRequest>,
    ) -> Result<Response<DeleteCopyResponse>, Status> {
        self.local()?.delete(&required(request.into_inner().name)?).await.map_err(status)?;
        Ok(Response::new(DeleteCopyResponse {}))
    }
}

fn required(name: Option<CopyName>) -> Result<CopyName, Status> {
    name.ok_or_else(|| Status::invalid_argument("the name of the backup is missing"))
}

fn status(error: BackupError) -> Status {
    Status::unavailable(error.to_string())
}
