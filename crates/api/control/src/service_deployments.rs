//! The deployment RPCs of `ServiceService`: list, stop, continue and roll back.

use barque_model::HookAction;
use barque_model_codec::ToProto;
use barque_operations::Consistency;
use barque_operations::service_deployment::{ServiceDeploymentFilter, ServiceDeploymentView, StopType};
use barque_proto::control::v1::{
    ContinueServiceDeploymentRequest, ContinueServiceDeploymentResponse, ListServiceDeploymentsRequest,
    ListServiceDeploymentsResponse, RollBackServiceRequest, RollBackServiceResponse,
    StopServiceDeploymentRequest, StopServiceDeploymentResponse,
};
use tonic::{Response, Status};

use crate::call::{Api, page};
use crate::error::status;
use crate::input::{invalid, non_empty, parse_enum};
use crate::listed::only;
use crate::view;

pub(crate) async fn list(
    api: &Api,
    request: ListServiceDeploymentsRequest,
) -> Result<Response<ListServiceDeploymentsResponse>, Status> {
    let ListServiceDeploymentsRequest { cluster, service, page_size, page_token, stale, .. } = request;
    let cluster = non_empty(&cluster);
    let service = &service;
    let filter = &ServiceDeploymentFilter::default();
    let list = |page| async move {
        let listed =
            api.operations.list_service_deployments(cluster, service, filter, &page, Consistency::Stale);
        api.marked(listed).await
    };
    let to_response = |paged: barque_operations::Paged<(ServiceDeploymentView, bool)>| {
        let deployment = |(view, is_readable): &(ServiceDeploymentView, bool)| {
            let full = view.deployment.to_proto();
            if *is_readable {
                full
            } else {
                only!(barque_proto::types::v1::ServiceDeployment, full, id, status)
            }
        };
        let first = paged.items.first().filter(|_| paged.items.iter().all(|(_, is_readable)| *is_readable));
        ListServiceDeploymentsResponse {
            revisions: first.map(|(view, _)| view.service.revisions.to_proto()).unwrap_or_default(),
            deployments: paged.items.iter().map(deployment).collect(),
            next_page_token: paged.next.unwrap_or_default(),
        }
    };
    api.read(stale, page(page_size, page_token, list, to_response)).await
}

pub(crate) async fn stop(
    api: &Api,
    request: StopServiceDeploymentRequest,
) -> Result<Response<StopServiceDeploymentResponse>, Status> {
    let StopServiceDeploymentRequest { service_deployment, stop_type, expected_version } = request;
    api.change_if(expected_version, async {
        let stop_mode = match stop_type.as_str() {
            "" | "ROLLBACK" => StopType::Rollback,
            "ABORT" => StopType::Abort,
            other => return Err(invalid(format!("stop_type: '{other}' is neither ROLLBACK nor ABORT"))),
        };
        let stopped = api.operations.stop_service_deployment(api.caller(), &service_deployment, stop_mode);
        Ok(StopServiceDeploymentResponse { service_deployment: stopped.await.map_err(status)? })
    })
    .await
}

pub(crate) async fn resume(
    api: &Api,
    request: ContinueServiceDeploymentRequest,
) -> Result<Response<ContinueServiceDeploymentResponse>, Status> {
    let ContinueServiceDeploymentRequest { service_deployment, pause, action, expected_version } = request;
    api.change_if(expected_version, async {
        let action = parse_enum(&action, "action", HookAction::parse)?.unwrap_or(HookAction::Continue);
        let hook = pause.to_string();
        let resumed =
            api.operations.continue_service_deployment(api.caller(), &service_deployment, &hook, action);
        Ok(ContinueServiceDeploymentResponse { service_deployment: resumed.await.map_err(status)? })
    })
    .await
}

pub(crate) async fn roll_back(
    api: &Api,
    request: RollBackServiceRequest,
) -> Result<Response<RollBackServiceResponse>, Status> {
    let RollBackServiceRequest { cluster, service, revision, expected_version } = request;
    api.change_if(expected_version, async {
        let cluster = non_empty(&cluster);
        let to = non_empty(&revision);
        let rolled = api.operations.roll_back_service(api.caller(), cluster, &service, to);
        Ok(RollBackServiceResponse { service: Some(view::service(&rolled.await.map_err(status)?)) })
    })
    .await
}
