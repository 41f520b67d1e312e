//! Decodes cluster settings.

use barque_model::cluster::{ExecuteCommandConfiguration, ExecuteCommandLog};
use barque_model::status::ExecuteCommandLogging;
use barque_model::{ContainerInsights, Invalid};

use crate::shapes;

/// Decodes `settings`, whose only entry is `containerInsights`.
pub(crate) fn insights(
    settings: Option<Vec<shapes::ClusterSetting>>,
) -> Result<Option<ContainerInsights>, Invalid> {
    let mut insights = None;
    for setting in settings.unwrap_or_default() {
        let value = setting.value.unwrap_or_default();
        let parsed = ContainerInsights::parse(&value);
        insights = Some(parsed.ok_or_else(|| {
            Invalid::parameter(format!(
                "Invalid value of containerInsights: '{value}'. It must be one of enabled, disabled, enhanced."
            ))
        })?);
    }
    Ok(insights)
}

/// Decodes `configuration.executeCommandConfiguration`.
pub(crate) fn execute_command(
    configuration: Option<shapes::ClusterConfiguration>,
) -> Result<Option<ExecuteCommandConfiguration>, Invalid> {
    let Some(input) = configuration.and_then(|input| input.execute_command_configuration) else {
        return Ok(None);
    };
    let logging = match input.logging.as_deref() {
        None => ExecuteCommandLogging::Default,
        Some(text) => ExecuteCommandLogging::parse(text)
            .ok_or_else(|| Invalid::parameter(format!("Unknown logging value: '{text}'.")))?,
    };
    let log = input.log_configuration.map(|log| ExecuteCommandLog {
        log_group: log.cloud_watch_log_group_name.unwrap_or_default(),
        log_group_encrypted: log.cloud_watch_encryption_enabled.unwrap_or_default(),
        bucket: log.s3_bucket_name.unwrap_or_default(),
        bucket_encrypted: log.s3_encryption_enabled.unwrap_or_default(),
        key_prefix: log.s3_key_prefix.unwrap_or_default(),
    });
    Ok(Some(ExecuteCommandConfiguration { kms_key_id: input.kms_key_id.unwrap_or_default(), logging, log }))
}
