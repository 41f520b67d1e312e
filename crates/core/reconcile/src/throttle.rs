//! Applies retry backoff to deployments whose tasks keep failing, and steers them away from broken instances.
//!
//! An instance on which tasks failed in two rounds is a *suspect*: other instances are preferred, and its
//! failures delay only the tasks that cannot be placed elsewhere. All other failures delay the whole
//! deployment. If most instances qualify as suspects, the revision is blamed instead. Failures are tracked
//! per deployment, so a new deployment starts with none, and a later successful task clears them.
//!
//! A deployment also starts nothing while a disk that its volumes have filled is still full. The replacement would fill
//! the disk of the next master. This hold ends at the latest when the stopped task is purged.

use crate::failures::{DELAY_MS_MAX, Failure, STABLE_AFTER_MS, Streak, lifetime_ms};
use crate::message;
use crate::plan::{Note, Plan};
use crate::service_tasks::count;
use crate::start::Start;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::ServiceKey;
use barque_model::task::VOLUME_FILLED_DISK_REASON;
use barque_model::{
    Deployment, InstanceId, LaunchType, RolloutState, SchedulingStrategy, Service, Task, Timestamp,
};
use barque_state::State;

/// Number of failure rounds on one instance that makes it a suspect.
const SUSPECT_ROUNDS: u32 = 2;

/// Number of failure rounds after which a service event is emitted. Two may be a coincidence.
const REPORTED_ROUNDS: u32 = 3;

/// Maximum number of suspects that one plan reports in events.
const REPORTED_SUSPECTS_MAX: usize = 3;

/// Interval at which a held deployment checks whether the disk has space again.
const HOLD_CHECK_INTERVAL_MS: u64 = 5000;

/// The recent failures of one deployment.
pub(crate) struct Throttle<'a> {
    key: &'a ServiceKey,
    now: Timestamp,
    /// The deployment has FAILED and starts no more tasks.
    pub(crate) is_failed: bool,
    /// A task whose volumes have filled a disk that is still full.
    disk_filler: Option<&'a Task>,
    /// Failures on instances that are not suspects.
    streak: Option<Streak<'a>>,
    by_instance: BTreeMap<InstanceId, Streak<'a>>,
    suspects: BTreeMap<InstanceId, Streak<'a>>,
    blames_revision: bool,
    /// Whether the evidence against the suspects is strong enough to report in an event.
    reports_suspects: bool,
    /// When a running task next becomes stable, which may end a delay.
    stable_at: Option<Timestamp>,
}

/// Creation times of the newest task that started and of the newest task that became stable.
#[derive(Debug, Clone, Copy, Default)]
struct Successes {
    started: Option<Timestamp>,
    stable: Option<Timestamp>,
}

impl Successes {
    fn add(&mut self, task: &Task, now: Timestamp) {
        let created_at = Some(task.times.created_at);
        self.started = self.started.max(created_at);
        if lifetime_ms(task, now) >= STABLE_AFTER_MS {
            self.stable = self.stable.max(created_at);
        }
    }

    fn clears(&self, failure: &Failure<'_>) -> bool {
        let success = if failure.has_run() { self.stable } else { self.started };
        success.is_some_and(|created_at| created_at >= failure.at)
    }
}

impl<'a> Throttle<'a> {
    pub(crate) fn new(
        state: &'a State,
        service: &'a Service,
        deployment: &Deployment,
        now: Timestamp,
    ) -> Self {
        let tasks = || state.tasks_of_deployment(&service.key, deployment.id);
        let has_filled_disk = |task: &&Task| {
            task.stopped_reason == VOLUME_FILLED_DISK_REASON
                && service.scheduling_strategy == SchedulingStrategy::Replica
                && state.instance_of(task).is_some_and(|instance| instance.has_full_disk())
        };

        let mut throttle = Self {
            key: &service.key,
            now,
            is_failed: deployment.rollout_state == RolloutState::Failed,
            disk_filler: tasks().map(AsRef::as_ref).find(has_filled_disk),
            streak: None,
            by_instance: BTreeMap::new(),
            suspects: BTreeMap::new(),
            blames_revision: false,
            reports_suspects: false,
            stable_at: None,
        };
        let mut failures: Vec<Failure<'a>> = tasks().filter_map(|task| Failure::of(task)).collect();
        if failures.is_empty() {
            return throttle;
        }
        failures.sort_by_key(|failure| failure.task.times.created_at);
        let mut anywhere = Successes::default();
        let mut local = BTreeMap::<InstanceId, Successes>::new();
        for task in tasks().filter(|task| task.times.started_at.is_some() && Failure::of(task).is_none()) {
            let Some(instance) = task.instance.filter(|_| !task.is_unhealthy()) else {
                continue;
            };
            anywhere.add(task, now);
            local.entry(instance).or_default().add(task, now);
            let remaining_ms = STABLE_AFTER_MS.saturating_sub(lifetime_ms(task, now));
            if remaining_ms > 0 && !task.is_terminating() {
                throttle.stable_at = throttle.stable_at.into_iter().chain([now.plus_ms(remaining_ms)]).min();
            }
        }
        failures.retain(|failure| !local.get(&failure.instance).is_some_and(|entry| entry.clears(failure)));
        for failure in &failures {
            let streak = throttle.by_instance.remove(&failure.instance);
            throttle.by_instance.insert(failure.instance, Streak::extended(streak, *failure));
        }
        throttle.find_suspects(state, local.keys().copied());
        let shared = failures
            .iter()
            .filter(|entry| !throttle.suspects.contains_key(&entry.instance) && !anywhere.clears(entry));
        throttle.streak = shared.fold(None, |streak, failure| Some(Streak::extended(streak, *failure)));
        throttle
    }

    /// Identifies suspect instances. `successful` lists the instances on which a task of the deployment ran
    /// without failing.
    fn find_suspects(&mut self, state: &State, mut successful: impl Iterator<Item = InstanceId>) {
        let is_suspect = |streak: &Streak<'_>| {
            streak.rounds >= SUSPECT_ROUNDS && self.now.since_ms(streak.last.at) < DELAY_MS_MAX
        };
        let mut suspects = self.by_instance.clone();
        suspects.retain(|_, streak| is_suspect(streak));
        if suspects.is_empty() {
            return;
        }
        let launch_type = state.service(self.key).map_or(LaunchType::Ec2, |service| service.launch_type);
        let hosts = state.hosts_for(&self.key.cluster, launch_type);
        let instances = count(state.instances_of(&hosts).filter(|entry| entry.accepts_tasks()));
        let runs_elsewhere = successful.any(|instance| !self.by_instance.contains_key(&instance));
        let is_majority = suspects.len() > 1 && count(suspects.keys()) * 2 > instances;
        self.blames_revision = is_majority && !runs_elsewhere;
        if !self.blames_revision {
            self.reports_suspects = runs_elsewhere || self.by_instance.len() == 1 && instances > 1;
            self.suspects = suspects;
        }
    }

    /// Returns whether tasks keep failing on most instances.
    pub(crate) const fn blames_revision(&self) -> bool {
        self.blames_revision
    }

    /// Returns whether there are failures that are neither attributed to a suspect nor cleared by a later
    /// success.
    pub(crate) const fn is_failing(&self) -> bool {
        self.streak.is_some()
    }

    /// Returns whether the latest tasks on an instance failed.
    pub(crate) fn has_failed_on(&self, instance: InstanceId) -> bool {
        self.by_instance.contains_key(&instance)
    }

    pub(crate) fn is_suspect(&self, instance: InstanceId) -> bool {
        self.suspects.contains_key(&instance)
    }

    /// Returns when a suspect's backoff ends, if that is in the future.
    pub(crate) fn retry_at(&self, instance: InstanceId) -> Option<Timestamp> {
        self.suspects.get(&instance).map(Streak::retry_at).filter(|at| self.now < *at)
    }

    /// Returns placement penalties that rank suspects last, and suspects in backoff after the others.
    pub(crate) fn penalties(&self) -> BTreeMap<InstanceId, u8> {
        self.suspects.keys().map(|id| (*id, u8::from(self.retry_at(*id).is_some()))).collect()
    }

    /// Returns whether new tasks may start. If they are in backoff, records this in the plan and schedules a
    /// wakeup.
    pub(crate) fn admits(&self, plan: &mut Plan, messages: &mut Vec<String>) -> bool {
        if self.is_failed {
            return false;
        }
        if let Some(task) = self.disk_filler {
            messages.push(message::filled_disk(self.key, task.id));
            plan.wake_by(self.now.plus_ms(HOLD_CHECK_INTERVAL_MS));
            return false;
        }

        let reported = self.suspects.iter().filter(|_| self.reports_suspects).take(REPORTED_SUSPECTS_MAX);
        messages.extend(reported.map(|(id, streak)| message::suspect(self.key, *id, streak.last.task)));
        let delay = self.streak.as_ref().filter(|streak| self.now < streak.retry_at());
        delay.inspect(|streak| self.delay(plan, messages, streak)).is_none()
    }

    /// Returns whether a task may start on an instance. If not, records this in the plan and schedules a
    /// wakeup.
    pub(crate) fn admits_on(
        &self,
        plan: &mut Plan,
        messages: &mut Vec<String>,
        instance: InstanceId,
    ) -> bool {
        let delay = self.suspects.get(&instance).filter(|streak| self.now < streak.retry_at());
        delay.inspect(|streak| self.delay(plan, messages, streak)).is_none()
    }

    /// Removes the tasks that were placed on suspects in backoff, and returns their number.
    pub(crate) fn remove_throttled(
        &self,
        plan: &mut Plan,
        messages: &mut Vec<String>,
        start: &mut Start,
    ) -> u32 {
        let placed = start.count();
        start.retain(|assignment| {
            assignment.instance.is_none_or(|instance| self.admits_on(plan, messages, instance))
        });
        placed - start.count()
    }

    fn delay(&self, plan: &mut Plan, messages: &mut Vec<String>, streak: &Streak<'_>) {
        let until = streak.retry_at();
        plan.wake_by(self.stable_at.map_or(until, |at| at.min(until)));
        if !plan.report.notes.contains(&Note::Throttled { until }) {
            plan.note(Note::Throttled { until });
        }
        messages.extend(message::uninitialized(self.key, streak.last.task));
        if streak.rounds >= REPORTED_ROUNDS {
            messages.push(message::impaired(self.key, streak.last.task));
        }
    }
}
