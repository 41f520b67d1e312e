//! DeleteAccountSetting.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::account_setting::name;
use crate::encode::account_setting::setting;
use crate::error::ApiError;
use crate::shapes::{DeleteAccountSettingRequest, DeleteAccountSettingResponse};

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
