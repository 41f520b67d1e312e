use barque_model::AccountSettingName;
use barque_model_codec::convert::parse_enum;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_state::command::SetAccountSetting;

use crate::marker::Replicated;

impl ToProto<Replicated> for SetAccountSetting {
    type Proto = log::SetAccountSetting;

    fn to_proto(&self) -> log::SetAccountSetting {
        log::SetAccountSetting {
            name: self.name.as_str().to_owned(),
            principal: self.principal.clone(),
            value: self.value.clone(),
        }
    }
}

impl FromProto<Replicated> for SetAccountSetting {
    type Proto = log::SetAccountSetting;

    fn from_proto(proto: log::SetAccountSetting) -> Result<Self, DecodeError> {
        let log::SetAccountSetting { name, principal, value } = proto;
        Ok(Self { name: parse_enum(&name, "name", AccountSettingName::parse)?, principal, value })
    }
}
