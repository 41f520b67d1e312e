use barque_model::{TaskDefinition, TaskDefinitionStatus};
use barque_model_codec::ToProto;
use barque_operations::task_definition::{FamilyFilter, TaskDefinitionFilter};
use barque_operations::{Consistency, resolve};
use barque_proto::control::v1::task_definition_service_server::TaskDefinitionService;
use barque_proto::control::v1::{
    DeleteTaskDefinitionsRequest, DeleteTaskDefinitionsResponse, DeregisterTaskDefinitionRequest,
    DeregisterTaskDefinitionResponse, GetTaskDefinitionRequest, GetTaskDefinitionResponse,
    ListTaskDefinitionFamiliesRequest, ListTaskDefinitionFamiliesResponse, ListTaskDefinitionsRequest,
    ListTaskDefinitionsResponse, RegisterTaskDefinitionRequest, RegisterTaskDefinitionResponse,
};
use tonic::{Request, Response, Status};

use crate::call::{Api, page};
use crate::error::status;
use crate::input::{self, non_empty_owned, parse_enum};
use crate::listed;
use crate::view;

impl Api {
    fn definition_arn(&self, definition: &TaskDefinition) -> String {
        self.operations.scope().task_definition(&definition.id)
    }
}

#[tonic::async_trait]
impl TaskDefinitionService for Api {
    async fn register_task_definition(
        &self,
        request: Request<RegisterTaskDefinitionRequest>,
    ) -> Result<Response<RegisterTaskDefinitionResponse>, Status> {
        let token = self.token(&request.get_ref().client_token, request.get_ref())?;
        let RegisterTaskDefinitionRequest { spec, .. } = request.into_inner();
        self.change(async {
            let spec = input::task_definition(spec)?;
            let registered = self.operations.register_task_definition(self.caller(), spec);
            let find = |id: String| async move {
                // The caller need not be allowed to describe what it has registered.
                let scope = self.operations.scope();
                self.operations
                    .replica()
                    .with_state(|state| resolve::task_definition(state, scope, &id).cloned())
            };
            let registered = self.operations.once(self.caller(), token, registered, find);
            let registered = registered.await.map_err(status)?;
            Ok(RegisterTaskDefinitionResponse {
                arn: self.definition_arn(&registered),
                task_definition: Some(registered.to_proto()),
            })
        })
        .await
    }

    async fn deregister_task_definition(
        &self,
        request: Request<DeregisterTaskDefinitionRequest>,
    ) -> Result<Response<DeregisterTaskDefinitionResponse>, Status> {
        let DeregisterTaskDefinitionRequest { task_definition } = request.into_inner();
        self.change(async {
            let removed = self.operations.deregister_task_definition(self.caller(), &task_definition);
            let removed = removed.await.map_err(status)?.to_proto();
            Ok(DeregisterTaskDefinitionResponse { task_definition: Some(removed) })
        })
        .await
    }

    async fn delete_task_definitions(
        &self,
        request: Request<DeleteTaskDefinitionsRequest>,
    ) -> Result<Response<DeleteTaskDefinitionsResponse>, Status> {
        let DeleteTaskDefinitionsRequest { task_definitions } = request.into_inner();
        self.change(async {
            let removed = self.operations.delete_task_definitions(self.caller(), &task_definitions);
            let removed = removed.await.map_err(status)?;
            Ok(DeleteTaskDefinitionsResponse {
                task_definitions: removed.found.iter().map(|definition| definition.to_proto()).collect(),
                failures: removed.failures.into_iter().map(view::failure).collect(),
            })
        })
        .await
    }

    async fn list_task_definition_families(
        &self,
        request: Request<ListTaskDefinitionFamiliesRequest>,
    ) -> Result<Response<ListTaskDefinitionFamiliesResponse>, Status> {
        let ListTaskDefinitionFamiliesRequest { prefix, status, page_size, page_token, stale } =
            request.into_inner();
        let active = parse_enum(&status, "status", FamilyFilter::parse_status)?.flatten();
        let filter = &FamilyFilter { prefix, active };
        let list = |page| async move {
            self.operations.list_task_definition_families(filter, &page, Consistency::Stale).await
        };
        self.read(
            stale,
            page(page_size, page_token, list, |paged| ListTaskDefinitionFamiliesResponse {
                families: paged.items,
                next_page_token: paged.next.unwrap_or_default(),
            }),
        )
        .await
    }

    async fn get_task_definition(
        &self,
        request: Request<GetTaskDefinitionRequest>,
    ) -> Result<Response<GetTaskDefinitionResponse>, Status> {
        let GetTaskDefinitionRequest { task_definition, stale } = request.into_inner();
        self.read(stale, async {
            let found = self.operations.describe_task_definition(&task_definition, Consistency::Stale);
            let found = found.await.map_err(status)?;
            Ok(GetTaskDefinitionResponse {
                arn: self.definition_arn(&found),
                task_definition: Some(found.to_proto()),
            })
        })
        .await
    }

    async fn list_task_definitions(
        &self,
        request: Request<ListTaskDefinitionsRequest>,
    ) -> Result<Response<ListTaskDefinitionsResponse>, Status> {
        let ListTaskDefinitionsRequest { family, status, descending, page_size, page_token, stale, .. } =
            request.into_inner();
        let filter = &TaskDefinitionFilter {
            family: non_empty_owned(family),
            status: parse_enum(&status, "status", TaskDefinitionStatus::parse)?,
            descending,
        };
        let list = |page| async move {
            self.marked(self.operations.list_task_definitions(filter, &page, Consistency::Stale)).await
        };
        self.read(
            stale,
            page(page_size, page_token, list, |paged| ListTaskDefinitionsResponse {
                task_definitions: paged.items.iter().map(listed::task_definition).collect(),
                next_page_token: paged.next.unwrap_or_default(),
            }),
        )
        .await
    }
}
