//! ListAccountSettings.

use barque_gateway::Caller;
use barque_operations::Consistency;
use barque_operations::account_setting::AccountSettingFilter;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::account_setting::name;
use crate::decode::list::short_page;
use crate::encode::account_setting::setting;
use crate::error::ApiError;
use crate::shapes::{ListAccountSettingsRequest, ListAccountSettingsResponse};

operation!(
    "ListAccountSettings",
    ["name", "value", "principalArn", "effectiveSettings", "maxResults", "nextToken"]
);

async fn run(
    ecs: &Ecs,
    input: ListAccountSettingsRequest,
    caller: Caller,
) -> Result<ListAccountSettingsResponse, ApiError> {
    let filter = AccountSettingFilter {
        principal: input.principal_arn,
        name: input.name.as_deref().map(|text| name(Some(text))).transpose()?,
        value: input.value.filter(|value| !value.is_empty()),
        effective: input.effective_settings.unwrap_or_default(),
    };
    let page = short_page(input.max_results, input.next_token)?;
    let caller = principal(caller);
    let listed = ecs.operations.list_account_settings(&caller, &filter, &page, Consistency::Linearizable);
    let paged = listed.await?;
    Ok(ListAccountSettingsResponse {
        settings: Some(paged.items.into_iter().map(setting).collect()),
        next_token: paged.next,
    })
}
