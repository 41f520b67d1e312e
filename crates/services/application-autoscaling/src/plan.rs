//! The work that one scalable target needs. Planning only reads, so a pass without work commits nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use barque_model::{DesiredStatus, Service, TaskStatus};
use barque_monitoring::alarm;
use barque_scaling::Direction;
use barque_scaling::service::{self as rules, Decision, Signal};
use barque_service_kit::{Error, Transaction, View};
use barque_state::State;

use crate::activity::Outcome;
use crate::policy::Configuration;
use crate::stored::{Change, ScalableTarget, ScalingPolicy, ScheduledAction};

/// The longest time from the use of a resource to the data point that includes it.
const SAMPLE_DELAY_MS: u64 = 20_000;
/// Interval between passes while a target waits for its tasks or for a cooldown.
const POLL_INTERVAL_MS: u64 = 1000;

/// One transaction on a target.
pub(crate) enum Plan {
    /// The service was deleted.
    Deregister,
    EndActivity(Outcome),
    RunActions(Arc<Service>, Vec<ScheduledAction>),
    /// The desired count became zero or left zero, so these policies need another alarm.
    ToggleDemandDetection(Vec<ScalingPolicy>),
    Resize {
        service: Arc<Service>,
        decision: Decision,
        cause: String,
        triggers: BTreeMap<String, u64>,
    },
}

impl Plan {
    /// Returns the next step for a target, or `None` if it needs none.
    pub(crate) fn next(view: &View<'_>, target: &ScalableTarget, now_ms: u64) -> Result<Option<Self>, Error> {
        let Some(service) = target.service(view)? else { return Ok(Some(Self::Deregister)) };
        if let Some(activity) = target.activity_in_progress(view)? {
            let running = Tasks::of(view, &service).running;
            if let Some(outcome) = activity.outcome(service.desired_count, running, now_ms) {
                return Ok(Some(Self::EndActivity(outcome)));
            }
        }
        let actions = ScheduledAction::due(view, &target.resource_id, now_ms)?;
        if !actions.is_empty() {
            return Ok(Some(Self::RunActions(service, actions)));
        }
        let policies = configured_policies(view, target)?;
        let is_outdated = |(policy, configuration): &&(ScalingPolicy, Configuration)| {
            policy.detects_demand != (service.desired_count == 0 && configuration.tracks_custom_metric())
        };
        let toggled: Vec<_> = policies.iter().filter(is_outdated).map(|(policy, _)| policy.clone()).collect();
        if !toggled.is_empty() {
            return Ok(Some(Self::ToggleDemandDetection(toggled)));
        }
        resize(view, target, service, &policies, now_ms)
    }

    pub(crate) fn apply(self, tx: &mut Transaction<'_>, mut target: ScalableTarget) -> Result<(), Error> {
        match self {
            Self::Deregister => return target.delete(tx),
            Self::EndActivity(outcome) => target.end_activity(tx, outcome)?,
            Self::RunActions(service, actions) => {
                actions.iter().try_for_each(|action| tx.put(action))?;
                if !target.is_schedule_suspended {
                    for action in &actions {
                        let bounds = target.bounds().overwritten(action.min_capacity, action.max_capacity);
                        (target.min_capacity, target.max_capacity) = (bounds.min, bounds.max);
                        target.record_bounds(tx, &action.name)?;
                    }
                    target.clamp(tx, &service)?;
                }
            }
            Self::ToggleDemandDetection(policies) => {
                for mut policy in policies {
                    policy.put_high_alarm(tx, !policy.detects_demand)?;
                    tx.put(&policy)?;
                }
            }
            Self::Resize { service, decision, cause, triggers } => {
                let rules::Change { direction, base, at_ms } = decision.change;
                target.last_change = Some(Change { is_scale_out: direction == Direction::Out, base, at_ms });
                target.consumed_triggers = triggers;
                target.resize(tx, &service, decision.desired, cause, decision.arithmetic)?;
            }
        }
        Ok(tx.put(&target)?)
    }
}

/// Returns when a target may need a step although none of its rows has changed.
pub(crate) fn wake_at_ms(view: &View<'_>, resource_id: &str, now_ms: u64) -> Result<Option<u64>, Error> {
    let Some(target) = view.get::<ScalableTarget>(resource_id)? else { return Ok(None) };
    let is_waiting = target.open_activity != 0 || is_held_back(view, &target, now_ms)?;

    let actions = view.list::<ScheduledAction>(&crate::selection::prefix(Some(resource_id)), None);
    let slots = actions.flatten().filter_map(|action| action.next_due_at_ms);
    Ok(slots.chain(is_waiting.then_some(now_ms + POLL_INTERVAL_MS)).min())
}

/// Returns whether the policies would change the desired count if it were not for a cooldown, a deployment or the
/// state of the tasks. A firing alarm is not enough, because the low alarm of an idle service never stops.
fn is_held_back(view: &View<'_>, target: &ScalableTarget, now_ms: u64) -> Result<bool, Error> {
    let Some(service) = target.service(view)? else { return Ok(false) };
    let inputs = Inputs::read(view, target, &service, &configured_policies(view, target)?, now_ms)?;

    let settled = rules::Target {
        bounds: target.bounds(),
        desired: service.desired_count,
        running: service.desired_count,
        is_deploying: false,
        stable_since_ms: Some(0),
        is_scale_in_suspended: target.is_scale_in_suspended,
        is_scale_out_suspended: target.is_scale_out_suspended,
        last_change: None,
    };
    Ok(rules::decide(&settled, &inputs.policies, now_ms).is_some())
}

fn configured_policies(
    view: &View<'_>,
    target: &ScalableTarget,
) -> Result<Vec<(ScalingPolicy, Configuration)>, Error> {
    let policies = ScalingPolicy::of(view, &target.resource_id)?.into_iter();
    let configured =
        |policy: ScalingPolicy| Ok(policy.configuration()?.map(|configuration| (policy, configuration)));
    policies.filter_map(|policy| configured(policy).transpose()).collect()
}

/// Runs the policies on the current triggers of their alarms.
fn resize(
    view: &View<'_>,
    target: &ScalableTarget,
    service: Arc<Service>,
    policies: &[(ScalingPolicy, Configuration)],
    now_ms: u64,
) -> Result<Option<Plan>, Error> {
    let Inputs { policies, mut causes, triggers } = Inputs::read(view, target, &service, policies, now_ms)?;
    if !policies.iter().flat_map(|policy| &policy.signals).any(|signal| signal.is_new) {
        return Ok(None);
    }

    Ok(rules::decide(&observe(view, target, &service), &policies, now_ms).map(|decision| {
        let cause = causes.remove(&(decision.policy, decision.signal)).unwrap_or_default();
        Plan::Resize { service, decision, cause, triggers }
    }))
}

/// The policies of a target with the usable triggers of their alarms.
#[derive(Default)]
struct Inputs {
    policies: Vec<rules::Policy>,
    /// The cause that an activity reports, by the indices of the policy and of its signal.
    causes: BTreeMap<(usize, usize), String>,
    /// The sequence number of each alarm's trigger, usable or not.
    triggers: BTreeMap<String, u64>,
}

impl Inputs {
    fn read(
        view: &View<'_>,
        target: &ScalableTarget,
        service: &Service,
        policies: &[(ScalingPolicy, Configuration)],
        now_ms: u64,
    ) -> Result<Self, Error> {
        let mut inputs = Self::default();
        for (policy, configuration) in policies {
            let mut input = configuration.to_policy()?;
            let is_tracking = matches!(configuration, Configuration::Tracking(_));
            // Without tasks, the points of a predefined metric are from before they stopped.
            let is_blind = is_tracking && service.desired_count == 0 && !policy.detects_demand;

            for alarm in alarm::with_action(view, &policy.arn)? {
                let Some(trigger) = alarm.trigger_for(&policy.arn) else { continue };
                inputs.triggers.insert(alarm.name.clone(), trigger.sequence);

                let is_foreign =
                    is_tracking && alarm.name != policy.high_alarm && alarm.name != policy.low_alarm;
                let is_usable = !is_blind && !is_foreign && !trigger.is_stale(now_ms);
                let Some(value) = configuration.value(trigger).filter(|_| is_usable) else { continue };

                let cause = format!(
                    "monitor alarm {} in state {} triggered policy {}",
                    alarm.name,
                    alarm.state(),
                    policy.name
                );
                inputs.causes.insert((inputs.policies.len(), input.signals.len()), cause);

                let measured_ms = u64::from(trigger.period_s) * 1000 + SAMPLE_DELAY_MS;
                input.signals.push(Signal {
                    value,
                    threshold: trigger.threshold,
                    measured_from_ms: trigger.newest_period_end_ms.saturating_sub(measured_ms),
                    is_new: target.consumed_triggers.get(&alarm.name) < Some(&trigger.sequence),
                });
            }
            inputs.policies.push(input);
        }
        Ok(inputs)
    }
}

fn observe(view: &View<'_>, target: &ScalableTarget, service: &Service) -> rules::Target {
    let tasks = Tasks::of(view, service);
    let last_change = target.last_change.map(|Change { is_scale_out, base, at_ms }| rules::Change {
        direction: if is_scale_out { Direction::Out } else { Direction::In },
        base,
        at_ms,
    });
    let is_stable = !tasks.is_starting && tasks.running <= service.desired_count;
    // Policies start from the running count, so a scale-in would also remove the tasks that it lacks.
    let is_undercounted = tasks.is_unreachable || tasks.is_starting;
    rules::Target {
        bounds: target.bounds(),
        desired: service.desired_count,
        running: tasks.running,
        is_deploying: service.active_deployment().is_some(),
        stable_since_ms: is_stable
            .then(|| tasks.changed_at_ms.max(last_change.map_or(0, |change| change.at_ms))),
        is_scale_in_suspended: target.is_scale_in_suspended || is_undercounted,
        is_scale_out_suspended: target.is_scale_out_suspended,
        last_change,
    }
}

/// The tasks of a service.
#[derive(Default)]
struct Tasks {
    /// Number of RUNNING tasks on connected instances that are not being stopped.
    running: u32,
    /// Whether a task is starting on a connected instance.
    is_starting: bool,
    /// Whether a task that should run is on a disconnected instance.
    is_unreachable: bool,
    /// The latest time at which a task started or began to stop.
    changed_at_ms: u64,
}

impl Tasks {
    fn of(view: &View<'_>, service: &Service) -> Self {
        let count = |state: &State| {
            let mut tasks = Self::default();
            for task in state.tasks_of_service(&service.key) {
                let changed_at = task.times.started_at.max(task.times.stopping_at);
                tasks.changed_at_ms = tasks.changed_at_ms.max(changed_at.map_or(0, |at| at.0));
                let instance = task.instance.and_then(|id| state.instance_summary(id));
                let should_run = task.desired_status == DesiredStatus::Running;
                tasks.is_unreachable |= should_run && instance.is_some_and(|it| !it.connected);
                if should_run && instance.is_some_and(|it| it.connected) {
                    tasks.running += u32::from(task.last_status == TaskStatus::Running);
                    tasks.is_starting |= task.last_status < TaskStatus::Running;
                }
            }
            tasks
        };
        view.with_state(count).unwrap_or_default()
    }
}
