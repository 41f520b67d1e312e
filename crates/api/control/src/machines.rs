use barque_proto::control::v1::machine_service_server::MachineService;
use barque_proto::control::v1::{
    CreateVolumeRequest, CreateVolumeResponse, DeleteVolumeRequest, DeleteVolumeResponse, ListVolumesRequest,
    ListVolumesResponse, RunCommandRequest, UpdateAgentRequest, UpdateAgentResponse,
};
use tonic::{Request, Response, Status, Streaming};

use crate::call::Api;
use crate::error::status;
use crate::input::non_empty;
use crate::stream::machine::{self, Commands};

#[tonic::async_trait]
impl MachineService for Api {
    type RunCommandStream = Commands;

    async fn run_command(&self, request: Request<RunCommandRequest>) -> Result<Response<Commands>, Status> {
        machine::run(self, &self.caller().principal, request.into_inner()).await.map(Response::new)
    }

    async fn list_volumes(
        &self,
        request: Request<ListVolumesRequest>,
    ) -> Result<Response<ListVolumesResponse>, Status> {
        let ListVolumesRequest { cluster, instance } = request.into_inner();
        // The lookup of the instance performs the linearizable read.
        self.read(true, async {
            let view = self.instance("barque:ListVolumes", non_empty(&cluster), &instance, None);
            let volumes = self.operations.list_volumes(view.await?.instance.id).await;
            Ok(ListVolumesResponse { volumes: volumes.map_err(status)? })
        })
        .await
    }

    async fn create_volume(
        &self,
        request: Request<CreateVolumeRequest>,
    ) -> Result<Response<CreateVolumeResponse>, Status> {
        let token = self.token(&request.get_ref().client_token, request.get_ref())?;
        let CreateVolumeRequest { cluster, instance, name, .. } = request.into_inner();
        self.change(async {
            let view = self.instance("barque:CreateVolume", non_empty(&cluster), &instance, Some(&name));
            let instance = view.await?.instance.id;
            let created = async {
                self.operations.require_unused_token().await?;
                self.operations.create_volume(self.caller(), instance, &name).await
            };
            self.operations
                .once(self.caller(), token, created, |_| async { Ok(()) })
                .await
                .map_err(status)?;
            Ok(CreateVolumeResponse {})
        })
        .await
    }

    async fn delete_volume(
        &self,
        request: Request<DeleteVolumeRequest>,
    ) -> Result<Response<DeleteVolumeResponse>, Status> {
        let DeleteVolumeRequest { cluster, instance, name } = request.into_inner();
        self.change(async {
            let view = self.instance("barque:DeleteVolume", non_empty(&cluster), &instance, Some(&name));
            let instance = view.await?.instance.id;
            self.operations.delete_volume(self.caller(), instance, &name).await.map_err(status)?;
            Ok(DeleteVolumeResponse {})
        })
        .await
    }

    async fn update_agent(
        &self,
        request: Request<Streaming<UpdateAgentRequest>>,
    ) -> Result<Response<UpdateAgentResponse>, Status> {
        machine::update(self, &self.caller().principal, request.into_inner()).await.map(Response::new)
    }
}
