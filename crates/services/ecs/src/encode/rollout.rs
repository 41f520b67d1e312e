//! Encodes deployment strategies and progress.

use barque_model::{
    DeploymentStrategy, EarlySuccess, HookAction, HookFunction, HookStatus, LifecycleHook, LifecycleStage,
    Pause, Rollout, Share,
};

use super::scalar::{count, time};
use crate::shapes;

/// Encodes the strategy-related members of a `deploymentConfiguration`.
pub(super) fn rollout(rollout: &Rollout) -> shapes::DeploymentConfiguration {
    let share = Some(percent(rollout.steps.share));
    let bake = count(rollout.steps.bake_minutes);
    let linear = shapes::LinearConfiguration { step_percent: share, step_bake_time_in_minutes: bake };
    let canary = shapes::CanaryConfiguration { canary_percent: share, canary_bake_time_in_minutes: bake };
    let guard = &rollout.alarms;
    let has_alarms = guard.enable || guard.rollback || !guard.names.is_empty();
    let has_hooks = !rollout.hooks.is_empty();
    shapes::DeploymentConfiguration {
        strategy: Some(rollout.strategy.to_string()),
        bake_time_in_minutes: count(rollout.bake_minutes),
        linear_configuration: (rollout.strategy == DeploymentStrategy::Linear).then_some(linear),
        canary_configuration: (rollout.strategy == DeploymentStrategy::Canary).then_some(canary),
        lifecycle_hooks: has_hooks.then(|| rollout.hooks.iter().map(hook).collect()),
        alarms: has_alarms.then(|| shapes::DeploymentAlarms {
            enable: Some(guard.enable),
            rollback: Some(guard.rollback),
            alarm_names: Some(guard.names.clone()),
        }),
        early_success_criteria: rollout.early_success.enable.then(|| early_success(rollout.early_success)),
        ..Default::default()
    }
}

fn early_success(criteria: EarlySuccess) -> shapes::DeploymentEarlySuccessCriteria {
    shapes::DeploymentEarlySuccessCriteria {
        enable: Some(criteria.enable),
        healthy_percent: count(criteria.healthy_percent),
        source_service_revision_cleanup: Some(criteria.cleanup.to_string()),
    }
}

fn target_type(function: Option<&HookFunction>) -> String {
    if function.is_some() { "AWS_LAMBDA" } else { "PAUSE" }.to_owned()
}

fn hook(hook: &LifecycleHook) -> shapes::DeploymentLifecycleHook {
    let function = hook.function.as_deref();
    shapes::DeploymentLifecycleHook {
        target_type: Some(target_type(function)),
        hook_target_arn: function.map(|function| function.arn.clone()),
        role_arn: function.map(|function| function.role_arn.clone()),
        hook_details: function.and_then(|function| serde_json::from_str(&function.details).ok()),
        lifecycle_stages: Some(hook.stages.iter().map(ToString::to_string).collect()),
        timeout_configuration: Some(shapes::DeploymentLifecycleHookTimeoutConfiguration {
            timeout_in_minutes: count(hook.timeout_minutes),
            action: Some(hook.timeout_action.to_string()),
        }),
    }
}

/// Encodes an entry of `lifecycleHookDetails`.
pub(super) fn pause(pause: &Pause) -> shapes::DeploymentLifecycleHookDetail {
    let action: HookAction = pause.timeout_action;
    let function = pause.function.as_deref();
    let is_invoking = function.is_some() && pause.status == HookStatus::AwaitingAction;
    shapes::DeploymentLifecycleHookDetail {
        hook_id: Some(pause.id.to_string()),
        target_type: Some(target_type(function)),
        target_arn: function.map(|function| function.arn.clone()),
        status: Some(if is_invoking { "IN_PROGRESS".to_owned() } else { pause.status.to_string() }),
        expires_at: Some(time(pause.expires_at)),
        timeout_action: Some(action.to_string()),
    }
}

/// Encodes `lifecycleStage`. The service model defines the stage before the production traffic shift only for
/// hooks, so it is reported as the shift itself.
pub(super) fn stage(stage: LifecycleStage) -> String {
    if stage == LifecycleStage::PreProductionTrafficShift {
        return LifecycleStage::ProductionTrafficShift.to_string();
    }
    stage.to_string()
}

/// Converts a share to a percentage.
pub(super) fn percent(share: Share) -> f64 {
    f64::from(share.thousandths()) / 1000.0
}
