use barque_model_codec::ToProto;
use barque_operations::Consistency;
use barque_proto::control::v1::policy_service_server::PolicyService;
use barque_proto::control::v1::{
    DeletePolicyRequest, DeletePolicyResponse, GetPolicyRequest, GetPolicyResponse, ListPoliciesRequest,
    ListPoliciesResponse, PutPolicyRequest, PutPolicyResponse,
};
use tonic::{Request, Response, Status};

use crate::call::{Api, page};
use crate::error::status;
use crate::listed;

#[tonic::async_trait]
impl PolicyService for Api {
    async fn put_policy(
        &self,
        request: Request<PutPolicyRequest>,
    ) -> Result<Response<PutPolicyResponse>, Status> {
        let PutPolicyRequest { name, document, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            let put = self.operations.put_policy(self.caller(), &name, &document).await.map_err(status)?;
            Ok(PutPolicyResponse { policy: Some(put.to_proto()) })
        })
        .await
    }

    async fn delete_policy(
        &self,
        request: Request<DeletePolicyRequest>,
    ) -> Result<Response<DeletePolicyResponse>, Status> {
        let DeletePolicyRequest { name, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            self.operations.delete_policy(self.caller(), &name).await.map_err(status)?;
            Ok(DeletePolicyResponse {})
        })
        .await
    }

    async fn get_policy(
        &self,
        request: Request<GetPolicyRequest>,
    ) -> Result<Response<GetPolicyResponse>, Status> {
        let GetPolicyRequest { name, stale } = request.into_inner();
        self.read(stale, async {
            let policy = self.operations.get_policy(&name, Consistency::Stale).await.map_err(status)?;
            let users = self.operations.users_with_policy(&policy.name);
            Ok(GetPolicyResponse {
                policy: Some(policy.to_proto()),
                users: users.iter().map(ToString::to_string).collect(),
            })
        })
        .await
    }

    async fn list_policies(
        &self,
        request: Request<ListPoliciesRequest>,
    ) -> Result<Response<ListPoliciesResponse>, Status> {
        let ListPoliciesRequest { page_size, page_token, stale, .. } = request.into_inner();
        let list =
            |page| async move { self.marked(self.operations.list_policies(&page, Consistency::Stale)).await };
        self.read(
            stale,
            page(page_size, page_token, list, |paged| ListPoliciesResponse {
                policies: paged.items.iter().map(listed::policy).collect(),
                next_page_token: paged.next.unwrap_or_default(),
            }),
        )
        .await
    }
}
