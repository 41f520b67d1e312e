//! Lifecycle hooks that invoke functions.

use std::sync::Arc;

use barque_model::{HookAction, HookFunction, LifecycleHook, LifecycleStage};
use barque_state::Command;

fn hooks() -> Vec<LifecycleHook> {
    let function = HookFunction {
        arn: "arn:aws:lambda:us-east-1:000000000000:function:check".into(),
        role_arn: "arn:aws:iam::000000000000:role/deploy".into(),
        details: r#"{"path":"/health"}"#.into(),
    };
    vec![LifecycleHook {
        stages: vec![LifecycleStage::ProductionTrafficShift],
        timeout_minutes: 60,
        timeout_action: HookAction::Rollback,
        function: Some(Arc::new(function)),
    }]
}

/// Returns those of the `earlier` samples that can have such a hook, with one.
pub(crate) fn commands(earlier: &[(&'static str, Command)]) -> Vec<(&'static str, Command)> {
    let variant = |(name, mut command): (&str, Command)| {
        let name = match (name, &mut command) {
            ("create_service", Command::CreateService(create)) => {
                create.deployment_configuration.rollout.hooks = hooks();
                "create_service-hook_function"
            }
            ("update_service", Command::UpdateService(update)) => {
                update.changes.deployment_configuration.rollout.hooks = Some(hooks());
                "update_service-hook_function"
            }
            _ => return None,
        };
        Some((name, command))
    };
    earlier.iter().cloned().filter_map(variant).collect()
}
