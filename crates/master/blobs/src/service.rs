//! `BlobService`, through which the other masters access this master's files.

use crate::Blobs;
use crate::master::from_status;
use barque_proto::blobs::v1::blob_service_server::{BlobService, BlobServiceServer};
use barque_proto::blobs::v1::{
    ListFilesRequest, ListFilesResponse, ReadFileRequest, ReadFileResponse, WriteFileRequest,
    WriteFileResponse,
};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use std::io;
use tonic::{Request, Response, Status, Streaming};

const IDS_PER_MESSAGE: usize = 10_000;

impl Blobs {
    /// Returns the gRPC service. The caller must restrict it to masters.
    #[must_use]
    pub fn service(&self) -> BlobServiceServer<Self> {
        BlobServiceServer::new(self.clone())
    }

    /// Waits while a drill partitions this master, whose gRPC port stays open for clients.
    async fn until_connected(&self) {
        self.security.isolation().until_clear().await;
    }
}

#[tonic::async_trait]
impl BlobService for Blobs {
    type ReadFileStream = BoxStream<'static, Result<ReadFileResponse, Status>>;
    type ListFilesStream = BoxStream<'static, Result<ListFilesResponse, Status>>;

    async fn write_file(
        &self,
        request: Request<Streaming<WriteFileRequest>>,
    ) -> Result<Response<WriteFileResponse>, Status> {
        self.until_connected().await;
        self.disk.receive(request.into_inner().map_err(from_status)).await.map_err(to_status)?;
        Ok(Response::new(WriteFileResponse {}))
    }

    async fn read_file(
        &self,
        request: Request<ReadFileRequest>,
    ) -> Result<Response<Self::ReadFileStream>, Status> {
        self.until_connected().await;
        let ReadFileRequest { file, start, end } = request.into_inner();
        let content = self.disk.read(&file.unwrap_or_default(), start..end).await.map_err(to_status)?;
        Ok(Response::new(content.map_ok(|data| ReadFileResponse { data }).map_err(to_status).boxed()))
    }

    async fn list_files(
        &self,
        request: Request<ListFilesRequest>,
    ) -> Result<Response<Self::ListFilesStream>, Status> {
        self.until_connected().await;
        if request.into_inner().start_repair {
            self.repair_requested.notify_one();
        }
        let pages = stream::iter(self.disk.intact_ids()).chunks(IDS_PER_MESSAGE);
        Ok(Response::new(pages.map(|ids| Ok(ListFilesResponse { ids })).boxed()))
    }
}

fn to_status(error: io::Error) -> Status {
    if error.kind() == io::ErrorKind::StorageFull {
        Status::resource_exhausted(error.to_string())
    } else {
        error.into()
    }
}
