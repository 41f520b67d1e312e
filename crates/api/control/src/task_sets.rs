use barque_model::{Share, Verbatim};
use barque_model_codec::ToProto;
use barque_operations::Consistency;
use barque_operations::task_set::{TaskSetRequest, TaskSetView};
use barque_proto::control::v1 as wire;
use barque_proto::control::v1::task_set_service_server::TaskSetService;
use tonic::{Request, Response, Status};

use crate::call::Api;
use crate::error::status;
use crate::input::{capacity, network, non_empty, tags};

#[tonic::async_trait]
impl TaskSetService for Api {
    async fn create_task_set(
        &self,
        request: Request<wire::CreateTaskSetRequest>,
    ) -> Result<Response<wire::CreateTaskSetResponse>, Status> {
        let request = request.into_inner();
        self.change(async {
            let (launch_type, capacity) = capacity(&request.launch_type, request.capacity_provider_strategy)?;
            let input = TaskSetRequest {
                task_definition: request.task_definition,
                external_id: request.external_id,
                scale: share(request.scale_thousandths)?,
                launch_type,
                capacity,
                network: network(request.network_configuration)?,
                tags: tags(request.tags)?,
                routing: crate::input::value(request.routing)?,
                verbatim: Verbatim::default(),
            };
            let cluster = non_empty(&request.cluster);
            let token = non_empty(&request.client_token);
            let created =
                self.operations.create_task_set(self.caller(), cluster, &request.service, input, token);
            Ok(wire::CreateTaskSetResponse { task_set: Some(view(&created.await.map_err(status)?)) })
        })
        .await
    }

    async fn scale_task_set(
        &self,
        request: Request<wire::ScaleTaskSetRequest>,
    ) -> Result<Response<wire::ScaleTaskSetResponse>, Status> {
        let wire::ScaleTaskSetRequest { cluster, service, task_set, scale_thousandths, expected_version } =
            request.into_inner();
        self.change_if(expected_version, async {
            let caller = self.caller();
            let scale = share(scale_thousandths)?;
            let scaled =
                self.operations.scale_task_set(caller, non_empty(&cluster), &service, &task_set, scale);
            Ok(wire::ScaleTaskSetResponse { task_set: Some(view(&scaled.await.map_err(status)?)) })
        })
        .await
    }

    async fn promote_task_set(
        &self,
        request: Request<wire::PromoteTaskSetRequest>,
    ) -> Result<Response<wire::PromoteTaskSetResponse>, Status> {
        let wire::PromoteTaskSetRequest { cluster, service, task_set, expected_version } =
            request.into_inner();
        self.change_if(expected_version, async {
            let promoted =
                self.operations.promote_task_set(self.caller(), non_empty(&cluster), &service, &task_set);
            Ok(wire::PromoteTaskSetResponse { task_set: Some(view(&promoted.await.map_err(status)?)) })
        })
        .await
    }

    async fn delete_task_set(
        &self,
        request: Request<wire::DeleteTaskSetRequest>,
    ) -> Result<Response<wire::DeleteTaskSetResponse>, Status> {
        let wire::DeleteTaskSetRequest { cluster, service, task_set, force, expected_version } =
            request.into_inner();
        self.change_if(expected_version, async {
            let caller = self.caller();
            let deleted =
                self.operations.delete_task_set(caller, non_empty(&cluster), &service, &task_set, force);
            Ok(wire::DeleteTaskSetResponse { task_set: Some(view(&deleted.await.map_err(status)?)) })
        })
        .await
    }

    async fn list_task_sets(
        &self,
        request: Request<wire::ListTaskSetsRequest>,
    ) -> Result<Response<wire::ListTaskSetsResponse>, Status> {
        let wire::ListTaskSetsRequest { cluster, service, stale, .. } = request.into_inner();
        self.read(stale, async {
            let all =
                self.operations.describe_task_sets(non_empty(&cluster), &service, &[], Consistency::Stale);
            let task_sets = all.await.map_err(status)?.found.iter().map(view).collect();
            Ok(wire::ListTaskSetsResponse { task_sets })
        })
        .await
    }
}

fn share(thousandths: u32) -> Result<Share, Status> {
    Share::from_thousandths(thousandths).map_err(|invalid| status(invalid.into()))
}

fn view(view: &TaskSetView) -> wire::TaskSetView {
    wire::TaskSetView {
        deployment: Some(view.deployment.to_proto()),
        arn: view.arn.clone(),
        running_count: view.task_counts.running,
        pending_count: view.task_counts.pending,
        stability_status: view.stability.to_string(),
    }
}
