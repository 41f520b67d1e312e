use barque_model::{DeploymentController, LaunchType, SchedulingStrategy, Verbatim};
use barque_operations::service::{ServiceFilter, ServiceRequest, ServiceUpdate};
use barque_operations::{Consistency, ErrorKind};
use barque_proto::control::v1::service_service_server::ServiceService;
use barque_proto::control::v1::{
    ContinueServiceDeploymentRequest, ContinueServiceDeploymentResponse, CreateServiceRequest,
    CreateServiceResponse, DeleteServiceRequest, DeleteServiceResponse, GetServiceRequest,
    GetServiceResponse, ListServiceDeploymentsRequest, ListServiceDeploymentsResponse, ListServicesRequest,
    ListServicesResponse, RollBackServiceRequest, RollBackServiceResponse, StopServiceDeploymentRequest,
    StopServiceDeploymentResponse, UpdateServiceRequest, UpdateServiceResponse,
};
use tonic::{Request, Response, Status};

use crate::call::{Api, page};
use crate::error::status;
use crate::input::{capacity, network, non_empty, parse_enum, tags, value};
use crate::{listed, service_deployments, view};

#[tonic::async_trait]
impl ServiceService for Api {
    async fn create_service(
        &self,
        request: Request<CreateServiceRequest>,
    ) -> Result<Response<CreateServiceResponse>, Status> {
        let CreateServiceRequest { cluster, client_token, .. } = request.get_ref().clone();
        self.change(async {
            let input = service(request.into_inner())?;
            let caller = self.caller();
            let token = non_empty(&client_token);
            let created = self.operations.create_service(caller, non_empty(&cluster), input, token);
            Ok(CreateServiceResponse { service: Some(view::service(&created.await.map_err(status)?)) })
        })
        .await
    }

    async fn update_service(
        &self,
        request: Request<UpdateServiceRequest>,
    ) -> Result<Response<UpdateServiceResponse>, Status> {
        let request = request.into_inner();
        self.change_if(request.expected_version, async {
            let changes = ServiceUpdate {
                task_definition: request.task_definition,
                desired_count: request.desired_count,
                deployment_configuration: value(request.deployment_configuration.unwrap_or_default())?,
                settings: value(request.settings.unwrap_or_default())?,
                capacity_provider_strategy: value(
                    request.capacity_provider_strategy.map(|strategy| strategy.items),
                )?,
                network: network(request.network_configuration)?,
                placement_constraints: value(request.placement_constraints.map(|list| list.items))?,
                placement_strategy: value(request.placement_strategy.map(|list| list.items))?,
                force_new_deployment: request.force_new_deployment,
                controller: None,
                revision: None,
                routing: value(request.routing)?,
                volumes: value(request.volumes.map(|list| list.items))?,
                verbatim: Verbatim::default(),
            };
            let caller = self.caller();
            let cluster = non_empty(&request.cluster);
            let updated = self.operations.update_service(caller, cluster, &request.service, changes);
            Ok(UpdateServiceResponse { service: Some(view::service(&updated.await.map_err(status)?)) })
        })
        .await
    }

    async fn delete_service(
        &self,
        request: Request<DeleteServiceRequest>,
    ) -> Result<Response<DeleteServiceResponse>, Status> {
        let DeleteServiceRequest { cluster, service, force, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            let caller = self.caller();
            let deleted = self.operations.delete_service(caller, non_empty(&cluster), &service, force);
            Ok(DeleteServiceResponse { service: Some(view::service(&deleted.await.map_err(status)?)) })
        })
        .await
    }

    async fn get_service(
        &self,
        request: Request<GetServiceRequest>,
    ) -> Result<Response<GetServiceResponse>, Status> {
        let GetServiceRequest { cluster, service, stale } = request.into_inner();
        self.read(stale, async {
            // `describe_services` reports a malformed name as missing, which hides the cause.
            let scope = self.operations.scope();
            let name = scope
                .parse_cluster(non_empty(&cluster))
                .and_then(|cluster| scope.parse_service(&cluster, &service));
            let names = [name.map_err(|invalid| status(invalid.into()))?.to_string()];
            let described =
                self.operations.describe_services(non_empty(&cluster), &names, Consistency::Stale);
            let found = view::single(
                described.await.map_err(status)?,
                ErrorKind::ServiceNotFound,
                "Service not found.",
            )?;
            Ok(GetServiceResponse { service: Some(view::service(&found)) })
        })
        .await
    }

    async fn list_services(
        &self,
        request: Request<ListServicesRequest>,
    ) -> Result<Response<ListServicesResponse>, Status> {
        let ListServicesRequest {
            cluster,
            page_size,
            page_token,
            stale,
            scheduling_strategy,
            launch_type,
            ..
        } = request.into_inner();
        let cluster = non_empty(&cluster);
        let filter = ServiceFilter {
            launch_type: parse_enum(&launch_type, "launch_type", LaunchType::parse)?,
            scheduling_strategy: parse_enum(
                &scheduling_strategy,
                "scheduling_strategy",
                SchedulingStrategy::parse,
            )?,
        };
        let list = |page| async move {
            self.marked(self.operations.list_services(cluster, filter, &page, Consistency::Stale)).await
        };
        self.read(
            stale,
            page(page_size, page_token, list, |paged| ListServicesResponse {
                services: paged.items.iter().map(listed::service).collect(),
                next_page_token: paged.next.unwrap_or_default(),
            }),
        )
        .await
    }

    async fn list_service_deployments(
        &self,
        request: Request<ListServiceDeploymentsRequest>,
    ) -> Result<Response<ListServiceDeploymentsResponse>, Status> {
        service_deployments::list(self, request.into_inner()).await
    }

    async fn stop_service_deployment(
        &self,
        request: Request<StopServiceDeploymentRequest>,
    ) -> Result<Response<StopServiceDeploymentResponse>, Status> {
        service_deployments::stop(self, request.into_inner()).await
    }

    async fn continue_service_deployment(
        &self,
        request: Request<ContinueServiceDeploymentRequest>,
    ) -> Result<Response<ContinueServiceDeploymentResponse>, Status> {
        service_deployments::resume(self, request.into_inner()).await
    }

    async fn roll_back_service(
        &self,
        request: Request<RollBackServiceRequest>,
    ) -> Result<Response<RollBackServiceResponse>, Status> {
        service_deployments::roll_back(self, request.into_inner()).await
    }
}

fn service(request: CreateServiceRequest) -> Result<ServiceRequest, Status> {
    let strategy =
        parse_enum(&request.scheduling_strategy, "scheduling_strategy", SchedulingStrategy::parse)?
            .unwrap_or(SchedulingStrategy::Replica);
    let (launch_type, capacity) = capacity(&request.launch_type, request.capacity_provider_strategy)?;
    let has_count = strategy == SchedulingStrategy::Replica || request.desired_count > 0;
    let controller =
        parse_enum(&request.deployment_controller, "deployment_controller", DeploymentController::parse)?;
    Ok(ServiceRequest {
        name: request.name,
        controller: controller.unwrap_or(DeploymentController::Ecs),
        task_definition: request.task_definition,
        desired_count: has_count.then_some(request.desired_count),
        deployment_configuration: value(request.deployment_configuration.unwrap_or_default())?,
        scheduling_strategy: strategy,
        placement_constraints: value(request.placement_constraints)?,
        placement_strategy: value(request.placement_strategy)?,
        launch_type,
        capacity,
        network: network(request.network_configuration)?,
        settings: value(request.settings.unwrap_or_default())?,
        tags: tags(request.tags)?,
        routing: value(request.routing)?,
        volumes: value(request.volumes)?,
        role: None,
        verbatim: Verbatim::default(),
    })
}
