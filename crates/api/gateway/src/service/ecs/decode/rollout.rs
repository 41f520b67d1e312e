//! What calls say of how deployments come about.

use barque_model::{
    AlarmGuard, DeploymentStrategy, EarlySuccess, HookAction, Invalid, LifecycleHook, LifecycleStage,
    RevisionCleanup, RolloutChange, Steps,
};

use super::number;
use super::task_set::percent;
use crate::service::ecs::shapes;

/// How long a hook waits unless it is told otherwise: a day.
const HOOK_TIMEOUT_MIN: u32 = 1440;

/// The strategy of a `deploymentConfiguration`, with all that belongs to it.
pub(super) fn change(given: &shapes::DeploymentConfiguration) -> Result<RolloutChange, Invalid> {
    let strategy = given.strategy.as_deref().and_then(DeploymentStrategy::parse);
    let steps = |share: Option<f64>, bake: Option<i32>, strategy| -> Result<Steps, Invalid> {
        let usual = Steps::usual(strategy);
        Ok(Steps {
            share: share
                .map(|share| percent("A part of the traffic", share))
                .transpose()?
                .unwrap_or(usual.share),
            bake_min: number::optional("bakeTimeInMinutes", bake)?.unwrap_or(usual.bake_min),
        })
    };
    let linear = given.linear_configuration.as_ref().map(|linear| {
        steps(linear.step_percent, linear.step_bake_time_in_minutes, DeploymentStrategy::Linear)
    });
    let canary = given.canary_configuration.as_ref().map(|canary| {
        steps(canary.canary_percent, canary.canary_bake_time_in_minutes, DeploymentStrategy::Canary)
    });
    let change = RolloutChange {
        strategy,
        linear: linear.transpose()?,
        canary: canary.transpose()?,
        bake_min: number::optional("bakeTimeInMinutes", given.bake_time_in_minutes)?,
        hooks: given.lifecycle_hooks.as_deref().map(hooks).transpose()?,
        alarms: given.alarms.clone().map(alarms),
        early_success: given.early_success_criteria.as_ref().map(early_success).transpose()?,
    };
    if strategy.is_some_and(|strategy| change.has_foreign_steps(strategy)) {
        return Err(Invalid::parameter(
            "linearConfiguration is only valid with the strategy LINEAR, and canaryConfiguration with CANARY.",
        ));
    }
    Ok(change)
}

fn hooks(given: &[shapes::DeploymentLifecycleHook]) -> Result<Vec<LifecycleHook>, Invalid> {
    given.iter().map(hook).collect()
}

fn hook(given: &shapes::DeploymentLifecycleHook) -> Result<LifecycleHook, Invalid> {
    if given.target_type.as_deref() != Some("PAUSE") {
        return Err(Invalid::parameter(
            "Lifecycle hooks of the type AWS_LAMBDA are not supported: there are no functions here to call. Use PAUSE, and \
             ContinueServiceDeployment.",
        ));
    }
    let timeout = given.timeout_configuration.clone().unwrap_or_default();
    let minutes = number::optional("timeoutInMinutes", timeout.timeout_in_minutes)?;
    let stages = given.lifecycle_stages.iter().flatten();
    Ok(LifecycleHook {
        stages: stages.filter_map(|stage| LifecycleStage::parse(stage)).collect(),
        timeout_min: minutes.unwrap_or(HOOK_TIMEOUT_MIN),
        timeout_action: timeout.action.as_deref().and_then(HookAction::parse).unwrap_or(HookAction::Rollback),
    })
}

fn alarms(given: shapes::DeploymentAlarms) -> AlarmGuard {
    AlarmGuard {
        enable: given.enable.unwrap_or_default(),
        rollback: given.rollback.unwrap_or_default(),
        names: given.alarm_names.unwrap_or_default(),
    }
}

fn early_success(given: &shapes::DeploymentEarlySuccessCriteria) -> Result<EarlySuccess, Invalid> {
    if given.enable != Some(true) {
        return Ok(EarlySuccess::OFF);
    }
    let healthy_percent = number::optional("healthyPercent", given.healthy_percent)?;
    let cleanup = given.source_service_revision_cleanup.as_deref().and_then(RevisionCleanup::parse);
    let (Some(healthy_percent), Some(cleanup)) = (healthy_percent, cleanup) else {
        return Err(Invalid::parameter(
            "Early success criteria that are enabled need healthyPercent and sourceServiceRevisionCleanup.",
        ));
    };
    Ok(EarlySuccess { enable: true, healthy_percent, cleanup })
}
