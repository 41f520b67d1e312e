use barque_model_codec::ToProto;
use barque_operations::persistent_volume::VolumeView;
use barque_proto::control::v1::volume_service_server::VolumeService;
use barque_proto::control::v1::{
    CreatePersistentVolumeRequest, CreatePersistentVolumeResponse, DeletePersistentVolumeRequest,
    DeletePersistentVolumeResponse, ListPersistentVolumesRequest, ListPersistentVolumesResponse,
    PersistentVolumeView,
};
use tonic::{Request, Response, Status};

use crate::call::Api;
use crate::error::status;
use crate::input::non_empty;

#[tonic::async_trait]
impl VolumeService for Api {
    async fn list_persistent_volumes(
        &self,
        request: Request<ListPersistentVolumesRequest>,
    ) -> Result<Response<ListPersistentVolumesResponse>, Status> {
        let cluster = request.into_inner().cluster;
        // The operation performs the linearizable read.
        self.read(true, async {
            let views = self.operations.list_persistent_volumes(non_empty(&cluster)).await.map_err(status)?;
            Ok(ListPersistentVolumesResponse { volumes: views.iter().map(encode).collect() })
        })
        .await
    }

    async fn create_persistent_volume(
        &self,
        request: Request<CreatePersistentVolumeRequest>,
    ) -> Result<Response<CreatePersistentVolumeResponse>, Status> {
        let token = self.token(&request.get_ref().client_token, request.get_ref())?;
        let CreatePersistentVolumeRequest { cluster, name, instance, labels, .. } = request.into_inner();
        self.change(async {
            let cluster = non_empty(&cluster);
            let created =
                self.operations.create_persistent_volume(self.caller(), cluster, &name, &instance, labels);
            let created = self.operations.once(self.caller(), token, created, |_| async { Ok(()) });
            created.await.map(|()| CreatePersistentVolumeResponse {}).map_err(status)
        })
        .await
    }

    async fn delete_persistent_volume(
        &self,
        request: Request<DeletePersistentVolumeRequest>,
    ) -> Result<Response<DeletePersistentVolumeResponse>, Status> {
        let DeletePersistentVolumeRequest { cluster, name } = request.into_inner();
        self.change(async {
            let deleted = self.operations.delete_persistent_volume(self.caller(), non_empty(&cluster), &name);
            let key = deleted.await.map_err(status)?;

            // The retention of a later volume of this name would replace the backups of this one.
            self.bind(key).remove_schedule().await.map_err(status)?;
            Ok(DeletePersistentVolumeResponse {})
        })
        .await
    }
}

fn encode(view: &VolumeView) -> PersistentVolumeView {
    PersistentVolumeView {
        volume: Some(view.volume.to_proto()),
        copy_name: view.volume.copy_name(),
        home_status: view.home_status.to_owned(),
        tasks: view.tasks.iter().map(ToString::to_string).collect(),
    }
}
