use barque_model::ContainerInsights;
use barque_operations::cluster::ClusterUpdate;
use barque_operations::{Consistency, ErrorKind};
use barque_proto::control::v1::clusters_server::Clusters;
use barque_proto::control::v1::{
    CreateClusterRequest, CreateClusterResponse, DeleteClusterRequest, DeleteClusterResponse,
    GetClusterRequest, GetClusterResponse, GetUsageRequest, GetUsageResponse, ListClustersRequest,
    ListClustersResponse, UpdateClusterRequest, UpdateClusterResponse,
};
use tonic::{Request, Response, Status};

use crate::call::{Api, page};
use crate::error::status;
use crate::input::{given, required, tags, value, word};
use crate::view;

#[tonic::async_trait]
impl Clusters for Api {
    async fn create_cluster(
        &self,
        request: Request<CreateClusterRequest>,
    ) -> Result<Response<CreateClusterResponse>, Status> {
        let CreateClusterRequest { name, tags: of } = request.into_inner();
        self.change(async {
            let created = self.operations.create_cluster(self.caller(), given(&name), tags(of)?);
            let cluster = view::cluster(&created.await.map_err(status)?);
            Ok(CreateClusterResponse { cluster: Some(cluster) })
        })
        .await
    }

    async fn update_cluster(
        &self,
        request: Request<UpdateClusterRequest>,
    ) -> Result<Response<UpdateClusterResponse>, Status> {
        let UpdateClusterRequest { cluster, container_insights, execute_command, capacity } =
            request.into_inner();
        self.change(async {
            let update = ClusterUpdate {
                container_insights: word(
                    &container_insights,
                    "container_insights",
                    ContainerInsights::parse,
                )?,
                execute_command: value(execute_command)?,
                capacity: value(capacity)?,
            };
            let updated = self.operations.update_cluster(self.caller(), given(&cluster), update);
            Ok(UpdateClusterResponse { cluster: Some(view::cluster(&updated.await.map_err(status)?)) })
        })
        .await
    }

    async fn delete_cluster(
        &self,
        request: Request<DeleteClusterRequest>,
    ) -> Result<Response<DeleteClusterResponse>, Status> {
        let DeleteClusterRequest { cluster } = request.into_inner();
        self.change(async {
            // What is deleted is named: leaving a name out is a slip here, not a wish.
            let name = required(given(&cluster), "cluster")?;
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
            let usage = self.operations.usage(given(&cluster), given(&service));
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
            let names = [given(&cluster).unwrap_or("default").to_owned()];
            let described = self.operations.describe_clusters(&names, Consistency::Stale);
            let found = view::only(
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
        let ListClustersRequest { page_size, page_token, stale } = request.into_inner();
        let list = |page| async move { self.operations.list_clusters(&page, Consistency::Stale).await };
        self.read(
            stale,
            page(page_size, page_token, list, |paged| ListClustersResponse {
                clusters: paged.items.iter().map(view::cluster).collect(),
                next_page_token: paged.next.unwrap_or_default(),
            }),
        )
        .await
    }
}
