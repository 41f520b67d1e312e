use barque_model::{ContainerInsights, Verbatim};
use barque_operations::cluster::ClusterUpdate;
use barque_operations::{Consistency, ErrorKind};
use barque_proto::control::v1::cluster_service_server::ClusterService;
use barque_proto::control::v1::{
    CreateClusterRequest, CreateClusterResponse, DeleteClusterRequest, DeleteClusterResponse,
    GetClusterRequest, GetClusterResponse, GetUsageRequest, GetUsageResponse, ListClustersRequest,
    ListClustersResponse, UpdateClusterRequest, UpdateClusterResponse,
};
use tonic::{Request, Response, Status};

use crate::call::{Api, page};
use crate::error::status;
use crate::input::{non_empty, parse_enum, required, tags, value};
use crate::{listed, view};

#[tonic::async_trait]
impl ClusterService for Api {
    async fn create_cluster(
        &self,
        request: Request<CreateClusterRequest>,
    ) -> Result<Response<CreateClusterResponse>, Status> {
        let token = self.token(&request.get_ref().client_token, request.get_ref())?;
        let CreateClusterRequest { name, tags: input_tags, .. } = request.into_inner();
        self.change(async {
            let created = self.operations.create_cluster(self.caller(), non_empty(&name), tags(input_tags)?);
            let find = |_| async {
                self.operations.cluster_view(&self.operations.scope().parse_cluster(non_empty(&name))?)
            };
            let created = self.operations.once(self.caller(), token, created, find);
            let cluster = view::cluster(&created.await.map_err(status)?);
            Ok(CreateClusterResponse { cluster: Some(cluster) })
        })
        .await
    }

    async fn update_cluster(
        &self,
        request: Request<UpdateClusterRequest>,
    ) -> Result<Response<UpdateClusterResponse>, Status> {
        let UpdateClusterRequest { cluster, container_insights, execute_command, capacity, expected_version } =
            request.into_inner();
        self.change_if(expected_version, async {
            let update = ClusterUpdate {
                container_insights: parse_enum(
                    &container_insights,
                    "container_insights",
                    ContainerInsights::parse,
                )?,
                execute_command: value(execute_command)?,
                capacity: value(capacity)?,
                default_namespace: None,
                verbatim: Verbatim::default(),
            };
            let updated = self.operations.update_cluster(self.caller(), non_empty(&cluster), update);
            Ok(UpdateClusterResponse { cluster: Some(view::cluster(&updated.await.map_err(status)?)) })
        })
        .await
    }

    async fn delete_cluster(
        &self,
        request: Request<DeleteClusterRequest>,
    ) -> Result<Response<DeleteClusterResponse>, Status> {
        let DeleteClusterRequest { cluster, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            // Deletion requires an explicit name, so that an omission does not delete the default cluster.
            let name = required(non_empty(&cluster), "cluster")?;
            let deleted = self.operations.delete_cluster(self.caller(), name).await.map_err(status)?;
            Ok(DeleteClusterResponse { cluster: Some(view::cluster(&deleted)) })
        })
        .await
    }

    async fn get_usage(
        &self,
        request: Request<GetUsageRequest>,
    ) -> Result<Response<GetUsageResponse>, Status> {
        let GetUsageRequest { cluster, service } = request.into_inner();
        self.read(false, async {
            let usage = self.operations.usage(non_empty(&cluster), non_empty(&service));
            Ok(view::usage(usage.await.map_err(status)?))
        })
        .await
    }

    async fn get_cluster(
        &self,
        request: Request<GetClusterRequest>,
    ) -> Result<Response<GetClusterResponse>, Status> {
        let GetClusterRequest { cluster, stale } = request.into_inner();
        self.read(stale, async {
            let name = self.operations.scope().parse_cluster(non_empty(&cluster));
            let names = [name.map_err(|invalid| status(invalid.into()))?.to_string()];
            let described = self.operations.describe_clusters(&names, Consistency::Stale);
            let found = view::single(
                described.await.map_err(status)?,
                ErrorKind::ClusterNotFound,
                "Cluster not found.",
            )?;
            Ok(GetClusterResponse { cluster: Some(view::cluster(&found)) })
        })
        .await
    }

    async fn list_clusters(
        &self,
        request: Request<ListClustersRequest>,
    ) -> Result<Response<ListClustersResponse>, Status> {
        let ListClustersRequest { page_size, page_token, stale, .. } = request.into_inner();
        let list =
            |page| async move { self.marked(self.operations.list_clusters(&page, Consistency::Stale)).await };
        self.read(
            stale,
            page(page_size, page_token, list, |paged| ListClustersResponse {
                clusters: paged.items.iter().map(listed::cluster).collect(),
                next_page_token: paged.next.unwrap_or_default(),
            }),
        )
        .await
    }
}
