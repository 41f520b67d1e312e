//! PutAccountSettingDefault.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::account_setting::name;
use crate::encode::account_setting::setting;
use crate::error::ApiError;
use crate::shapes::{PutAccountSettingDefaultRequest, PutAccountSettingDefaultResponse};

operation!("PutAccountSettingDefault", ["name", "value"]);

async fn run(
    ecs: &Ecs,
    input: PutAccountSettingDefaultRequest,
    caller: Caller,
) -> Result<PutAccountSettingDefaultResponse, ApiError> {
    let name = name(input.name.as_deref())?;
    // The root user's settings are the defaults for all other principals.
    let root = ecs.operations.root_principal();
    let caller = principal(caller);
    let set = ecs.operations.set_account_setting(&caller, Some(&root), name, input.value).await?;
    Ok(PutAccountSettingDefaultResponse { setting: Some(setting(set)) })
}
