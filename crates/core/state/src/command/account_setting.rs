//! Account setting commands.

use alloc::string::String;
use barque_model::AccountSettingName;

/// Sets a principal's account setting, or resets it to the default.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetAccountSetting {
    /// Setting name.
    pub name: AccountSettingName,
    /// ARN of the principal.
    pub principal: String,
    /// The value; `None` resets the setting.
    pub value: Option<String>,
}
