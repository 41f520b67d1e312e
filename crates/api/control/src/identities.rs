use barque_model_codec::ToProto;
use barque_operations::Consistency;
use barque_proto::control::v1::identity_service_server::IdentityService;
use barque_proto::control::v1::{
    ListRevocationsRequest, ListRevocationsResponse, RevokeIdentityRequest, RevokeIdentityResponse,
};
use tonic::{Request, Response, Status};

use crate::call::Api;
use crate::error::status;

#[tonic::async_trait]
impl IdentityService for Api {
    async fn revoke_identity(
        &self,
        request: Request<RevokeIdentityRequest>,
    ) -> Result<Response<RevokeIdentityResponse>, Status> {
        let RevokeIdentityRequest { identity } = request.into_inner();
        self.change(async {
            let revoked = self.operations.revoke(self.caller(), &identity).await.map_err(status)?;
            Ok(RevokeIdentityResponse { revocation: Some(revoked.to_proto()) })
        })
        .await
    }

    async fn list_revocations(
        &self,
        request: Request<ListRevocationsRequest>,
    ) -> Result<Response<ListRevocationsResponse>, Status> {
        self.read(request.into_inner().stale, async {
            let revocations = self.operations.list_revocations(Consistency::Stale).await.map_err(status)?;
            Ok(ListRevocationsResponse { revocations: revocations.to_proto() })
        })
        .await
    }
}
