use barque_model::AccountSettingName;
use barque_model_codec::ToProto;
use barque_operations::account_setting::AccountSettingFilter;
use barque_operations::{Consistency, Page};
use barque_proto::control::v1::account_setting_service_server::AccountSettingService;
use barque_proto::control::v1::{
    ListAccountSettingsRequest, ListAccountSettingsResponse, SetAccountSettingRequest,
    SetAccountSettingResponse,
};
use barque_state::version;
use tonic::{Request, Response, Status};

use crate::call::Api;
use crate::error::status;
use crate::input::{non_empty_owned, parse_enum, required};

#[tonic::async_trait]
impl AccountSettingService for Api {
    async fn list_account_settings(
        &self,
        request: Request<ListAccountSettingsRequest>,
    ) -> Result<Response<ListAccountSettingsResponse>, Status> {
        let ListAccountSettingsRequest { principal, effective, stale } = request.into_inner();
        let principal = self.principal_or_root(principal);
        let filter = AccountSettingFilter {
            principal: Some(principal.clone()),
            effective,
            ..AccountSettingFilter::default()
        };
        // All settings fit on one page.
        let page = Page::default();
        self.read(stale, async {
            // A version that is read first cannot be newer than the value.
            let versions = self.operations.replica().with_state(|state| {
                let version = |name: &AccountSettingName| {
                    (name.to_string(), version::of_account_setting(state, *name, &principal))
                };
                AccountSettingName::ALL.iter().map(version).collect()
            });

            let listed =
                self.operations.list_account_settings(self.caller(), &filter, &page, Consistency::Stale);
            let settings = listed.await.map_err(status)?.items;
            Ok(ListAccountSettingsResponse { settings: settings.to_proto(), versions })
        })
        .await
    }

    async fn set_account_setting(
        &self,
        request: Request<SetAccountSettingRequest>,
    ) -> Result<Response<SetAccountSettingResponse>, Status> {
        let SetAccountSettingRequest { name, principal, value, expected_version } = request.into_inner();
        let name = required(parse_enum(&name, "name", AccountSettingName::parse)?, "name")?;
        let principal = self.principal_or_root(principal);
        self.change_if(expected_version, async {
            let set = self.operations.set_account_setting(self.caller(), Some(&principal), name, value);
            Ok(SetAccountSettingResponse { setting: Some(set.await.map_err(status)?.to_proto()) })
        })
        .await
    }
}

impl Api {
    /// Defaults to the root principal, because operators usually manage the account-wide settings.
    fn principal_or_root(&self, principal: String) -> String {
        non_empty_owned(principal).unwrap_or_else(|| self.operations.root_principal())
    }
}
