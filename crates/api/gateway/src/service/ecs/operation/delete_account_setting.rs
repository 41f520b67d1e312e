//! DeleteAccountSetting.

use super::{operation, principal};
use crate::credentials::Caller;
use crate::error::ApiError;
use crate::service::ecs::Ecs;
use crate::service::ecs::decode::account_setting::name;
use crate::service::ecs::encode::account_setting::setting;
use crate::service::ecs::shapes::{DeleteAccountSettingRequest, DeleteAccountSettingResponse};

operation!("DeleteAccountSetting", ["name", "principalArn"]);

async fn run(
    ecs: &Ecs,
    input: DeleteAccountSettingRequest,
    caller: Caller,
) -> Result<DeleteAccountSettingResponse, ApiError> {
    let name = name(input.name.as_deref())?;
    let caller = principal(caller);
    let set = ecs.operations.set_account_setting(&caller, input.principal_arn.as_deref(), name, None).await?;
    Ok(DeleteAccountSettingResponse { setting: Some(setting(set)) })
}
