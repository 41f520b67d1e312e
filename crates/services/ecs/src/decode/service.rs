//! Decodes service parameters.

use barque_model::{
    CircuitBreaker, DeploymentConfigurationChange, Invalid, Monitoring, PropagateTags, SchedulingStrategy,
    ServiceSettingsChange, Threshold, ThresholdType,
};

use super::{number, rollout};
use crate::shapes;

/// Decodes `deploymentConfiguration`. Omitted values stay unchanged, or get their defaults in a new service.
pub(crate) fn configuration(
    input: Option<shapes::DeploymentConfiguration>,
) -> Result<DeploymentConfigurationChange, Invalid> {
    let input = input.unwrap_or_default();
    let rollout = rollout::change(&input)?;
    Ok(DeploymentConfigurationChange {
        minimum_healthy_percent: number::optional("minimumHealthyPercent", input.minimum_healthy_percent)?,
        maximum_percent: number::optional("maximumPercent", input.maximum_percent)?,
        circuit_breaker: input.deployment_circuit_breaker.map(circuit_breaker).transpose()?,
        healthy_after_s: None,
        rollout,
    })
}

fn circuit_breaker(input: shapes::DeploymentCircuitBreaker) -> Result<CircuitBreaker, Invalid> {
    let defaults = CircuitBreaker::default();
    let threshold = input.threshold_configuration.unwrap_or_default();
    let value = number::optional("thresholdConfiguration.value", threshold.value)?;
    Ok(CircuitBreaker {
        enable: input.enable.unwrap_or_default(),
        rollback: input.rollback.unwrap_or_default(),
        reset_on_healthy_task: input.reset_on_healthy_task.unwrap_or(defaults.reset_on_healthy_task),
        threshold: Threshold {
            kind: threshold
                .r#type
                .as_deref()
                .and_then(ThresholdType::parse)
                .unwrap_or(defaults.threshold.kind),
            value: value.unwrap_or(defaults.threshold.value),
        },
    })
}

/// Decodes the service settings other than the task definition.
pub(crate) fn settings(
    grace_period_s: Option<i32>,
    (enable_execute_command, enable_managed_tags): (Option<bool>, Option<bool>),
    propagate_tags: Option<&str>,
    availability_zone_rebalancing: Option<&str>,
    monitoring_configuration: Option<shapes::MonitoringConfiguration>,
) -> Result<ServiceSettingsChange, Invalid> {
    Ok(ServiceSettingsChange {
        health_check_grace_period_s: number::optional("healthCheckGracePeriodSeconds", grace_period_s)?,
        enable_execute_command,
        enable_managed_tags,
        propagate_tags: propagate_tags.and_then(PropagateTags::parse),
        availability_zone_rebalancing: availability_zone_rebalancing.map(|text| text == "ENABLED"),
        monitoring: monitoring_configuration.map(monitoring).transpose()?,
    })
}

/// Decodes `monitoring`. A metric that it does not name has the standard resolution.
fn monitoring(input: shapes::MonitoringConfiguration) -> Result<Monitoring, Invalid> {
    let mut cpu = None;
    let mut memory = None;
    for configuration in input.metric_configurations.unwrap_or_default() {
        let is_high = match configuration.resolution_seconds.and_then(|seconds| u32::try_from(seconds).ok()) {
            Some(Monitoring::HIGH_RESOLUTION_PERIOD_S) => true,
            Some(Monitoring::STANDARD_PERIOD_S) => false,
            _ => return Err(Invalid::parameter("resolutionSeconds must be 20 or 60.")),
        };
        for name in configuration.metric_names.unwrap_or_default() {
            let metric = match name.as_str() {
                "CPUUtilization" => &mut cpu,
                "MemoryUtilization" => &mut memory,
                _ => {
                    return Err(Invalid::parameter(
                        "metricNames must be CPUUtilization or MemoryUtilization.",
                    ));
                }
            };
            if metric.replace(is_high).is_some() {
                return Err(Invalid::parameter(format!("The metric {name} is configured more than once.")));
            }
        }
    }
    Ok(Monitoring {
        is_cpu_high_resolution: cpu == Some(true),
        is_memory_high_resolution: memory == Some(true),
    })
}

/// Decodes `schedulingStrategy`.
pub(crate) fn scheduling_strategy(text: Option<&str>) -> Result<Option<SchedulingStrategy>, Invalid> {
    let parse = |name: &str| {
        SchedulingStrategy::parse(name)
            .ok_or_else(|| Invalid::parameter(format!("Unknown scheduling strategy: '{name}'.")))
    };
    text.map(parse).transpose()
}
