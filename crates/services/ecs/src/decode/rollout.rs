//! Decodes deployment strategies, lifecycle hooks and alarms.

use std::sync::Arc;

use barque_model::{
    AlarmGuard, DeploymentStrategy, EarlySuccess, HookAction, HookFunction, Invalid, LifecycleHook,
    LifecycleStage, RevisionCleanup, RolloutChange, Steps,
};

use super::number;
use super::task_set::percent;
use crate::shapes;
use crate::verbatim::is_empty;

/// Default timeout of a lifecycle hook: one day.
const HOOK_TIMEOUT_MIN: u32 = 1440;

/// Decodes the strategy of a `deploymentConfiguration` and its related settings.
pub(super) fn change(input: &shapes::DeploymentConfiguration) -> Result<RolloutChange, Invalid> {
    let strategy = input.strategy.as_deref().and_then(DeploymentStrategy::parse);
    let steps = |share: Option<f64>, bake: Option<i32>, strategy| -> Result<Steps, Invalid> {
        let defaults = Steps::default_for(strategy);
        let label = if strategy == DeploymentStrategy::Linear { "stepPercent" } else { "canaryPercent" };
        Ok(Steps {
            share: share.map(|share| percent(label, share)).transpose()?.unwrap_or(defaults.share),
            bake_minutes: number::optional("bakeTimeInMinutes", bake)?.unwrap_or(defaults.bake_minutes),
        })
    };
    let linear = input.linear_configuration.as_ref().map(|linear| {
        steps(linear.step_percent, linear.step_bake_time_in_minutes, DeploymentStrategy::Linear)
    });
    let canary = input.canary_configuration.as_ref().map(|canary| {
        steps(canary.canary_percent, canary.canary_bake_time_in_minutes, DeploymentStrategy::Canary)
    });
    Ok(RolloutChange {
        strategy,
        linear: linear.transpose()?,
        canary: canary.transpose()?,
        bake_minutes: number::optional("bakeTimeInMinutes", input.bake_time_in_minutes)?,
        hooks: input.lifecycle_hooks.as_deref().map(hooks).transpose()?,
        alarms: input.alarms.clone().map(alarms),
        early_success: input.early_success_criteria.as_ref().map(early_success).transpose()?,
    })
}

fn hooks(input: &[shapes::DeploymentLifecycleHook]) -> Result<Vec<LifecycleHook>, Invalid> {
    input.iter().map(hook).collect()
}

fn hook(input: &shapes::DeploymentLifecycleHook) -> Result<LifecycleHook, Invalid> {
    let function = (input.target_type.as_deref() != Some("PAUSE")).then(|| {
        let details = input.hook_details.as_ref().filter(|details| !details.is_null());
        Arc::new(HookFunction {
            arn: input.hook_target_arn.clone().unwrap_or_default(),
            role_arn: input.role_arn.clone().unwrap_or_default(),
            details: details.map(ToString::to_string).unwrap_or_default(),
        })
    });
    if function.as_ref().is_some_and(|function| function.arn.is_empty() || function.role_arn.is_empty()) {
        return Err(Invalid::parameter(
            "A lifecycle hook needs hookTargetArn and roleArn, unless its targetType is PAUSE.",
        ));
    }
    let lambda_members = [
        ("hookTargetArn", input.hook_target_arn.as_ref().is_some_and(|arn| !arn.is_empty())),
        ("roleArn", input.role_arn.as_ref().is_some_and(|arn| !arn.is_empty())),
        ("hookDetails", input.hook_details.as_ref().is_some_and(|details| !is_empty(details))),
    ];
    if let Some((name, _)) = lambda_members.iter().find(|(_, is_set)| *is_set && function.is_none()) {
        return Err(Invalid::parameter(format!(
            "The field '{name}' is not supported for lifecycle hooks of type PAUSE. Omit it."
        )));
    }
    let timeout = input.timeout_configuration.clone().unwrap_or_default();
    let minutes = number::optional("timeoutInMinutes", timeout.timeout_in_minutes)?;
    let stages = input.lifecycle_stages.iter().flatten();
    Ok(LifecycleHook {
        stages: stages.filter_map(|stage| LifecycleStage::parse(stage)).collect(),
        timeout_minutes: minutes.unwrap_or(HOOK_TIMEOUT_MIN),
        timeout_action: timeout.action.as_deref().and_then(HookAction::parse).unwrap_or(HookAction::Rollback),
        function,
    })
}

fn alarms(input: shapes::DeploymentAlarms) -> AlarmGuard {
    AlarmGuard {
        enable: input.enable.unwrap_or_default(),
        rollback: input.rollback.unwrap_or_default(),
        names: input.alarm_names.unwrap_or_default(),
    }
}

fn early_success(input: &shapes::DeploymentEarlySuccessCriteria) -> Result<EarlySuccess, Invalid> {
    if input.enable != Some(true) {
        return Ok(EarlySuccess::OFF);
    }
    let healthy_percent = number::optional("healthyPercent", input.healthy_percent)?;
    let cleanup = input.source_service_revision_cleanup.as_deref().and_then(RevisionCleanup::parse);
    let (Some(healthy_percent), Some(cleanup)) = (healthy_percent, cleanup) else {
        return Err(Invalid::parameter(
            "Enabled early success criteria require healthyPercent and sourceServiceRevisionCleanup.",
        ));
    };
    Ok(EarlySuccess { enable: true, healthy_percent, cleanup })
}
