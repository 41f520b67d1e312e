use barque_model::{Attribute, InstanceStatus};
use barque_operations::instance::InstanceFilter;
use barque_operations::{Consistency, ErrorKind};
use barque_proto::control::v1::instance_service_server::InstanceService;
use barque_proto::control::v1::{
    ChangeAttributesRequest, ChangeAttributesResponse, DeregisterInstanceRequest, DeregisterInstanceResponse,
    GetInstanceProfileRequest, GetInstanceProfileResponse, GetInstanceRequest, GetInstanceResponse,
    ListInstancesRequest, ListInstancesResponse, LoadImageRequest, LoadImageResponse, PullImageRequest,
    SetInstanceProfileRequest, SetInstanceProfileResponse, SetInstanceStatusRequest,
    SetInstanceStatusResponse,
};
use tonic::{Request, Response, Status, Streaming};

use crate::call::{Api, page};
use crate::error::status;
use crate::input::{non_empty, non_empty_owned, parse_enum, value};
use crate::listed;
use crate::stream::pull::Pulls;
use crate::{stream, view};

#[tonic::async_trait]
impl InstanceService for Api {
    async fn get_instance(
        &self,
        request: Request<GetInstanceRequest>,
    ) -> Result<Response<GetInstanceResponse>, Status> {
        let GetInstanceRequest { cluster, instance, stale } = request.into_inner();
        self.read(stale, async {
            let found = self.operations.get_instance(non_empty(&cluster), &instance, Consistency::Stale);
            Ok(GetInstanceResponse { instance: Some(view::instance(&found.await.map_err(status)?)) })
        })
        .await
    }

    async fn list_instances(
        &self,
        request: Request<ListInstancesRequest>,
    ) -> Result<Response<ListInstancesResponse>, Status> {
        let ListInstancesRequest { cluster, filter, status, page_size, page_token, stale, .. } =
            request.into_inner();
        let filter = InstanceFilter {
            filter: non_empty_owned(filter),
            status: parse_enum(&status, "status", InstanceStatus::parse)?,
            excludes_fargate: false,
        };
        let cluster = non_empty(&cluster);
        let filter = &filter;
        let list = |page| async move {
            self.marked(self.operations.list_instances(cluster, filter, &page, Consistency::Stale)).await
        };
        self.read(
            stale,
            page(page_size, page_token, list, |paged| ListInstancesResponse {
                instances: paged.items.iter().map(listed::instance).collect(),
                next_page_token: paged.next.unwrap_or_default(),
            }),
        )
        .await
    }

    async fn set_instance_status(
        &self,
        request: Request<SetInstanceStatusRequest>,
    ) -> Result<Response<SetInstanceStatusResponse>, Status> {
        let SetInstanceStatusRequest { cluster, instance, status: new_status, expected_version } =
            request.into_inner();
        self.change_if(expected_version, async {
            let caller = self.caller();
            let instances = [instance];
            let set =
                self.operations.set_instances_status(caller, non_empty(&cluster), &instances, &new_status);
            let set = view::single(
                set.await.map_err(status)?,
                ErrorKind::ResourceNotFound,
                "The specified container instance was not found.",
            )?;
            Ok(SetInstanceStatusResponse { instance: Some(view::instance(&set)) })
        })
        .await
    }

    async fn deregister_instance(
        &self,
        request: Request<DeregisterInstanceRequest>,
    ) -> Result<Response<DeregisterInstanceResponse>, Status> {
        let DeregisterInstanceRequest { cluster, instance, force, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            let caller = self.caller();
            let deregistered =
                self.operations.deregister_instance(caller, non_empty(&cluster), &instance, force);
            Ok(DeregisterInstanceResponse {
                instance: Some(view::instance(&deregistered.await.map_err(status)?)),
            })
        })
        .await
    }

    async fn change_attributes(
        &self,
        request: Request<ChangeAttributesRequest>,
    ) -> Result<Response<ChangeAttributesResponse>, Status> {
        let ChangeAttributesRequest { cluster, instance, set, remove, expected_version } =
            request.into_inner();
        self.change_if(expected_version, async {
            let set = value::<Vec<Attribute>>(set)?;
            let updated =
                self.operations.change_attributes(self.caller(), non_empty(&cluster), &instance, set, remove);
            Ok(ChangeAttributesResponse { instance: Some(view::instance(&updated.await.map_err(status)?)) })
        })
        .await
    }

    async fn set_instance_profile(
        &self,
        request: Request<SetInstanceProfileRequest>,
    ) -> Result<Response<SetInstanceProfileResponse>, Status> {
        let SetInstanceProfileRequest { cluster, instance, instance_profile, expected_version } =
            request.into_inner();
        self.change_if(expected_version, async {
            let cluster = non_empty(&cluster);
            let profile = non_empty(&instance_profile);
            // `iam:PassRole` is checked when the change is proposed.
            self.instance("barque:SetInstanceProfile", cluster, &instance, None).await?;
            self.operations
                .set_instance_profile(self.caller(), cluster, &instance, profile)
                .await
                .map_err(status)?;
            Ok(SetInstanceProfileResponse {})
        })
        .await
    }

    async fn get_instance_profile(
        &self,
        request: Request<GetInstanceProfileRequest>,
    ) -> Result<Response<GetInstanceProfileResponse>, Status> {
        let GetInstanceProfileRequest { cluster, instance, stale } = request.into_inner();
        self.read(stale, async {
            let view = self.operations.get_instance(non_empty(&cluster), &instance, Consistency::Stale);
            let id = view.await.map_err(status)?.instance.id;
            // A version that is read first cannot be newer than the value.
            let version = self
                .operations
                .replica()
                .with_state(|state| barque_operations::instance_profile::version(state, id));

            let found = self.operations.instance_profile(non_empty(&cluster), &instance, Consistency::Stale);
            let profile = found.await.map_err(status)?.unwrap_or_default();
            Ok(GetInstanceProfileResponse {
                instance_profile: profile.name,
                role_arn: profile.role_arn,
                version,
            })
        })
        .await
    }

    async fn load_image(
        &self,
        request: Request<Streaming<LoadImageRequest>>,
    ) -> Result<Response<LoadImageResponse>, Status> {
        stream::image::load(self, request.into_inner()).await.map(Response::new)
    }

    type PullImageStream = Pulls;

    async fn pull_image(&self, request: Request<PullImageRequest>) -> Result<Response<Pulls>, Status> {
        stream::pull::open(self, request.into_inner()).await.map(Response::new)
    }
}
