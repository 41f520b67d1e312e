//! Decodes account settings.

use barque_model::{AccountSettingName, Invalid};

/// Decodes the required `name` field.
pub(crate) fn name(text: Option<&str>) -> Result<AccountSettingName, Invalid> {
    let text = text.unwrap_or_default();
    AccountSettingName::parse(text)
        .ok_or_else(|| Invalid::parameter(format!("Unknown account setting: '{text}'.")))
}
