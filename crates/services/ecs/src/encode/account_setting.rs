//! Encodes account settings.

use barque_model::AccountSetting;

use crate::shapes;

pub(crate) fn setting(setting: AccountSetting) -> shapes::Setting {
    let kind = if setting.name.is_managed() { "aws_managed" } else { "user" };
    shapes::Setting {
        name: Some(setting.name.to_string()),
        value: Some(setting.value),
        principal_arn: Some(setting.principal),
        r#type: Some(kind.to_owned()),
    }
}
