use barque_model_codec::ToProto;
use barque_operations::Consistency;
use barque_proto::control::v1::tag_service_server::TagService;
use barque_proto::control::v1::{ChangeTagsRequest, ChangeTagsResponse, ListTagsRequest, ListTagsResponse};
use tonic::{Request, Response, Status};

use crate::call::Api;
use crate::error::status;
use crate::input::tags;

#[tonic::async_trait]
impl TagService for Api {
    async fn list_tags(
        &self,
        request: Request<ListTagsRequest>,
    ) -> Result<Response<ListTagsResponse>, Status> {
        let ListTagsRequest { arn, stale } = request.into_inner();
        self.read(stale, async {
            let tags = self.operations.list_tags(&arn, Consistency::Stale).await.map_err(status)?;
            Ok(ListTagsResponse { tags: tags.to_proto(), version: barque_state::version::of_tags(&tags) })
        })
        .await
    }

    async fn change_tags(
        &self,
        request: Request<ChangeTagsRequest>,
    ) -> Result<Response<ChangeTagsResponse>, Status> {
        let ChangeTagsRequest { arn, set, removed, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            let changed = self.operations.change_tags(self.caller(), &arn, tags(set)?, removed).await;
            Ok(ChangeTagsResponse { tags: changed.map_err(status)?.to_proto() })
        })
        .await
    }
}
