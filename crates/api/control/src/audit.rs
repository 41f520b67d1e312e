use barque_model_codec::ToProto;
use barque_operations::Consistency;
use barque_operations::access::Permission;
use barque_proto::control::v1::audit_service_server::AuditService;
use barque_proto::control::v1::{ListCallsRequest, ListCallsResponse};
use tonic::{Request, Response, Status};

use crate::call::{Api, PAGE_ITEMS};
use crate::error::status;

#[tonic::async_trait]
impl AuditService for Api {
    async fn list_calls(
        &self,
        request: Request<ListCallsRequest>,
    ) -> Result<Response<ListCallsResponse>, Status> {
        let ListCallsRequest { after_number, page_size, stale, .. } = request.into_inner();
        let (default_size, max_size) = PAGE_ITEMS;
        let size = usize::try_from(page_size).unwrap_or(max_size);
        let count_max = if size == 0 { default_size } else { size.min(max_size) };
        self.read(stale, async {
            self.operations
                .authorize_read(Consistency::Stale, Permission::new("barque:ListCalls"))
                .await
                .map_err(status)?;
            let trail = self.operations.audit_trail(after_number, count_max, Consistency::Stale).await;
            let (calls, head) = trail.map_err(status)?;
            Ok(ListCallsResponse { calls: calls.to_proto(), head: Some(head.to_proto()) })
        })
        .await
    }
}
