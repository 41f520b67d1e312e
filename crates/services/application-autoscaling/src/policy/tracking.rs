//! The alarms that a target tracking policy owns.

use barque_model::{Monitoring, Service};
use barque_monitoring::{Alarm, alarm};
use barque_scaling::tracking::{HIGH_PERIODS, LOW_PERIODS, SERVICE_LOW_RATIO};
use barque_service_kit::{Error, Transaction};

use super::{Configuration, metric};
use crate::shapes::TargetTrackingScalingPolicyConfiguration as Tracking;
use crate::stored::ScalingPolicy;

/// Leaves room for the suffix within the 255 characters of an alarm's name.
const PREFIX_LENGTH_MAX: usize = 200;

/// Returns the start of the names of the alarms of a target's policies.
pub(super) fn alarm_prefix(resource_id: &str) -> String {
    format!("TargetTracking-{resource_id}").chars().take(PREFIX_LENGTH_MAX).chain(['-']).collect()
}

/// Checks that the service publishes the policy's metric, and that none of the `others` tracks it.
pub(super) fn check(
    configuration: &Tracking,
    service: &Service,
    others: &[ScalingPolicy],
) -> Result<(), Error> {
    let resource_id = format!("service/{}", service.key);
    let own = metric::alarm(configuration, &resource_id)?;
    let high = own.metric.as_ref().filter(|stat| stat.period_s == Monitoring::HIGH_RESOLUTION_PERIOD_S);
    if let Some(metric) = high.and_then(|stat| stat.metric.as_ref()) {
        let periods_s = service.settings.monitoring.unwrap_or_default().periods_s();
        if !periods_s.contains(&(metric.name.as_str(), Monitoring::HIGH_RESOLUTION_PERIOD_S)) {
            return Err(Error::invalid(format!(
                "The service does not publish {} at a high resolution. Set its monitoring configuration to 20 seconds.",
                metric.name
            )));
        }
    }
    for other in others {
        if let Some(Configuration::Tracking(other)) = other.configuration()?
            && metric::alarm(&other, &resource_id)? == own
        {
            return Err(Error::invalid(
                "Only one TargetTrackingScaling policy for a given metric specification is allowed.",
            ));
        }
    }
    Ok(())
}

/// The caller puts the policy after any of these changes.
impl ScalingPolicy {
    pub(super) fn create_alarms(
        &mut self,
        tx: &mut Transaction<'_>,
        configuration: &Tracking,
        desired: u32,
    ) -> Result<(), Error> {
        let prefix = alarm_prefix(&self.resource_id);
        self.high_alarm = format!("{prefix}AlarmHigh-{}", tx.uuid());
        self.put_high_alarm(tx, desired == 0 && configuration.customized_metric_specification.is_some())?;
        if configuration.disable_scale_in == Some(true) {
            return Ok(());
        }
        self.low_alarm = format!("{prefix}AlarmLow-{}", tx.uuid());
        let low = Alarm {
            name: self.low_alarm.clone(),
            comparison_operator: "LessThanThreshold".to_owned(),
            threshold: configuration.target_value * SERVICE_LOW_RATIO,
            evaluation_periods: LOW_PERIODS,
            ..self.template(configuration)?
        };
        alarm::put(tx, low).map(drop)
    }

    /// Configures the alarm that scales out. With `detects_demand`, it fires on a single value above zero.
    pub(crate) fn put_high_alarm(
        &mut self,
        tx: &mut Transaction<'_>,
        detects_demand: bool,
    ) -> Result<(), Error> {
        let Some(Configuration::Tracking(configuration)) = self.configuration()? else { return Ok(()) };
        self.detects_demand = detects_demand;
        let (threshold, evaluation_periods) =
            if detects_demand { (0.0, 1) } else { (configuration.target_value, HIGH_PERIODS) };
        let high = Alarm {
            name: self.high_alarm.clone(),
            comparison_operator: "GreaterThanThreshold".to_owned(),
            threshold,
            evaluation_periods,
            ..self.template(&configuration)?
        };
        alarm::put(tx, high).map(drop)
    }

    pub(crate) fn delete_alarms(&self, tx: &mut Transaction<'_>) -> Result<(), Error> {
        for name in [&self.high_alarm, &self.low_alarm].into_iter().filter(|name| !name.is_empty()) {
            alarm::delete(tx, name)?;
        }
        Ok(())
    }

    fn template(&self, configuration: &Tracking) -> Result<Alarm, Error> {
        Ok(Alarm {
            description: format!("DO NOT EDIT OR DELETE. For TargetTrackingScaling policy {}.", self.arn),
            actions_enabled: true,
            alarm_actions: vec![self.arn.clone()],
            ..metric::alarm(configuration, &self.resource_id)?
        })
    }
}
