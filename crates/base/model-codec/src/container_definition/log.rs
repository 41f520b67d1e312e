use barque_model::container_definition::{FirelensConfiguration, FirelensType, LogConfiguration, LogDriver};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto, parse_enum};
use crate::error::DecodeError;

impl ToProto for LogConfiguration {
    type Proto = wire::LogConfiguration;

    fn to_proto(&self) -> wire::LogConfiguration {
        wire::LogConfiguration {
            driver: self.driver.as_str().to_owned(),
            options: self.options.clone(),
            secret_options: self.secret_options.to_proto(),
        }
    }
}

impl FromProto for LogConfiguration {
    type Proto = wire::LogConfiguration;

    fn from_proto(proto: wire::LogConfiguration) -> Result<Self, DecodeError> {
        Ok(Self {
            driver: parse_enum(&proto.driver, "driver", LogDriver::parse)?,
            options: proto.options,
            secret_options: Vec::from_proto(proto.secret_options)?,
        })
    }
}

impl ToProto for FirelensConfiguration {
    type Proto = wire::FirelensConfiguration;

    fn to_proto(&self) -> wire::FirelensConfiguration {
        wire::FirelensConfiguration { r#type: self.kind.as_str().to_owned(), options: self.options.clone() }
    }
}

impl FromProto for FirelensConfiguration {
    type Proto = wire::FirelensConfiguration;

    fn from_proto(proto: wire::FirelensConfiguration) -> Result<Self, DecodeError> {
        Ok(Self { kind: parse_enum(&proto.r#type, "type", FirelensType::parse)?, options: proto.options })
    }
}
