//! How a deployment comes about beside the revision that serves: its strategy, its stages, and what may hold it or end it.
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
use alloc::vec::Vec;

/// Longest time in minutes that a stage may be told to wait: a day.
const WAIT_MIN_MAX: u32 = 1440;

/// Longest time in minutes that a deployment may pause for somebody: two weeks.
const PAUSE_MIN_MAX: u32 = 20_160;

/// Milliseconds in a minute.
const MINUTE_MS: u64 = 60_000;

/// How long a deployment may be in one stage beyond what it was told to wait there. ECS gives each stage a day.
pub const STAGE_MS_MAX: u64 = WAIT_MIN_MAX as u64 * MINUTE_MS;

/// How deployments of a service come about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rollout {
    /// Whether new tasks take the places of old ones, or all come first and traffic goes over then.
    pub strategy: DeploymentStrategy,
    /// In which steps production traffic goes over.
    pub steps: Steps,
    /// How long the old revision stays after that, in minutes (`bakeTimeInMinutes`).
    pub bake_min: u32,
    /// Where deployments pause until somebody says that they may go on.
    pub hooks: Vec<LifecycleHook>,
    /// What else ends a deployment.
    pub alarms: AlarmGuard,
    /// When a deployment is successful before all of its tasks are.
    pub early_success: EarlySuccess,
}

/// When a rolling deployment counts as successful though tasks are still missing (`earlySuccessCriteria`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EarlySuccess {
    /// It may.
    pub enable: bool,
    /// So many percent of the desired count must be healthy.
    pub healthy_percent: u32,
    /// What becomes of the old tasks.
    pub cleanup: RevisionCleanup,
}

impl Default for EarlySuccess {
    /// Only when all tasks are.
    fn default() -> Self {
        Self::OFF
    }
}

impl EarlySuccess {
    /// Only when all tasks are.
    pub const OFF: Self = Self { enable: false, healthy_percent: 0, cleanup: RevisionCleanup::Blocking };

    /// Fewest healthy tasks that do, of so many.
    #[must_use]
    pub fn healthy_min(self, desired_count: u32) -> u32 {
        let least = (u64::from(desired_count) * u64::from(self.healthy_percent)).div_ceil(100);
        u32::try_from(least).unwrap_or(u32::MAX)
    }
}

/// The steps of LINEAR and the first one of CANARY. BLUE_GREEN has one step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Steps {
    /// How much traffic goes over with one.
    pub share: Share,
    /// How long to wait before the next, in minutes.
    pub bake_min: u32,
}

/// A pause in all deployments of a service (`lifecycleHooks` of the type PAUSE).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LifecycleHook {
    /// In which stages.
    pub stages: Vec<LifecycleStage>,
    /// How long, in minutes.
    pub timeout_min: u32,
    /// What happens then.
    pub timeout_action: HookAction,
}

/// Whether alarms end a deployment (`alarms`).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AlarmGuard {
    /// They do.
    pub enable: bool,
    /// Then the service goes back to the last deployment that was completed.
    pub rollback: bool,
    /// Which ones.
    pub names: Vec<String>,
}

/// How far a deployment is that comes about in stages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// Where it is.
    pub stage: LifecycleStage,
    /// Since when.
    pub entered_at: Timestamp,
    /// The revision that served before, and to which everything goes back. Without one all tasks serve together.
    pub base: Option<DeploymentId>,
    /// How much production traffic should go to the revision that the deployment brings; the rest goes to `base`.
    pub production: Share,
    /// How much test traffic should go to it.
    pub test: Share,
    /// Traffic goes so.
    pub is_directed: bool,
    /// Where it paused, the oldest first.
    pub pauses: Vec<Pause>,
}

/// A deployment paused at a hook (`lifecycleHookDetails`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pause {
    /// Unique in its deployment.
    pub id: u32,
    /// Where.
    pub stage: LifecycleStage,
    /// Whether it is over.
    pub status: HookStatus,
    /// When it ends by itself.
    pub expires_at: Timestamp,
    /// What happens then.
    pub timeout_action: HookAction,
}

impl Default for Rollout {
    fn default() -> Self {
        Self::ROLLING
    }
}

impl Steps {
    /// All at once.
    pub const ONE: Self = Self { share: Share::WHOLE, bake_min: 0 };

    /// What ECS does for a strategy if it is told nothing else: 10 % every 6 minutes, or 5 % for 10 minutes.
    #[must_use]
    pub const fn usual(strategy: DeploymentStrategy) -> Self {
        match strategy {
            DeploymentStrategy::Rolling | DeploymentStrategy::BlueGreen => Self::ONE,
            DeploymentStrategy::Linear => Self { share: Share::percent(10), bake_min: 6 },
            DeploymentStrategy::Canary => Self { share: Share::percent(5), bake_min: 10 },
        }
    }
}

impl Rollout {
    /// New tasks take the places of old ones, and nothing is waited for.
    pub const ROLLING: Self = Self {
        strategy: DeploymentStrategy::Rolling,
        steps: Steps::ONE,
        bake_min: 0,
        hooks: Vec::new(),
        alarms: AlarmGuard { enable: false, rollback: false, names: Vec::new() },
        early_success: EarlySuccess::OFF,
    };

    /// Checks the parts against each other.
    ///
    /// # Errors
    /// `InvalidParameterException` with what does not go together.
    pub fn validate(&self, scheduling: SchedulingStrategy) -> Result<(), Invalid> {
        let is_rolling = self.strategy == DeploymentStrategy::Rolling;
        if scheduling == SchedulingStrategy::Daemon && !is_rolling {
            return Err(Invalid::parameter(
                "The daemon scheduling strategy supports only the ROLLING deployment strategy.",
            ));
        }
        if self.bake_min.max(self.steps.bake_min) > WAIT_MIN_MAX {
            return Err(Invalid::parameter("A deployment can bake for at most 1440 minutes at once."));
        }
        if self.hooks.iter().any(|hook| !(1..=PAUSE_MIN_MAX).contains(&hook.timeout_min)) {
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
        if self
            .hooks
            .iter()
            .any(|hook| hook.stages.is_empty() || !hook.stages.iter().all(|it| it.can_pause()))
        {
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

    /// The production traffic after one more step.
    fn stepped(&self, production: Share) -> Share {
        match self.strategy {
            DeploymentStrategy::Canary if production == Share::NOTHING => self.steps.share,
            DeploymentStrategy::Linear => production.plus(self.steps.share),
            DeploymentStrategy::Rolling | DeploymentStrategy::BlueGreen | DeploymentStrategy::Canary => {
                Share::WHOLE
            }
        }
    }
}

impl LifecycleStage {
    /// Whether a deployment can pause there.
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
    /// The pause that somebody has to end.
    #[must_use]
    pub fn open_pause(&self) -> Option<&Pause> {
        self.pauses.iter().find(|pause| pause.status == HookStatus::AwaitingAction)
    }

    /// When this stage may end at the earliest, as far as it was told to wait.
    #[must_use]
    pub fn due_at(&self, rollout: &Rollout, goes_back: bool) -> Timestamp {
        let is_between_steps = self.stage == LifecycleStage::ProductionTrafficShift
            && self.production < Share::WHOLE
            && !goes_back;
        let wait_min = if is_between_steps {
            rollout.steps.bake_min
        } else if self.stage == LifecycleStage::BakeTime {
            rollout.bake_min
        } else {
            0
        };
        self.entered_at.plus_ms(u64::from(wait_min) * MINUTE_MS)
    }

    /// Goes on to the next stage.
    pub fn advance(&mut self, rollout: &Rollout, goes_back: bool, now: Timestamp) {
        use LifecycleStage as Stage;
        let (production, test) = (self.production, self.test);
        let (stage, production, test) = match self.stage {
            Stage::ReconcileService => (Stage::PreScaleUp, production, test),
            Stage::PreScaleUp => (Stage::ScaleUp, production, test),
            Stage::ScaleUp if goes_back => (Stage::ProductionTrafficShift, Share::NOTHING, Share::NOTHING),
            Stage::ScaleUp => (Stage::PostScaleUp, production, test),
            Stage::PostScaleUp => (Stage::TestTrafficShift, production, Share::WHOLE),
            Stage::TestTrafficShift => (Stage::PostTestTrafficShift, production, test),
            Stage::PostTestTrafficShift => (Stage::PreProductionTrafficShift, production, test),
            Stage::PreProductionTrafficShift => {
                (Stage::ProductionTrafficShift, rollout.stepped(production), test)
            }
            Stage::ProductionTrafficShift if goes_back => (Stage::CleanUp, production, test),
            Stage::ProductionTrafficShift if production < Share::WHOLE => {
                (Stage::PreProductionTrafficShift, production, test)
            }
            Stage::ProductionTrafficShift => (Stage::PostProductionTrafficShift, production, test),
            Stage::PostProductionTrafficShift => (Stage::BakeTime, production, test),
            Stage::BakeTime | Stage::CleanUp => (Stage::CleanUp, production, test),
        };
        self.direct(production, test);
        self.enter(stage, rollout, now);
    }

    /// Traffic should go so from now on.
    pub fn direct(&mut self, production: Share, test: Share) {
        self.is_directed &= (self.production, self.test) == (production, test);
        (self.production, self.test) = (production, test);
    }

    /// Is in this stage from now on, with the pauses that it has there.
    pub fn enter(&mut self, stage: LifecycleStage, rollout: &Rollout, now: Timestamp) {
        self.stage = stage;
        self.entered_at = now;
        for hook in rollout.hooks.iter().filter(|hook| hook.stages.contains(&stage)) {
            let id = self.pauses.last().map_or(1, |last| last.id.saturating_add(1));
            self.pauses.push(Pause {
                id,
                stage,
                status: HookStatus::AwaitingAction,
                expires_at: now.plus_ms(u64::from(hook.timeout_min) * MINUTE_MS),
                timeout_action: hook.timeout_action,
            });
        }
    }
}

/// A change of a [`Rollout`]: what is `None` stays as it is, or is as ECS has it for another strategy.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RolloutChange {
    /// `strategy`.
    pub strategy: Option<DeploymentStrategy>,
    /// `linearConfiguration`.
    pub linear: Option<Steps>,
    /// `canaryConfiguration`.
    pub canary: Option<Steps>,
    /// `bakeTimeInMinutes`.
    pub bake_min: Option<u32>,
    /// `lifecycleHooks`.
    pub hooks: Option<Vec<LifecycleHook>>,
    /// `alarms`.
    pub alarms: Option<AlarmGuard>,
    /// `earlySuccessCriteria`. Whoever names a strategy has none unless he names them too.
    pub early_success: Option<EarlySuccess>,
}

impl RolloutChange {
    /// The rollout after the change. Steps of another strategy than that in force have no effect.
    #[must_use]
    pub fn applied_to(self, before: Rollout) -> Rollout {
        let strategy = self.strategy.unwrap_or(before.strategy);
        let given = match strategy {
            DeploymentStrategy::Rolling | DeploymentStrategy::BlueGreen => None,
            DeploymentStrategy::Linear => self.linear,
            DeploymentStrategy::Canary => self.canary,
        };
        let kept = if strategy == before.strategy { before.steps } else { Steps::usual(strategy) };
        // Only ROLLING goes without pauses, so that whoever goes back to it need not take them away.
        let hooks = if strategy == DeploymentStrategy::Rolling && self.hooks.is_none() {
            Vec::new()
        } else {
            self.hooks.unwrap_or(before.hooks)
        };
        let early_success = if self.strategy.is_some() { EarlySuccess::OFF } else { before.early_success };
        Rollout {
            strategy,
            steps: given.unwrap_or(kept),
            bake_min: self.bake_min.unwrap_or(before.bake_min),
            hooks,
            alarms: self.alarms.unwrap_or(before.alarms),
            early_success: self.early_success.unwrap_or(early_success),
        }
    }

    /// Whether it names steps of a strategy that is not this one.
    #[must_use]
    pub fn has_foreign_steps(&self, strategy: DeploymentStrategy) -> bool {
        self.linear.is_some() && strategy != DeploymentStrategy::Linear
            || self.canary.is_some() && strategy != DeploymentStrategy::Canary
    }
}

impl From<Rollout> for RolloutChange {
    /// The change that leads to it from any other.
    fn from(wanted: Rollout) -> Self {
        let steps = |strategy| (wanted.strategy == strategy).then_some(wanted.steps);
        Self {
            strategy: Some(wanted.strategy),
            linear: steps(DeploymentStrategy::Linear),
            canary: steps(DeploymentStrategy::Canary),
            bake_min: Some(wanted.bake_min),
            hooks: Some(wanted.hooks),
            alarms: Some(wanted.alarms),
            early_success: Some(wanted.early_success).filter(|criteria| *criteria != EarlySuccess::OFF),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;
    use alloc::vec;

    /// The stages that a deployment goes through, with the production traffic in percent.
    fn stages(strategy: DeploymentStrategy, steps: Steps, goes_back: bool) -> Vec<String> {
        let rollout = Rollout { strategy, steps, ..Rollout::default() };
        let mut progress = Progress {
            stage: if goes_back { LifecycleStage::ScaleUp } else { LifecycleStage::PreScaleUp },
            entered_at: Timestamp(0),
            base: None,
            production: if goes_back { Share::WHOLE } else { Share::NOTHING },
            test: Share::NOTHING,
            is_directed: true,
            pauses: Vec::new(),
        };
        let mut seen = vec![progress.stage.to_string()];
        while progress.stage != LifecycleStage::CleanUp {
            progress.advance(&rollout, goes_back, Timestamp(0));
            let percent = progress.production.thousandths() / 1000;
            let shifts = progress.stage == LifecycleStage::ProductionTrafficShift;
            seen.push(if shifts { alloc::format!("{percent} %") } else { progress.stage.to_string() });
        }
        seen
    }

    #[test]
    fn traffic_goes_over_at_once_or_in_steps() {
        let green = stages(DeploymentStrategy::BlueGreen, Steps::ONE, false);
        let all = "PRE_SCALE_UP SCALE_UP POST_SCALE_UP TEST_TRAFFIC_SHIFT POST_TEST_TRAFFIC_SHIFT \
                   PRE_PRODUCTION_TRAFFIC_SHIFT 100 % POST_PRODUCTION_TRAFFIC_SHIFT BAKE_TIME CLEAN_UP";
        assert_eq!(green.join(" "), all);
        let shifts = |stages: Vec<String>| {
            stages.into_iter().filter(|stage| stage.ends_with('%')).collect::<Vec<_>>().join(", ")
        };
        let steps = |percent| Steps { share: Share::percent(percent), bake_min: 1 };
        assert_eq!(shifts(stages(DeploymentStrategy::Linear, steps(40), false)), "40 %, 80 %, 100 %");
        assert_eq!(shifts(stages(DeploymentStrategy::Canary, steps(5), false)), "5 %, 100 %");
    }

    #[test]
    fn on_the_way_back_traffic_returns_first() {
        let back = stages(DeploymentStrategy::Linear, Steps::usual(DeploymentStrategy::Linear), true);
        assert_eq!(back.join(" "), "SCALE_UP 0 % CLEAN_UP");
    }

    #[test]
    fn another_strategy_begins_with_its_usual_steps() {
        let linear = RolloutChange { strategy: Some(DeploymentStrategy::Linear), ..RolloutChange::default() };
        let rollout = linear.clone().applied_to(Rollout::default());
        assert_eq!(rollout.steps, Steps { share: Share::percent(10), bake_min: 6 });
        let steps = Steps { share: Share::percent(50), bake_min: 0 };
        let own = RolloutChange { linear: Some(steps), ..RolloutChange::default() }.applied_to(rollout);
        assert_eq!(linear.applied_to(own.clone()), own, "what is not said stays");
        let rolling =
            RolloutChange { strategy: Some(DeploymentStrategy::Rolling), ..RolloutChange::default() };
        assert_eq!(rolling.applied_to(own), Rollout::default());
    }
}
