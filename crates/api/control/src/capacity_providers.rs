use barque_model::id::CapacityProviderName;
use barque_operations::Consistency;
use barque_proto::control::v1::capacity_provider_service_server::CapacityProviderService;
use barque_proto::control::v1::{
    CreateCapacityProviderRequest, CreateCapacityProviderResponse, DeleteCapacityProviderRequest,
    DeleteCapacityProviderResponse, ListCapacityProvidersRequest, ListCapacityProvidersResponse,
    UpdateCapacityProviderRequest, UpdateCapacityProviderResponse,
};
use tonic::{Request, Response, Status};

use crate::call::{Api, page};
use crate::error::status;
use crate::input::{non_empty, provider_settings, required, tags};
use crate::view;

#[tonic::async_trait]
impl CapacityProviderService for Api {
    async fn create_capacity_provider(
        &self,
        request: Request<CreateCapacityProviderRequest>,
    ) -> Result<Response<CreateCapacityProviderResponse>, Status> {
        let token = self.token(&request.get_ref().client_token, request.get_ref())?;
        let CreateCapacityProviderRequest { name, group, settings, tags: input_tags, .. } =
            request.into_inner();
        self.change(async {
            let settings = provider_settings(settings.unwrap_or_default())?;
            let caller = self.caller();
            let created =
                self.operations.create_capacity_provider(caller, &name, &group, settings, tags(input_tags)?);
            let find = |_| async { self.operations.provider_view(&CapacityProviderName::new(&name)?) };
            let created = self.operations.once(caller, token, created, find);
            let created = view::capacity_provider(&created.await.map_err(status)?);
            Ok(CreateCapacityProviderResponse { capacity_provider: Some(created) })
        })
        .await
    }

    async fn update_capacity_provider(
        &self,
        request: Request<UpdateCapacityProviderRequest>,
    ) -> Result<Response<UpdateCapacityProviderResponse>, Status> {
        let UpdateCapacityProviderRequest { name, settings, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            let settings = provider_settings(required(settings, "settings")?)?;
            let updated = self.operations.update_capacity_provider(self.caller(), &name, |_| Ok(settings));
            let updated = view::capacity_provider(&updated.await.map_err(status)?);
            Ok(UpdateCapacityProviderResponse { capacity_provider: Some(updated) })
        })
        .await
    }

    async fn delete_capacity_provider(
        &self,
        request: Request<DeleteCapacityProviderRequest>,
    ) -> Result<Response<DeleteCapacityProviderResponse>, Status> {
        let DeleteCapacityProviderRequest { name, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            let deleted =
                self.operations.delete_capacity_provider(self.caller(), &name).await.map_err(status)?;
            Ok(DeleteCapacityProviderResponse { capacity_provider: Some(view::capacity_provider(&deleted)) })
        })
        .await
    }

    async fn list_capacity_providers(
        &self,
        request: Request<ListCapacityProvidersRequest>,
    ) -> Result<Response<ListCapacityProvidersResponse>, Status> {
        let ListCapacityProvidersRequest { cluster, page_size, page_token, stale, .. } = request.into_inner();
        let cluster = non_empty(&cluster);
        let list = |page| async move {
            self.operations.list_capacity_providers(cluster, &page, Consistency::Stale).await
        };
        self.read(
            stale,
            page(page_size, page_token, list, |paged| ListCapacityProvidersResponse {
                capacity_providers: paged.items.iter().map(view::capacity_provider).collect(),
                next_page_token: paged.next.unwrap_or_default(),
            }),
        )
        .await
    }
}
