//! Commands about account settings.

use alloc::string::String;
use barque_model::AccountSettingName;

/// Sets an account setting of a principal, or takes it away, so that the default is in force again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetAccountSetting {
    /// Which one.
    pub name: AccountSettingName,
    /// Whom it concerns: an ARN.
    pub principal: String,
    /// Its value; `None` takes it away.
    pub value: Option<String>,
}
