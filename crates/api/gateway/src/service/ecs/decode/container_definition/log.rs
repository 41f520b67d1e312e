use barque_model::Invalid;
use barque_model::container_definition::{FirelensConfiguration, FirelensType, LogConfiguration, LogDriver};

use super::{secrets, word};
use crate::service::ecs::shapes;

pub(super) fn configuration(given: shapes::LogConfiguration) -> Result<LogConfiguration, Invalid> {
    Ok(LogConfiguration {
        driver: word("logDriver", given.log_driver.as_deref(), LogDriver::parse)?,
        options: given.options.unwrap_or_default(),
        secret_options: secrets(given.secret_options),
    })
}

pub(super) fn firelens(given: shapes::FirelensConfiguration) -> Result<FirelensConfiguration, Invalid> {
    Ok(FirelensConfiguration {
        kind: word("firelensConfiguration.type", given.r#type.as_deref(), FirelensType::parse)?,
        options: given.options.unwrap_or_default(),
    })
}
