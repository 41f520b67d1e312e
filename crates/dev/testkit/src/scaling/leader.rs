//! The leader's side of the scaling loop. It passes modelled rows to the production rules of alarms, policies and
//! schedules.

use super::{FAULTS_MS, MINUTE_MS, Service, TICK_MS};
use barque_rng::Random;
use barque_scaling::Bounds;
use barque_scaling::alarm::{Comparison, Condition, EXTRA_PERIODS, MissingData, Sample, State};
use barque_scaling::service::{Change, Decision, Policy, Rule, Signal, Target, decide};
use barque_scaling::step::{AdjustmentType, Step, StepPolicy};
use barque_scaling::tracking::{HIGH_PERIODS, LOW_PERIODS, SERVICE_LOW_RATIO};
use barque_schedule::{Dialect, Schedule};

/// The age at which a trigger is ignored.
const TRIGGER_AGE_MS_MAX: u64 = 150_000;

/// A target tracking policy, a step policy for overload, and a scheduled action.
pub(super) struct Settings {
    pub(super) target: f64,
    pub(super) start_ms_max: u64,
    period_ms: u64,
    policies: [Policy; 2],
    /// The alarms, each with the index of its policy.
    alarms: [(Condition, usize); 3],
    schedule: Schedule,
    /// The minimums that the schedule sets in turn.
    minimums: [u32; 2],
}

impl Settings {
    pub(super) fn generate(rng: &mut Random) -> Self {
        let target = rng.within(30..80) as f64;
        let steps = vec![Step { lower: Some(0.0), upper: None, adjustment: rng.within(10..100) as i32 }];
        let adjustment_type = AdjustmentType::PercentChangeInCapacity;
        let overload = Rule::Step(StepPolicy { adjustment_type, steps, min_adjustment_magnitude: 0 });
        let policies = [Rule::Tracking { target, can_scale_in: true }, overload].map(|rule| {
            let [scale_out_cooldown_ms, scale_in_cooldown_ms] =
                [(); 2].map(|()| rng.below(3).pow(2) * 75_000);
            Policy { rule, scale_out_cooldown_ms, scale_in_cooldown_ms, signals: Vec::new() }
        });
        let alarm = |comparison, threshold, periods: u32| {
            let evaluation_periods = periods as usize;
            let missing_data = MissingData::Missing;
            Condition {
                comparison,
                threshold,
                evaluation_periods,
                datapoints_to_alarm: evaluation_periods,
                missing_data,
            }
        };
        let expression = format!("rate({} minutes)", rng.within(15..90));
        let schedule = Schedule::parse(&expression, Dialect::AutoScaling, None).expect("the rate is valid");
        Self {
            target,
            start_ms_max: rng.within(1..2 * MINUTE_MS),
            period_ms: if rng.chance(500) { 20_000 } else { MINUTE_MS },
            policies,
            alarms: [
                (alarm(Comparison::Greater, target, HIGH_PERIODS), 0),
                (alarm(Comparison::Less, target * SERVICE_LOW_RATIO, LOW_PERIODS), 0),
                (alarm(Comparison::Greater, 2.0 * target, 1), 1),
            ],
            schedule: schedule.starting_at(0).ending_at(FAULTS_MS - MINUTE_MS),
            minimums: [1, rng.within(2..12) as u32],
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct Trigger {
    /// The time of the trigger, which is also its sequence number.
    at_ms: u64,
    value: f64,
    measured_from_ms: u64,
}

/// The rows that a scaling transaction reads, and the desired count.
#[derive(Debug, Clone)]
pub(super) struct Stored {
    pub(super) version: u64,
    pub(super) desired: u32,
    pub(super) bounds: Bounds,
    /// Set while the alarm is in the state ALARM.
    triggers: [Option<Trigger>; 3],
    consumed: [u64; 3],
    last_change: Option<Change>,
    next_due_ms: Option<u64>,
}

/// A transaction that applies if the rows still have this version.
pub(super) struct Commit {
    pub(super) version: u64,
    pub(super) next: Stored,
    pub(super) effect: Effect,
}

#[derive(Debug)]
pub(super) enum Effect {
    Scheduled {
        slot_ms: u64,
    },
    /// `alarm` and `sequence` identify the new trigger that caused the decision.
    Triggered {
        alarm: usize,
        sequence: u64,
        measured_from_ms: u64,
        decision: Decision,
    },
}

impl Stored {
    pub(super) fn new(settings: &Settings, bounds: Bounds) -> Self {
        let next_due_ms = settings.schedule.next_after(0);
        Self {
            version: 0,
            desired: bounds.min,
            bounds,
            triggers: [None; 3],
            consumed: [0; 3],
            last_change: None,
            next_due_ms,
        }
    }

    /// Evaluates the alarms, and renews their triggers every minute.
    pub(super) fn evaluate(&mut self, settings: &Settings, service: &Service, now_ms: u64) {
        if settings.period_ms == MINUTE_MS && !now_ms.is_multiple_of(MINUTE_MS) {
            return;
        }
        let average = |period: &[Option<f64>]| match period.iter().flatten().count() {
            0 => Sample::Unknown,
            count => Sample::Value(period.iter().flatten().sum::<f64>() / count as f64),
        };
        for ((condition, _), trigger) in settings.alarms.iter().zip(&mut self.triggers) {
            let periods = service.samples.rchunks((settings.period_ms / TICK_MS) as usize).map(average);
            let periods = periods.chain(std::iter::repeat(Sample::Missing));
            let mut samples: Vec<_> = periods.take(condition.evaluation_periods + EXTRA_PERIODS).collect();
            samples.reverse();
            let evaluation = condition.evaluate(&samples);
            *trigger = match (evaluation.state, evaluation.datapoints.first()) {
                (Some(State::Alarm), Some(&(age, value)))
                    if trigger.is_none_or(|old| now_ms >= old.at_ms + MINUTE_MS) =>
                {
                    let measured_from_ms = now_ms.saturating_sub((age as u64 + 1) * settings.period_ms);
                    Some(Trigger { at_ms: now_ms, value, measured_from_ms })
                }
                (Some(State::Ok | State::InsufficientData), _) if trigger.is_some() => None,
                _ => continue,
            };
            self.version += 1;
        }
    }

    pub(super) fn plan(&self, settings: &Settings, service: &Service, now_ms: u64) -> Option<Commit> {
        let version = self.version;
        let mut next = self.clone();
        if let Some(due) = self.next_due_ms.and_then(|next_ms| settings.schedule.due(next_ms, now_ms)) {
            let min = settings.minimums[usize::from(self.bounds.min == settings.minimums[0])];
            (next.bounds, next.next_due_ms) = (self.bounds.overwritten(Some(min), None), due.next_ms);
            next.desired = next.bounds.clamp(self.desired);
            next.last_change = self.last_change.filter(|_| next.desired == self.desired);
            return Some(Commit { version, next, effect: Effect::Scheduled { slot_ms: due.slot_ms } });
        }
        let mut policies = settings.policies.clone();
        let mut sources = [Vec::new(), Vec::new()];
        for (alarm, (condition, policy)) in settings.alarms.iter().enumerate() {
            let Some(trigger) = self.triggers[alarm].filter(|it| now_ms < it.at_ms + TRIGGER_AGE_MS_MAX)
            else {
                continue;
            };
            let Trigger { value, measured_from_ms, .. } = trigger;
            let is_new = self.consumed[alarm] < trigger.at_ms;
            policies[*policy].signals.push(Signal {
                value,
                threshold: condition.threshold,
                measured_from_ms,
                is_new,
            });
            sources[*policy].push((alarm, trigger));
            next.consumed[alarm] = trigger.at_ms;
        }
        let running = service.running(now_ms - TICK_MS);
        let changed_at_ms = service.changed_at_ms.max(self.last_change.map_or(0, |change| change.at_ms));
        let target = Target {
            bounds: self.bounds,
            desired: self.desired,
            running,
            is_deploying: now_ms - TICK_MS < service.deploying_until_ms,
            stable_since_ms: (running == self.desired).then_some(changed_at_ms),
            is_scale_in_suspended: false,
            is_scale_out_suspended: false,
            last_change: self.last_change,
        };
        let decision = decide(&target, &policies, now_ms)?;
        (next.desired, next.last_change) = (decision.desired, Some(decision.change));
        let (alarm, Trigger { at_ms, measured_from_ms, .. }) = sources[decision.policy][decision.signal];
        Some(Commit {
            version,
            next,
            effect: Effect::Triggered { alarm, sequence: at_ms, measured_from_ms, decision },
        })
    }
}
