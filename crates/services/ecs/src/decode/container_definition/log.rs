use barque_model::Invalid;
use barque_model::container_definition::{FirelensConfiguration, FirelensType, LogConfiguration, LogDriver};

use super::{enum_value, secrets};
use crate::shapes;

pub(in crate::decode) fn configuration(input: shapes::LogConfiguration) -> Result<LogConfiguration, Invalid> {
    Ok(LogConfiguration {
        driver: enum_value("logDriver", input.log_driver.as_deref(), LogDriver::parse)?,
        options: input.options.unwrap_or_default(),
        secret_options: secrets(input.secret_options),
    })
}

pub(super) fn firelens(input: shapes::FirelensConfiguration) -> Result<FirelensConfiguration, Invalid> {
    Ok(FirelensConfiguration {
        kind: enum_value("firelensConfiguration.type", input.r#type.as_deref(), FirelensType::parse)?,
        options: input.options.unwrap_or_default(),
    })
}
