//! Pagination of the list RPCs.

use crate::channel::Channel;
use crate::control;
use http::uri::PathAndQuery;
use prost::Message;
use tonic::client::Grpc;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

/// The request of a paginated RPC.
pub trait Paginated: Message + Clone + 'static {
    /// One page.
    type Response: Message + Default + 'static;
    /// The path of the RPC.
    const PATH: &'static str;

    /// Moves the `next_page_token` of `page` into the request. Returns whether another page follows.
    fn advance(&mut self, page: &mut Self::Response) -> bool;

    /// Appends the items of `page` to those of `all`.
    fn append(all: &mut Self::Response, page: Self::Response);
}

impl Channel {
    /// Returns the items of all pages of a list, in one response.
    ///
    /// # Errors
    ///
    /// Returns the status of the first call that fails.
    pub async fn list<R: Paginated>(&self, request: R) -> Result<R::Response, Status> {
        self.list_with_metadata(request).await.map(Response::into_inner)
    }

    /// Like [`Self::list`], with the metadata of the first page. Later pages are at least as recent, so a watch from
    /// its [`index`](crate::index) misses nothing.
    ///
    /// # Errors
    ///
    /// Returns the status of the first call that fails.
    pub async fn list_with_metadata<R: Paginated>(
        &self,
        mut request: R,
    ) -> Result<Response<R::Response>, Status> {
        let mut all = self.page(request.clone()).await?;
        let mut has_more = request.advance(all.get_mut());

        while has_more {
            let mut page = self.page(request.clone()).await?.into_inner();
            has_more = request.advance(&mut page);
            R::append(all.get_mut(), page);
        }
        Ok(all)
    }

    /// Returns one page of a list.
    ///
    /// # Errors
    ///
    /// Returns the status of the call.
    pub async fn page<R: Paginated>(&self, request: R) -> Result<Response<R::Response>, Status> {
        let mut client = Grpc::new(self.clone());
        client.ready().await?;
        client.unary(Request::new(request), PathAndQuery::from_static(R::PATH), ProstCodec::default()).await
    }
}

macro_rules! paginated {
    ($($request:ident => $response:ident.$items:ident at $path:literal,)*) => {$(
        impl Paginated for control::$request {
            type Response = control::$response;
            const PATH: &'static str = concat!("/barque.control.v1.", $path);

            fn advance(&mut self, page: &mut Self::Response) -> bool {
                self.page_token = std::mem::take(&mut page.next_page_token);
                !self.page_token.is_empty()
            }

            fn append(all: &mut Self::Response, page: Self::Response) {
                all.$items.extend(page.$items);
            }
        }
    )*};
}

paginated! {
    ListAlarmsRequest => ListAlarmsResponse.alarms at "AlarmService/ListAlarms",
    ListCapacityProvidersRequest => ListCapacityProvidersResponse.capacity_providers at "CapacityProviderService/ListCapacityProviders",
    ListClustersRequest => ListClustersResponse.clusters at "ClusterService/ListClusters",
    ListInstanceSummariesRequest => ListInstanceSummariesResponse.instances at "SummaryService/ListInstanceSummaries",
    ListInstancesRequest => ListInstancesResponse.instances at "InstanceService/ListInstances",
    ListPastEventsRequest => ListPastEventsResponse.events at "WatchService/ListPastEvents",
    ListPoliciesRequest => ListPoliciesResponse.policies at "PolicyService/ListPolicies",
    ListResourcesRequest => ListResourcesResponse.resources at "ResourceService/ListResources",
    ListSecurityGroupsRequest => ListSecurityGroupsResponse.groups at "SecurityGroupService/ListSecurityGroups",
    ListServiceDeploymentsRequest => ListServiceDeploymentsResponse.deployments at "ServiceService/ListServiceDeployments",
    ListServiceSummariesRequest => ListServiceSummariesResponse.services at "SummaryService/ListServiceSummaries",
    ListServicesRequest => ListServicesResponse.services at "ServiceService/ListServices",
    ListStoppedTasksRequest => ListStoppedTasksResponse.tasks at "TaskService/ListStoppedTasks",
    ListTaskDefinitionFamiliesRequest => ListTaskDefinitionFamiliesResponse.families at "TaskDefinitionService/ListTaskDefinitionFamilies",
    ListTaskDefinitionsRequest => ListTaskDefinitionsResponse.task_definitions at "TaskDefinitionService/ListTaskDefinitions",
    ListTasksRequest => ListTasksResponse.tasks at "TaskService/ListTasks",
    ListUsersRequest => ListUsersResponse.users at "UserService/ListUsers",
}
