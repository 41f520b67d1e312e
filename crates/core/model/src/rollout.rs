//! Deployment strategies, lifecycle stages, and the hooks and alarms that pause or fail a deployment.
//!
//! ```text
//! RECONCILE_SERVICE > PRE_SCALE_UP > SCALE_UP > POST_SCALE_UP > TEST_TRAFFIC_SHIFT > POST_TEST_TRAFFIC_SHIFT
//!   > PRE_PRODUCTION_TRAFFIC_SHIFT > PRODUCTION_TRAFFIC_SHIFT (these two once per step)
//!   > POST_PRODUCTION_TRAFFIC_SHIFT > BAKE_TIME > CLEAN_UP
//! ```

use crate::error::Invalid;
use crate::id::DeploymentId;
use crate::share::Share;
use crate::status::{
    DeploymentStrategy, HookAction, HookStatus, LifecycleStage, RevisionCleanup, SchedulingStrategy,
};
use crate::time::Timestamp;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Maximum bake time of a stage, in minutes: one day.
const BAKE_MINUTES_MAX: u32 = 1440;

/// Maximum timeout of a lifecycle hook, in minutes: two weeks.
const HOOK_TIMEOUT_MINUTES_MAX: u32 = 20_160;

/// Maximum number of hooks that invoke functions.
const FUNCTION_HOOKS_MAX: usize = 10;

/// Maximum total size of a hook's ARNs and `hookDetails`. Every pause at the hook stores them.
const HOOK_FUNCTION_BYTES_MAX: usize = 4096;

/// Milliseconds in a minute.
const MINUTE_MS: u64 = 60_000;

/// How long a deployment may stay in one stage beyond its bake time. ECS allows one day per stage.
pub const STAGE_MS_MAX: u64 = BAKE_MINUTES_MAX as u64 * MINUTE_MS;

/// How a service's deployments are rolled out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rollout {
    /// Whether tasks are replaced gradually, or all new tasks start before traffic is shifted.
    pub strategy: DeploymentStrategy,
    /// The steps in which production traffic is shifted.
    pub steps: Steps,
    /// How long the old revision is kept after the shift, in minutes (`bakeTimeInMinutes`).
    pub bake_minutes: u32,
    /// Lifecycle hooks at which deployments pause until a caller or a function continues them.
    pub hooks: Vec<LifecycleHook>,
    /// Alarms that fail a deployment.
    pub alarms: AlarmGuard,
    /// Early success criteria.
    pub early_success: EarlySuccess,
}

/// Criteria under which a rolling deployment succeeds before all its tasks are healthy
/// (`earlySuccessCriteria`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EarlySuccess {
    /// Whether early success is enabled.
    pub enable: bool,
    /// Percentage of the desired count that must be healthy.
    pub healthy_percent: u32,
    /// When the old tasks are stopped.
    pub cleanup: RevisionCleanup,
}

impl Default for EarlySuccess {
    /// Disabled.
    fn default() -> Self {
        Self::OFF
    }
}

impl EarlySuccess {
    /// Disabled: all tasks must be healthy.
    pub const OFF: Self = Self { enable: false, healthy_percent: 0, cleanup: RevisionCleanup::Blocking };

    /// Returns the number of healthy tasks required out of `desired_count`.
    #[must_use]
    pub fn healthy_min(self, desired_count: u32) -> u32 {
        let count = (u64::from(desired_count) * u64::from(self.healthy_percent)).div_ceil(100);
        u32::try_from(count).unwrap_or(u32::MAX)
    }
}

/// Size and interval of traffic shifts. LINEAR applies them to every step and CANARY only to the first.
/// BLUE_GREEN shifts all traffic in one step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Steps {
    /// Share of traffic shifted per step.
    pub share: Share,
    /// Time between steps, in minutes.
    pub bake_minutes: u32,
}

/// A hook that pauses every deployment of a service (`lifecycleHooks`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LifecycleHook {
    /// Stages at which to pause.
    pub stages: Vec<LifecycleStage>,
    /// Timeout in minutes.
    pub timeout_minutes: u32,
    /// Action on timeout.
    pub timeout_action: HookAction,
    /// The function that decides, for a hook of type AWS_LAMBDA.
    pub function: Option<Arc<HookFunction>>,
}

/// The function of a lifecycle hook.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HookFunction {
    /// `hookTargetArn`.
    pub arn: String,
    /// The role that ECS assumes to invoke the function.
    pub role_arn: String,
    /// `hookDetails` as JSON; empty if there are none.
    pub details: String,
}

/// Alarms that fail a deployment (`alarms`).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AlarmGuard {
    /// Whether alarms are monitored.
    pub enable: bool,
    /// Whether a failed deployment is rolled back to the last completed one.
    pub rollback: bool,
    /// Alarm names.
    pub names: Vec<String>,
}

/// Progress of a staged deployment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// Current stage.
    pub stage: LifecycleStage,
    /// When the stage was entered.
    pub entered_at: Timestamp,
    /// The revision that was serving traffic, and the target of a rollback. If `None`, all tasks serve
    /// traffic together.
    pub base: Option<DeploymentId>,
    /// Desired share of production traffic for the new revision; the rest goes to `base`.
    pub production: Share,
    /// Desired share of test traffic for the new revision.
    pub test: Share,
    /// Whether traffic has been shifted to the desired shares.
    pub is_traffic_shifted: bool,
    /// Pauses, oldest first.
    pub pauses: Vec<Pause>,
}

/// A pause of a deployment at a lifecycle hook (`lifecycleHookDetails`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pause {
    /// ID, unique within the deployment.
    pub id: u32,
    /// The stage at which the deployment paused.
    pub stage: LifecycleStage,
    /// Status of the hook.
    pub status: HookStatus,
    /// When the pause times out.
    pub expires_at: Timestamp,
    /// Action on timeout.
    pub timeout_action: HookAction,
    /// The function that decides, for a hook of type AWS_LAMBDA.
    pub function: Option<Arc<HookFunction>>,
}

impl Default for Rollout {
    fn default() -> Self {
        Self::ROLLING
    }
}

impl Steps {
    /// Shifts all traffic in a single step.
    pub const ONE: Self = Self { share: Share::WHOLE, bake_minutes: 0 };

    /// Returns ECS's default steps for a strategy: 10 % every 6 minutes for LINEAR, and 5 % for 10 minutes
    /// for CANARY.
    #[must_use]
    pub const fn default_for(strategy: DeploymentStrategy) -> Self {
        match strategy {
            DeploymentStrategy::Rolling | DeploymentStrategy::BlueGreen => Self::ONE,
            DeploymentStrategy::Linear => Self { share: Share::percent(10), bake_minutes: 6 },
            DeploymentStrategy::Canary => Self { share: Share::percent(5), bake_minutes: 10 },
        }
    }
}

impl Rollout {
    /// A rolling deployment without bake time, hooks or alarms.
    pub const ROLLING: Self = Self {
        strategy: DeploymentStrategy::Rolling,
        steps: Steps::ONE,
        bake_minutes: 0,
        hooks: Vec::new(),
        alarms: AlarmGuard { enable: false, rollback: false, names: Vec::new() },
        early_success: EarlySuccess::OFF,
    };

    /// Validates the settings and their combination.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a value that is out of range or not supported by the strategy.
    pub fn validate(&self, scheduling: SchedulingStrategy) -> Result<(), Invalid> {
        let is_rolling = self.strategy == DeploymentStrategy::Rolling;
        if scheduling == SchedulingStrategy::Daemon && !is_rolling {
            return Err(Invalid::parameter(
                "The daemon scheduling strategy supports only the ROLLING deployment strategy.",
            ));
        }
        if self.bake_minutes.max(self.steps.bake_minutes) > BAKE_MINUTES_MAX {
            return Err(Invalid::parameter("A deployment can have a bake time of at most 1440 minutes."));
        }
        if self.hooks.iter().any(|hook| !(1..=HOOK_TIMEOUT_MINUTES_MAX).contains(&hook.timeout_minutes)) {
            return Err(Invalid::parameter("A PAUSE hook must time out after 1 to 20160 minutes."));
        }
        let smallest = match self.strategy {
            DeploymentStrategy::Rolling | DeploymentStrategy::BlueGreen => Share::WHOLE,
            DeploymentStrategy::Linear => Share::percent(3),
            DeploymentStrategy::Canary => Share::TENTH_OF_PERCENT,
        };
        let is_multiple =
            self.steps.share.thousandths().is_multiple_of(Share::TENTH_OF_PERCENT.thousandths());
        if self.steps.share < smallest || !is_multiple {
            return Err(Invalid::parameter(
                "stepPercent must be between 3.0 and 100.0 and canaryPercent between 0.1 and 100.0, in multiples of 0.1.",
            ));
        }
        if is_rolling && !self.hooks.is_empty() {
            return Err(Invalid::parameter(
                "Lifecycle hooks need the deployment strategy BLUE_GREEN, LINEAR or CANARY.",
            ));
        }
        self.validate_function_hooks()?;
        let mut pauses = self.hooks.iter().filter(|hook| hook.function.is_none());
        if pauses.any(|hook| hook.stages.is_empty() || !hook.stages.iter().all(|stage| stage.can_pause())) {
            return Err(Invalid::parameter(
                "A PAUSE hook needs lifecycle stages, and can have neither TEST_TRAFFIC_SHIFT nor PRODUCTION_TRAFFIC_SHIFT.",
            ));
        }
        if self.alarms.enable && self.alarms.names.is_empty() {
            return Err(Invalid::parameter("Deployment alarms cannot be enabled without alarm names."));
        }
        if self.early_success.enable && !is_rolling {
            return Err(Invalid::parameter("Early success criteria need the deployment strategy ROLLING."));
        }
        Ok(())
    }

    fn validate_function_hooks(&self) -> Result<(), Invalid> {
        let hooks = self.hooks.iter().filter_map(|hook| Some((&hook.stages, hook.function.as_ref()?)));
        if hooks.clone().count() > FUNCTION_HOOKS_MAX {
            return Err(Invalid::parameter("A service can have at most 10 AWS_LAMBDA hooks."));
        }
        for (stages, function) in hooks {
            if stages.is_empty() || !stages.iter().all(|stage| stage.can_invoke()) {
                return Err(Invalid::parameter(
                    "An AWS_LAMBDA hook needs lifecycle stages that support hooks.",
                ));
            }
            if !function.arn.starts_with("arn:aws:lambda:") || function.role_arn.is_empty() {
                return Err(Invalid::parameter(
                    "An AWS_LAMBDA hook needs the ARN of a function as hookTargetArn, and a roleArn.",
                ));
            }
            if function.arn.len() + function.role_arn.len() + function.details.len() > HOOK_FUNCTION_BYTES_MAX
            {
                return Err(Invalid::parameter("A hook's ARNs and hookDetails must not exceed 4096 bytes."));
            }
        }
        Ok(())
    }

    /// Returns the production share after one more step.
    fn next_production_share(&self, production: Share) -> Share {
        match self.strategy {
            DeploymentStrategy::Canary if production == Share::ZERO => self.steps.share,
            DeploymentStrategy::Linear => production.saturating_add(self.steps.share),
            DeploymentStrategy::Rolling | DeploymentStrategy::BlueGreen | DeploymentStrategy::Canary => {
                Share::WHOLE
            }
        }
    }
}

impl LifecycleStage {
    /// Returns whether a lifecycle hook can invoke a function at this stage.
    #[must_use]
    pub const fn can_invoke(self) -> bool {
        self.can_pause() || matches!(self, Self::TestTrafficShift | Self::ProductionTrafficShift)
    }

    /// Returns whether a lifecycle hook can pause a deployment at this stage.
    #[must_use]
    pub const fn can_pause(self) -> bool {
        matches!(
            self,
            Self::ReconcileService
                | Self::PreScaleUp
                | Self::PostScaleUp
                | Self::PostTestTrafficShift
                | Self::PreProductionTrafficShift
                | Self::PostProductionTrafficShift
        )
    }
}

impl Progress {
    /// Returns the pause that is awaiting an action, if any.
    #[must_use]
    pub fn open_pause(&self) -> Option<&Pause> {
        self.pauses.iter().find(|pause| pause.status == HookStatus::AwaitingAction)
    }

    /// Returns the earliest time at which the current stage may end, given its bake time.
    #[must_use]
    pub fn due_at(&self, rollout: &Rollout, is_rollback: bool) -> Timestamp {
        let is_between_steps = self.stage == LifecycleStage::ProductionTrafficShift
            && self.production < Share::WHOLE
            && !is_rollback;
        let wait_minutes = if is_between_steps {
            rollout.steps.bake_minutes
        } else if self.stage == LifecycleStage::BakeTime {
            rollout.bake_minutes
        } else {
            0
        };
        self.entered_at.plus_ms(u64::from(wait_minutes) * MINUTE_MS)
    }

    /// Advances to the next stage.
    pub fn advance(&mut self, rollout: &Rollout, is_rollback: bool, now: Timestamp) {
        use LifecycleStage as Stage;
        let production = self.production;
        let test = self.test;
        let (stage, production, test) = match self.stage {
            Stage::ReconcileService => (Stage::PreScaleUp, production, test),
            Stage::PreScaleUp => (Stage::ScaleUp, production, test),
            Stage::ScaleUp if is_rollback => (Stage::ProductionTrafficShift, Share::ZERO, Share::ZERO),
            Stage::ScaleUp => (Stage::PostScaleUp, production, test),
            Stage::PostScaleUp => (Stage::TestTrafficShift, production, Share::WHOLE),
            Stage::TestTrafficShift => (Stage::PostTestTrafficShift, production, test),
            Stage::PostTestTrafficShift => (Stage::PreProductionTrafficShift, production, test),
            Stage::PreProductionTrafficShift => {
                (Stage::ProductionTrafficShift, rollout.next_production_share(production), test)
            }
            Stage::ProductionTrafficShift if is_rollback => (Stage::CleanUp, production, test),
            Stage::ProductionTrafficShift if production < Share::WHOLE => {
                (Stage::PreProductionTrafficShift, production, test)
            }
            Stage::ProductionTrafficShift => (Stage::PostProductionTrafficShift, production, test),
            Stage::PostProductionTrafficShift => (Stage::BakeTime, production, test),
            Stage::BakeTime | Stage::CleanUp => (Stage::CleanUp, production, test),
        };
        self.set_traffic_shares(production, test);
        self.enter(stage, rollout, now);
    }

    /// Sets the desired traffic shares. If they change, traffic must be shifted again.
    pub fn set_traffic_shares(&mut self, production: Share, test: Share) {
        self.is_traffic_shifted &= (self.production, self.test) == (production, test);
        (self.production, self.test) = (production, test);
    }

    /// Enters `stage` and opens a pause for each hook at that stage.
    pub fn enter(&mut self, stage: LifecycleStage, rollout: &Rollout, now: Timestamp) {
        self.stage = stage;
        self.entered_at = now;
        for hook in rollout.hooks.iter().filter(|hook| hook.stages.contains(&stage)) {
            let id = self.pauses.last().map_or(1, |last| last.id.saturating_add(1));
            self.pauses.push(Pause {
                id,
                stage,
                status: HookStatus::AwaitingAction,
                expires_at: now.plus_ms(u64::from(hook.timeout_minutes) * MINUTE_MS),
                timeout_action: hook.timeout_action,
                function: hook.function.clone(),
            });
        }
    }
}

/// An update of a [`Rollout`]. `None` keeps the current value, or selects ECS's default if the strategy
/// changes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RolloutChange {
    /// `strategy`.
    pub strategy: Option<DeploymentStrategy>,
    /// `linearConfiguration`.
    pub linear: Option<Steps>,
    /// `canaryConfiguration`.
    pub canary: Option<Steps>,
    /// `bakeTimeInMinutes`.
    pub bake_minutes: Option<u32>,
    /// `lifecycleHooks`.
    pub hooks: Option<Vec<LifecycleHook>>,
    /// `alarms`.
    pub alarms: Option<AlarmGuard>,
    /// `earlySuccessCriteria`. Specifying a strategy resets the criteria unless they are specified too.
    pub early_success: Option<EarlySuccess>,
}

impl RolloutChange {
    /// Returns the rollout after the update. Steps for a strategy other than the resulting one are ignored.
    #[must_use]
    pub fn applied_to(self, before: Rollout) -> Rollout {
        let strategy = self.strategy.unwrap_or(before.strategy);
        let specified = match strategy {
            DeploymentStrategy::Rolling | DeploymentStrategy::BlueGreen => None,
            DeploymentStrategy::Linear => self.linear,
            DeploymentStrategy::Canary => self.canary,
        };
        let fallback = if strategy == before.strategy { before.steps } else { Steps::default_for(strategy) };
        // ROLLING does not support hooks, so switching to it clears them implicitly.
        let hooks = if strategy == DeploymentStrategy::Rolling && self.hooks.is_none() {
            Vec::new()
        } else {
            self.hooks.unwrap_or(before.hooks)
        };
        let early_success = if self.strategy.is_some() { EarlySuccess::OFF } else { before.early_success };
        Rollout {
            strategy,
            steps: specified.unwrap_or(fallback),
            bake_minutes: self.bake_minutes.unwrap_or(before.bake_minutes),
            hooks,
            alarms: self.alarms.unwrap_or(before.alarms),
            early_success: self.early_success.unwrap_or(early_success),
        }
    }

    /// Returns whether the update specifies steps for a strategy other than `strategy`.
    #[must_use]
    pub fn has_mismatched_steps(&self, strategy: DeploymentStrategy) -> bool {
        self.linear.is_some() && strategy != DeploymentStrategy::Linear
            || self.canary.is_some() && strategy != DeploymentStrategy::Canary
    }
}

impl From<Rollout> for RolloutChange {
    /// Returns the update that turns any rollout into this one.
    fn from(desired: Rollout) -> Self {
        let steps = |strategy| (desired.strategy == strategy).then_some(desired.steps);
        Self {
            strategy: Some(desired.strategy),
            linear: steps(DeploymentStrategy::Linear),
            canary: steps(DeploymentStrategy::Canary),
            bake_minutes: Some(desired.bake_minutes),
            hooks: Some(desired.hooks),
            alarms: Some(desired.alarms),
            early_success: Some(desired.early_success).filter(|criteria| *criteria != EarlySuccess::OFF),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;
    use alloc::vec;

    /// Returns the stages that a deployment passes through, with the production traffic in percent.
    fn stages(strategy: DeploymentStrategy, steps: Steps, is_rollback: bool) -> Vec<String> {
        let rollout = Rollout { strategy, steps, ..Rollout::default() };
        let mut progress = Progress {
            stage: if is_rollback { LifecycleStage::ScaleUp } else { LifecycleStage::PreScaleUp },
            entered_at: Timestamp(0),
            base: None,
            production: if is_rollback { Share::WHOLE } else { Share::ZERO },
            test: Share::ZERO,
            is_traffic_shifted: true,
            pauses: Vec::new(),
        };
        let mut visited = vec![progress.stage.to_string()];
        while progress.stage != LifecycleStage::CleanUp {
            progress.advance(&rollout, is_rollback, Timestamp(0));
            let percent = progress.production.thousandths() / 1000;
            let shifts = progress.stage == LifecycleStage::ProductionTrafficShift;
            visited.push(if shifts { alloc::format!("{percent} %") } else { progress.stage.to_string() });
        }
        visited
    }

    #[test]
    fn traffic_shifts_at_once_or_in_steps() {
        let green = stages(DeploymentStrategy::BlueGreen, Steps::ONE, false);
        let all = "PRE_SCALE_UP SCALE_UP POST_SCALE_UP TEST_TRAFFIC_SHIFT POST_TEST_TRAFFIC_SHIFT \
                   PRE_PRODUCTION_TRAFFIC_SHIFT 100 % POST_PRODUCTION_TRAFFIC_SHIFT BAKE_TIME CLEAN_UP";
        assert_eq!(green.join(" "), all);
        let shifts = |stages: Vec<String>| {
            stages.into_iter().filter(|stage| stage.ends_with('%')).collect::<Vec<_>>().join(", ")
        };
        let steps = |percent| Steps { share: Share::percent(percent), bake_minutes: 1 };
        assert_eq!(shifts(stages(DeploymentStrategy::Linear, steps(40), false)), "40 %, 80 %, 100 %");
        assert_eq!(shifts(stages(DeploymentStrategy::Canary, steps(5), false)), "5 %, 100 %");
    }

    #[test]
    fn rollback_shifts_traffic_before_cleanup() {
        let rollback =
            stages(DeploymentStrategy::Linear, Steps::default_for(DeploymentStrategy::Linear), true);
        assert_eq!(rollback.join(" "), "SCALE_UP 0 % CLEAN_UP");
    }

    #[test]
    fn changing_strategy_resets_steps_to_defaults() {
        let linear = RolloutChange { strategy: Some(DeploymentStrategy::Linear), ..RolloutChange::default() };
        let rollout = linear.clone().applied_to(Rollout::default());
        assert_eq!(rollout.steps, Steps { share: Share::percent(10), bake_minutes: 6 });
        let steps = Steps { share: Share::percent(50), bake_minutes: 0 };
        let custom = RolloutChange { linear: Some(steps), ..RolloutChange::default() }.applied_to(rollout);
        assert_eq!(linear.applied_to(custom.clone()), custom, "unspecified fields are unchanged");
        let rolling =
            RolloutChange { strategy: Some(DeploymentStrategy::Rolling), ..RolloutChange::default() };
        assert_eq!(rolling.applied_to(custom), Rollout::default());
    }
}
