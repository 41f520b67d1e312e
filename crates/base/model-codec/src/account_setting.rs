use barque_model::{AccountSetting, AccountSettingName};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto, parse_enum};
use crate::error::DecodeError;

impl ToProto for AccountSetting {
    type Proto = wire::AccountSetting;

    fn to_proto(&self) -> wire::AccountSetting {
        let principal = self.principal.clone();
        let value = self.value.clone();
        wire::AccountSetting { name: self.name.as_str().to_owned(), principal, value }
    }
}

impl FromProto for AccountSetting {
    type Proto = wire::AccountSetting;

    fn from_proto(proto: wire::AccountSetting) -> Result<Self, DecodeError> {
        let wire::AccountSetting { name, principal, value } = proto;
        Ok(Self { name: parse_enum(&name, "name", AccountSettingName::parse)?, principal, value })
    }
}
